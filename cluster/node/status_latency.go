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
const waitBuckets = 4 * 30

// histogram counts latencies by bucket.
type waitCounts [waitBuckets]atomic.Uint64

func waitBucket(d time.Duration) int {
	us := uint64(max(4, d.Microseconds()))
	power := bits.Len64(us) - 1
	return min(4*power+int(us>>(power-2)&3), waitBuckets-1)
}

// bucketLimit returns a bucket's upper bound.
func waitMost(bucket int) time.Duration {
	power, part := max(2, bucket/4), bucket%4
	return time.Duration(part+5) << (power - 2) * time.Microsecond
}

func (c *waitCounts) count(d time.Duration) { c[waitBucket(d)].Add(1) }

// histogramSample is a histogram's cumulative counts at one time.
type waitLook struct {
	at     time.Time
	counts [waitBuckets]uint64
}

func (c *waitCounts) look(now time.Time) waitLook {
	l := waitLook{at: now}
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
type recentWaits struct {
	waitCounts
	mu    sync.Mutex
	looks []waitLook // the oldest first
}

// record takes a sample if one is due.
func (r *recentWaits) note(now time.Time) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if n := len(r.looks); n > 0 && now.Sub(r.looks[n-1].at) < latencyEvery {
		return
	}
	r.looks = append(r.looks, r.look(now))
	for now.Sub(r.looks[0].at) > latencyOver {
		r.looks = r.looks[1:]
	}
}

// report returns the counts of the last minutes.
func (r *recentWaits) tell(now time.Time) waitsTold {
	r.mu.Lock()
	defer r.mu.Unlock()
	if len(r.looks) == 0 {
		return waitsTold{}
	}
	return between(r.looks[0], r.look(now))
}

// latencyReport has the counts of the last minutes, by bucket.
type waitsTold struct {
	Over   int64    `json:"overSeconds"`
	Counts []uint64 `json:"counts"`
}

func between(from, to waitLook) waitsTold {
	w := waitsTold{Over: int64(to.at.Sub(from.at).Seconds())}
	for i := range to.counts {
		w.Counts = append(w.Counts, to.counts[i]-from.counts[i])
	}
	return w
}

// latencyOf merges the nodes' reports. It returns nil if they are all empty.
func latencyOf(told []waitsTold) *Latency {
	var sum [waitBuckets]uint64
	l := &Latency{}
	for _, w := range told {
		l.Over = max(l.Over, w.Over)
		for i := range min(len(w.Counts), waitBuckets) {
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
			if below += n; float64(below) >= share*float64(l.Of) {
				return float64(waitMost(i).Microseconds()) / 1000
			}
		}
		return 0 // unreachable
	}
	l.P50, l.P99 = quantile(0.5), quantile(0.99)
	return l
}
