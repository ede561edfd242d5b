package destination

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"regexp"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/usher-audiences/usher"
	"github.com/usher-audiences/usher/bus"
	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/internal/base/retry"
	"github.com/usher-audiences/usher/internal/control"
	"github.com/usher-audiences/usher/internal/destination/catalog"
	"github.com/usher-audiences/usher/internal/destination/preset"
)

const (
	// defaultAttempts last about 20 minutes.
	defaultAttempts = 12
	// pendingMax bounds the window: the transitions that an engine holds in memory,
	// whatever its backlog. They are ready, waiting for a retry, or behind one that is.
	pendingMax = 20_000
	// ackWait is long because an engine sends no progress reports for the messages that it holds. It ignores
	// the redeliveries, and a takeover does not wait for them.
	ackWait = 2 * time.Minute
	// pinTimeout is how long the active engine may be silent before another one
	// takes over.
	pinTimeout = 5 * time.Second

	// These names are shared with the SDK's Consume, which created the consumers of
	// the webhooks of earlier releases.
	pinGroup = "replicas"
	beganKey = "usher_began" // the stream's last sequence when an initial sync began
	sinceKey = "usher_since" // Config.Since, in RFC 3339

	// ownerKey names the only user for whom nodes change or delete a consumer.
	ownerKey = "usher_owner"
	// storedPrefix begins the consumer names of stored destinations. No name that
	// the SDK accepts begins with it.
	storedPrefix = bus.StoredDestinationPrefix
)

// Config describes an engine. Destination and Sender are required.
type Config struct {
	Destination preset.Config
	Sender      preset.Sender
	// Created is set for a stored destination, which pauses during an outage. In
	// one from the webhooks file, every failure uses an attempt.
	Created time.Time
	// Since is when a new destination starts. Default: when it first runs.
	Since time.Time
	// Revision changes when a destination that 410 disabled is to be tried again.
	Revision string
	Logger   *slog.Logger // default: none

	host     *host        // nil for a webhook
	rate     *channelRate // nil without a channel
	redriven *redriven    // nil for a webhook
	rule     control.Rule // zero for a webhook

	// These are zero for a webhook.
	service  *Service
	control  *control.Service
	version  uint64    // of the document
	updated  time.Time // when that version was stored
	position string    // see [control.Resource.Position]
	reach    *control.Reach

	channelUpdated time.Time // zero without a channel
}

// Engine delivers to one destination. Its configuration never changes: an edit or a pause replaces it (rule 40).
type Engine struct {
	cfg     Config
	nc      *nats.Conn
	js      jetstream.JetStream
	durable string
	filter  *filter
	log     *slog.Logger

	outcomes  *outcomeLog  // nil for a webhook
	names     *renamer     // nil for a webhook
	jobs      *groupJobs   // nil unless it runs a worker group
	windowMax atomic.Int64 // gapWindowMax, or the server's lower limit
}

// New returns an engine on a connection with at least a subscriber's permissions.
func New(nc *nats.Conn, cfg Config) (*Engine, error) {
	d := &cfg.Destination
	if valid, _ := regexp.MatchString(`^[A-Za-z0-9-]{1,64}$`, d.Name); !valid && !cfg.stored() {
		return nil, fmt.Errorf("%w: %q", usher.ErrConsumerName, d.Name)
	}
	if valid, _ := regexp.MatchString(`^[^\s.*>/\\]*$`, string(d.Audience)); !valid {
		return nil, fmt.Errorf("%w: %q", usher.ErrAudience, d.Audience)
	}
	js, err := jetstream.New(nc)
	if err != nil {
		return nil, err
	}
	e := &Engine{
		cfg:     cfg,
		nc:      nc,
		js:      js,
		durable: cfg.durable(),
		filter:  &filter{cfg: d, rule: cfg.rule, reach: cfg.reach, read: streamReader(nc)},
		log:     cmp.Or(cfg.Logger, slog.New(slog.DiscardHandler)).With("destination", d.Name),
	}
	e.windowMax.Store(gapWindowMax)
	e.filter.barrier = newBarrier(nc, e.log, &e.filter.gaps).pass
	e.filter.recipient = func(ctx context.Context, r RecipientRequest) (*Recipient, error) {
		return askRecipient(ctx, nc, r)
	}
	e.filter.attributes = readsUser(cfg.Sender)
	if cfg.Sender != nil {
		e.filter.adapt(cfg.Sender.Limits())
	}
	if cfg.group() {
		e.filter.ahead = &readAhead{read: e.storedSequences}
	}
	if sender, ok := cfg.Sender.(keyed); ok {
		e.filter.keyFields = sender.KeyFields()
		e.filter.byID = sender.FindsByID()
	}
	return e, nil
}

func (c *Config) stored() bool { return !c.Created.IsZero() }

