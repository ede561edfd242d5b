// Package forward publishes the messages of a user's stream as events. Each counts once, also after a failover.
//
// Forwarders share one durable consumer, which NATS pins to one of them. That one stores a batch in the logs, and
// then acknowledges its last message, which acknowledges all before it. Three rules make this safe:
//
//  1. On gaining the pin or missing a delivery, it resets the consumer to the first unacknowledged message.
//     Otherwise later messages would overtake that one, and their acknowledgement would lose it.
//  2. Every event has a messageId, and a batch has fewer events of one user than the user's state remembers. So a
//     batch that a successor repeats is deduplicated.
//  3. A forwarder whose pin may have expired drops what it holds. Its successor may be too far ahead for rule 2.
package forward

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"strconv"
	"sync/atomic"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/internal/base/retry"
	"github.com/usher-audiences/usher/internal/broker/ingest"
	"github.com/usher-audiences/usher/internal/broker/logform"
	"github.com/usher-audiences/usher/internal/broker/natslink"
	"github.com/usher-audiences/usher/internal/source"
	"github.com/usher-audiences/usher/rules"
	"github.com/usher-audiences/usher/rules/membership"
)

// DefaultConsumer is the default name of the durable consumer.
const DefaultConsumer = "usher-forward"

const (
	// keyEventsMax bounds one user's events in a batch. A user's state remembers 1,024 messageIds.
	keyEventsMax = 256
	// storeTimeout is how long a batch is retried before it is read again. It outlasts the election of a leader.
	storeTimeout = 15 * time.Second
	retryPause   = 250 * time.Millisecond
	reportEvery  = 30 * time.Second
	// lagMax is the lag above which a report is a warning.
	lagMax = 10 * time.Second
)

// Config configures a [Forwarder]. Only Stream is required.
type Config struct {
	Stream   string
	Subjects []string // filters; default: all
	Consumer string   // default [DefaultConsumer]
	// StartSequence is where a new consumer starts. Default: after the stream's last message.
	StartSequence uint64
	Columns       source.EventColumns
	Placeholders  membership.Placeholders
	Logger        *slog.Logger
}

// Forwarder forwards one stream.
type Forwarder struct {
	cfg       Config
	log       *slog.Logger
	to        *nats.Conn
	consumer  *consumer
	converter *source.MessageConverter
	sender    *ingest.Sender
	// done is the last message of the batches that this forwarder has stored. If their acknowledgement fails, they
	// are not stored again.
	done position

	forwarded, skipped atomic.Int64
	failedSubject      atomic.Pointer[string] // of a publish since the last check of the connection
}

// New creates the consumer unless it exists. from is in the stream's account, and to needs a producer's permissions.
func New(ctx context.Context, from, to *nats.Conn, cfg Config) (*Forwarder, error) {
	cfg.Consumer = cmp.Or(cfg.Consumer, DefaultConsumer)
	log := cmp.Or(cfg.Logger, slog.New(slog.DiscardHandler)).With("stream", cfg.Stream)
	c, err := openConsumer(ctx, from, &cfg, log)
	if err != nil {
		return nil, fmt.Errorf("stream %s: %w", cfg.Stream, err)
	}
	return &Forwarder{cfg: cfg, log: log, to: to, consumer: c, converter: source.NewMessageConverter(cfg.Columns)}, nil
}

// Totals returns how many messages this forwarder has stored as events, and how many it could not read.
func (f *Forwarder) Totals() (forwarded, skipped int64) { return f.forwarded.Load(), f.skipped.Load() }

// Run forwards until ctx ends, and then returns its error. It outlasts outages, but not a missing permission or a
// deleted consumer.
func (f *Forwarder) Run(ctx context.Context) error {
	f.sender = ingest.NewSender(f.to, ingest.Config{Failed: func(subj string) { f.failedSubject.Store(&subj) }})
	defer f.sender.Close()
	defer natslink.StartMonitor(f.to, f.log, f.dueCheck).Stop()
	defer natslink.StartMonitor(f.consumer.nc, f.log, natslink.Always(natslink.ReachLeader)).Stop()
	defer retry.Every(reportEvery, func(time.Time) { f.report(ctx) })()
	defer f.consumer.close()
	for {
		deliveries, err := f.consumer.fetch(ctx)
		for err == nil && len(deliveries) > 0 {
			b := f.nextBatch(deliveries)
			deliveries = deliveries[len(b.deliveries):]
			err = f.store(ctx, b)
		}
		if ctx.Err() != nil {
			return ctx.Err()
		}
		if isPermanent(err) {
			return fmt.Errorf("stream %s: %w", f.cfg.Stream, err)
		}
		if err != nil {
			f.log.Warn("retrying from the first unacknowledged message", "err", err)
			f.consumer.abandon()
			_ = retry.Sleep(ctx, retryPause) // the next fetch notices the context's end
		}
	}
}

