package usher

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/internal/broker/ingest"
)

const (
	// attemptTimeout is how long one attempt waits for its response.
	attemptTimeout = 5 * time.Second
	// retryWaitMin and retryWaitMax bound the exponential backoff between attempts.
	retryWaitMin = 20 * time.Millisecond
	retryWaitMax = time.Second
)

// storeTimeout bounds how long a publish is retried when its context has no
// deadline.
const storeTimeout = 30 * time.Second

// Publish appends an event to the log, and returns nil once it is stored. The event is evaluated
// asynchronously.
//
// Publish retries until ctx ends, or for 30 s if ctx has no deadline, and then returns [ErrNotStored]. Its
// retries are deduplicated. If the credentials may not publish the event, it does not retry, and the error
// also wraps [nats.ErrPermissionViolation].
//
// An invalid event is not sent, and the error is [ErrNoKey], [ErrEvent] or [ErrTooLarge]. Placeholder ids
// count as missing: see [WithPlaceholderIDs]. An identify call or trait update is sent in spite of ErrTooLarge,
// because its withdrawals of consent still count.
func (c *Client) Publish(ctx context.Context, e Event) error {
	key, data, err := c.encode(e)
	if err != nil {
		return err
	}
	return c.PublishRaw(ctx, key, data)
}

// PublishRaw is like [Client.Publish] for an event that is already encoded as JSON.
//
// The payload is sent unchanged, and only its size is checked. The caller must ensure that key is its userId
// or, without one, its anonymousId. Include a messageId, or a retry may count the event twice.
func (c *Client) PublishRaw(ctx context.Context, key UserKey, payload []byte) error {
	return c.store(ctx, subject.KindEvents, key, payload)
}

// UpdateTraits merges traits into the user's stored traits. A nil value deletes a trait. Use it for data from
// a warehouse or a backend: unlike an identify call, an update is not user activity, so it neither starts nor
// extends a session.
//
// It waits and retries like [Client.Publish].
func (c *Client) UpdateTraits(ctx context.Context, user UserKey, traits map[string]any) error {
	if c.placeholders.Has(string(user)) {
		return fmt.Errorf("%w: %q is a placeholder id", ErrNoKey, user)
	}
	if traits == nil {
		traits = map[string]any{} // a node would reject null
	}
	payload, err := json.Marshal(map[string]any{"userId": user, "traits": traits})
	if err != nil {
		return fmt.Errorf("traits of %s: %w", user, err)
	}
	return c.store(ctx, subject.KindTraits, user, payload)
}

// PublishAsync queues an event and returns without waiting for its acknowledgement. It blocks only while
// 4,096 messages are pending, or as [WithPacing] says; ctx limits that wait. A single event is sent at once;
// under load, events are batched.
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
	return c.send(ctx, kind, key, payload, c.enqueueMessage)
}

// store publishes until the log has stored the message.
func (c *Client) store(ctx context.Context, kind subject.Kind, key UserKey, payload []byte) error {
	return c.send(ctx, kind, key, payload, c.storeMessage)
}

// send passes a message to via if it is valid, or if it is too large and may withdraw a consent.
func (c *Client) send(ctx context.Context, kind subject.Kind, key UserKey, payload []byte, via func(context.Context, ingest.Message) error) error {
	token, invalid := validateMessage(key, payload)
	withdraws := errors.Is(invalid, ErrTooLarge) && c.mayWithdraw(kind, payload)
	if invalid != nil && !withdraws {
		return invalid
	}
	err := via(ctx, ingest.Message{Kind: kind, Key: token, Payload: payload, Header: c.trace(ctx)})
	switch {
	case invalid == nil:
		return err
	case err != nil:
		return fmt.Errorf("%w, and its withdrawals are lost: %w", invalid, err)
	}
	return fmt.Errorf("%w: only its withdrawals of consent count", invalid)
}

// mayWithdraw reports whether a message sets traits, and fits into a NATS message. Only a node knows the consents.
func (c *Client) mayWithdraw(kind subject.Kind, payload []byte) bool {
	const headersMax = 4096
	if int64(len(payload)+headersMax) > c.nc.MaxPayload() {
		return false
	}
	var call struct{ Type string }
	return kind == subject.KindTraits || (json.Unmarshal(payload, &call) == nil && strings.EqualFold(call.Type, "identify"))
}

func (c *Client) enqueueMessage(ctx context.Context, m ingest.Message) error {
	err := c.sender.Enqueue(ctx, m)
	if errors.Is(err, nats.ErrPermissionViolation) {
		return publishError(m.Subject(), err)
	}
	return classify(err)
}

