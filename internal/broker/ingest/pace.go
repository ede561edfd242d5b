package ingest

import (
	"context"
	"encoding/json"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/usher-audiences/usher/internal/base/retry"
)

// A log is read in order, so a live event waits for every message that a bulk load has stored before it. A
// paced sender therefore works in bursts: it stores one, and waits until the nodes have evaluated it.

const (
	// SubjectPace is the request that a node answers once no node has a backlog, or after PaceWaitMax.
	SubjectPace = "usher.import.pace"
	// PaceWaitMax bounds a node's wait, so that another backlog slows a bulk load but never stops it.
	PaceWaitMax = 250 * time.Millisecond

	// burstTime is how long the nodes should work on one burst, and so how long it delays a live event.
	burstTime = 15 * time.Millisecond
	// burstMin is the size of the first burst, and the least: smaller ones cost more CPU per message. The largest
	// is PendingMax.
	burstMin = 96
	// paceTimeout is how long a sender waits for the response.
	paceTimeout = 4 * PaceWaitMax
	// discoveryBursts is the number of bursts after which a sender that has found no node stops waiting for each.
	discoveryBursts = 16
	// paceRepeatsMax bounds the repetitions of the request before one burst.
	paceRepeatsMax = 20
	// After a request without a response, a sender is unpaced for a time that grows between these bounds.
	unpacedMin, unpacedMax = 100 * time.Millisecond, time.Minute
)

// Pace is a node's response to [SubjectPace].
type Pace struct {
	Again bool `json:"again,omitempty" doc:"Many transitions of old members are still waiting. Repeat the request before sending more."`
}

// RequestPace waits for the response on a subject. Any response but a [Pace] lets the load continue.
func RequestPace(ctx context.Context, nc *nats.Conn, subject string) (pace Pace, err error) {
	ctx, cancel := context.WithTimeout(ctx, paceTimeout)
	defer cancel()
	response, err := nc.RequestWithContext(ctx, subject, nil)
	if err != nil {
		return Pace{}, err
	}
	_ = json.Unmarshal(response.Data, &pace)
	return pace, nil
}

// pacer is the state of a paced sender.
type pacer struct {
	turn chan struct{} // full while a caller uses the other fields

	size, sent int           // of the current burst
	began      time.Time     // of the current burst
	bursts     int           // that have ended
	roundTrip  time.Duration // the fastest response
	misses     int           // requests in a row without a response
	resumeAt   time.Time     // no request is sent before
}

func newPacer() *pacer { return &pacer{turn: make(chan struct{}, 1), size: burstMin} }

// pace counts a message. If the burst is full, it first waits until the nodes have evaluated that.
func (s *Sender) pace(ctx context.Context) error {
	p := s.pacer
	select {
	case p.turn <- struct{}{}:
		defer func() { <-p.turn }()
	case <-ctx.Done():
		return ctx.Err()
	}
	if p.sent >= p.size {
		if err := s.endBurst(ctx); err != nil {
			return err
		}
		p.sent = 0
	}
	p.sent++
	if p.sent == 1 {
		p.began = time.Now()
	}
	return nil
}

// endBurst waits until the enqueued messages are stored and evaluated. A load also proceeds without nodes, so
// it fails only if ctx ends or the sender is closed.
func (s *Sender) endBurst(ctx context.Context) error {
	p := s.pacer
	if ask, err := s.storeBurst(ctx); err != nil || !ask {
		return err
	}
	asked := time.Now()
	if err := s.awaitNodes(ctx); err != nil {
		p.misses++
		p.resumeAt = time.Now().Add(retry.Backoff(p.misses, unpacedMin, unpacedMax))
		return ctx.Err()
	}
	p.misses = 0
	p.resize(time.Since(p.began), time.Since(asked))
	return nil
}

// storeBurst waits until the enqueued messages are stored, and reports whether to ask the nodes then. Until a node
// has been discovered, the server may have the first release's files, which deny the request.
//
// The first bursts wait even so. Otherwise thousands of messages would be on their way before a node could respond.
func (s *Sender) storeBurst(ctx context.Context) (ask bool, err error) {
	p := s.pacer
	s.mu.Lock()
	defer s.mu.Unlock()
	p.bursts++
	withoutNodes := !s.hasDiscovered() && p.bursts > discoveryBursts
	if s.closed || withoutNodes || time.Now().Before(p.resumeAt) {
		return false, nil
	}
	s.release(time.Now())
	err = s.await(ctx, 0)
	return s.hasDiscovered(), err
}

func (s *Sender) hasDiscovered() bool { return s.events.discovered || s.traits.discovered }

// awaitNodes waits until the nodes are ready for the next burst.
func (s *Sender) awaitNodes(ctx context.Context) error {
	for range paceRepeatsMax {
		if pace, err := RequestPace(ctx, s.nc, SubjectPace); !pace.Again {
			return err
		}
	}
	return nil
}

// resize chooses the next burst's size from the duration of the last, and of its request. A burst needs two
// round trips. The network's share of them delays no live event, so it does not count.
func (p *pacer) resize(took, request time.Duration) {
	if p.roundTrip == 0 || request < p.roundTrip {
		p.roundTrip = request
	}
	ratio := float64(burstTime+2*p.roundTrip) / float64(max(took, 1))
	p.size = min(max(int(float64(p.size)*min(max(ratio, 0.5), 1.25)), burstMin), PendingMax)
}
