// Package forward publishes the messages of a user's stream as events. Each counts once, also after a failover, or
// is reported to the nodes with its sequence and a reason.
//
// Forwarders share one durable consumer, which NATS pins to one of them. That one stores a batch in the logs, and
// then acknowledges its last message, which acknowledges all before it. Four rules make this safe:
//
//  1. On gaining the pin or missing a delivery, it resets the consumer to the first unacknowledged message.
//     Otherwise later messages would overtake that one, and their acknowledgement would lose it.
//  2. Every event has a messageId, and a batch has fewer events of one user than the user's state remembers. So a
//     batch that a successor repeats is deduplicated.
//  3. A forwarder whose pin may have expired drops what it holds. Its successor may be too far ahead for rule 2.
//  4. Every forwarder keeps a position of its own, and the consumer's metadata has a copy. The server's would not do:
//     it moves past removed messages, and is lost with the consumer.
//
// join.go and start.go find, create or replace the consumer, and check.go repeats that while the forwarder runs.
// pull.go reads the messages, mapping.go makes events of them, batch.go stores those, and report.go tells the nodes.
package forward

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"sync/atomic"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/usher-audiences/usher/internal/base/retry"
	"github.com/usher-audiences/usher/internal/broker/ingest"
	"github.com/usher-audiences/usher/internal/broker/natslink"
	"github.com/usher-audiences/usher/internal/source"
	"github.com/usher-audiences/usher/internal/wire/forwarding"
	"github.com/usher-audiences/usher/rules/membership"
)

// DefaultConsumer is the default name of the durable consumer.
const DefaultConsumer = "usher-forward"

const (
	retryPause    = 250 * time.Millisecond
	progressEvery = 30 * time.Second
	// lagMax is the lag above which the progress is a warning.
	lagMax = 10 * time.Second
)

// Config configures a [Forwarder]. Only Stream is required.
type Config struct {
	Stream   string
	Subjects []string // filters; default: all
	Consumer string   // default [DefaultConsumer]
	// StartSequence is where a new consumer starts. Default: after the stream's last message.
	StartSequence uint64
	// StartTime is where a new consumer starts. An existing one goes back to it, once for each value.
	StartTime time.Time
	// CountAgain gives the messages from StartTime to the stream's present end other messageIds.
	CountAgain bool
	// TakeOver is the code from a refusal. It gives the consumer this forwarder's installation and filters.
	TakeOver string
	// Background names the calls that open no session, as a write key does.
	Background []string
	// NoReport lists the reasons for which messages are expected not to count.
	NoReport     []forwarding.Reason
	Columns      source.EventColumns
	Placeholders membership.Placeholders
	Logger       *slog.Logger
}

// Forwarder forwards one stream.
type Forwarder struct {
	cfg       Config // its StartTime is zero once it has been applied
	log       *slog.Logger
	usher     *usher
	sender    *ingest.Sender
	reports   *reports
	mapping   *mapping
	hasMapped bool
	sharedIDs *sharedIDs
	batchSize int

	consumer *consumer
	instance instance // zero until the consumer has been found
	record   record   // as last read
	// handled is the position up to which every message has counted or been reported, by any forwarder.
	handled position
	// done is the last message of the batches that this forwarder has stored. If their acknowledgement fails, they
	// are not stored again.
	done position

	lastCheck          check
	checkEvery         time.Duration
	checkedAt, savedAt time.Time

	forwarded, skipped atomic.Int64
}

// New creates the consumer unless it exists. from is in the stream's account, and to needs a producer's permissions.
// Both should have [ConnOptions]. If the consumer names an installation, New waits for a node to apply StartTime or
// TakeOver, or to join a running forwarder. The error may wrap a [RefusedError].
func New(ctx context.Context, from, to *nats.Conn, cfg Config) (*Forwarder, error) {
	cfg.Consumer = cmp.Or(cfg.Consumer, DefaultConsumer)
	cfg.Subjects = slices.Sorted(slices.Values(cfg.Subjects))
	log := cmp.Or(cfg.Logger, slog.New(slog.DiscardHandler)).With("stream", cfg.Stream)
	f := &Forwarder{
		cfg: cfg, log: log, usher: &usher{nc: to, log: log}, mapping: newMapping(&cfg), sharedIDs: newSharedIDs(cfg.Stream),
		batchSize: batchMax, checkEvery: checkEvery,
	}
	f.reports = newReports(f.usher, &f.cfg)
	if err := f.open(ctx, from); err != nil {
		return nil, fmt.Errorf("stream %s: %w", cfg.Stream, err)
	}
	return f, nil
}

