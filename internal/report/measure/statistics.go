package measure

import "math"

// z95 is the 97.5th percentile of the standard normal distribution.
const z95 = 1.959963984540054

// Interval is an estimate with its 95% confidence interval.
type Interval struct {
	Estimate float64 `json:"estimate"`
	Low      float64 `json:"low"`
	High     float64 `json:"high"`
}

// wilson returns the Wilson score interval of k successes in n trials, for n > 0.
func wilson(k, n int) Interval {
	p, size := float64(k)/float64(n), float64(n)
	center := p + z95*z95/(2*size)
	radius := z95 * math.Sqrt(p*(1-p)/size+z95*z95/(4*size*size))
	scale := 1 + z95*z95/size
	// The clamps remove rounding errors at rates of 0 and 1.
	return Interval{p, min(max((center-radius)/scale, 0), p), max(min((center+radius)/scale, 1), p)}
}

// newcombe returns the interval of a - b, given the Wilson intervals of two independent rates.
// It is method 10 of R. G. Newcombe, Statistics in Medicine 17 (1998), 873-890.
func newcombe(a, b Interval) Interval {
	d := a.Estimate - b.Estimate
	return Interval{d, d - math.Hypot(a.Estimate-a.Low, b.High-b.Estimate), d + math.Hypot(a.High-a.Estimate, b.Estimate-b.Low)}
}

// sample accumulates a mean and a variance by Welford's method.
type sample struct {
	n                    int
	total, mean, squares float64
}

func (s *sample) add(x float64) {
	s.n++
	s.total += x
	before := x - s.mean
	s.mean += before / float64(s.n)
	s.squares += before * (x - s.mean)
}

// meanVariance returns the variance of the mean, for n > 1.
func (s *sample) meanVariance() float64 { return s.squares / float64(s.n-1) / float64(s.n) }

// meanDifference returns the normal interval of the difference of two means with unequal variances.
func meanDifference(a, b *sample) Interval {
	d, radius := a.mean-b.mean, z95*math.Sqrt(a.meanVariance()+b.meanVariance())
	return Interval{d, d - radius, d + radius}
}
