package usher

import (
	"context"
	"sync"

	"github.com/nats-io/nats.go/jetstream"
)

// messageReader makes an ordered consumer cancellable. While the client library recreates
// the consumer, which it retries indefinitely, its Next ignores the context and its Stop blocks.
type messageReader struct {
	messages jetstream.MessagesContext
	results  chan messageResult // has room for the result of the pending call
	pending  bool               // a call of Next is running, or its result is unread
	stopped  chan struct{}
	stop     func() // safe to call repeatedly and from any goroutine
}

type messageResult struct {
	msg jetstream.Msg
	err error
}

func newMessageReader(messages jetstream.MessagesContext) *messageReader {
	r := &messageReader{messages: messages, results: make(chan messageResult, 1), stopped: make(chan struct{})}
	r.stop = sync.OnceFunc(func() {
		close(r.stopped)
		go messages.Stop() // also ends the pending call, after the library's current attempt
	})
	return r
}

// next waits for a message. One that arrives after ctx has ended is kept for the next call.
func (r *messageReader) next(ctx context.Context) (jetstream.Msg, error) {
	select {
	case <-r.stopped:
		return nil, jetstream.ErrMsgIteratorClosed
	default:
	}
	if !r.pending {
		r.pending = true
		go func() {
			msg, err := r.messages.Next()
			r.results <- messageResult{msg, err}
		}()
	}
	select {
	case result := <-r.results:
		r.pending = false
		return result.msg, result.err
	case <-r.stopped:
		return nil, jetstream.ErrMsgIteratorClosed
	case <-ctx.Done():
		return nil, ctx.Err()
	}
}
