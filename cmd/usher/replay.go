package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strconv"
	"time"

	"github.com/spf13/cobra"

	"github.com/usher-audiences/usher"
	"github.com/usher-audiences/usher/internal/eventlog"
	"github.com/usher-audiences/usher/internal/importer"
	"github.com/usher-audiences/usher/rules"
)

// speedMax stands for --speed max: as fast as the log takes it.
const speedMax = 0

type replayFlags struct {
	access
	logFlags
	placeholders placeholderList

	speedText  string
	speed      float64
	shiftToNow bool
	strict     bool
	asJSON     bool
}

func newReplay(con *console) *cobra.Command {
	var flags replayFlags
	cmd := &cobra.Command{
		Use:   "replay FILE",
		Short: "Publish recorded events",
		Long: `Publish the events in FILE at the pace of their timestamps. FILE is an event
log as usher simulate reads it; - is standard input. --sort orders it by time.

--speed 10 is ten times as fast, and --speed max is unthrottled. Events keep
their timestamps, and may fall into expired windows, unless --shift-to-now
replaces each with the time of publishing.

Invalid lines are reported and skipped; --strict stops at the first. The command
fails if no line is valid. Events without a messageId are not deduplicated.`,
		Example: `  usher replay events.jsonl.gz --shift-to-now
  usher replay events.jsonl --speed 60
  zcat day.jsonl.gz | usher replay - --speed max --json`,
		Args: cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			var err error
			if flags.speed, err = parseSpeed(flags.speedText); err != nil {
				return err
			}
			return flags.explain(replayFile(cmd.Context(), con, flags, args[0]))
		},
	}
	flags.addClientFlags(cmd)
	f := cmd.Flags()
	f.StringVar(&flags.speedText, "speed", "1", "speed as a `FACTOR` of the recorded pace, or max")
	f.BoolVar(&flags.shiftToNow, "shift-to-now", false, "replace each timestamp with the time of publishing")
	flags.placeholders.addFallbackTo(f)
	flags.addLogFlags(f)
	f.BoolVar(&flags.strict, "strict", false, "stop at the first invalid line")
	f.BoolVar(&flags.asJSON, "json", false, "print the result as a JSON object")
	return cmd
}

func parseSpeed(text string) (float64, error) {
	if text == "max" {
		return speedMax, nil
	}
	speed, err := strconv.ParseFloat(text, 64)
	if err != nil || !(speed > 0) || speed > 1e9 {
		return 0, usagef("--speed %q: expected a positive factor, such as 1 or 60, or max", text)
	}
	return speed, nil
}

// replayResult is what a replay reports at its end.
type replayResult struct {
	Published int     `json:"published"`
	Refused   int     `json:"refused"` // not stored by the log
	Bad       int     `json:"bad"`     // lines that are no usable event
	Seconds   float64 `json:"seconds"`
	Rate      float64 `json:"eventsPerSecond"`
}

func replayFile(ctx context.Context, con *console, flags replayFlags, file string) error {
	source, err := openLog(ctx, con, file, &flags.logFlags)
	if err != nil {
		return err
	}
	defer source.Close()
	if source.Placeholders, err = flags.placeholders.resolve(ctx, con, &flags.access); err != nil {
		return err
	}
	client, err := flags.client()
	if err != nil {
		return err
	}
	defer client.Close()
	r := &replay{con: con, flags: flags, client: client, source: source, start: time.Now()}
	if err := r.findImports(ctx); err != nil {
		return err
	}
	r.progress = newProgress(con, source, "replay")
	err = r.run(ctx)
	r.progress.done()
	source.FlushWarnings()
	r.report()
	switch {
	case err != nil:
		return err
	case r.result.Refused > 0:
		return fmt.Errorf("%s: %s not stored", source.Name, count(r.result.Refused, "event"))
	case r.sent == 0 && r.result.Bad > 0:
		return &problem{fmt.Errorf("%s: no line is a valid event", source.Name), recordingWanted + "; use `usher apply` for audience definitions"}
	default:
		return nil
	}
}

