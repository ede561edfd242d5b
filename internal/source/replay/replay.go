// Package replay publishes the events of a log at the pace of their timestamps.
package replay

import (
	"context"
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/usher-audiences/usher"
	"github.com/usher-audiences/usher/internal/base/retry"
	"github.com/usher-audiences/usher/internal/source/eventlog"
	"github.com/usher-audiences/usher/rules"
)

// SpeedMax publishes as fast as the server accepts events.
const SpeedMax = 0

// Config configures a replay. All callbacks are required.
type Config struct {
	Speed      float64 // factor of the recorded pace, or SpeedMax
	ShiftToNow bool    // replace each timestamp with the time of publishing
	// Invalid is called for each invalid line. An error stops the replay.
	Invalid func(*eventlog.BadLine) error
	// Progress is called with the number of events sent so far.
	Progress func(sent int)
	// ImportedFrom and ImportedUntil bound the period of imported events, in Unix
	// milliseconds. Warn is called once if the log has an event in it.
	ImportedFrom, ImportedUntil int64
	Warn                        func(message string)
}

// Result is the outcome of a replay.
type Result struct {
	Published int     `json:"published"`
	Refused   int     `json:"refused"` // not stored by the log
	Bad       int     `json:"bad"`     // invalid lines
	Seconds   float64 `json:"seconds"`
	Rate      float64 `json:"eventsPerSecond"`
}

// Run publishes the log and waits for the acknowledgements. The result is also valid
// with an error.
func Run(ctx context.Context, client *usher.Client, source *eventlog.Reader, cfg Config) (Result, error) {
	r := &replay{cfg: cfg, client: client, source: source, start: time.Now()}
	err := errors.Join(r.run(ctx), r.settle(ctx))
	return r.result, err
}

// replay is the state of one run.
type replay struct {
	cfg    Config
	client *usher.Client
	source *eventlog.Reader
	start  time.Time
	first  time.Time // timestamp of the first event that has one
	sent   int
	result Result
}

func (r *replay) run(ctx context.Context) error {
	for {
		line, err := r.source.Next()
		var bad *eventlog.BadLine
		switch {
		case errors.Is(err, io.EOF):
			return nil
		case errors.As(err, &bad):
			r.result.Bad++
			if err = r.cfg.Invalid(bad); err == nil && line.Payload != nil {
				err = r.send(ctx, line)
			}
		case err == nil:
			err = r.send(ctx, line)
		}
		if err != nil {
			return err
		}
	}
}

func (r *replay) send(ctx context.Context, e eventlog.Line) error {
	if err := r.wait(ctx, e.Timestamp); err != nil {
		return err
	}
	if at := e.Timestamp.UnixMilli(); !r.cfg.ShiftToNow && r.cfg.ImportedFrom <= at && at <= r.cfg.ImportedUntil {
		r.cfg.ImportedUntil = 0 // warn once
		r.cfg.Warn("warning: usher import has loaded events of this period; a copy counts twice unless it has the same messageId or time")
	}
	payload := e.Payload
	if r.cfg.ShiftToNow {
		var err error
		if payload, err = eventlog.WithTimestamp(payload, time.Now()); err != nil {
			return fmt.Errorf("%s: %w", r.source.Place(), err)
		}
	}
	publish := r.client.PublishRawAsync
	if e.Kind == rules.TraitsInput {
		publish = r.client.UpdateTraitsRawAsync
	}
	err := publish(ctx, e.Key, payload)
	if errors.Is(err, usher.ErrTooLarge) && len(e.Payload) > usher.MessageMax {
		return nil // it is counted as bad, and sent for its withdrawals
	}
	if err != nil {
		return err
	}
	r.sent++
	r.cfg.Progress(r.sent)
	return nil
}

// wait returns when the event is due. One without a timestamp is due at once.
func (r *replay) wait(ctx context.Context, timestamp time.Time) error {
	if r.cfg.Speed == SpeedMax || timestamp.IsZero() {
		return ctx.Err()
	}
	if r.first.IsZero() {
		r.first = timestamp
	}
	due := r.start.Add(time.Duration(float64(timestamp.Sub(r.first)) / r.cfg.Speed))
	_ = retry.Sleep(ctx, time.Until(due)) // callers expect the context's error, not its cause
	return ctx.Err()
}

// settleTimeout bounds the wait for the last acknowledgements. interruptedTimeout bounds the rest of it after
// an interruption: a reachable server needs less.
const (
	settleTimeout      = time.Minute
	interruptedTimeout = 2 * time.Second
)

// settling returns the context of that wait.
func settling(ctx context.Context) (context.Context, context.CancelFunc) {
	wait, cancel := context.WithTimeout(context.WithoutCancel(ctx), settleTimeout)
	context.AfterFunc(ctx, func() { time.AfterFunc(interruptedTimeout, cancel) })
	return wait, cancel
}

// settle waits for the log, also after an interruption, so that the numbers
// reported are true.
func (r *replay) settle(ctx context.Context) error {
	ctx, cancel := settling(ctx)
	defer cancel()
	err := r.client.Flush(ctx)
	var failed *usher.FlushError
	switch {
	case errors.As(err, &failed):
		r.result.Refused = failed.Failed
	case err != nil:
		r.result.Refused = r.client.Pending()
	}
	r.result.Published = r.sent - r.result.Refused
	r.result.Seconds = time.Since(r.start).Seconds()
	r.result.Rate = float64(r.result.Published) / r.result.Seconds
	return err
}
