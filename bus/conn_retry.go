package bus

import (
	"context"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/usher-audiences/usher/bus/internal/jsclient"
)

// Passes reports whether an error is transient: a retry may succeed with no other intervention than starting
// servers.
func Passes(err error) bool { return jsclient.IsTransient(err) }

// retry is [jsclient.Retry] with the connection's logger.
func (c *Conn) retry(ctx context.Context, timeout time.Duration, what string, try func() error) error {
	return jsclient.Retry(ctx, c.log, timeout, what, try)
}

// retried is [Conn.retry] with the default timeout, for an idempotent request with a result.
func retried[T any](ctx context.Context, c *Conn, what string, try func() (T, error)) (result T, err error) {
	err = c.retry(ctx, c.cfg.Patience, what, func() (err error) {
		result, err = try()
		return err
	})
	return result, err
}

// retryCreated is retry for a request to a stream that is known to exist. In a cluster, a server can still
// report it as missing shortly after its creation.
func (c *Conn) retryCreated(ctx context.Context, what string, try func() error) error {
	return c.retry(ctx, c.cfg.Patience, what, func() error { return jsclient.JustCreated(try()) })
}

// storeWithRetry stores a message that is safe to store twice. A failed compare-and-set counts as success,
// because the write is then obsolete.
func (c *Conn) storeWithRetry(ctx context.Context, m *nats.Msg) error {
	_, err := retried(ctx, c, "store "+m.Subject, func() (jsclient.Ack, error) { return c.client.Appends.Store(ctx, m) })
	return err
}

// storeAll is storeWithRetry for independent messages. It sends them together, and then retries those in doubt.
func (c *Conn) storeAll(ctx context.Context, via *jsclient.Requester, messages []*nats.Msg) error {
	inDoubt := make(chan *nats.Msg, len(messages)) // nil for a write that is done
	for _, m := range messages {
		via.Send(m, func(response *nats.Msg, err error) {
			if _, err := jsclient.ReadAck(response, err); err != nil {
				inDoubt <- m
				return
			}
			inDoubt <- nil
		})
	}
	for range messages {
		select {
		case m := <-inDoubt:
			if m == nil {
				continue
			}
			if err := c.storeWithRetry(ctx, m); err != nil {
				return err
			}
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	}
	return nil
}
