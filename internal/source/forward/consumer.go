package forward

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/usher-audiences/usher/internal/broker/leader"
	"github.com/usher-audiences/usher/internal/broker/natslink"
)

const (
	pinGroup = "forwarders"
	// pinTimeout is how long a pin outlasts its holder's last pull. Unacknowledged messages return after as long.
	pinTimeout     = 5 * time.Second
	requestTimeout = 5 * time.Second
	// resetVersion is the first minor version of nats-server 2 that can reset a consumer.
	resetVersion = 14
	// codeAckPendingExcess is the error of a max_ack_pending above a limit.
	codeAckPendingExcess = 10121
)

// consumer is one forwarder's use of the durable consumer. Only backlog may be called concurrently.
type consumer struct {
	nc     *nats.Conn
	js     jetstream.JetStream
	log    *slog.Logger
	stream string
	name   string
	config jetstream.ConsumerConfig // as last read

	pin     string
	renewed time.Time // the pin's timeout began no earlier
	// next is the consumer sequence that must arrive next, or 0 if the consumer must be reset first.
	next  uint64
	inbox *nats.Subscription // nil after abandon
	pull  pull
}

func newConsumer(nc *nats.Conn, cfg *Config, log *slog.Logger) (*consumer, error) {
	var minor int
	version := nc.ConnectedServerVersion()
	if _, err := fmt.Sscanf(version, "2.%d", &minor); err == nil && minor < resetVersion {
		return nil, fmt.Errorf("its server has version %s; upgrade to 2.%d or later", version, resetVersion)
	}
	js, err := jetstream.New(nc, jetstream.WithDefaultTimeout(requestTimeout))
	return &consumer{nc: nc, js: js, log: log, stream: cfg.Stream, name: cfg.Consumer}, err
}

// create returns how many messages the new consumer has. It fixes the start as a sequence, because only that can be
// restored by a reset.
func (c *consumer) create(ctx context.Context, start uint64, filters []string, r *record, limits jetstream.StreamConsumerLimits) (uint64, error) {
	config := jetstream.ConsumerConfig{
		Durable: c.name, Description: "usher forward", Metadata: r.addTo(nil), FilterSubjects: filters,
		DeliverPolicy: jetstream.DeliverByStartSequencePolicy, OptStartSeq: start,
		AckPolicy: jetstream.AckAllPolicy, AckWait: pinTimeout, MaxAckPending: 2 * batchMax,
		PriorityPolicy: jetstream.PriorityPolicyPinned, PriorityGroups: []string{pinGroup}, PinnedTTL: pinTimeout,
	}
	if limits.MaxAckPending > 0 {
		config.MaxAckPending = min(config.MaxAckPending, limits.MaxAckPending)
	}
	// The account and the server may have limits too. The last choice, 0, is the server's own, which suits both.
	for {
		created, err := c.js.CreateConsumer(ctx, c.stream, config)
		if err == nil {
			return created.CachedInfo().NumPending, nil
		}
		refusal, ok := errors.AsType[*jetstream.APIError](err)
		if !ok || refusal.ErrorCode != codeAckPendingExcess || config.MaxAckPending == 0 {
			return 0, err
		}
		config.MaxAckPending /= 2
	}
}

// update replaces the filters and the record, and keeps the rest of the configuration as it was last read.
func (c *consumer) update(ctx context.Context, filters []string, r *record) error {
	config := c.config
	config.FilterSubject, config.FilterSubjects = "", filters
	config.Metadata = r.addTo(config.Metadata)
	if _, err := c.js.UpdateConsumer(ctx, c.stream, config); err != nil {
		return fmt.Errorf("update the consumer: %w", c.explain(err))
	}
	return nil
}

func (c *consumer) remove(ctx context.Context) error {
	err := c.js.DeleteConsumer(ctx, c.stream, c.name)
	if errors.Is(err, jetstream.ErrConsumerNotFound) {
		return nil
	}
	return err
}

// explain replaces the error of a request that had no connection, or the timeout of one that the server has denied.
func (c *consumer) explain(err error) error {
	if errors.Is(err, nats.ErrReconnectBufExceeded) { // see ConnOptions
		return errUnreachable
	}
	denial := natslink.Denial(c.nc, "."+c.stream)
	if err == nil || denial == nil || strings.Contains(denial.Error(), leader.Prefix) {
		return err
	}
	return denial
}

// pinned reports whether the pin cannot have expired yet.
func (c *consumer) pinned() bool { return c.pin != "" && time.Now().Before(c.pinExpiry()) }

func (c *consumer) pinExpiry() time.Time { return c.renewed.Add(c.config.PinnedTTL) }

// confirm notes that the server has received a pull, which renews the pin. Sending one proves nothing during an outage.
func (c *consumer) confirm(sent time.Time) {
	if sent.After(c.renewed) {
		c.renewed = sent
	}
}

// reset makes the consumer continue at a sequence, or at its start if that is later.
func (c *consumer) reset(ctx context.Context, seq uint64) error {
	c.abandon()
	if _, err := c.js.ResetConsumerToSequence(ctx, c.stream, c.name, max(seq, c.config.OptStartSeq)); err != nil {
		return fmt.Errorf("reset the consumer: %w", c.explain(err))
	}
	if c.pin != "" {
		c.next = 1
	}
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
	if c.pinned() {
		c.confirm(c.pull.sent) // the pull went ahead of the acknowledgement
	}
	return nil
}

// abandon drops the deliveries that are on their way. The next one causes a reset.
func (c *consumer) abandon() {
	if c.inbox != nil {
		_ = c.inbox.Unsubscribe() // it fails only without a connection
	}
	c.inbox = nil
	c.next = 0
	c.pull = pull{}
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
	filters := filtersOf(&info.Config)
	if len(filters) == 0 {
		filters = []string{">"}
	}
	first := max(info.AckFloor.Stream+1, info.Config.OptStartSeq)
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
