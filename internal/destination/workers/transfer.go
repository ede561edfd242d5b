package workers

import (
	"context"

	"github.com/nats-io/nats.go"

	"github.com/usher-audiences/usher/internal/destination/preset"
	"github.com/usher-audiences/usher/internal/wire/work"
)

// A stopping node can transfer an attempt to its successor, without the worker noticing (rule 36e):
//
//  1. The stopping node offers its Attempts.
//  2. The successor calls Adopt. Both nodes now receive the worker's acknowledgements, so none is lost.
//  3. The stopping node learns of that, and calls Transfer.
//  4. The successor calls Wait. If the attempt had ended before step 3, it calls Cancel, and that result counts.

// Attempts returns the subjects of the acknowledgements that a group's busy workers have from this node, by sequence.
func (h *Hub) Attempts(group string) map[uint64]string {
	h.mu.Lock()
	defer h.mu.Unlock()
	subjects := make(map[uint64]string)
	for ack := range h.attempts {
		if seq, ok := sequenceOf(ack); ok && work.GroupOf(ack) == group {
			subjects[seq] = ack
		}
	}
	return subjects
}

// Transfer leaves an attempt to the node that has adopted it. It reports false if the attempt had ended here.
// A repeated call reports the same, because the response to the first may be lost.
func (h *Hub) Transfer(ack string) bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.endLocked(ack, failed(ErrInterrupted)) {
		h.transferred[ack] = true
	}
	return h.transferred[ack]
}

func (h *Hub) isTransferred(ack string) bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.transferred[ack]
}

// Adopted is another node's attempt, whose acknowledgements this one receives too, until Wait or Cancel returns.
type Adopted struct {
	hub     *Hub
	sub     *nats.Subscription
	attempt *attempt
}

// Adopt starts receiving the acknowledgements of another node's attempt. Its ack_wait begins again.
func (s *Sender) Adopt(ack string) (*Adopted, error) {
	h := s.hub
	h.mu.Lock()
	defer h.mu.Unlock()
	sub, err := h.nc.Subscribe(ack, h.acknowledge)
	if err != nil {
		return nil, err
	}
	return &Adopted{hub: h, sub: sub, attempt: s.await(ack)}, nil
}

// Subject returns the subject of the attempt's acknowledgements.
func (a *Adopted) Subject() string { return a.sub.Subject }

// Wait returns the attempt's result, as [Sender.Assign] does.
func (a *Adopted) Wait(ctx context.Context) preset.Result {
	defer a.Cancel()
	return a.hub.resultOf(ctx, a.Subject(), a.attempt)
}

// Cancel stops receiving the acknowledgements.
func (a *Adopted) Cancel() {
	_ = a.sub.Unsubscribe() // it fails only if the subscription has ended
	a.hub.end(a.Subject(), failed(ErrInterrupted))
}
