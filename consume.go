package usher

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"github.com/usher-audiences/usher/bus/subject"
)

const (
	// consumePendingMax bounds a consumer's unacknowledged transitions: those being handled, queued behind
	// another of the same user, or awaiting a retry.
	consumePendingMax = 1000
	// consumeDeliveriesMax is how often the server delivers a transition without an acknowledgement before it
	// dead-letters it, as when the handler keeps crashing.
	consumeDeliveriesMax = 50
	// consumeGroup is a consumer's only priority group. The server pins the group to one replica for as long
	// as that replica keeps pulling.
	consumeGroup = "replicas"
	// beganKey is the metadata key under which a [FromMembers] consumer stores the stream's last sequence at
	// its creation.
	beganKey = "usher_began"
	// askEvery is how often an idle replica renews its pull request. After askMax without one, the server
	// pins another replica.
	askEvery = 2 * time.Second
	askMax   = 5 * time.Second
	// takeoverMin leaves time for three heartbeats.
	takeoverMin = 3 * time.Second
)

// ConsumeOption configures [Client.Consume].
type ConsumeOption func(*consumeConfig)

type consumeConfig struct {
	members  bool
	attempts int
	first    time.Duration
	longest  time.Duration
	people   int
	takeover time.Duration
}

// FromMembers starts a new consumer with the current members instead of only
// future transitions. It does not affect an existing consumer.
func FromMembers() ConsumeOption {
	return func(c *consumeConfig) { c.members = true }
}

// WithAttempts dead-letters a transition after n failed attempts. The default is 8, and the minimum 1.
func WithAttempts(n int) ConsumeOption {
	return func(c *consumeConfig) { c.attempts = max(1, n) }
}

// WithBackoff sets the delay between attempts, which starts at first and doubles up to longest. The defaults
// are 1 s and 5 min.
func WithBackoff(first, longest time.Duration) ConsumeOption {
	return func(c *consumeConfig) { c.first, c.longest = first, longest }
}

// WithConcurrency sets the maximum number of concurrent handler calls, each for a different user. The default
// is 16, and the minimum 1.
func WithConcurrency(people int) ConsumeOption {
	return func(c *consumeConfig) { c.people = max(1, people) }
}

// WithTakeover sets how long a replica may be unresponsive before its pending transitions are redelivered to
// another. It does not limit the handler's run time. The default is 30 s, and the minimum 3 s.
func WithTakeover(after time.Duration) ConsumeOption {
	return func(c *consumeConfig) { c.takeover = max(takeoverMin, after) }
}

// Consume calls do for each transition of an audience, or of [AllAudiences],
// until ctx ends; then it returns nil. The named durable consumer resumes after
// a restart or on another machine. Among replicas with the same name and
// audience, one is active at a time, with automatic failover.
//
// A new consumer starts with the next transition, unless [FromMembers] is given. The handler is called
// concurrently for different users ([WithConcurrency]).
//
// Delivery is at-least-once and ordered per user; deduplicate by [Transition.ID]. A transition is
// acknowledged when do returns nil, and is redelivered if the process or its connection fails before the
// server receives the acknowledgement. When ctx ends, Consume waits for running handlers, whose context ends
// 10 s later.
//
// A consumer more than 64 transitions behind one membership misses the older
// ones; the next transition then has [Transition.AfterGap] set.
//
// An error from do is retried with exponential backoff ([WithBackoff]). After the last attempt
// ([WithAttempts]), or at once if the error wraps [ErrPark], the transition becomes a dead letter and the
// user's next one is delivered. [Client.ConsumeParked] redrives dead letters.
//
// The name must have 1 to 64 letters, digits and dashes, or Consume returns [ErrConsumerName]. For a new
// consumer, it returns [ErrNoAudience] if a node reports that the audience does not exist.
func (c *Client) Consume(ctx context.Context, name string, audience AudienceKey, do func(context.Context, Transition) error, options ...ConsumeOption) error {
	cfg := consumeConfig{attempts: 8, first: time.Second, longest: 5 * time.Minute, people: 16, takeover: 30 * time.Second}
	for _, o := range options {
		o(&cfg)
	}
	durable, err := durableName(name, audience)
	if err != nil {
		return err
	}
	consumer, err := c.durable(ctx, durable, audience, &cfg)
	if err == nil {
		err = newConsumption(c, consumer, cfg, do).run(ctx)
	}
	if err != nil && ctx.Err() == nil {
		return fmt.Errorf("consume %s as %s: %w", audienceOrAll(audience), name, err)
	}
	return nil
}