func (f *Forwarder) open(ctx context.Context, from *nats.Conn) (err error) {
	if f.consumer, err = newConsumer(from, &f.cfg, f.log); err != nil {
		return err
	}
	v, err := f.joinAtStart(ctx)
	if err != nil {
		return err
	}
	hasMoved := f.handled.Seq >= v.stream.State.FirstSeq || v.consumer.AckFloor.Consumer > 0
	if f.cfg.StartSequence != 0 && f.handled.Seq >= f.cfg.StartSequence && hasMoved {
		f.log.Info("the consumer resumes where it stopped; to repeat messages, pass --start-time in place of --start-sequence",
			"consumer", f.cfg.Consumer, "after", f.handled.Seq)
	}
	return nil
}

// Totals returns how many messages this forwarder has stored as events, and how many it could not read.
func (f *Forwarder) Totals() (forwarded, skipped int64) { return f.forwarded.Load(), f.skipped.Load() }

// Run forwards until ctx ends, and then returns its error. It outlasts outages and the loss of the consumer or the
// stream, but not a missing permission or a [RefusedError].
func (f *Forwarder) Run(ctx context.Context) error {
	var failedSubject atomic.Pointer[string]
	f.sender = ingest.NewSender(f.usher.nc, ingest.Config{Failed: func(subj string) { failedSubject.Store(&subj) }})
	defer f.sender.Close()
	defer natslink.StartMonitor(f.usher.nc, f.log, checkAfterFailure(&failedSubject)).Stop()
	defer natslink.StartMonitor(f.consumer.nc, f.log, natslink.Always(natslink.ReachLeader)).Stop()
	defer retry.Every(progressEvery, func(time.Time) { f.logProgress(ctx) })()
	defer retry.Every(f.checkEvery, func(time.Time) { _ = f.usher.identify(ctx) })() // the last response stays
	defer f.startAnnouncing(ctx)()
	defer f.leave(ctx)
	for {
		err := f.forwardNext(ctx)
		if ctx.Err() != nil {
			return ctx.Err()
		}
		if isPermanent(err) {
			return fmt.Errorf("stream %s: %w", f.cfg.Stream, err)
		}
		if err != nil {
			f.log.Warn("retrying from the first unacknowledged message", "err", err)
			f.consumer.abandon()
			f.checkedAt = time.Time{}
			_ = retry.Sleep(ctx, retryPause) // the next attempt notices the context's end
		}
	}
}

// forwardNext forwards the deliveries that arrive next, if a pull has any.
func (f *Forwarder) forwardNext(ctx context.Context) error {
	if err := f.checkIfDue(ctx); err != nil {
		return err
	}
	f.reports.send(ctx)
	deliveries, err := f.receive(ctx)
	for err == nil && len(deliveries) > 0 {
		b := f.nextBatch(deliveries)
		deliveries = deliveries[len(b.deliveries):]
		err = f.store(ctx, b)
	}
	return err
}

// receive returns the next deliveries in the stream's order, or none.
func (f *Forwarder) receive(ctx context.Context) ([]delivery, error) {
	deliveries, err := f.consumer.fetch(ctx)
	if errors.Is(err, errOutOfOrder) {
		return nil, f.realign(ctx)
	}
	if err == nil && len(deliveries) > 0 {
		f.refreshFirst(ctx, deliveries[len(deliveries)-1])
	}
	return deliveries, err
}

func isPermanent(err error) bool {
	_, refused := errors.AsType[*RefusedError](err)
	return refused || errors.Is(err, nats.ErrPermissionViolation) || errors.Is(err, nats.ErrConnectionClosed)
}

// checkAfterFailure has the connection checked after a failed publish, so that it leaves a server that is cut off.
func checkAfterFailure(failedSubject *atomic.Pointer[string]) func() natslink.Check {
	return func() natslink.Check {
		if subj := failedSubject.Swap(nil); subj != nil {
			return natslink.ReachLog(*subj)
		}
		return nil
	}
}

// logProgress logs the backlog, which no node can see.
func (f *Forwarder) logProgress(ctx context.Context) {
	pending, lag, err := f.consumer.backlog(ctx)
	if ctx.Err() != nil {
		return
	}
	if err != nil {
		f.log.Warn("could not read the backlog", "err", f.consumer.explain(err))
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
