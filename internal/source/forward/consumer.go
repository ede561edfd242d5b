package forward

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/internal/broker/leader"
)

const (
	pinGroup = "forwarders"
	// pinTimeout is how long a pin outlasts its holder's last pull. Unacknowledged messages return after as long.
	pinTimeout     = 5 * time.Second
	requestTimeout = 5 * time.Second
	// resetVersion is the first minor version of nats-server 2 that can reset a consumer.
	resetVersion = 14
)

// consumer is one forwarder's use of the durable consumer. Only backlog may be called concurrently.
type consumer struct {
	nc     *nats.Conn
	js     jetstream.JetStream
	log    *slog.Logger
	stream string
	name   string
	config jetstream.ConsumerConfig

	pin     string
	renewed time.Time // the pin's timeout began no earlier
	// next is the consumer sequence that must arrive next, or 0 if the consumer must be reset first.
	next  uint64
	inbox *nats.Subscription // nil after abandon
	pull  pull
}

func openConsumer(ctx context.Context, nc *nats.Conn, cfg *Config, log *slog.Logger) (*consumer, error) {
	var minor int
	version := nc.ConnectedServerVersion()
	if _, err := fmt.Sscanf(version, "2.%d", &minor); err == nil && minor < resetVersion {
		return nil, fmt.Errorf("its server has version %s; upgrade to 2.%d or later", version, resetVersion)
	}
	js, err := jetstream.New(nc, jetstream.WithDefaultTimeout(requestTimeout))
	if err != nil {
		return nil, err
	}
	c := &consumer{nc: nc, js: js, log: log, stream: cfg.Stream, name: cfg.Consumer}
	found, err := js.Consumer(ctx, c.stream, c.name)
	if errors.Is(err, jetstream.ErrConsumerNotFound) {
		found, err = c.create(ctx, cfg)
	}
	if err != nil {
		return nil, c.explain(err)
	}
	c.config = found.CachedInfo().Config
	if err := checkConsumer(&c.config, cfg); err != nil {
		return nil, fmt.Errorf("its consumer %s %w; choose another name with --consumer", c.name, err)
	}
	if done := found.CachedInfo().AckFloor.Stream; cfg.StartSequence != 0 && done >= cfg.StartSequence {
		log.Warn("the consumer resumes where it stopped; to repeat messages from --start-sequence, pass a new --consumer",
			"consumer", c.name, "after", done)
	}
	return c, nil
}

// create fixes the start as a sequence, because only that can be restored by a reset.
func (c *consumer) create(ctx context.Context, cfg *Config) (jetstream.Consumer, error) {
	stream, err := c.js.Stream(ctx, c.stream)
	if err != nil {
		return nil, err
	}
	info := stream.CachedInfo()
	if err := checkStream(info, cfg); err != nil {
		return nil, err
	}
	start := cfg.StartSequence
	if start == 0 {
		start = info.State.LastSeq + 1
	}
	window := 2 * batchMax
	if limit := info.Config.ConsumerLimits.MaxAckPending; limit > 0 {
		window = min(window, limit)
	}
	config := jetstream.ConsumerConfig{
		Durable: c.name, Description: "usher forward", FilterSubjects: cfg.Subjects,
		DeliverPolicy: jetstream.DeliverByStartSequencePolicy, OptStartSeq: start,
		AckPolicy: jetstream.AckAllPolicy, AckWait: pinTimeout, MaxAckPending: window,
		PriorityPolicy: jetstream.PriorityPolicyPinned, PriorityGroups: []string{pinGroup}, PinnedTTL: pinTimeout,
	}
	created, err := stream.CreateConsumer(ctx, config)
	if errors.Is(err, jetstream.ErrConsumerExists) { // another forwarder was faster
		return stream.Consumer(ctx, c.name)
	}
	return created, err
}

func checkStream(info *jetstream.StreamInfo, cfg *Config) error {
	for p := range subject.PartitionsMax {
		if slices.Contains(info.Config.Subjects, subject.LogAll(p)) {
			return errors.New("it is one of Usher's logs, whose events would be forwarded in a loop")
		}
	}
	if info.Config.Retention == jetstream.WorkQueuePolicy {
		return errors.New("it is a work queue, whose workers would lose the forwarded messages")
	}
	if cfg.StartSequence > info.State.LastSeq+1 {
		return fmt.Errorf("it ends at sequence %d, before --start-sequence", info.State.LastSeq)
	}
	return nil
}