// DeleteConsumer deletes the durable consumer with this name and audience, and so its position. Call it when
// you retire a consumer, because consumers never expire. It returns nil if the consumer does not exist.
func (c *Client) DeleteConsumer(ctx context.Context, name string, audience AudienceKey) error {
	durable, err := durableName(name, audience)
	if err != nil {
		return err
	}
	for _, stream := range []string{subject.StreamTransitions, subject.StreamParked} {
		err := c.js.DeleteConsumer(bounded(ctx), stream, durable)
		if err != nil && !errors.Is(err, jetstream.ErrConsumerNotFound) {
			return fmt.Errorf("delete consumer %s of %s: %w", name, audienceOrAll(audience), classify(err))
		}
	}
	return nil
}

// consumerNameMax bounds the name of a consumer, in bytes.
const consumerNameMax = 64

// durableName returns a consumer's JetStream name. Neither part may contain an underscore, so the result is
// unambiguous.
func durableName(name string, audience AudienceKey) (string, error) {
	if audience != AllAudiences && !validAudience(audience) {
		return "", fmt.Errorf("consume %q: %w", audience, ErrAudience)
	}
	for _, r := range name {
		if (r < 'a' || r > 'z') && (r < 'A' || r > 'Z') && (r < '0' || r > '9') && r != '-' {
			return "", fmt.Errorf("%w: %q", ErrConsumerName, name)
		}
	}
	if name == "" || len(name) > consumerNameMax {
		return "", fmt.Errorf("%w: %q", ErrConsumerName, name)
	}
	if audience == AllAudiences {
		return name, nil
	}
	return name + "_" + string(audience), nil
}

// durable returns the JetStream consumer, and creates it if necessary. Only creation sets the start position;
// the ack wait follows the latest caller.
func (c *Client) durable(ctx context.Context, name string, audience AudienceKey, cfg *consumeConfig) (jetstream.Consumer, error) {
	ctx = bounded(ctx)
	want := jetstream.ConsumerConfig{
		Durable: name, FilterSubjects: []string{pattern(audience)},
		DeliverPolicy: jetstream.DeliverNewPolicy,
		AckPolicy:     jetstream.AckExplicitPolicy, AckWait: cfg.takeover,
		MaxAckPending: consumePendingMax, MaxDeliver: consumeDeliveriesMax,
		PriorityPolicy: jetstream.PriorityPolicyPinned, PriorityGroups: []string{consumeGroup}, PinnedTTL: askMax,
	}
	stream, err := c.js.Stream(ctx, subject.StreamTransitions)
	if err != nil {
		return nil, classify(err)
	}
	if cfg.members {
		want.DeliverPolicy = jetstream.DeliverLastPerSubjectPolicy
		want.Metadata = map[string]string{beganKey: strconv.FormatUint(stream.CachedInfo().State.LastSeq, 10)}
	}
	have, err := stream.Consumer(ctx, name)
	if errors.Is(err, jetstream.ErrConsumerNotFound) {
		if err := c.exists(ctx, audience); err != nil {
			return nil, err
		}
		have, err = stream.CreateConsumer(ctx, want)
		if errors.Is(err, jetstream.ErrConsumerExists) { // another replica was faster
			have, err = stream.Consumer(ctx, name)
		}
	}
	if err != nil || have.CachedInfo().Config.AckWait == cfg.takeover {
		return have, classify(err)
	}
	changed := have.CachedInfo().Config
	changed.AckWait = cfg.takeover
	have, err = stream.UpdateConsumer(ctx, changed)
	return have, classify(err)
}

// existsMax bounds the check that a new consumer's audience exists.
const existsMax = 2 * time.Second

// exists returns [ErrNoAudience] for an unknown audience, whose consumer would wait forever. It ignores other
// errors, so that a consumer can start while no node runs.
func (c *Client) exists(ctx context.Context, audience AudienceKey) error {
	if audience == AllAudiences {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, existsMax)
	defer cancel()
	if _, err := c.Count(ctx, audience); errors.Is(err, ErrNoAudience) {
		return err
	}
	return nil
}

// pattern returns the subject filter for the transitions of an audience, or of [AllAudiences].
func pattern(audience AudienceKey) string {
	if audience == AllAudiences {
		return subject.TransitionsAll
	}
	return subject.Transitions(string(audience))
}
