package rules

import (
	"math"
	"slices"
	"strconv"
)

// A sum near or beyond the range of float64 is kept divided by farScale, which is exact except for parts
// below 2^-946. A trailing infinity marks such a sum.
const (
	farFrom  = 0x1p1022
	farScale = 0x1p128
)

// addExact adds x to a sum kept as an expansion: floats that do not overlap,
// in ascending magnitude, whose sum is exact (Shewchuk, "Adaptive Precision
// Floating-Point Arithmetic", 1997). The sum may leave the range of float64
// and come back.
func addExact(partials []float64, x float64) []float64 {
	if math.Abs(x) >= farFrom || isFar(partials) {
		return addFar(partials, x)
	}
	return addNear(partials, x)
}

// isFar reports whether the sum is scaled, or one more addition could overflow.
func isFar(partials []float64) bool {
	n := len(partials)
	return n > 0 && math.Abs(partials[n-1]) >= farFrom
}

// divided returns the sum without its marker, and whether it is scaled.
func divided(partials []float64) (sum []float64, ok bool) {
	n := len(partials) - 1
	if n < 0 || !math.IsInf(partials[n], 0) {
		return partials, false
	}
	return partials[:n], true
}

func addFar(partials []float64, x float64) []float64 {
	partials, far := divided(partials)
	for i := range partials {
		if !far {
			partials[i] /= farScale
		}
	}
	partials = addNear(partials, x/farScale)
	if slices.ContainsFunc(partials, func(y float64) bool { return math.Abs(y) >= farFrom/farScale }) {
		return append(partials, math.Inf(1))
	}
	for i := range partials {
		partials[i] *= farScale
	}
	return partials
}

func addNear(partials []float64, x float64) []float64 {
	kept := 0
	for _, y := range partials {
		if math.Abs(x) < math.Abs(y) {
			x, y = y, x
		}
		high := x + y
		if low := y - (high - x); low != 0 {
			partials[kept] = low
			kept++
		}
		x = high
	}
	return append(partials[:kept], x)
}

// roundExact rounds the sum to the nearest float64, ties to even, as Python's
// math.fsum does.
func roundExact(partials []float64) float64 {
	if sum, ok := divided(partials); ok {
		return roundExact(sum) * farScale
	}
	n := len(partials)
	if n == 0 {
		return 0
	}
	high, low := partials[n-1], 0.0
	for n--; n > 0; n-- {
		x, y := high, partials[n-1]
		high = x + y
		if low = y - (high - x); low != 0 {
			n--
			break
		}
	}
	// Ties are broken by the sign of the remaining partials.
	if n > 0 && (low < 0 && partials[n-1] < 0 || low > 0 && partials[n-1] > 0) {
		if x := high + low*2; x-high == low*2 {
			return x
		}
	}
	return high
}

// meanExact returns the sum divided by n, correctly rounded. It starts from the rounded quotient, and
// corrects that by the exact remainder.
func meanExact(partials []float64, n int) float64 {
	if isFar(partials) {
		if sum, ok := divided(addFar(slices.Clone(partials), 0)); ok {
			return meanExact(sum, n) * farScale
		}
	}
	by := float64(n)
	mean := roundExact(partials) / by
	for tries := 0; tries < 3 && n > 1; tries++ {
		// The exact mean lies halfway between mean and its neighbour on the remainder's side if 2*sum -
		// by*(mean+beside) is zero.
		var memory [16]float64
		remainder := roundExact(lessProduct(append(memory[:0], partials...), mean, by))
		beside := math.Nextafter(mean, math.Copysign(math.Inf(1), remainder))
		twice := append(memory[:0], partials...)
		for i := range twice {
			twice[i] *= 2
		}
		side := roundExact(lessProduct(lessProduct(twice, mean, by), beside, by))
		if remainder == 0 || side != 0 && (side < 0) != (remainder < 0) || side == 0 && math.Float64bits(mean)%2 == 0 {
			break
		}
		mean = beside
		if side == 0 {
			break
		}
	}
	return mean
}

// roundDecimal rounds a non-integer to 15 significant digits. In decimal, three times 33.30 plus 0.10 is 100,
// but in doubles it is slightly less.
func roundDecimal(x float64) float64 {
	if x == math.Trunc(x) {
		return x
	}
	var text [24]byte
	y, err := strconv.ParseFloat(string(strconv.AppendFloat(text[:0], x, 'e', 14, 64)), 64)
	if err != nil {
		return x
	}
	return y
}

// lessProduct subtracts x times y, exactly.
func lessProduct(partials []float64, x, y float64) []float64 {
	high := x * y
	return addExact(addExact(partials, -high), -math.FMA(x, y, -high))
}

// roundedSum is a sum that is rounded at every number. It takes a tenth of the
// time of an exact one.
type roundedSum struct {
	value, magnitude float64 // of the numbers, and of them without their signs
	n                int
}

func (s *roundedSum) add(x float64) {
	s.value += x
	s.magnitude += math.Abs(x)
	s.n++
}

// off bounds the sum's error, and n times its average's error. It allows half a unit in the last place of the
// magnitude for every addition and later rounding (Higham, "Accuracy and Stability of Numerical Algorithms",
// 4.2), doubled, plus the effect of [roundDecimal]. It is infinite if the bound does not apply: for no
// numbers, or very small or large ones.
func (s *roundedSum) off() float64 {
	if s.magnitude < 0x1p-900 || s.magnitude > 0x1p900 {
		return math.Inf(1)
	}
	return s.magnitude * float64(s.n+32) * 0x1p-52
}
