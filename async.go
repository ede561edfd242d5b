package usher

import (
	"context"
	"errors"

	"github.com/nats-io/nats.go"

	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/internal/wire/ingest"
)

// PublishAsync queues an event and returns without waiting for its acknowledgement. It blocks only while
// 4,096 messages are pending; ctx limits that wait. A single event is sent at once; under load, events are
// batched.
//
// Validation errors are returned as by [Client.Publish]. Unacknowledged events are retried in the background.
// The caller must call [Client.Flush] to learn the outcome, at the latest before [Client.Close].
//
// A user's events are stored in order, unless one had to be retried.
func (c *Client) PublishAsync(ctx context.Context, e Event) error {
	key, data, err := c.encode(e)
	if err != nil {
		return err
	}
	return c.PublishRawAsync(ctx, key, data)
}

// PublishRawAsync is like [Client.PublishAsync] for an event that is already encoded as JSON. The
// requirements of [Client.PublishRaw] apply. The payload is copied, so the caller may reuse it.
func (c *Client) PublishRawAsync(ctx context.Context, key UserKey, payload []byte) error {
	return c.enqueue(ctx, subject.KindEvents, key, payload)
}

// UpdateTraitsRawAsync is like [Client.PublishRawAsync] for a trait update (see [Client.UpdateTraits]). The
// payload has the form {"userId": ..., "traits": {...}}, and its userId must equal key.
func (c *Client) UpdateTraitsRawAsync(ctx context.Context, key UserKey, payload []byte) error {
	return c.enqueue(ctx, subject.KindTraits, key, payload)
}

// Flush waits until every asynchronous message is stored or has failed. It returns a [*FlushError] if any has
// failed since the previous Flush. If ctx ends first, Flush returns an error and the messages remain pending.
func (c *Client) Flush(ctx context.Context) error {
	failures, err := c.sender.Flush(ctx)
	if err != nil || failures.Count == 0 {
		return classify(err)
	}
	failed := &FlushError{Failed: failures.Count}
	for _, f := range failures.First {
		failed.Errs = append(failed.Errs, publishError(f.Subject, f.Err))
	}
	return failed
}

// Pending returns the number of asynchronous messages that are neither stored nor failed.
func (c *Client) Pending() int { return c.sender.Pending() }

func (c *Client) enqueue(ctx context.Context, kind subject.Kind, key UserKey, payload []byte) error {
	token, err := check(key, payload)
	if err != nil {
		return err
	}
	m := ingest.Message{Kind: kind, Key: token, Payload: payload, Header: c.trace(ctx)}
	err = c.sender.Enqueue(ctx, m)
	if errors.Is(err, nats.ErrPermissionViolation) {
		return publishError(m.Subject(), err)
	}
	return classify(err)
}
