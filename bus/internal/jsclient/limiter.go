package jsclient

import (
	"sync"

	"github.com/nats-io/nats.go"
)

// compactMin is how many dequeued slots a queue keeps before it is compacted.
const compactMin = 1024

// limiter bounds the requests in flight, and queues the rest in order. Callers must bound the queue.
type limiter struct {
	mu      sync.Mutex
	window  *window         // nil for a fixed size
	free    int             // negative while more requests are in flight than a reduced window allows
	waiting []queuedRequest // the entries before head have been dequeued
	head    int
}

type queuedRequest struct {
	m      *nats.Msg
	pooled *PooledWrite // holds m, or is nil
	batch  [][]byte     // replaces m's body; see [Requester.StoreBatch]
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