// replay publishes one source.
type replay struct {
	con      *console
	flags    replayFlags
	client   *usher.Client
	source   *eventlog.Reader
	progress progress
	start    time.Time
	first    time.Time // timestamp of the first event that has one
	sent     int
	result   replayResult

	importedFrom, importedUntil int64 // see importer.Period
}

func (r *replay) findImports(ctx context.Context) error {
	nc, err := r.flags.conn()
	if err != nil {
		return err
	}
	defer nc.Close()
	r.importedFrom, r.importedUntil = importer.Period(ctx, nc)
	return nil
}

// badLinesShown bounds the bad lines that are named one by one.
const badLinesShown = 20

func (r *replay) run(ctx context.Context) error {
	for {
		line, err := r.source.Next()
		if errors.Is(err, io.EOF) {
			return r.settle(ctx)
		}
		var bad *eventlog.BadLine
		switch {
		case errors.As(err, &bad):
			if err := r.refuse(ctx, bad); err != nil {
				return err
			}
			continue
		case err != nil:
			return errors.Join(err, r.settle(ctx))
		}
		if err := r.send(ctx, line); err != nil {
			return errors.Join(err, r.settle(ctx))
		}
		r.progress.sent(r.sent)
	}
}

func (r *replay) refuse(ctx context.Context, bad *eventlog.BadLine) error {
	r.result.Bad++
	if r.flags.strict {
		return errors.Join(bad, r.settle(ctx))
	}
	if r.result.Bad <= badLinesShown {
		r.progress.say(bad.Error())
	}
	if r.result.Bad == badLinesShown {
		r.progress.say("further invalid lines are counted but not listed")
	}
	return nil
}

func (r *replay) send(ctx context.Context, e eventlog.Line) error {
	if err := r.wait(ctx, e.Timestamp); err != nil {
		return err
	}
	if at := e.Timestamp.UnixMilli(); !r.flags.shiftToNow && r.importedFrom <= at && at <= r.importedUntil {
		r.importedUntil = 0 // warn once
		r.progress.say("warning: usher import has loaded events of this period; copies of them count twice if they are anonymous or have other times")
	}
	payload := e.Payload
	if r.flags.shiftToNow {
		var err error
		if payload, err = eventlog.WithTimestamp(payload, time.Now()); err != nil {
			return fmt.Errorf("%s: %w", r.source.Place(), err)
		}
	}
	publish := r.client.PublishRawAsync
	if e.Kind == rules.TraitsInput {
		publish = r.client.UpdateTraitsRawAsync
	}
	if err := publish(ctx, e.Key, payload); err != nil {
		return err
	}
	r.sent++
	return nil
}

// wait returns when the event is due. One without a timestamp is due at once.
func (r *replay) wait(ctx context.Context, timestamp time.Time) error {
	if r.flags.speed == speedMax || timestamp.IsZero() {
		return ctx.Err()
	}
	if r.first.IsZero() {
		r.first = timestamp
	}
	due := r.start.Add(time.Duration(float64(timestamp.Sub(r.first)) / r.flags.speed))
	pause := time.Until(due)
	if pause <= 0 {
		return ctx.Err()
	}
	timer := time.NewTimer(pause)
	defer timer.Stop()
	select {
	case <-timer.C:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

// settleTimeout bounds the wait for the last acknowledgements, and interruptedTimeout what
// is left of it after an interruption: a server that is there needs less.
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

func (r *replay) report() {
	if r.flags.asJSON {
		_ = r.con.object(r.result) // nobody is left to tell
		return
	}
	r.con.print("published %d, refused %d, bad lines %d, in %.1f s (%.0f events/s)",
		r.result.Published, r.result.Refused, r.result.Bad, r.result.Seconds, r.result.Rate)
}
