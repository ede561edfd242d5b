package destination

import (
	"context"
	"errors"
	"slices"
	"sync"

	"github.com/nats-io/nats.go"

	"github.com/usher-audiences/usher/internal/destination/preset"
	"github.com/usher-audiences/usher/internal/destination/workers"
)

// A worker group is a destination whose receivers request their transitions. Their requests wait at the node that has
// the pin, so a node keeps a group's pin while idle. Until a transition pins a node, they wait where they arrived.

var errGroupElsewhere = errors.New("its workers do not wait at this node")

func (c *Config) group() bool { return c.Destination.To == preset.Workers }

// serveWorkers starts a group's term, whose claim has succeeded. It holds back the users of earlier jobs, and receives
// the workers' requests. The returned context ends with ctx, with the term, or at another node's claim.
func (s *subscription) serveWorkers(ctx context.Context, t *term) context.Context {
	serving, stop := context.WithCancel(t.claim.tenure)
	t.stop = stop
	detach := context.AfterFunc(ctx, stop)
	s.jobs.countIn(s.durable, t.scheduler.tally)
	earlier := t.claim.holdBack(t.scheduler)
	s.log.Info("serving the worker group", "running", len(earlier))
	s.running.Go(func() { s.follow(serving, t, earlier) })
	s.running.Go(func() {
		defer detach()
		defer notify(s.pollNow)
		if err := s.cfg.Sender.(*workers.Sender).Serve(serving, t.scheduler.acceptLateAck); err != nil {
			s.abort(err)
		}
	})
	return serving
}

// borrowWorkers receives a group's requests during a redrive or a test, since no node may have the pin.
func (s *Service) borrowWorkers(ctx context.Context, cfg *preset.Config) (stop func()) {
	ctx, cancel := context.WithCancel(ctx)
	var serving sync.WaitGroup
	if cfg.To == preset.Workers {
		serving.Go(func() { _ = s.hub.Sender(cfg).Serve(ctx, nil) }) // after a failure, no worker is waiting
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
