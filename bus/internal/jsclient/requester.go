package jsclient

import (
	"context"
	"time"

	"github.com/nats-io/nats.go"
)

// Requester sends one kind of request, with that kind's timeout and limit of requests in flight. It queues the
// rest in order, and callers must bound that queue.
type Requester struct {
	req     *requests
	policy  requestPolicy
	limiter limiter
}

// Send sends m, and calls done once with the response or an error. It does not block, and neither may done.
func (r *Requester) Send(m *nats.Msg, done func(*nats.Msg, error)) {
	r.submit(queuedRequest{m: m, done: done})
}

// SendPooled is [Requester.Send] for a write that must not be used afterwards.
func (r *Requester) SendPooled(w *PooledWrite, done func(*nats.Msg, error)) {
	r.submit(queuedRequest{m: &w.Msg, pooled: w, done: done})
}

// Request is the blocking form of [Requester.Send].
func (r *Requester) Request(ctx context.Context, m *nats.Msg) (*nats.Msg, error) {
	return Await(ctx, func(done func(*nats.Msg, error)) { r.Send(m, done) })
}

func (r *Requester) submit(w queuedRequest) {
	if r.limiter.acquire(w) {
		r.dispatch(w)
	}
}

// dispatch sends a request that has a slot.
func (r *Requester) dispatch(w queuedRequest) {
	done, sent := w.done, time.Now()
	r.req.send(w.m, w.batch, r.policy, func(response *nats.Msg, err error) {
		if r.limiter.adapt(sent, response, err) {
			r.dispatchNext()
		}
		r.dispatchNext()
		done(response, err)
	})
	if w.pooled != nil && !r.policy.resend {
		w.pooled.release()
	}
}

// dispatchNext releases a slot, and sends the request that takes it.
func (r *Requester) dispatchNext() {
	if next, ok := r.limiter.release(); ok {
		r.dispatch(next)
	}
}

// Await starts an asynchronous operation, and waits until it calls done or ctx ends.
func Await[T any](ctx context.Context, start func(done func(T, error))) (value T, err error) {
	type result struct {
		value T
		err   error
	}
	results := make(chan result, 1)
	start(func(value T, err error) { results <- result{value, err} })
	select {
	case r := <-results:
		return r.value, r.err
	case <-ctx.Done():
		return value, context.Cause(ctx)
	}
}