// checkConsumer refuses a consumer that is somebody else's, or reads other messages. Changing it would lose theirs.
func checkConsumer(have *jetstream.ConsumerConfig, want *Config) error {
	filters := have.FilterSubjects
	if have.FilterSubject != "" {
		filters = []string{have.FilterSubject}
	}
	pinned := have.PriorityPolicy == jetstream.PriorityPolicyPinned && slices.Contains(have.PriorityGroups, pinGroup)
	switch {
	case !pinned || have.AckPolicy != jetstream.AckAllPolicy:
		return errors.New("is not a forwarder's")
	case !slices.Equal(slices.Sorted(slices.Values(filters)), slices.Sorted(slices.Values(want.Subjects))):
		return fmt.Errorf("has the subject filters %q", filters)
	case want.StartSequence != 0 && want.StartSequence != have.OptStartSeq:
		return fmt.Errorf("started at sequence %d", have.OptStartSeq)
	}
	return nil
}

// explain replaces the timeout of a request that the server has denied.
func (c *consumer) explain(err error) error {
	last := c.nc.LastError()
	if err == nil || !errors.Is(last, nats.ErrPermissionViolation) {
		return err
	}
	if text := last.Error(); strings.Contains(text, "."+c.stream) && !strings.Contains(text, leader.Prefix) {
		return last
	}
	return err // only a monitor's or a report's request was denied
}

// pinned reports whether the pin cannot have expired yet.
func (c *consumer) pinned() bool { return c.pin != "" && time.Since(c.renewed) < c.config.PinnedTTL }

// reset makes the consumer continue at its first unacknowledged message.
func (c *consumer) reset(ctx context.Context) error {
	c.abandon()
	r, err := c.js.ResetConsumer(ctx, c.stream, c.name)
	if err == nil && r.ResetSeq < c.config.OptStartSeq { // a replica has no floor before the first acknowledgement
		_, err = c.js.ResetConsumerToSequence(ctx, c.stream, c.name, c.config.OptStartSeq)
	}
	if err != nil {
		return fmt.Errorf("reset the consumer: %w", c.explain(err))
	}
	c.next = 1
	return nil
}

// acknowledge acknowledges a delivery and all before it, and waits until the server has recorded that.
func (c *consumer) acknowledge(ctx context.Context, d delivery) error {
	if !c.pinned() { // after a successor's reset, this would make the server ignore its acknowledgements
		return errExpired
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), requestTimeout) // or a stop would repeat the batch
	defer cancel()
	if _, err := c.nc.RequestWithContext(ctx, d.msg.Reply, nil); err != nil {
		return fmt.Errorf("acknowledge: %w", c.explain(err))
	}
	return nil
}

// abandon drops the deliveries that are on their way. The next one causes a reset.
func (c *consumer) abandon() {
	if c.inbox != nil {
		_ = c.inbox.Unsubscribe() // it fails only without a connection
	}
	c.inbox, c.next, c.pull = nil, 0, pull{}
}

// close lets another forwarder continue without waiting for the pin's timeout.
func (c *consumer) close() {
	c.abandon()
	if c.pinned() {
		_, _ = c.nc.Request(c.api("UNPIN"), []byte(`{"group":"`+pinGroup+`"}`), time.Second) // or it expires
	}
}

func (c *consumer) api(verb string) string {
	return "$JS.API.CONSUMER." + verb + "." + c.stream + "." + c.name
}

// backlog returns the number of unacknowledged messages, and the age of the oldest by the servers' clock.
func (c *consumer) backlog(ctx context.Context) (pending uint64, lag time.Duration, err error) {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	found, err := c.js.Consumer(ctx, c.stream, c.name)
	if err != nil {
		return 0, 0, err
	}
	info := found.CachedInfo()
	pending = info.NumPending + uint64(info.NumAckPending)
	if pending == 0 {
		return 0, 0, nil
	}
	filters := c.config.FilterSubjects
	if len(filters) == 0 {
		filters = []string{cmp.Or(c.config.FilterSubject, ">")}
	}
	first := max(info.AckFloor.Stream+1, c.config.OptStartSeq)
	for _, filter := range filters {
		m, err := leader.Get(ctx, c.nc, c.stream, leader.Query{Seq: first, Next: filter})
		if err != nil {
			return 0, 0, err
		}
		if m != nil {
			lag = max(lag, info.TimeStamp.Sub(m.Time))
		}
	}
	return pending, lag, nil
}
