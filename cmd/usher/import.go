package main

import (
	"context"
	"errors"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/usher-audiences/usher/internal/base/shell"
	"github.com/usher-audiences/usher/internal/bulk/importer"
	"github.com/usher-audiences/usher/internal/control"
	"github.com/usher-audiences/usher/internal/control/history"
	table "github.com/usher-audiences/usher/internal/source"
	"github.com/usher-audiences/usher/rules"
)

type importFlags struct {
	connFlags
	fileFlags
	importer.Config

	only                  []string
	liveSince, coversFrom string
	stream                bool
	forward               forwardFlags // how to read a stream
}

const importHelp = `Load past events into the conditions that count them, so that "no order in 30
days" is right from the start. Apply the audiences first. SOURCE is any source
of usher sync. It holds Segment-spec events, or flat rows whose other columns
become properties. With --from-stream, SOURCE is a JetStream stream. Pass the
mapping flags of usher forward, which then continues with the next message.

Each condition takes the events from before its live history began. They count
at their timestamps and start no session. The resulting transitions have cause
import and fire no trigger. Importing again counts nothing twice, and fills the
conditions that were added since. An interrupted import resumes when the same
command is run again. With --entity the events are copied to that entity, as
live ones are, and count for no user.

The whole source is read first, into temporary files in $TMPDIR, and compared
with the event log and with earlier imports. If a row is invalid, or events
would probably count twice, nothing is imported.

An import cannot be undone, so it first shows the time range and, for a sample,
how many keys are known users and how many events match each condition. If the
source may be misread, as when no row has a property that a condition reads, it
warns, and asks on a terminal. --dry-run stops after these checks.
The command needs operator credentials and a running node.`

func newImport(term *terminal) *cobra.Command {
	var flags importFlags
	cmd := &cobra.Command{
		Use:   "import SOURCE",
		Short: "Load historical events from a file or a warehouse",
		Long:  importHelp,
		Example: `  usher import events.jsonl.gz
  usher import orders.csv --event "Order Completed" --key customer_id --time placed_at
  usher import postgres://me@db/shop --table tracks --covers-from lifetime
  usher import ORDERS --from-stream --key token.2 --event "Order Completed"`,
		Args: cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			if err := flags.complete(term, args[0]); err != nil {
				return err
			}
			flags.Command = importCommand(cmd.Flags(), flags.Source)
			return flags.withControl(cmd.Context(), term, func(svc *control.Service) error {
				if flags.stream {
					return importStream(cmd.Context(), term, &flags, cmd.Flags(), svc)
				}
				return importEvents(cmd.Context(), term, &flags, svc)
			})
		},
	}
	flags.addClientFlags(cmd)
	f := cmd.Flags()
	f.StringVar(&flags.Source.Name, "table", "", "`NAME` of the table to read")
	f.StringVar(&flags.Source.Query, "query", "", "`SELECT` statement to read instead of a table")
	flags.addFileFlags(f)
	addAcceptFlag(f, &flags.Source.Accept)
	addColumnFlags(cmd, &flags.Columns)
	f.StringVar(&flags.Entity, "entity", "", "fill the conditions of the entity `NAME` (default: those of users)")
	f.StringSliceVar(&flags.only, "for", nil, "fill only the conditions of these comma-separated `AUDIENCES`")
	f.StringVar(&flags.liveSince, "live-since", "", "`TIME` at which these events began to arrive live, if that was after the installation")
	f.StringVar(&flags.coversFrom, "covers-from", "", "the source has every event from `TIME`, or lifetime, until now (default: from its oldest event)")
	f.BoolVar(&flags.Partial, "partial", false, "the source lacks some users or events: do not record the history as complete")
	f.StringVar((*string)(&flags.Similar), "similar", "", "`ANSWER` for events that only resemble a live one: same or different (default: refuse)")
	f.BoolVar(&flags.SkipLog, "skip-log", false, "do not read the event log to find events that also arrived live")
	f.BoolVar(&flags.Force, "force", false, "import a source that conflicts with an earlier import")
	f.IntVar(&flags.Rate, "rate", 5000, "maximum `EVENTS` per second; 0 is unlimited")
	f.BoolVar(&flags.SkipInvalid, "skip-invalid", false, "import the valid rows although others are invalid")
	f.BoolVar(&flags.DryRun, "dry-run", false, "read and count the events, but import nothing")
	f.BoolVar(&term.yes, "yes", false, "do not ask for confirmation")
	f.BoolVar(&term.asJSON, "json", false, "print the result as a JSON object")
	cmd.MarkFlagsMutuallyExclusive("partial", "covers-from")
	flags.addStreamFlags(cmd)
	return cmd
}

