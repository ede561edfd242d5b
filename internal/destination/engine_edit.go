package destination

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"github.com/usher-audiences/usher"
	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/internal/broker/backlog"
	"github.com/usher-audiences/usher/internal/destination/catalog"
)

// An edit from one audience to all, or back, keeps the consumer and changes its subjects. See [control.Reach].
//
//  1. The first node that notices the edit changes the subjects. One that has yet to notice does not change them back.
//  2. The consumer may then deliver transitions that the destination does not read: those of added audiences from
//     before the edit, and those of removed audiences that it had delivered before. They are ignored.
//  3. An engine from before the edit may get transitions of added audiences. It leaves them to its successor.

// errEdited means that the runner is about to replace an engine.
var errEdited = errors.New("the destination has been edited")

// followEdit gives an existing consumer the destination's subjects.
func (e *Engine) followEdit(ctx context.Context, c jetstream.Consumer) (jetstream.Consumer, error) {
	cfg := c.CachedInfo().Config
	if slices.Equal(backlog.Filters(&cfg), e.filterSubjects()) {
		return c, nil
	}
	if err := e.cfg.checkCurrent(ctx); err != nil {
		return nil, err
	}
	cfg.FilterSubject, cfg.FilterSubjects = "", e.filterSubjects()
	c, err := e.js.UpdateConsumer(ctx, subject.StreamTransitions, cfg)
	if err != nil {
		return nil, fmt.Errorf("change the consumer's subjects: %w", err)
	}
	return c, nil
}

// checkCurrent returns errEdited if a stored destination has been edited since it was loaded.
func (c *Config) checkCurrent(ctx context.Context) error {
	if c.control == nil {
		return nil
	}
	r, err := c.control.Resource(ctx, catalog.Kind, c.Destination.Name)
	if err == nil && r.Version > c.version {
		return errEdited
	}
	return err
}

// reads reports whether a transition is of the destination's audiences, and not from before they were added.
func (f *filter) reads(r *record) bool {
	name, _, isTransition := subject.ParseTransition(r.subject)
	if !isTransition { // a removal or a summons, which is for this destination alone
		return true
	}
	audience := usher.AudienceKey(name)
	follows := f.cfg.Audience == usher.AllAudiences || f.cfg.Audience == audience
	if r.Scope != "" && f.reach != nil && r.stored.Before(f.reach.Narrowed) {
		return false
	}
	return follows && !r.stored.Before(f.reach.Start(audience))
}

// strays are the deliveries that an engine does not read, but that a later edit of its destination might.
type strays struct {
	mu    sync.Mutex
	bySeq map[uint64]*delivery
}

// holdStray reports whether a delivery is a stray, and then keeps it for dropStrays.
func (s *subscription) holdStray(d *delivery) bool {
	if s.filter.reads(d.record) || d.stored.Before(s.cfg.updated) {
		return false
	}
	s.strays.mu.Lock()
	defer s.strays.mu.Unlock()
	if s.strays.bySeq == nil {
		s.strays.bySeq = make(map[uint64]*delivery)
	}
	s.strays.bySeq[d.seq] = d
	return true
}

// dropStrays acknowledges the strays unless the destination has been edited. After a failure, the next poll repeats it.
func (s *subscription) dropStrays(ctx context.Context) {
	s.strays.mu.Lock()
	held := slices.Collect(maps.Values(s.strays.bySeq))
	s.strays.mu.Unlock()
	if len(held) == 0 {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, time.Second) // the poll also extends the lease
	defer cancel()
	if s.cfg.checkCurrent(ctx) != nil {
		return
	}
	outcomes := make([]outcome, len(held))
	for i, d := range held {
		outcomes[i] = outcome{delivery: d, skip: skipIgnored}
	}
	s.completeNow(ctx, outcomes)
	if ctx.Err() != nil {
		return
	}
	s.strays.mu.Lock()
	defer s.strays.mu.Unlock()
	for _, d := range held {
		delete(s.strays.bySeq, d.seq)
	}
}
