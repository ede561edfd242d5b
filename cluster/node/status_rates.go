package node

import (
	"sync"
	"time"

	"github.com/usher-audiences/usher/actors"
	"github.com/usher-audiences/usher/internal/base/retry"
)

// ratesEvery is the sampling interval of the counters, and ratesOver the number of samples that a rate spans.
const (
	ratesEvery = time.Second
	ratesOver  = 10
)

// rates samples a node's counters to compute their rates.
type rates struct {
	mu      sync.Mutex
	samples []rateSample // the oldest first
	stop    func()
}

type rateSample struct {
	at     time.Time
	counts actors.PartitionCounts
}

// Rates is a node's throughput per second, over the last seconds.
type Rates struct {
	Messages    float64 `json:"messages"`
	Transitions float64 `json:"transitions"`
}

// startRates samples the counts at each interval. The same timer samples the latency histograms in waits.
func startRates(counts func() actors.PartitionCounts, waits ...*latencyWindow) *rates {
	r := new(rates)
	r.record(rateSample{time.Now(), counts()})
	r.stop = retry.Every(ratesEvery, func(now time.Time) {
		r.record(rateSample{now, counts()})
		for _, w := range waits {
			w.record(now)
		}
	})
	return r
}

func (r *rates) record(l rateSample) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if n := len(r.samples); n > 0 && l.counts.Messages < r.samples[n-1].counts.Messages {
		r.samples = nil // a new term has reset the counters
	}
	r.samples = append(r.samples, l)
	if len(r.samples) > ratesOver {
		r.samples = r.samples[1:]
	}
}

func (r *rates) perSecond() Rates {
	r.mu.Lock()
	defer r.mu.Unlock()
	if len(r.samples) < 2 {
		return Rates{}
	}
	first, last := r.samples[0], r.samples[len(r.samples)-1]
	seconds := last.at.Sub(first.at).Seconds()
	if seconds <= 0 {
		return Rates{}
	}
	return Rates{
		Messages:    float64(last.counts.Messages-first.counts.Messages) / seconds,
		Transitions: float64(last.counts.Transitions-first.counts.Transitions) / seconds,
	}
}
