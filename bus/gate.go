package bus

import (
	"context"
	"sync"
	"time"

	"github.com/nats-io/nats.go"
)

// The server drops requests when too many of one sort are waiting, and then
// all of them. These bounds keep well away from that.
const (
	apiMax         = 512  // of its 10,000 for all clients together
	recordsMax     = 256  // of the same 10,000
	directMax      = 1024 // answers to which may be large
	transitionsMax = 4096 // of 10,000 per stream
	snapshotsMax   = 1024
	appendsMax     = 1024
	longMax        = 2 // each keeps a stream's leader busy
	partsMax       = 8 // each as large as a message may be
)

// longLimit bounds the wait for what takes the server longer the more it has
// stored, and for what may be large.
const longLimit = time.Minute

// patient is a gate for one who has to come to an end however slow the server is: each
// request is repeated until it was given up after limit. Who then has come no further
// asks anew through one that waits for twice as long.
func patient(limit time.Duration) *gate {
	return &gate{free: apiMax, terms: terms{limit: limit, repeat: true}}
}

// compactMin is how many gone requests a queue keeps before it is moved up.
const compactMin = 1024

// gates is a connection's bounds, by sort of request.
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

// gate lets so many requests through at a time; the others wait in order. Who
// asks bounds how many those are.
type gate struct {
	terms   terms
	mu      sync.Mutex
	free    int
	waiting []waiting // a queue; those before head are gone
	head    int
}

type waiting struct {
	m      *nats.Msg
	pooled *pooledWrite // holds m, or is nil
	done   func(*nats.Msg, error)
}

// enter reports whether the request may go now; otherwise it is queued.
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

// leave frees a place and returns who takes it.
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

// ask sends m through the gate and calls done once with the answer.
func (c *Conn) ask(g *gate, m *nats.Msg, done func(*nats.Msg, error)) {
	c.submit(g, waiting{m: m, done: done})
}

func (c *Conn) submit(g *gate, w waiting) {
	if g.enter(w) {
		c.pass(g, w)
	}
}

// askWait is ask for those who may wait.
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
