package usher

import (
	"context"
	"errors"

	"github.com/nats-io/nats.go"

	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/internal/wire/ingest"
)

// PublishAsync sends an event without waiting for the log. It waits only while
// 4,096 are under way. A lone event is sent at once; under load, events are sent
// in batches. What the log does not acknowledge is retried as by
// [Client.Publish]; [Client.Flush] tells how it ended.
//
// Events of one person keep their order, except where one had to be retried.
func (c *Client) PublishAsync(ctx context.Context, e Event) error {
	key, data, err := c.encode(e)
	if err != nil {
		return err
	}
	return c.PublishRawAsync(ctx, key, data)
}

// PublishRawAsync is [Client.PublishAsync] for an event that is already
// encoded as JSON. It copies the payload.
func (c *Client) PublishRawAsync(ctx context.Context, key UserKey, payload []byte) error {
	return c.enqueue(ctx, subject.KindEvents, key, payload)
}

// UpdateTraitsRawAsync sends a trait update, already encoded as JSON
// ({"userId": ..., "traits": {...}}), as [Client.PublishRawAsync] sends an event
// and [Client.UpdateTraits] means it. The payload must name the same key.
func (c *Client) UpdateTraitsRawAsync(ctx context.Context, key UserKey, payload []byte) error {
	return c.enqueue(ctx, subject.KindTraits, key, payload)
}

// Flush waits until everything that was sent without waiting is stored or given
// up, and returns a [*FlushError] if any was given up since the Flush before.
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

// Pending returns how many messages are under way.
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