// complete checks the flags and derives the source and the options.
func (f *importFlags) complete(term *terminal, from string) (err error) {
	f.Source.From = from
	f.applyTo(&f.Source, term)
	if _, err := table.Open(f.Source); err != nil && !f.stream {
		if couldBeStream := !strings.ContainsAny(from, `./\`); couldBeStream {
			return usagef("SOURCE: %w; for a JetStream stream, pass --from-stream", err)
		}
		return usagef("SOURCE: %w", err)
	}
	if len(f.forward.config.Subjects) > 0 && !f.stream {
		return usagef("--subject needs --from-stream")
	}
	if f.Rate < 0 {
		return usagef("--rate %d: must not be negative", f.Rate)
	}
	if f.Similar != "" && f.Similar != importer.Same && f.Similar != importer.Different {
		return usagef("--similar %q: expected same or different", f.Similar)
	}
	for _, key := range f.only {
		f.For = append(f.For, definitionKey(key))
	}
	if f.liveSince != "" {
		if f.LiveSince, err = parseTime("--live-since", f.liveSince); err != nil {
			return err
		}
	}
	if f.coversFrom == "lifetime" {
		f.CoversFrom = history.Always
	} else if f.coversFrom != "" {
		f.CoversFrom, err = parseTime("--covers-from", f.coversFrom)
	}
	return err
}

// importCommand returns a command line that repeats an import, without credentials.
func importCommand(f *pflag.FlagSet, source table.Table) string {
	const lengthMax = 1000
	from := source.From
	if scheme, _, isURL := strings.Cut(from, "://"); isURL && source.Database() {
		from = scheme + "://..."
	} else if isURL {
		from = source.String()
	}
	names := append(columnFlagNames(), "entity", "table", "query", "column-type", "format", "encoding", "sheet", "accept",
		"from-stream", "subject", "consumer", "live-since", "covers-from", "partial", "similar", "skip-invalid")
	command := strings.Join(append([]string{"usher", "import", shell.Quote(from)}, flagWords(f, names)...), " ")
	if len(command) > lengthMax {
		command = strings.ToValidUTF8(command[:lengthMax], "") + " ..."
	}
	return command
}

// flagWords returns those of the named flags that differ from their defaults, as the words of a command line.
func flagWords(f *pflag.FlagSet, names []string) (words []string) {
	for _, name := range names {
		flag := f.Lookup(name)
		if flag == nil || flag.Value.String() == flag.DefValue || flag.Value.String() == "[]" {
			continue
		}
		if values, err := f.GetStringArray(name); err == nil {
			for _, value := range values {
				words = append(words, "--"+name, shell.Quote(value))
			}
			continue
		}
		words = append(words, "--"+name)
		if types, err := f.GetStringToString(name); err == nil {
			var pairs []string
			for _, column := range slices.Sorted(maps.Keys(types)) {
				pairs = append(pairs, column+"="+types[column])
			}
			words = append(words, shell.Quote(strings.Join(pairs, ",")))
		} else if flag.Value.Type() != "bool" {
			words = append(words, shell.Quote(flag.Value.String()))
		}
	}
	return words
}

// confirmImport shows the check of a source and, if it is doubtful, asks on a terminal.
func confirmImport(ctx context.Context, term *terminal, flags *importFlags, r *importer.Report) error {
	const conditionsShown = 20
	c := &r.Check
	term.say("the events are dated %s to %s", c.From.Format(time.RFC3339), c.Until.Format(time.RFC3339))
	who := "users"
	if flags.Entity != "" {
		who = "keys of entity " + flags.Entity
	}
	if c.SampledKeys > 0 {
		term.say("known %s: %d of %s (%d%%)", who, c.Known, count(c.SampledKeys, "sampled key"), 100*c.Known/c.SampledKeys)
	} else if r.Usable > 0 {
		term.say("known %s: not counted, because no node responded", who)
	}
	fewestFirst := slices.SortedStableFunc(slices.Values(c.Conditions), func(a, b rules.SampledCondition) int { return a.Matched - b.Matched })
	fewestFirst = slices.Compact(fewestFirst) // conditions that differ only in a threshold look the same
	for _, condition := range fewestFirst[:min(len(fewestFirst), conditionsShown)] {
		term.say("matching events: %d of %d sampled for %q", condition.Matched, condition.Sampled, condition.Condition)
	}
	if more := len(fewestFirst) - conditionsShown; more > 0 {
		term.say("%s with at least as many: --json lists them", count(more, "more condition"))
	}
	if !r.Doubtful() || flags.DryRun || term.asJSON || flags.Source.From == "-" || !term.interactive() {
		return nil
	}
	return term.confirm(ctx, "the source may be misread, and an import cannot be undone. Continue?", "nothing was imported")
}

func importEvents(ctx context.Context, term *terminal, flags *importFlags, svc *control.Service) error {
	cfg, last := &flags.Config, time.Now()
	cfg.Actor = cliActor()
	cfg.Warn = func(w importer.Warning) { term.say("warning: %s", w.Message) }
	cfg.Confirm = func(r *importer.Report) error { return confirmImport(ctx, term, flags, r) }
	cfg.Invalid = func(place string, invalid int, why error) {
		if invalid <= badLinesShown {
			term.say("%s: %v", place, why)
		}
	}
	cfg.Progress = func(stage importer.Stage, done, total int) {
		if time.Since(last) < plainInterval {
			return
		}
		last = time.Now()
		switch stage {
		case importer.Reading:
			term.say("read %s", count(done, "row"))
		case importer.Comparing:
			term.say("compared with %s of the event log", count(done, "message"))
		case importer.Sending:
			term.say("sent %d of %s", done, count(total, "event"))
		}
	}
	report, err := importer.Run(ctx, svc, cfg)
	var refusal *importer.Refusal
	switch {
	case errors.As(err, &refusal):
		return &remedyError{refusal, refusal.Remedy}
	case errors.Is(err, importer.ErrNoDefinition):
		return usagef("--for: %w", err)
	case errors.Is(err, importer.ErrIncomplete):
		term.say("run the same command again to resume")
		return err
	case err != nil:
		return err
	}
	if !cfg.DryRun {
		defer sayHistory(ctx, term, svc.Conn(), "")
	}
	return reportImport(term, flags, report)
}

func reportImport(term *terminal, flags *importFlags, r *importer.Report) error {
	if r.Resumed > 0 {
		term.say("resumed an interrupted import after %s", count(r.Resumed, "event"))
	}
	if term.asJSON {
		return term.object(r)
	}
	verb := "imported"
	if flags.DryRun {
		verb = "would import"
	}
	if r.Overlapping > 0 {
		verb += " at most"
		term.say("%s may have been imported before; no condition counts one twice", count(r.Overlapping, "event"))
	}
	term.print("%s %s into %s in %.1f s; skipped %d already imported, %d live, %d duplicate, %d unused, %d invalid",
		verb, count(r.Usable-r.Repeated, "event"), count(r.Conditions, "condition"), r.Seconds, r.Repeated, r.Live, r.Duplicates, r.Unused, r.Invalid)
	return nil
}
