package destination

import (
	"context"
	"errors"
	"maps"
	"slices"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"github.com/usher-audiences/usher/bus/subject"
)

// Open and deferred entries are acknowledged, and NATS pins a node only when it delivers a message. So a node that finds
// them unattended stores a summons: an empty message that only the campaign reads. The sweep of removals deletes it.

func (c *Config) campaign() bool { return c.Destination.Channel != "" }

func (e *Engine) summonsSubject() string { return subject.Removal(e.durable, 0) }

// storeSummons has NATS pin a node, or the node with the pin scan for deferred entries.
func (e *Engine) storeSummons() error { return e.nc.Publish(e.summonsSubject(), []byte("{}")) }

// summon reports whether an idle campaign may have open or deferred entries, and then has NATS pin a node.
func (s *subscription) summon(ctx context.Context, info *jetstream.ConsumerInfo) bool {
	if !s.cfg.campaign() {
		return false
	}
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	index, _, err := s.outcomes.readIndex(ctx)
	if err != nil {
		return true
	}
	found := len(index.Mornings) > 0
	err = s.outcomes.eachOpen(ctx, s.openRule(), s.closedUpTo.Load(), func(openEntry) bool {
		found = true
		return false
	})
	switch {
	case found:
		_ = s.storeSummons() // if lost, the next poll repeats it
	case err == nil:
		s.closedUpTo.Store(info.AckFloor.Stream)
	}
	return found || err != nil
}

// retryOpen starts a campaign's retries in a term whose recovery has ended. The caller holds s.mu.
func (s *subscription) retryOpen(ctx context.Context, t *term, info *jetstream.ConsumerInfo) (stop func()) {
	if !s.cfg.campaign() {
		return func() {}
	}
	host := s.cfg.host
	open := &openEntries{scheduler: t.scheduler, log: s.outcomes, acknowledge: s.complete, park: s.park, limit: host.openShare}
	t.delivered = max(t.delivered, info.Delivered.Stream)
	open.deferred = newDeferredEntries(t.scheduler, s.outcomes, func() func(uint64) bool { return s.withConsumer(t) })
	open.deferred.edited = s.cfg.channelUpdated.UnixMilli()
	t.scheduler.open, t.scheduler.settle = open, open.settle
	s.filter.scheduler.Store(t.scheduler)
	host.campaigns.Add(1)

	// The consumer delivers the held entries and the later ones, whatever their outcomes say.
	held, below := slices.Sorted(maps.Keys(t.held)), info.Delivered.Stream+1
	stopChecks := open.start(ctx, func(ctx context.Context, visit func(openEntry)) error {
		s.outcomes.sync(ctx) // those of this node's previous term
		return s.outcomes.eachOpen(ctx, s.openRule(), s.closedUpTo.Load(), func(e openEntry) bool {
			if _, isHeld := slices.BinarySearch(held, e.seq); e.seq < below && !isHeld {
				below = e.seq
				visit(e)
			}
			return true
		})
	})
	return func() {
		stopChecks()
		host.campaigns.Add(-1)
		s.filter.scheduler.Store(nil)
	}
}

// withConsumer returns a test for the sequences that a term now holds, or has yet to receive.
func (s *subscription) withConsumer(t *term) func(seq uint64) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	held, delivered := maps.Clone(t.held), t.delivered
	return func(seq uint64) bool { return seq > delivered || held[seq] != nil }
}

// openRule decides whether an outcome that was stored as open still is. Times are Unix milliseconds. Under the
// zero value none is.
type openRule struct{ now, maxAge, skipUntil int64 }

func (e *Engine) openRule() openRule {
	return openRule{time.Now().UnixMilli(), e.cfg.Destination.MaxAge.Milliseconds(), e.filter.skipUntil.Load()}
}

func (d *stored) openRule(now time.Time) openRule {
	if !d.campaign() {
		return openRule{}
	}
	return openRule{now.UnixMilli(), d.Destination.MaxAge.Milliseconds(), d.state.SkipUntil.UnixMilli()}
}

// until returns when an outcome stops being open, or 0 if it is closed. Raising max_age revives no entry.
func (r openRule) until(e *logEntry) int64 {
	openFor := min(e.OpenFor, r.maxAge)
	if openFor == 0 || e.at+openFor <= r.now || e.at <= r.skipUntil {
		return 0
	}
	return e.at + openFor
}

// eachOpen visits the open entries after a sequence, the youngest first, until visit returns false. They are due.
func (l *outcomeLog) eachOpen(ctx context.Context, rule openRule, after uint64, visit func(openEntry) bool) error {
	index, _, err := l.readIndex(ctx)
	if err != nil {
		return err
	}
	for i := len(index.Starts) - 1; i >= 0; i-- {
		page, _, err := l.readPage(ctx, index, i)
		if err != nil && !errors.Is(err, errPageDamaged) {
			return err
		}
		for _, e := range slices.Backward(page) {
			// Every earlier transition was stored before this one was settled.
			if e.seq <= after || e.settled < rule.now-rule.maxAge {
				return nil
			}
			until := rule.until(&e)
			if until == 0 {
				continue
			}
			waited := min(time.Duration(rule.now-e.settled)*time.Millisecond/2, retryWaitMax)
			if !visit(openEntry{seq: e.seq, at: e.at, until: until, reason: Skip(e.Reason), waited: int32(waited / time.Second), guest: e.Guest}) {
				return nil
			}
		}
	}
	return nil
}
