package workers

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/usher-audiences/usher"
	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/internal/api"
	"github.com/usher-audiences/usher/internal/destination/preset"
	"github.com/usher-audiences/usher/internal/wire/work"
)

const (
	defaultAckWait = 30 * time.Second
	// testTimeout bounds a test, from the wait for a worker to its acknowledgement.
	testTimeout = 10 * time.Second
	// sequenceSeparator precedes the transition's sequence, which ends the subject of an attempt's acknowledgements.
	sequenceSeparator = "-"
)

// The errors in the result of [Sender.Write].
var (
	ErrNoWorker    = errors.New("no worker is waiting")
	ErrInterrupted = errors.New("the node stopped waiting for the worker's acknowledgement")
	ErrOverdue     = errors.New("the worker did not acknowledge within ack_wait")

	errNak  = errors.New("the worker responded " + work.Nak)
	errTerm = errors.New("the worker responded " + work.Term)
)

// Sender is a group's [preset.Sender]. All senders of a group share its waiting workers.
//
//  1. Serve makes the workers' requests wait at this node.
//  2. Reserve sets one aside, while the caller checks a transition.
//  3. Assign responds with the transition, which begins an attempt.
//  4. The first of these ends the attempt: the worker's acknowledgement, ack_wait without a report of progress, the
//     end of Assign's context, or [Hub.Transfer]. The end of Serve does not.
type Sender struct {
	hub     *Hub
	queue   *queue
	group   string
	rate    float64
	ackWait time.Duration
}

// Sender returns a sender for a destination with `to: workers`.
func (h *Hub) Sender(cfg *preset.Config) *Sender {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.queues[cfg.Name] == nil {
		h.queues[cfg.Name] = &queue{hub: h}
	}
	ackWait := cmp.Or(cfg.AckWait, defaultAckWait)
	return &Sender{hub: h, queue: h.queues[cfg.Name], group: cfg.Name, rate: cfg.Rate, ackWait: ackWait}
}

// Serve makes the group's requests wait at this node, until ctx ends. Unless acceptLate is nil, it is offered the
// sequence of each transition that gets a +ACK after its attempt has ended.
func (s *Sender) Serve(ctx context.Context, acceptLate func(seq uint64) bool) error {
	s.startServing(acceptLate)
	defer s.stopServing()
	// A node that has lost the group may still be subscribed. In a queue group, only one gets each request.
	sub, err := s.hub.nc.QueueSubscribe(forwardPrefix+s.group, subject.Queue, s.queue.receive)
	if err != nil {
		return fmt.Errorf("receive the workers' requests: %w", err)
	}
	<-ctx.Done()
	_ = sub.Drain() // it fails only on a closed connection
	return nil
}

func (s *Sender) startServing(acceptLate func(seq uint64) bool) {
	s.hub.mu.Lock()
	defer s.hub.mu.Unlock()
	s.queue.serving++
	if acceptLate != nil {
		s.queue.acceptLate = acceptLate
	}
}

// stopServing makes the waiting workers ask again, so that they reach the node that serves next.
func (s *Sender) stopServing() {
	s.hub.mu.Lock()
	defer s.hub.mu.Unlock()
	s.queue.serving--
	if !s.queue.served() {
		s.queue.acceptLate = nil
	}
	s.queue.dismiss(func(*request) bool { return true })
	s.queue.signal()
}

// Reserve claims a waiting worker for one call of Assign, Write or Release. If there is none, it returns false, and
// signals wake when that may have changed.
func (s *Sender) Reserve(wake chan<- struct{}) bool {
	s.hub.mu.Lock()
	defer s.hub.mu.Unlock()
	q := s.queue
	if q.reserved < len(q.waiting) {
		q.reserved++
		return true
	}
	if !slices.Contains(q.starved, wake) {
		q.starved = append(q.starved, wake)
	}
	return false
}

// Release returns a reserved worker unused.
func (s *Sender) Release() {
	s.hub.mu.Lock()
	defer s.hub.mu.Unlock()
	s.queue.reserved--
	s.queue.signal()
}

// Limits implements [preset.Sender].
func (s *Sender) Limits() preset.Limits { return preset.Limits{Items: 1, Rate: s.rate} }

// Encode implements [preset.Sender].
func (*Sender) Encode(id string, t *usher.Transition) (preset.Item, error) {
	body, err := t.MarshalJSON()
	return preset.Item{ID: id, Body: body}, err
}

// attempt is a transition that a worker holds.
type attempt struct {
	ackWait   time.Duration
	overdue   *time.Timer        // ends the attempt after ackWait; the hub's mutex guards it
	malformed atomic.Bool        // the worker has sent something that is no acknowledgement
	result    chan preset.Result // gets one value, from the call that removes the attempt from the hub
}

// overdueError names a malformed acknowledgement, because a worker that has published it gets no response.
func (a *attempt) overdueError() error {
	if a.malformed.Load() {
		return fmt.Errorf("%w; its response was %w", ErrOverdue, work.ErrAck)
	}
	return ErrOverdue
}

// Write is Assign for a transition that is not stored.
func (s *Sender) Write(ctx context.Context, batch []preset.Item) preset.Result {
	return s.Assign(ctx, 0, batch[0])
}

