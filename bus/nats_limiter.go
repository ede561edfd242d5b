package bus

import (
	"context"
	"sync"
	"time"

	"github.com/nats-io/nats.go"
)

// When too many requests of one kind are queued, the server drops all of them. These concurrency limits stay
// well below its own.
const (
	apiMax         = 512  // the server allows 10,000 for all clients together
	recordsMax     = 256  // of the same 10,000
	directMax      = 1024 // their responses may be large
	transitionsMax = 4096 // the server allows 10,000 per stream
	snapshotsMax   = 1024
	appendsMax     = 1024
	longMax        = 2 // each keeps a stream's leader busy
	partsMax       = 8 // each may be as large as max_payload
)

// longLimit is the timeout of large requests, and of those whose duration grows with the stored data.
const longLimit = time.Minute

// recordsResendEvery is the pause between resends of a read from a stream's leader, for which a visitor or a whole
// partition may wait. With backoff, a read that is lost in an election of 9 s would be resent only after 16.
const recordsResendEvery = 2 * time.Second

// resendingLimiter returns a limiter for work that must finish however slow the server is. It resends each
// request until the timeout. A caller that made no progress retries with twice the timeout.
func resendingLimiter(limit time.Duration) *limiter {
	return &limiter{free: apiMax, policy: requestPolicy{limit: limit, resend: true}}
}

// compactMin is how many dequeued slots a queue keeps before it is compacted.
const compactMin = 1024

// limiters holds a connection's concurrency limits, by kind of request.
type limiters struct {
	api, reads, direct, records, transitions, snapshots, appends, long, parts limiter
}

// newLimiters returns the limiters for a [Config.RequestTimeout]. The adaptive timeout is as short as a second, so it
// suits only callers that retry. Blocking reads, on which commands wait, are resent instead.
func newLimiters(timeout time.Duration) limiters {
	large := requestPolicy{limit: longLimit, resend: true}
	return limiters{
		transitions: limiter{free: windowStart, window: &window{size: windowStart, sizeMax: transitionsMax}},

		api: limiter{free: apiMax}, snapshots: limiter{free: snapshotsMax}, appends: limiter{free: appendsMax},
		reads:  limiter{free: apiMax, policy: requestPolicy{limit: 2 * timeout, resend: true}},
		long:   limiter{free: longMax, policy: requestPolicy{limit: longLimit}},
		direct: limiter{free: directMax, policy: large}, parts: limiter{free: partsMax, policy: large},
		records: limiter{free: recordsMax, policy: requestPolicy{limit: longLimit, resend: true, every: recordsResendEvery}},
	}
}

// limiter bounds the requests in flight, and queues the rest in order. Callers must bound the queue.
type limiter struct {
	policy  requestPolicy
	mu      sync.Mutex
	window  *window         // nil for a fixed size
	free    int             // negative while more requests are in flight than a reduced window allows
	waiting []queuedRequest // the entries before head have been dequeued
	head    int
}

type queuedRequest struct {
	m      *nats.Msg
	pooled *pooledWrite // holds m, or is nil
	batch  [][]byte     // replaces m's body; see [Conn.storeBatch]
	done   func(*nats.Msg, error)
}

// acquire reports whether the request may be sent now, and queues it otherwise.
func (l *limiter) acquire(w queuedRequest) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.free > 0 {
		l.free--
		return true
	}
	l.waiting = append(l.waiting, w)
	return false
}

// release frees a slot, and returns the queued request that takes it, if any.
func (l *limiter) release() (queuedRequest, bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.free < 0 {
		l.free++
		return queuedRequest{}, false
	}
	if l.head == len(l.waiting) {
		l.free++
		l.waiting, l.head = l.waiting[:0], 0
		return queuedRequest{}, false
	}
	w := l.waiting[l.head]
	l.waiting[l.head] = queuedRequest{}
	l.head++
	if l.head > compactMin && l.head > len(l.waiting)/2 {
		n := copy(l.waiting, l.waiting[l.head:])
		clear(l.waiting[n:])
		l.waiting, l.head = l.waiting[:n], 0
	}
	return w, true
}

// request sends m under the limiter and calls done once with the response.
func (c *Conn) request(l *limiter, m *nats.Msg, done func(*nats.Msg, error)) {
	c.submit(l, queuedRequest{m: m, done: done})
}

func (c *Conn) submit(l *limiter, w queuedRequest) {
	if l.acquire(w) {
		c.send(l, w)
	}
}

// requestWait is the blocking form of request.
func (c *Conn) requestWait(ctx context.Context, l *limiter, m *nats.Msg) (*nats.Msg, error) {
	return await(ctx, func(done func(*nats.Msg, error)) { c.request(l, m, done) })
}

func (c *Conn) send(l *limiter, w queuedRequest) {
	done, sent := w.done, time.Now()
	c.req.send(w.m, w.batch, l.policy, func(response *nats.Msg, err error) {
		if l.adapt(sent, response, err) {
			c.sendNext(l)
		}
		c.sendNext(l)
		done(response, err)
	})
	if w.pooled != nil && !l.policy.resend {
		w.pooled.release()
	}
}

// sendNext releases a slot, and sends the request that takes it.
func (c *Conn) sendNext(l *limiter) {
	if next, ok := l.release(); ok {
		c.send(l, next)
	}
}

// await starts an asynchronous operation, and waits until it calls done or ctx ends.
func await[T any](ctx context.Context, start func(done func(T, error))) (value T, err error) {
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
