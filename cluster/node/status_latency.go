package node

import (
	"math/bits"
	"sync"
	"sync/atomic"
	"time"
)

// Latency has recent percentiles, in milliseconds, of the time from an event's storage in the log, or from a
// deadline, to the acknowledgement of the resulting transition.
type Latency struct {
	P50  float64 `json:"p50"`
	P99  float64 `json:"p99"`
	Of   uint64  `json:"of"` // transitions
	Over int64   `json:"overSeconds"`
}

// latencyBuckets is the size of a histogram with four buckets per power of two of microseconds. It covers
// minutes, and its quantiles are accurate to within a fifth.
const latencyBuckets = 4 * 30

// histogram counts latencies by bucket.
type histogram [latencyBuckets]atomic.Uint64

func bucketOf(d time.Duration) int {
	us := uint64(max(4, d.Microseconds()))
	power := bits.Len64(us) - 1
	return min(4*power+int(us>>(power-2)&3), latencyBuckets-1)
}

// bucketLimit returns a bucket's upper bound.
func bucketLimit(bucket int) time.Duration {
	power, part := max(2, bucket/4), bucket%4
	return time.Duration(part+5) << (power - 2) * time.Microsecond
}

func (c *histogram) count(d time.Duration) { c[bucketOf(d)].Add(1) }

// histogramSample is a histogram's cumulative counts at one time.
type histogramSample struct {
	at     time.Time
	counts [latencyBuckets]uint64
}

func (c *histogram) sample(now time.Time) histogramSample {
	l := histogramSample{at: now}
	for i := range c {
		l.counts[i] = c[i].Load()
	}
	return l
}

const (
	// latencyOver is the window of the reported latencies, and latencyEvery the interval of the samples that
	// it is computed from.
	latencyOver  = 5 * time.Minute
	latencyEvery = 10 * time.Second
)

// latencyWindow is a histogram with its samples of the last minutes. Counting never waits for a reader.
type latencyWindow struct {
	histogram
	mu      sync.Mutex
	samples []histogramSample // the oldest first
}

// record takes a sample if one is due.
func (r *latencyWindow) record(now time.Time) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if n := len(r.samples); n > 0 && now.Sub(r.samples[n-1].at) < latencyEvery {
		return
	}
	r.samples = append(r.samples, r.sample(now))
	for now.Sub(r.samples[0].at) > latencyOver {
		r.samples = r.samples[1:]
	}
}

// report returns the counts of the last minutes.
func (r *latencyWindow) report(now time.Time) latencyReport {
	r.mu.Lock()
	defer r.mu.Unlock()
	if len(r.samples) == 0 {
		return latencyReport{}
	}
	return between(r.samples[0], r.sample(now))
}

// latencyReport has the counts of the last minutes, by bucket.
type latencyReport struct {
	Over   int64    `json:"overSeconds"`
	Counts []uint64 `json:"counts"`
}

func between(from, to histogramSample) latencyReport {
	w := latencyReport{Over: int64(to.at.Sub(from.at).Seconds())}
	for i := range to.counts {
		w.Counts = append(w.Counts, to.counts[i]-from.counts[i])
	}
	return w
}

// latencyOf merges the nodes' reports. It returns nil if they are all empty.
func latencyOf(reports []latencyReport) *Latency {
	var sum [latencyBuckets]uint64
	l := &Latency{}
	for _, w := range reports {
		l.Over = max(l.Over, w.Over)
		for i := range min(len(w.Counts), latencyBuckets) {
			sum[i] += w.Counts[i]
			l.Of += w.Counts[i]
		}
	}
	if l.Of == 0 {
		return nil
	}
	quantile := func(share float64) float64 {
		below := uint64(0)
		for i, n := range sum {
			below += n
			if float64(below) >= share*float64(l.Of) {
				return float64(bucketLimit(i).Microseconds()) / 1000
			}
		}
		return 0 // unreachable
	}
	l.P50, l.P99 = quantile(0.5), quantile(0.99)
	return l
}