// validateMessage validates a message's key and size, and returns the key's subject token if the key is valid.
func validateMessage(key UserKey, payload []byte) (subject.Token, error) {
	token, err := subject.Encode(string(key))
	if err != nil {
		return "", fmt.Errorf("%w: %w", ErrNoKey, err)
	}
	if len(payload) > MessageMax {
		return token, fmt.Errorf("%w: %d bytes, of %s", ErrTooLarge, len(payload), key)
	}
	return token, nil
}

func (c *Client) storeMessage(ctx context.Context, m ingest.Message) error {
	if _, bounded := ctx.Deadline(); !bounded {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, storeTimeout)
		defer cancel()
	}
	failed, err := c.sender.Store(ctx, m)
	if failed == 0 {
		return nil
	}
	if errors.Is(err, context.Cause(ctx)) {
		err = ctx.Err() // a custom cause would not match context.Canceled
	}
	return publishError(m.Subject(), err)
}

// publishError maps the final error of a publish to this package's errors.
func publishError(subj string, err error) error {
	if errors.Is(err, nats.ErrPermissionViolation) {
		return fmt.Errorf("publish on %s: %w", subj, deniedError{err})
	}
	if err = classify(err); isPermanent(err) {
		return err
	}
	return fmt.Errorf("publish on %s: %w: %w", subj, ErrNotStored, err)
}

// deniedError is a permission violation that also matches [ErrNotStored].
type deniedError struct{ error }

func (e deniedError) Unwrap() []error { return []error{e.error, ErrNotStored} }

// classify wraps the NATS errors that a caller can act on in this package's sentinel errors.
func classify(err error) error {
	switch {
	case err == nil:
		return nil
	case errors.Is(err, ingest.ErrClosed):
		return ErrClosed
	case errors.Is(err, jetstream.ErrNoStreamResponse), errors.Is(err, nats.ErrNoResponders),
		errors.Is(err, jetstream.ErrStreamNotFound), errors.Is(err, jetstream.ErrJetStreamNotEnabled),
		errors.Is(err, jetstream.ErrJetStreamNotEnabledForAccount):
		return fmt.Errorf("%w: %w", ErrNotInstalled, err)
	case errors.Is(err, nats.ErrConnectionClosed), errors.Is(err, jetstream.ErrConnectionClosed):
		return fmt.Errorf("%w: %w", ErrClosed, err)
	case errors.Is(err, nats.ErrMaxPayload), errors.Is(err, jetstream.ErrStreamMessageExceedsMaximum):
		return fmt.Errorf("%w: %w", ErrTooLarge, err)
	default:
		return err
	}
}

// roundTrip waits until the server has read all that was sent. The NATS client reports a reconnection meanwhile as a
// closed connection, which would be permanent.
func roundTrip(ctx context.Context, nc *nats.Conn) error {
	err := nc.FlushWithContext(ctx)
	if errors.Is(err, nats.ErrConnectionClosed) && !nc.IsClosed() {
		return nats.ErrDisconnected
	}
	return err
}

// isPermanent reports whether err is permanent, so that a retry cannot succeed.
func isPermanent(err error) bool {
	return errors.Is(err, ErrClosed) || errors.Is(err, ErrTooLarge) || errors.Is(err, nats.ErrBadSubject)
}

// ignoredIDs are the placeholder ids of an event. They stay in the message under other
// names, where `usher doctor` finds them.
type ignoredIDs struct {
	UserID      string `json:"ignoredUserId,omitempty"`
	AnonymousID string `json:"ignoredAnonymousId,omitempty"`
	PreviousID  string `json:"ignoredPreviousId,omitempty"`
}

// encode encodes an event with its placeholder ids treated as missing.
func (c *Client) encode(e Event) (UserKey, []byte, error) {
	var ignored ignoredIDs
	ignore := func(id, to *string) {
		if c.placeholders.Has(*id) {
			*id, *to = "", *id
		}
	}
	ignore(&e.UserID, &ignored.UserID)
	ignore(&e.AnonymousID, &ignored.AnonymousID)
	ignore(&e.PreviousID, &ignored.PreviousID)
	key, data, err := e.encode()
	if ignored == (ignoredIDs{}) {
		return key, data, err
	}
	members, _ := json.Marshal(ignored) // cannot fail: strings
	if err != nil {
		return "", nil, fmt.Errorf("%w; placeholder ids count as missing: %s", err, members)
	}
	return key, append(append(data[:len(data)-1], ','), members[1:]...), nil
}