// durable returns the consumer's name. A stored destination gets a new consumer
// when it is recreated or one audience replaces another.
func (c *Config) durable() string {
	d := &c.Destination
	switch {
	case c.stored():
		return catalog.Consumer(c.generation(), c.position)
	case d.Audience == usher.AllAudiences:
		return d.Name
	}
	return d.Name + "_" + string(d.Audience)
}

// generation begins the names of all consumers of a stored destination.
func (c *Config) generation() string { return catalog.Generation(c.Destination.Name, c.Created) }

func (e *Engine) policy() policy {
	d := &e.cfg.Destination
	generic := cmp.Or(d.To, "http") == "http"
	return policy{
		attempts:        cmp.Or(d.Attempts, defaultAttempts),
		pauses:          e.cfg.stored(),
		retriesRejected: generic && !e.cfg.stored(),
		retriesEndpoint: generic && e.cfg.stored(),
	}
}

// Notice returns a note for the user about where a new destination starts, or the empty string.
func Notice(d *preset.Config) string {
	switch {
	case d.Mode == preset.Trigger:
		return "existing members are not sent: a trigger is for new entries"
	case !d.FromMembers:
		return "existing members are not sent: to send them, create the destination with `from: members`"
	}
	return ""
}

// Prepare creates the destination's consumer unless it exists, and reports
// whether it did. From then on transitions are kept for the destination. For a
// webhook it returns usher.ErrNoAudience if the audience does not exist.
func (e *Engine) Prepare(ctx context.Context) (created bool, err error) {
	_, created, err = e.consumer(ctx)
	return created, err
}

// consumer returns the destination's consumer, which it creates if necessary.
func (e *Engine) consumer(ctx context.Context) (c jetstream.Consumer, created bool, err error) {
	ctx, cancel := context.WithTimeout(ctx, 2*callTimeout)
	defer cancel()
	stream, err := e.js.Stream(ctx, subject.StreamTransitions)
	noJetStream := errors.Is(err, nats.ErrNoResponders) || errors.Is(err, jetstream.ErrJetStreamNotEnabled)
	if noJetStream || errors.Is(err, jetstream.ErrStreamNotFound) {
		err = fmt.Errorf("%w: %w", usher.ErrNotInstalled, err)
	}
	if err != nil {
		return nil, false, fmt.Errorf("open the transitions: %w", err)
	}
	c, err = stream.Consumer(ctx, e.durable)
	switch {
	case err == nil:
		c, err = e.followEdit(ctx, c)
	case errors.Is(err, jetstream.ErrConsumerNotFound):
		return e.createConsumer(ctx, stream)
	}
	return c, false, err
}

// createConsumer returns a new consumer and true, or the one that another process has just created.
func (e *Engine) createConsumer(ctx context.Context, stream jetstream.Stream) (jetstream.Consumer, bool, error) {
	if err := e.checkAudience(ctx); err != nil {
		return nil, false, err
	}
	cfg, err := e.consumerConfig(ctx, stream.CachedInfo().State.LastSeq)
	if err != nil {
		return nil, false, err
	}
	c, err := stream.CreateConsumer(ctx, cfg)
	if e.learnLimit(err, cfg.MaxAckPending) {
		cfg.MaxAckPending = e.idleWindow()
		c, err = stream.CreateConsumer(ctx, cfg)
	}
	if errors.Is(err, jetstream.ErrConsumerExists) {
		c, err = stream.Consumer(ctx, e.durable)
		return c, false, err
	}
	return c, err == nil, err
}

// consumerConfig describes a new consumer of a stream that ends at lastSeq.
func (e *Engine) consumerConfig(ctx context.Context, lastSeq uint64) (jetstream.ConsumerConfig, error) {
	d := &e.cfg.Destination
	cfg := jetstream.ConsumerConfig{
		Durable:        e.durable,
		FilterSubjects: e.filterSubjects(),
		DeliverPolicy:  jetstream.DeliverNewPolicy,
		Metadata:       map[string]string{reportKey: (&report{State: StateRunning}).encode()},

		AckPolicy:     jetstream.AckExplicitPolicy,
		AckWait:       ackWait,
		MaxAckPending: e.idleWindow(),
		MaxDeliver:    -1, // the scheduler counts the attempts

		// Only the holder of the pin receives (rule 34a).
		PriorityPolicy: jetstream.PriorityPolicyPinned,
		PriorityGroups: []string{pinGroup},
		PinnedTTL:      pinTimeout,
	}
	if e.cfg.stored() {
		cfg.Metadata[ownerKey] = "nodes"
	}
	if d.FromMembers { // rule 37a
		cfg.DeliverPolicy = jetstream.DeliverAllPolicy
		cfg.Metadata[beganKey] = strconv.FormatUint(lastSeq, 10)
	} else if since := e.cfg.Since; !since.IsZero() {
		// NATS may resolve a consumer's start time on a replica that is catching up, and then delivers older messages.
		first, err := e.filter.read(ctx, query{Since: &since, Next: ">"})
		if err != nil {
			return cfg, err
		}
		cfg.DeliverPolicy = jetstream.DeliverByStartSequencePolicy
		cfg.OptStartSeq = lastSeq + 1
		if first != nil {
			cfg.OptStartSeq = first.seq
		}
		cfg.Metadata[sinceKey] = since.Format(time.RFC3339Nano)
	}
	return cfg, nil
}

