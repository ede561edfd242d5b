package main

import (
	"context"
	"fmt"
	"os"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/spf13/cobra"

	"github.com/usher-audiences/usher/internal/bulk/importer"
	"github.com/usher-audiences/usher/internal/control/history"
	"github.com/usher-audiences/usher/internal/ops/tuning"
	"github.com/usher-audiences/usher/internal/source/replay"
	"github.com/usher-audiences/usher/rules"
	"github.com/usher-audiences/usher/rules/audience"
)

type replayFlags struct {
	connFlags
	logFlags
	placeholders placeholderList

	speedText  string
	speed      float64
	shiftToNow bool
	strict     bool
}

func newReplay(term *terminal) *cobra.Command {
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
			return flags.withRemedy(replayFile(cmd.Context(), term, flags, args[0]))
		},
	}
	flags.addClientFlags(cmd)
	f := cmd.Flags()
	f.StringVar(&flags.speedText, "speed", "1", "speed as a `FACTOR` of the recorded pace, or max")
	f.BoolVar(&flags.shiftToNow, "shift-to-now", false, "replace each timestamp with the time of publishing")
	flags.placeholders.addFallbackTo(f)
	flags.addLogFlags(cmd)
	f.BoolVar(&flags.strict, "strict", false, "stop at the first invalid line")
	f.BoolVar(&term.asJSON, "json", false, "print the result as a JSON object")
	return cmd
}

func parseSpeed(text string) (float64, error) {
	if text == "max" {
		return replay.SpeedMax, nil
	}
	speed, err := strconv.ParseFloat(text, 64)
	if err != nil || !(speed > 0) || speed > 1e9 {
		return 0, usagef("--speed %q: expected a positive factor, such as 1 or 60, or max", text)
	}
	return speed, nil
}

func replayFile(ctx context.Context, term *terminal, flags replayFlags, file string) error {
	defer tuning.ForProducer(os.Getenv)()
	var unspelled atomic.Bool
	flags.events.Untimed = true // such an event counts when it arrives
	installed := sync.OnceValue(func() *rules.RuleSet { return installedRules(ctx, &flags.connFlags, &unspelled) })
	flags.events.Paths = func() []string { return installed().ReadPaths() }
	flags.events.Entities = func() []*audience.Entity { return installed().Entities() }
	source, err := openLog(ctx, term, file, &flags.logFlags)
	if err != nil {
		return err
	}
	defer source.Close()
	if source.Placeholders, err = flags.placeholders.resolve(ctx, term, &flags.connFlags); err != nil {
		return err
	}
	client, err := flags.client()
	if err != nil {
		return err
	}
	defer client.Close()
	nc, err := flags.conn()
	if err != nil {
		return err
	}
	importedFrom, importedUntil := importer.Period(ctx, nc)
	nc.Close()
	progress := newProgress(term, source, "replay")
	result, err := replay.Run(ctx, client, source, replay.Config{
		Speed: flags.speed, ShiftToNow: flags.shiftToNow, Invalid: reportBadLines(progress, flags.strict), Progress: progress.sent,
		ImportedFrom: importedFrom, ImportedUntil: importedUntil, Warn: progress.say,
	})
	progress.done()
	source.FlushWarnings()
	if unspelled.Load() {
		term.say("note: the definitions could not be read, so properties are spelled as their columns are, which conditions must match exactly")
	}
	_ = term.result(result, "published %d, refused %d, bad lines %d, in %.1f s (%.0f events/s)",
		result.Published, result.Refused, result.Bad, result.Seconds, result.Rate) // there is nowhere to report a failure
	switch {
	case err != nil:
		return err
	case result.Refused > 0:
		return fmt.Errorf("%s: %s not stored", source.Name, count(result.Refused, "event"))
	case result.Published == 0 && result.Bad > 0:
		return &remedyError{fmt.Errorf("%s: no line is a valid event", source.Name), recordingWanted + "; use `usher apply` for audience definitions"}
	default:
		return nil
	}
}

// installedRules returns the installation's rule set. A producer may not
// read the definitions: then it sets failed, and returns an empty one.
func installedRules(ctx context.Context, flags *connFlags, failed *atomic.Bool) *rules.RuleSet {
	ctx, cancel := context.WithTimeout(ctx, 3*time.Second) // a denied request gets no reply
	defer cancel()
	conn, err := flags.bus(ctx)
	if err == nil {
		defer conn.Close()
		var h *history.History
		if h, err = history.Load(ctx, conn); err == nil {
			return h.Rules()
		}
	}
	failed.Store(true)
	return new(rules.RuleSet)
}
