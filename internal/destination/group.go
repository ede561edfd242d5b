package destination

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/usher-audiences/usher/internal/destination/preset"
	"github.com/usher-audiences/usher/internal/destination/workers"
)

// A worker group is a destination whose receivers request their transitions. Their requests wait at the node that has
// the pin, so a node keeps a group's pin while idle. Until a transition pins a node, they wait where they arrived.

const (
	// groupConcurrency is the default bound of a group's busy workers.
	groupConcurrency = 256
	// groupOutageUsers replaces outageUsers: a handler's bug often fails a few users in a row.
	groupOutageUsers = 20
	// groupStopGrace replaces stopGrace. The whole group waits meanwhile.
	groupStopGrace = 30 * time.Second
)

var errGroupElsewhere = errors.New("its workers do not wait at this node")

// pool is a sender that can write only while a worker waits. See [workers.Sender].
type pool interface {
	Reserve(wake chan<- struct{}) bool
	Release()
}

func (c *Config) group() bool { return c.Destination.To == preset.Workers }

// useWorkers adapts a new scheduler to a group.
func (s *scheduler) useWorkers(p pool) {
	s.workers = p
	s.concurrency = cmp.Or(s.filter.cfg.Concurrency, groupConcurrency)
	s.grace = groupStopGrace
	s.breaker.threshold = groupOutageUsers
}

// nextWithWorker is next, but a group's request starts only with a worker. The checks for erasure and of a trigger
// therefore follow the wait for one, however long that is.
func (s *scheduler) nextWithWorker(now time.Time) (*request, time.Time) {
	if s.workers == nil {
		return s.next(now)
	}
	if !s.workers.Reserve(s.wake) {
		return nil, time.Time{}
	}
	r, at := s.next(now)
	if r == nil {
		s.workers.Release()
	}
	return r, at
}

// stocked reports whether a group has enough transitions ready for all its workers. A larger window would then only
// slow the server, which stores the whole window again after acknowledgements.
func (s *scheduler) stocked() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.workers != nil && !s.breaker.open() && len(s.untried) >= 2*groupConcurrency
}

// serveWorkers receives a group's requests until its term ends.
func (s *subscription) serveWorkers(ctx context.Context) {
	sender, ok := s.cfg.Sender.(*workers.Sender)
	if !ok {
		return
	}
	s.log.Info("serving the worker group")
	s.running.Go(func() {
		if err := sender.Serve(ctx); err != nil {
			s.abort(err)
		}
	})
}

// borrowWorkers receives a group's requests during a redrive or a test, since no node may have the pin.
func (s *Service) borrowWorkers(ctx context.Context, cfg *preset.Config) (stop func()) {
	ctx, cancel := context.WithCancel(ctx)
	var serving sync.WaitGroup
	if cfg.To == preset.Workers {
		serving.Go(func() { _ = s.hub.Sender(cfg).Serve(ctx) }) // after a failure, no worker is waiting
	}
	return func() {
		cancel()
		serving.Wait()
	}
}

// traceOf returns the trace headers of a stored transition, or nil.
func traceOf(header nats.Header) map[string]string {
	parent := header.Get("traceparent")
	if parent == "" {
		return nil
	}
	trace := map[string]string{"traceparent": parent}
	if state := header.Get("tracestate"); state != "" {
		trace["tracestate"] = state
	}
	return trace
}

// hasGroup reports whether a worker group is stored. A document that this build cannot read may be one.
func (s *Service) hasGroup(ctx context.Context, name string) (bool, error) {
	matches := func(d *stored) bool { return d.Destination.Name == name && (d.group() || d.invalid != nil) }
	if listed := s.listed.Load(); listed != nil && slices.ContainsFunc(listed.all, matches) {
		return true, nil // Run lists them again after a deletion
	}
	all, err := s.all(ctx)
	return slices.ContainsFunc(all, matches), err
}

// AbandonWork keeps Run from waiting for busy workers when it stops. Their transitions are handed out again.
func (s *Service) AbandonWork() { s.hub.Abandon() }
