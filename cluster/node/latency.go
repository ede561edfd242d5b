package node

import (
	"math/bits"
	"sync"
	"sync/atomic"
	"time"
)

// Latency is how long decisions took lately: from an event's storage in the log, or
// from the instant at which time alone decides, to the acknowledgement of a transition.
// Milliseconds.
type Latency struct {
	P50  float64 `json:"p50"`
	P99  float64 `json:"p99"`
	Of   uint64  `json:"of"` // transitions
	Over int64   `json:"overSeconds"`
}

// waitBuckets divide all waits up to minutes, four to each power of two of
// microseconds: a quantile is right to within a fifth.
const waitBuckets = 4 * 30

// waitCounts counts waits by how long they were.
type waitCounts [waitBuckets]atomic.Uint64

func waitBucket(d time.Duration) int {
	us := uint64(max(4, d.Microseconds()))
	power := bits.Len64(us) - 1
	return min(4*power+int(us>>(power-2)&3), waitBuckets-1)
}

// waitMost is the longest wait that a bucket counts.
func waitMost(bucket int) time.Duration {
	power, part := max(2, bucket/4), bucket%4
	return time.Duration(part+5) << (power - 2) * time.Microsecond
}

func (c *waitCounts) count(d time.Duration) { c[waitBucket(d)].Add(1) }

// waitLook is what was counted until an instant.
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
	// latencyOver is over what time latencies are told, and latencyEvery how often
	// the counts are kept for that.
	latencyOver  = 5 * time.Minute
	latencyEvery = 10 * time.Second
)

// recentWaits are the waits that were counted, with looks at the counts over the
// last minutes. Whoever counts never waits for who looks.
type recentWaits struct {
	waitCounts
	mu    sync.Mutex
	looks []waitLook // the oldest first
}

// note looks, if it is time to.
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

// tell returns what was counted over the last minutes.
func (r *recentWaits) tell(now time.Time) waitsTold {
	r.mu.Lock()
	defer r.mu.Unlock()
	if len(r.looks) == 0 {
		return waitsTold{}
	}
	return between(r.looks[0], r.look(now))
}

// waitsTold are the counts of the last minutes, by bucket.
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

// latencyOf puts together what nodes counted. It is nil if that is nothing.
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
		return 0 // not reached
	}
	l.P50, l.P99 = quantile(0.5), quantile(0.99)
	return l
}
