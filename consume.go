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
	// consumePendingMax bounds the transitions that a consumer has in hand:
	// being handled, waiting for another of the same person, or for a retry.
	consumePendingMax = 1000
	// consumeDeliveriesMax is how often a transition is given out before the
	// server parks it: nobody who got it has lived to say how it went.
	consumeDeliveriesMax = 50
	// consumeGroup is the one priority group of a consumer. The server gives
	// everything to one replica of a group, for as long as that asks for more.
	consumeGroup = "replicas"
	// beganKey names, in the metadata of a consumer that begins with members, the
	// stream's last sequence when it was made.
	beganKey = "usher_began"
	// askEvery is how often a replica asks for more when there is nothing, and
	// askMax after how long without that the next one is given what is new.
	askEvery = 2 * time.Second
	askMax   = 5 * time.Second
	// takeoverMin leaves time for three signs of life.
	takeoverMin = 3 * time.Second
)

// ConsumeOption changes how [Client.Consume] consumes.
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

// WithAttempts dead-letters a transition after n failed attempts. Default 8.
func WithAttempts(n int) ConsumeOption {
	return func(c *consumeConfig) { c.attempts = max(1, n) }
}

// WithBackoff sets the delay between attempts, which starts at first and
// doubles up to longest. Default 1 s and 5 min.
func WithBackoff(first, longest time.Duration) ConsumeOption {
	return func(c *consumeConfig) { c.first, c.longest = first, longest }
}

// WithConcurrency sets how many users' transitions are handled concurrently.
// Default 16.
func WithConcurrency(people int) ConsumeOption {
	return func(c *consumeConfig) { c.people = max(1, people) }
}

// WithTakeover sets how long a replica may be unresponsive before its pending
// transitions are redelivered to another. Default 30 s, at least 3 s.
func WithTakeover(after time.Duration) ConsumeOption {
	return func(c *consumeConfig) { c.takeover = max(takeoverMin, after) }
}

// Consume calls do for each transition of an audience, or of [AllAudiences],
// until ctx ends; then it returns nil. The named durable consumer resumes after
// a restart or on another machine. Among replicas with the same name and
// audience, one is active at a time, with automatic failover.
//
// Delivery is at-least-once and ordered per user; deduplicate by
// [Transition.ID]. A transition is acknowledged when do returns nil, and is
// redelivered if the process or its connection fails before the server receives
// the acknowledgement. The context of do ends 10 s after ctx.
//
// A consumer more than 64 transitions behind one membership misses the older
// ones; the next transition then has [Transition.AfterGap] set.
//
// An error from do is retried with exponential backoff ([WithBackoff]). After
// the last attempt ([WithAttempts]) the transition becomes a dead letter, which
// [Client.ConsumeParked] redrives, and the user's next one is delivered.
//
// The name has 1 to 64 letters, digits and dashes. Consume returns
// [ErrNoAudience] if the audience does not exist.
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

// DeleteConsumer forgets where a consumer has come to. It is for one that will
// not come back: until then the installation keeps its place.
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

// durableName is what the server calls a consumer. No name has an underscore,
// so that no two share one.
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

// durable finds the consumer, or makes it. Where it begins is decided once.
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

// existsMax is how long a new consumer waits to hear of its audience.
const existsMax = 2 * time.Second

// exists looks for the audience of a new consumer: one that is misspelt would
// wait for ever. It is no reason to refuse that no node is there to ask.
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

// pattern is the registers of one audience or of all.
func pattern(audience AudienceKey) string {
	if audience == AllAudiences {
		return subject.TransitionsAll
	}
	return subject.Transitions(string(audience))
}