func isPermanent(err error) bool {
	return errors.Is(err, errDeleted) || errors.Is(err, nats.ErrPermissionViolation) ||
		errors.Is(err, nats.ErrConnectionClosed) || errors.Is(err, nats.ErrMaxPayload)
}

// dueCheck has the connection checked after a failed publish, so that it leaves a server that is cut off.
func (f *Forwarder) dueCheck() natslink.Check {
	if subj := f.failedSubject.Swap(nil); subj != nil {
		return natslink.ReachLog(*subj)
	}
	return nil
}

// batch is what one acknowledgement covers.
type batch struct {
	deliveries []delivery
	events     []ingest.Message
	skipped    int
}

// nextBatch converts as many of the deliveries as rule 2 allows, and at least one.
func (f *Forwarder) nextBatch(deliveries []delivery) *batch {
	b := &batch{events: make([]ingest.Message, 0, len(deliveries))}
	counts := make(map[subject.Token]int, len(deliveries))
	for i, d := range deliveries {
		b.deliveries = deliveries[:i+1]
		if d.seq <= f.done.seq && !d.stored.After(f.done.stored) { // a restored stream reuses sequences
			continue
		}
		event, err := f.convert(d)
		if err != nil {
			b.skipped++
			f.log.Warn("skipped an unreadable message", "sequence", d.seq, "err", err)
			continue
		}
		b.events = append(b.events, event)
		counts[event.Key]++
		if counts[event.Key] == keyEventsMax {
			break
		}
	}
	return b
}

func (f *Forwarder) convert(d delivery) (ingest.Message, error) {
	m := source.Message{Subject: d.msg.Subject, Header: d.msg.Header, Body: d.msg.Data, Stored: d.stored}
	m.ID = f.cfg.Stream + "-" + strconv.FormatUint(d.seq, 10) + "-" + strconv.FormatInt(d.stored.UnixNano(), 10)
	if encoding := logform.EncodingOf(m.Body); encoding != membership.JSON {
		text, err := rules.JSONText(m.Body, encoding)
		if err != nil {
			return ingest.Message{}, err
		}
		m.Body = []byte(text)
	}
	payload, err := f.converter.Event(&m)
	if err != nil {
		return ingest.Message{}, err
	}
	if text := rules.IgnorePlaceholders(string(payload), f.cfg.Placeholders); text != string(payload) {
		payload = []byte(text)
	}
	key, err := rules.KeyOf(payload, membership.JSON) // it also checks the size
	if err != nil {
		return ingest.Message{}, err
	}
	token, err := subject.Encode(string(key))
	return ingest.Message{Kind: subject.KindEvents, Key: token, Payload: payload}, err
}

// store stores a batch in the logs, and then acknowledges it.
func (f *Forwarder) store(ctx context.Context, b *batch) error {
	if !f.consumer.pinned() {
		return errExpired
	}
	storing, cancel := context.WithTimeout(ctx, storeTimeout)
	defer cancel()
	if failed, err := f.sender.Store(storing, b.events...); failed > 0 {
		return fmt.Errorf("store %d of %d events in Usher's logs: %w", failed, len(b.events), err)
	}
	last := b.deliveries[len(b.deliveries)-1]
	if len(b.events)+b.skipped > 0 {
		f.done = last.position
	}
	f.forwarded.Add(int64(len(b.events)))
	f.skipped.Add(int64(b.skipped))
	return f.consumer.acknowledge(ctx, last)
}

// report logs the backlog, which no node can see.
func (f *Forwarder) report(ctx context.Context) {
	pending, lag, err := f.consumer.backlog(ctx)
	if ctx.Err() != nil {
		return
	}
	if err != nil {
		f.log.Warn("could not read the backlog", "err", err)
		return
	}
	level := slog.LevelInfo
	if lag > lagMax {
		level = slog.LevelWarn
	}
	forwarded, skipped := f.Totals()
	f.log.Log(ctx, level, "progress", "forwarded", forwarded, "skipped", skipped, "pending", pending,
		"lag", lag.Round(time.Millisecond).String())
}
