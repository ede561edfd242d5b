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

// resendingLimiter returns a limiter for work that must finish however slow the server is. It resends each
// request until the timeout. A caller that made no progress retries with twice the timeout.
func patient(limit time.Duration) *gate {
	return &gate{free: apiMax, terms: terms{limit: limit, repeat: true}}
}

// compactMin is how many dequeued slots a queue keeps before it is compacted.
const compactMin = 1024

// limiters holds a connection's concurrency limits, by kind of request.
type gates struct {
	api, direct, records, transitions, snapshots, appends, long, parts gate
}

func newGates() gates {
	large := terms{limit: longLimit, repeat: true}
	return gates{
		api: gate{free: apiMax}, transitions: gate{free: transitionsMax},
		snapshots: gate{free: snapshotsMax}, appends: gate{free: appendsMax},
		long:   gate{free: longMax, terms: terms{limit: longLimit}},
		direct: gate{free: directMax, terms: large}, records: gate{free: recordsMax, terms: large}, parts: gate{free: partsMax, terms: large},
	}
}

// limiter bounds the requests in flight, and queues the rest in order. Callers must bound the queue.
type gate struct {
	terms   terms
	mu      sync.Mutex
	free    int
	waiting []waiting // the entries before head have been dequeued
	head    int
}

type waiting struct {
	m      *nats.Msg
	pooled *pooledWrite // holds m, or is nil
	done   func(*nats.Msg, error)
}

// acquire reports whether the request may be sent now, and queues it otherwise.
func (g *gate) enter(w waiting) bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.free > 0 {
		g.free--
		return true
	}
	g.waiting = append(g.waiting, w)
	return false
}

// release frees a slot, and returns the queued request that takes it, if any.
func (g *gate) leave() (waiting, bool) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.head == len(g.waiting) {
		g.free++
		g.waiting, g.head = g.waiting[:0], 0
		return waiting{}, false
	}
	w := g.waiting[g.head]
	g.waiting[g.head] = waiting{}
	if g.head++; g.head > compactMin && g.head > len(g.waiting)/2 {
		n := copy(g.waiting, g.waiting[g.head:])
		clear(g.waiting[n:])
		g.waiting, g.head = g.waiting[:n], 0
	}
	return w, true
}

// request sends m under the limiter and calls done once with the response.
func (c *Conn) ask(g *gate, m *nats.Msg, done func(*nats.Msg, error)) {
	c.submit(g, waiting{m: m, done: done})
}

func (c *Conn) submit(g *gate, w waiting) {
	if g.enter(w) {
		c.pass(g, w)
	}
}

// requestWait is the blocking form of request.
func (c *Conn) askWait(ctx context.Context, g *gate, m *nats.Msg) (*nats.Msg, error) {
	type answer struct {
		m   *nats.Msg
		err error
	}
	ch := make(chan answer, 1)
	c.ask(g, m, func(m *nats.Msg, err error) { ch <- answer{m, err} })
	select {
	case a := <-ch:
		return a.m, a.err
	case <-ctx.Done():
		return nil, context.Cause(ctx)
	}
}

func (c *Conn) pass(g *gate, w waiting) {
	done := w.done
	c.req.send(w.m, g.terms, func(answer *nats.Msg, err error) {
		if next, ok := g.leave(); ok {
			c.pass(g, next)
		}
		done(answer, err)
	})
	if w.pooled != nil && !g.terms.repeat {
		w.pooled.release()
	}
}