// Assign gives the transition with a stream sequence to a reserved worker, and waits for the acknowledgement.
func (s *Sender) Assign(ctx context.Context, seq uint64, item preset.Item) preset.Result {
	h := s.hub
	ack := work.AckSubject(s.group, h.id, rand.Text()+sequenceSeparator+strconv.FormatUint(seq, 10))
	r, a := s.begin(ack)
	if r == nil {
		return failed(ErrNoWorker)
	}
	m := s.assignment(r, ack, item)
	if err := h.nc.PublishMsg(m); err != nil {
		if !h.nc.IsConnected() { // no worker has seen it
			err = ErrNoWorker
		}
		h.end(ack, failed(err))
	}
	return h.resultOf(ctx, ack, a)
}

// assignment returns the response that gives a worker its transition.
func (s *Sender) assignment(r *request, ack string, item preset.Item) *nats.Msg {
	m := &nats.Msg{Subject: r.Reply, Data: item.Body, Header: nats.Header{
		work.HeaderAck:     {ack},
		work.HeaderAckWait: {strconv.FormatInt(s.ackWait.Milliseconds(), 10)},
	}}
	for name, value := range item.Header {
		m.Header.Set(name, value)
	}
	return m
}

// resultOf waits for an attempt's result, and interrupts it if ctx ends first.
func (h *Hub) resultOf(ctx context.Context, ack string, a *attempt) preset.Result {
	select {
	case result := <-a.result:
		return result
	case <-ctx.Done():
	}
	h.end(ack, failed(ErrInterrupted))
	return <-a.result
}

// begin uses up a reservation. It returns nil if no request is left.
func (s *Sender) begin(ack string) (*request, *attempt) {
	h := s.hub
	h.mu.Lock()
	defer h.mu.Unlock()
	s.queue.reserved--
	r := s.queue.take()
	if r == nil {
		return nil, nil
	}
	return r, s.await(ack)
}

// await starts an attempt's ack wait. The caller holds the hub's mutex.
func (s *Sender) await(ack string) *attempt {
	h := s.hub
	a := &attempt{ackWait: s.ackWait, result: make(chan preset.Result, 1)}
	a.overdue = time.AfterFunc(s.ackWait, func() { h.end(ack, failed(a.overdueError())) })
	h.attempts[ack] = a
	return a
}

// Test is Write without a reservation: it waits for a worker.
func (s *Sender) Test(ctx context.Context, batch []preset.Item) preset.Result {
	ctx, cancel := context.WithTimeout(ctx, testTimeout)
	defer cancel()
	wake := make(chan struct{}, 1)
	for !s.Reserve(wake) {
		select {
		case <-wake:
		case <-ctx.Done():
			return failed(ErrNoWorker)
		}
	}
	return s.Write(ctx, batch)
}

func failed(err error) preset.Result { return preset.Result{Outcome: preset.Retry, Err: err} }

// acknowledge receives a worker's acknowledgement.
func (h *Hub) acknowledge(m *nats.Msg) {
	kind, delay, err := work.ParseAck(m.Data)
	if err != nil {
		h.noteMalformed(m.Subject)
		h.respond(m.Reply, api.Errorf(http.StatusBadRequest, api.CodeInvalidRequest, "%v", err))
		return
	}
	accepted := h.applyAck(m.Subject, kind, delay)
	switch {
	case accepted:
		h.respond(m.Reply, nil)
	case h.isTransferred(m.Subject):
	// The node that has adopted the attempt responds (rule 36e).
	default:
		h.respond(m.Reply, api.Errorf(http.StatusConflict, work.CodeAckExpired,
			"the transition is already acknowledged, or was taken back: send +WPI during long work, or raise ack_wait"))
	}
}

// applyAck ends or extends an attempt. It returns false if the acknowledgement is too late.
func (h *Hub) applyAck(ack, kind string, delay time.Duration) bool {
	switch kind {
	case work.Ack:
		return h.end(ack, preset.Result{Outcome: preset.Delivered}) || h.acceptLate(ack)
	case work.Nak:
		delay = min(delay, preset.RetryAfterMax)
		return h.end(ack, preset.Result{Outcome: preset.Retry, Err: errNak, RetryAfter: delay})
	case work.Term:
		return h.end(ack, preset.Result{Outcome: preset.Rejected, Err: errTerm})
	case work.InProgress:
		return h.extend(ack)
	}
	return false
}

// acceptLate reports whether a +ACK completes a transition although its attempt has ended.
func (h *Hub) acceptLate(ack string) bool {
	seq, ok := sequenceOf(ack)
	var accept func(uint64) bool
	h.mu.Lock()
	if q := h.queues[work.GroupOf(ack)]; q != nil {
		accept = q.acceptLate
	}
	h.mu.Unlock()
	return ok && accept != nil && accept(seq)
}

// sequenceOf returns the transition's sequence in the subject of an acknowledgement.
func sequenceOf(ack string) (uint64, bool) {
	start := strings.LastIndex(ack, sequenceSeparator) + 1
	seq, err := strconv.ParseUint(ack[start:], 10, 64)
	return seq, err == nil
}

func (h *Hub) noteMalformed(ack string) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if a := h.attempts[ack]; a != nil {
		a.malformed.Store(true)
	}
}

// end gives an attempt its result. It returns false if the attempt has one already.
func (h *Hub) end(ack string, result preset.Result) bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.endLocked(ack, result)
}

func (h *Hub) endLocked(ack string, result preset.Result) bool {
	a := h.attempts[ack]
	if a == nil {
		return false
	}
	delete(h.attempts, ack)
	a.overdue.Stop()
	a.result <- result
	return true
}

// extend restarts an attempt's ack wait. It returns false if that has passed.
func (h *Hub) extend(ack string) bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	a := h.attempts[ack]
	return a != nil && a.overdue.Reset(a.ackWait)
}
