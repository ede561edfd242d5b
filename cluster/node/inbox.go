package node

import (
	"context"
	"time"

	"github.com/nats-io/nats.go"
)

// inboxMax bounds the unread responses to the attempts of one query.
const inboxMax = 64

// inbox receives the responses to a query. A synchronous subscription would allocate a
// channel of 512 KB for them.
type inbox struct {
	sub       *nats.Subscription
	responses chan *nats.Msg
	closed    chan struct{}
}

func newInbox(nc *nats.Conn, subject string) (*inbox, error) {
	in := &inbox{responses: make(chan *nats.Msg, inboxMax), closed: make(chan struct{}, 1)}
	var err error
	if in.sub, err = nc.ChanSubscribe(subject, in.responses); err != nil {
		return nil, err
	}
	in.sub.SetClosedHandler(func(string) {
		select {
		case in.closed <- struct{}{}:
		default:
		}
	})
	return in, nil
}

func (in *inbox) close() { _ = in.sub.Unsubscribe() } // fails only if the connection is closed

// next returns the next response, or [context.DeadlineExceeded] if none arrives in time.
func (in *inbox) next(ctx context.Context, wait time.Duration) (*nats.Msg, error) {
	ctx, cancel := context.WithTimeout(ctx, wait)
	defer cancel()
	select {
	case m := <-in.responses:
		if len(m.Data) == 0 && m.Header.Get("Status") == "503" {
			return nil, nats.ErrNoResponders
		}
		return m, nil
	case <-in.closed:
		return nil, nats.ErrConnectionClosed
	case <-ctx.Done():
		return nil, ctx.Err()
	}
}
