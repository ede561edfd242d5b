package destination

import (
	"hash/maphash"
	"maps"
	"sync"
	"time"

	"github.com/cespare/xxhash/v2"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/usher-audiences/usher"
	"github.com/usher-audiences/usher/internal/destination/preset"
)

// spacer keeps the requests for one membership [preset.Limits.Spacing] apart, so that a receiver that applies them
// after its response still applies the last one last. With an interval of 0 it does nothing. It is safe for
// concurrent use.
type spacer struct {
	interval time.Duration
	redriven *redriven // nil for a webhook
	name     string    // of the destination

	mu     sync.Mutex
	seed   maphash.Seed
	recent map[uint64]spacedRequest // by the membership's hash; a collision only delays a request
	purged time.Time
	// until is when the interval of the last request ends, and inherited when that of an earlier term's last one does.
	until, inherited time.Time
}

type spacedRequest struct {
	seq   uint64
	until time.Time
}

func newSpacer(interval time.Duration) *spacer {
	return &spacer{interval: interval, seed: maphash.MakeSeed(), recent: make(map[uint64]spacedRequest)}
}

func (p *spacer) hash(audience usher.AudienceKey, key usher.UserKey) uint64 {
	return maphash.Comparable(p.seed, [2]string{string(audience), string(key)})
}

// inherit accounts for the requests of earlier terms. Only the time of the last one is known, so it counts for
// every membership with an earlier transition.
func (p *spacer) inherit(info *jetstream.ConsumerInfo, now time.Time) {
	p.mu.Lock()
	defer p.mu.Unlock()
	switch acked := info.AckFloor.Last; {
	case info.NumRedelivered > 0: // requests may have been in flight
		p.inherited = now.Add(p.interval)
	case acked != nil:
		p.inherited = now.Add(p.interval - info.TimeStamp.Sub(*acked))
	case info.AckFloor.Consumer > 0: // the consumer's leader is new
		p.inherited = now.Add(p.interval)
	}
}

// wait returns for how long a transition must not be sent. A user's entry at an identity merge also waits for the
// anonymous ID's exit, because the receiver may have one profile for both.
func (p *spacer) wait(r *record, now time.Time) time.Duration {
	if p.interval == 0 {
		return 0
	}
	keys := []usher.UserKey{r.Key}
	if r.isMerge(usher.Entered) {
		keys = append(keys, r.MergedWith)
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	var wait time.Duration
	if r.predecessor != 0 || len(keys) > 1 {
		wait = max(wait, p.inherited.Sub(now))
	}
	for _, key := range keys {
		wait = max(wait, p.redriven.wait(p.name, r.Audience, key, now))
		last, ok := p.recent[p.hash(r.Audience, key)]
		if ok && last.seq != r.seq { // a retry repeats the same state
			wait = max(wait, last.until.Sub(now))
		}
	}
	return wait
}

// note accounts for a request that has ended.
func (p *spacer) note(batch []*delivery, result *preset.Result, now time.Time) {
	if p.interval == 0 {
		return
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if now.Sub(p.purged) > p.interval {
		p.purged = now
		maps.DeleteFunc(p.recent, func(_ uint64, r spacedRequest) bool { return r.until.Before(now) })
	}
	for i, d := range batch {
		if !result.Undelivered(i, len(batch)) {
			p.until = now.Add(p.interval)
			p.recent[p.hash(d.Audience, d.Key)] = spacedRequest{seq: d.seq, until: p.until}
		}
	}
}

// idle reports whether the interval of every request has ended.
func (p *spacer) idle(now time.Time) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return !p.until.After(now)
}

// redriven has the memberships that a redrive has lately sent to a receiver with a spacing. A redrive runs beside the
// term, and on any node, so it announces them. It is safe for concurrent use, and does nothing if it is nil.
type redriven struct {
	publish func(announcement)

	mu     sync.Mutex
	until  map[uint64]time.Time // by redrivenHash
	purged time.Time
}

// redrivenHash is the same on all nodes.
func redrivenHash(destination string, audience usher.AudienceKey, key usher.UserKey) uint64 {
	return xxhash.Sum64String(destination + " " + string(audience) + " " + string(key))
}

// announce tells all nodes of a redrive's request.
func (r *redriven) announce(destination string, batch []*delivery, spacing time.Duration) {
	if r == nil || spacing == 0 {
		return
	}
	a := announcement{Interval: spacing}
	for _, d := range batch {
		a.Redriven = append(a.Redriven, redrivenHash(destination, d.Audience, d.Key))
	}
	r.publish(a)
}

func (r *redriven) hear(now time.Time, a announcement) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if now.Sub(r.purged) > a.Interval {
		r.purged = now
		maps.DeleteFunc(r.until, func(_ uint64, until time.Time) bool { return until.Before(now) })
	}
	for _, hash := range a.Redriven {
		r.until[hash] = now.Add(a.Interval)
	}
}

func (r *redriven) wait(destination string, audience usher.AudienceKey, key usher.UserKey, now time.Time) time.Duration {
	if r == nil {
		return 0
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	return max(r.until[redrivenHash(destination, audience, key)].Sub(now), 0)
}
