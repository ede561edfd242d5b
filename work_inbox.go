package usher

import (
	"strconv"
	"sync"
	"time"

	"github.com/nats-io/nats.go"
)

// workResponsesMax bounds the responses that wait for a worker. It has more than one only after timeouts.
const workResponsesMax = 16

// workInbox receives the responses for one worker. Unlike a request of the NATS client, it keeps those that come after
// their timeout, because they may have a transition.
type workInbox struct {
	sub       *nats.Subscription
	prefix    string
	responses chan *nats.Msg
	closed    chan struct{}
	requests  int
	// unanswered is set if the last request timed out. It may still be in the connection's buffers.
	unanswered bool
}

func newWorkInbox(nc *nats.Conn) (*workInbox, error) {
	in := &workInbox{prefix: nc.NewInbox() + ".", responses: make(chan *nats.Msg, workResponsesMax), closed: make(chan struct{})}
	var err error
	in.sub, err = nc.Subscribe(in.prefix+"*", func(m *nats.Msg) {
		select {
		case in.responses <- m:
		default: // its transition returns after ack_wait
		}
	})
	if err != nil {
		return nil, err
	}
	closeOnce := sync.OnceFunc(func() { close(in.closed) })
	in.sub.SetClosedHandler(func(string) { closeOnce() })
	return in, nil
}

func (in *workInbox) close() { _ = in.sub.Unsubscribe() } // it fails only on a closed connection

// newReply returns the subject for the response to a new request.
func (in *workInbox) newReply() string {
	in.requests++
	return in.prefix + strconv.Itoa(in.requests)
}

// next returns the next response to any request. One that has arrived is returned even after the deadline.
func (in *workInbox) next(deadline time.Time) (*nats.Msg, error) {
	if len(in.responses) > 0 {
		return <-in.responses, nil
	}
	select {
	case m := <-in.responses:
		return m, nil
	case <-in.closed:
		return nil, nats.ErrConnectionClosed
	case <-time.After(time.Until(deadline)):
		return nil, nats.ErrTimeout
	}
}