// checkAudience refuses a misspelled audience. That no node responds is no
// reason to refuse.
func (e *Engine) checkAudience(ctx context.Context) error {
	if e.cfg.stored() || e.cfg.Destination.Audience == usher.AllAudiences {
		return nil
	}
	client, err := usher.FromConn(e.nc)
	if err != nil {
		return err
	}
	defer client.Close()
	ctx, cancel := context.WithTimeout(ctx, 2*time.Second)
	defer cancel()
	_, err = client.Count(ctx, e.cfg.Destination.Audience)
	if errors.Is(err, usher.ErrNoAudience) || errors.Is(err, usher.ErrAudience) {
		return err
	}
	return nil
}

// Run delivers, or stands by while another process does, until ctx ends. Then it
// finishes the requests in flight and returns nil. A group's jobs continue in the background.
func (e *Engine) Run(ctx context.Context) error {
	consumer, _, err := e.consumer(ctx)
	if err == nil {
		d := &e.cfg.Destination
		info := consumer.CachedInfo()
		if d.FromMembers && info.Config.Metadata[beganKey] == "" {
			e.log.Warn("existing members are not sent", "reason", catalog.LateFromMembers)
		}
		if paused := e.readSwitch(info); paused {
			e.log.Warn("the webhook is paused", "reason", webhookRestoreAdvice)
		}
		err = newSubscription(e, consumer).run(ctx)
	}
	if ctx.Err() != nil {
		return nil //nolint:nilerr // it was asked to stop
	}
	return err
}

// Close releases the sender's idle connections.
func (e *Engine) Close() {
	if sender, ok := e.cfg.Sender.(interface{ Close() }); ok {
		sender.Close()
	}
}

// acknowledge sends the replies that settle messages, until the server confirms them or ctx ends (rule 35b).
func (e *Engine) acknowledge(ctx context.Context, outcomes []outcome) error {
	for {
		err := e.acknowledgeOnce(ctx, outcomes)
		if err == nil {
			e.deleteRemovals(ctx, outcomes)
			return nil
		}
		if e.nc.IsClosed() || retry.Sleep(ctx, 250*time.Millisecond) != nil {
			return err
		}
	}
}

// acknowledgeOnce waits only for the last reply. One connection keeps their order, so that confirms all, unless the
// connection was replaced meanwhile.
func (e *Engine) acknowledgeOnce(ctx context.Context, outcomes []outcome) error {
	reconnects := e.nc.Stats().Reconnects
	last := len(outcomes) - 1
	for _, o := range outcomes[:last] {
		if err := e.nc.Publish(o.reply, o.acknowledgement()); err != nil {
			return err
		}
	}
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	_, err := e.nc.RequestWithContext(ctx, outcomes[last].reply, outcomes[last].acknowledgement())
	if err == nil && e.nc.Stats().Reconnects != reconnects {
		return nats.ErrDisconnected
	}
	return err
}

// acknowledgement terminates a failed delivery, which makes the server store a
// dead letter.
func (o *outcome) acknowledgement() []byte {
	if o.failure != "" {
		return []byte("+TERM " + o.failure)
	}
	return []byte("+ACK")
}

// RunWebhooks runs prepared engines until ctx ends or one of them fails, and returns the cause.
func RunWebhooks(ctx context.Context, engines []*Engine) error {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	var all sync.WaitGroup
	for _, e := range engines {
		all.Go(func() {
			if err := e.Run(ctx); err != nil {
				cancel(fmt.Errorf("webhook %s: %w", e.cfg.Destination.Name, err))
			}
		})
	}
	all.Wait()
	return context.Cause(ctx)
}

// WithWebhookNames replaces the unnamed sum of the webhooks in a node's status
// with the single ones, if the credentials may list consumers.
func WithWebhookNames(ctx context.Context, nc *nats.Conn, all []Status) []Status {
	i := slices.IndexFunc(all, func(s Status) bool { return s.Kind == KindWebhook })
	if i < 0 {
		return all
	}
	ctx, cancel := context.WithTimeout(ctx, 2*time.Second) // a denied request gets no response
	defer cancel()
	webhooks, err := Webhooks(ctx, nc)
	if err != nil {
		return all
	}
	return append(all[:i], webhooks...)
}
