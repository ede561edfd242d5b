package parallel

import (
	"context"
	"sync"
)

// SharedRead lets concurrent callers share a read, and never gives them an outdated result: each gets that of a
// read which began after its call. At most one read runs at a time. The zero value is ready for use.
type SharedRead[T any] struct {
	mu      sync.Mutex
	running *pendingRead[T] // the last that has begun; it may have ended
	next    *pendingRead[T] // has not begun; nil if nobody waits for one
}

type pendingRead[T any] struct {
	done   chan struct{} // closed when the result is set
	result T
	err    error
}

// Do returns the result of the next read. The first caller who waits for that makes it, on behalf of the others. So
// read must have a timeout of its own, and must not end with ctx, which only ends the wait of those others.
func (s *SharedRead[T]) Do(ctx context.Context, read func() (T, error)) (T, error) {
	s.mu.Lock()
	if joined := s.next; joined != nil {
		s.mu.Unlock()
		return joined.await(ctx)
	}
	own := &pendingRead[T]{done: make(chan struct{})}
	previous := s.running
	s.next = own
	s.mu.Unlock()

	if previous != nil {
		<-previous.done
	}
	s.mu.Lock()
	s.running, s.next = own, nil // later callers need a later read
	s.mu.Unlock()
	defer close(own.done)
	own.result, own.err = read()
	return own.result, own.err
}

func (r *pendingRead[T]) await(ctx context.Context) (none T, _ error) {
	select {
	case <-r.done:
		return r.result, r.err
	case <-ctx.Done():
		return none, ctx.Err()
	}
}
