package usher

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/internal/broker/natslink"
)

// Parked is a dead letter: a transition that a consumer failed to handle.
type Parked struct {
	Transition
	// Reason is the handler's last error, escaped and cut to 500 characters. It is empty if the delivery
	// limit was reached without an acknowledgement.
	Reason string
	// Since is when the transition was dead-lettered.
	Since time.Time
}

// deadLetterAdvisory is the server's advisory that records a dead letter. It refers to the transition by its
// stream sequence.
type deadLetterAdvisory struct {
	Sequence uint64    `json:"stream_seq"`
	Time     time.Time `json:"timestamp"`
	Reason   string    `json:"reason"`
}

// ConsumeParked redrives the dead letters of the consumer with this name and audience. It calls do once for
// each, oldest first, and returns the number that succeeded and the first error. Those that fail remain dead
// letters. Those whose transition was erased or is no longer stored are discarded without a call.
//
// A dead letter may be older than transitions already handled for its user: compare [Transition.Position].
//
// Use one caller at a time. A caller's pending dead letters are withheld from
// others, for up to 30 s after it stops unexpectedly.
func (c *Client) ConsumeParked(ctx context.Context, name string, audience AudienceKey, do func(context.Context, Parked) error) (done int, err error) {
	durable, err := durableName(name, audience)
	if err != nil {
		return 0, err
	}
	consumer, err := natslink.Resend(withDefaultTimeout(ctx), func(ctx context.Context) (jetstream.Consumer, error) {
		return c.js.CreateOrUpdateConsumer(ctx, subject.StreamParked, jetstream.ConsumerConfig{
			Durable: durable, FilterSubjects: subject.ParkedBy(durable),
			AckPolicy: jetstream.AckExplicitPolicy, AckWait: 30 * time.Second, MaxAckPending: -1,
		})
	})
	if err != nil {
		return 0, fmt.Errorf("dead letters of %s: %w", durable, classify(err))
	}
	info := consumer.CachedInfo()
	var failed []jetstream.Msg
	defer func() {
		for _, m := range failed {
			_ = m.Nak() // on failure, it is redelivered after the ack wait
		}
	}()
	for left := info.NumPending + uint64(info.NumAckPending); left > 0; left-- {
		m, fetchErr := consumer.Next(jetstream.FetchMaxWait(time.Second))
		if errors.Is(fetchErr, nats.ErrTimeout) {
			break // another caller holds the rest
		}
		if fetchErr != nil {
			return done, errors.Join(err, classify(fetchErr))
		}
		called, redriveErr := c.redrive(ctx, m, do)
		if redriveErr == nil {
			redriveErr = m.DoubleAck(withDefaultTimeout(ctx))
		}
		if redriveErr == nil {
			if called {
				done++
			}
			continue
		}
		failed = append(failed, m)
		err = cmp.Or(err, redriveErr)
		if ctx.Err() != nil {
			break
		}
	}
	return done, err
}

// redrive calls do with the transition to which an advisory refers, unless that was erased or displaced.
func (c *Client) redrive(ctx context.Context, m jetstream.Msg, do func(context.Context, Parked) error) (called bool, err error) {
	var advisory deadLetterAdvisory
	if err := json.Unmarshal(m.Data(), &advisory); err != nil {
		return false, fmt.Errorf("%s: %w", m.Subject(), err)
	}
	stream, err := c.js.Stream(withDefaultTimeout(ctx), subject.StreamTransitions)
	if err != nil {
		return false, classify(err)
	}
	stored, err := stream.GetMsg(withDefaultTimeout(ctx), advisory.Sequence)
	if errors.Is(err, jetstream.ErrMsgNotFound) {
		return false, nil
	}
	if err != nil {
		return false, classify(err)
	}
	t, err := c.decode(stored.Subject, stored.Data, stored.Header)
	if err != nil {
		return false, err
	}
	return true, callHandler(ctx, do, Parked{Transition: t, Reason: advisory.Reason, Since: advisory.Time})
}
