package main

import (
	"bufio"
	"compress/gzip"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/usher-audiences/usher/internal/ops/tuning"
	"github.com/usher-audiences/usher/internal/report/backtest"
	"github.com/usher-audiences/usher/rules"
	"github.com/usher-audiences/usher/rules/membership"
)

type simulateFlags struct {
	connFlags
	offlineFlags

	audiences string
	members   bool
	out       string
	end       string
	sessionFlags
	strict bool
	from   time.Duration
	diff   bool

	until int64 // --end
}

func newSimulate(term *terminal) *cobra.Command {
	var flags simulateFlags
	cmd := &cobra.Command{
		Use:   "simulate --audiences PATH --log FILE | --from DURATION",
		Short: "Backtest audiences on recorded events",
		Long: `Run the audiences in PATH over the event log FILE, without a server, and print
the transitions that a live installation would have stored, as JSON Lines.
The summary, on standard error, has each audience's members at the end, and the
events and fields that never occur. --members prints those members in place of
the transitions.

PATH is a definition file or directory. FILE holds JSON Lines, optionally
gzipped. Either can be - for standard input. A line is a Segment-spec event,
ingested at its timestamp or at the latest time so far, or

  {"t": TIME, "kind": "event"|"traits"|"tick", "body": {...}}

with TIME in RFC 3339. Time stops at the last line, unless --end extends it.
Invalid lines are reported and skipped; --strict stops at the first.
--sort orders a log that is newest first or grouped by user. FILE can also be an
event table (CSV, Parquet, .xlsx, a JSON array), a folder or an s3:// prefix;
tables and folders are always sorted. --key, --time and the like name a table's
columns.

Rules that read a model need its rows: --model product=products.csv. The file is
read as by the model's sync, if PATH has it. Otherwise its key is the column id,
NAME_id, or the last name of one of the model's id paths.

--from 2h replays a live installation's retained log instead, and prints the
transitions of the last two hours. It uses the definitions and the models' rows
of each point, with the definitions in PATH replacing or adding to them.

--diff prints only the transitions that differ from the live ones, with an
"only" field that names the side, and exits with 3 if there are any. Transitions
match by audience, key, type and time, and by n where the log is complete.`,
		Example: `  usher simulate --audiences audiences/ --log events.jsonl.gz
  usher simulate --audiences a.yaml --log day.jsonl --out transitions.jsonl --end 2026-11-24T00:00:00.000Z
  usher simulate --audiences new.yaml --from 2h --diff`,
		Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			if err := flags.check(cmd); err != nil {
				return err
			}
			flags.sayIgnored(term, cmd)
			if flags.from > 0 {
				return simulateLive(cmd.Context(), term, &flags)
			}
			return simulate(cmd.Context(), term, flags)
		},
	}
	flags.addClientFlags(cmd)
	f := cmd.Flags()
	daysVar(f, &flags.from, "from", 0, "replay the live installation's log and print the last `DURATION`")
	f.BoolVar(&flags.diff, "diff", false, "with --from: print only differences from the live transitions")
	f.StringVar(&flags.audiences, "audiences", "", "`PATH` of a definition file or directory")
	flags.addOfflineFlags(cmd, "event log `FILE`")
	f.BoolVar(&flags.members, "members", false, "with --log: print the members at the end, and no transitions")
	f.StringVar(&flags.out, "out", "-", "output `FILE`, gzipped if it ends in .gz; - is standard output")
	f.StringVar(&flags.end, "end", "", "advance time to `TIME` after the last line")
	flags.addSessionFlags(f, "")
	f.BoolVar(&flags.strict, "strict", false, "stop at the first invalid line")
	markAlternatives(f, []string{"from", "diff"}, []string{"log", "members", "end", "idle", "no-activity", "link-calls", "forget-anonymous", "forget-blank", "placeholders", "model", "strict", "sort", "column-type", "format", "encoding"})
	markAlternatives(f, []string{"from", "diff"}, columnFlagNames())
	return cmd
}

// check validates the flags before anything is read.
func (s *simulateFlags) check(cmd *cobra.Command) error {
	changed := cmd.Flags().Changed
	switch {
	case s.from < 0:
		return usagef("--from %v: expected a positive duration, such as 2h", s.from)
	case s.from > 0 && (changed("log") || changed("end") || changed("idle") || changed("no-activity") || changed("link-calls") || changed("placeholders") || changed("strict")):
		return usagef("--log, --end, --session-timeout (--idle), --no-activity, --link-calls, --placeholders and --strict apply to a file and cannot be combined with --from")
	case s.from > 0 && (s.sort || len(s.Types) > 0 || s.Format+s.Encoding != ""):
		return usagef("--sort, --column-type, --format and --encoding apply to a file and cannot be combined with --from")
	case s.from > 0 && slices.ContainsFunc(columnFlagNames(), changed):
		return usagef("--%s apply to a file and cannot be combined with --from", strings.Join(columnFlagNames(), ", --"))
	case s.from > 0 && changed("forget-anonymous"):
		return usagef("--forget-anonymous applies to a file and cannot be combined with --from")
	case s.from > 0 && changed("forget-blank"):
		return usagef("--forget-blank applies to a file and cannot be combined with --from")
	case s.from > 0 && changed("model"):
		return usagef("--model applies to a file and cannot be combined with --from, which reads the installation's rows")
	case s.from > 0 && s.members:
		return usagef("--members applies to a file and cannot be combined with --from")
	case s.from > 0:
		return nil
	case s.diff:
		return usagef("--diff requires --from")
	case s.audiences == "":
		return usagef("--audiences PATH is required")
	case s.log == "":
		return usagef("--log FILE is required")
	case s.audiences == "-" && s.log == "-":
		return usagef("--audiences and --log cannot both be standard input")
	case s.idle < time.Millisecond:
		return usagef("--session-timeout (--idle) %v: expected at least 1ms", s.idle)
	case s.end == "":
		return nil
	}
	var err error
	s.until, err = parseTime("--end", s.end)
	return err
}

// parseTime reads an instant in Unix milliseconds.
func parseTime(what, text string) (int64, error) {
	at, err := time.Parse(time.RFC3339, text)
	if err != nil {
		return 0, usagef("%s %q: expected a time such as 2026-11-23T10:00:00.000Z", what, text)
	}
	return at.UnixMilli(), nil
}

func simulate(ctx context.Context, term *terminal, flags simulateFlags) error {
	documents, set, err := flags.loadRuleSet(ctx, term, flags.audiences)
	if err != nil {
		return err
	}
	source, err := flags.open(ctx, term, set)
	if err != nil {
		return err
	}
	defer source.Close()
	out, finish, err := openResult(term, flags.out)
	if err != nil {
		return err
	}
	defer tuning.ForBatch(os.Getenv)()
	start, progress := time.Now(), newProgress(term, source, "simulate")
	transitions := out
	if flags.members {
		transitions = bufio.NewWriter(io.Discard)
	}
	s := backtest.NewSimulation(source, transitions, backtest.Config{
		Rules: flags.configure(set).WithPlaceholders(flags.placeholders.Placeholders), Sessions: flags.sessionConfig(),
		Strict: flags.strict, Invalid: reportBadLines(progress, flags.strict), Progress: progress.sent,
		Checked: documents.parsed.Definitions, KeepMembers: flags.members,
	})
	if err = s.Run(ctx); err == nil && flags.end != "" {
		if flags.until < s.Now() {
			progress.say(fmt.Sprintf("--end %s is before the log's last line, %s, and has no effect", flags.end, membership.FormatTime(s.Now())))
		}
		err = s.Advance(flags.until)
	}
	progress.done()
	source.FlushWarnings()
	if err == nil && flags.members {
		err = writeMemberships(out, s.Memberships())
	}
	if err := errors.Join(err, finish()); err != nil {
		return err
	}
	sayWarnings(term, documents.parsed.Sorted(s.Findings()))
	if flags.forgetAnonymous.duration == 0 && s.Elapsed() >= int64(rules.ForgetAnonymousDefault) {
		term.say("note: nothing expired in this run; by default an installation forgets silent visitors, as --forget-anonymous %s shows", rules.ForgetAnonymousDefault)
	}
	took := time.Since(start).Seconds()
	term.say("%s of %s, %s rejected; %s; %.1f s, %.0f lines/s", count(s.Used, "line"),
		count(s.Users(), "user"), count(s.Bad, "line"), count(s.Transitions, "transition"), took, float64(s.Used+s.Bad)/took)
	if err := source.CheckUsed(s.Used, s.Bad); err != nil {
		return withLogRemedy(err)
	}
	for _, key := range set.Audiences() {
		term.say("  %-*s %s at the end", audienceWidth, key, count(s.Members(key), "member"))
	}
	return nil
}

func writeMemberships(out io.Writer, members []backtest.Member) error {
	lines := json.NewEncoder(out)
	lines.SetEscapeHTML(false)
	for _, m := range members {
		if err := lines.Encode(m); err != nil {
			return err
		}
	}
	return nil
}

// compile builds the rule set that the definitions would have as an installation's first revision. Every reference
// must be to one of them.
func (d *documents) compile(ctx context.Context, term *terminal) (*rules.RuleSet, error) {
	if err := d.parsed.CheckComplete(); err != nil {
		return nil, err
	}
	compile := func() (*rules.RuleSet, error) { return backtest.Compile(d.parsed.Definitions) }
	set, err := withProgress(ctx, term, "checking references between definitions", compile)
	return set, d.parsed.Locate(err)
}

// openResult creates an output file, gzipped if its name ends in .gz; "-" is standard output. Finish flushes
// and closes it, and returns any write error.
func openResult(term *terminal, name string) (out *bufio.Writer, finish func() error, err error) {
	if name == "-" {
		out = bufio.NewWriterSize(term.data(), 1<<16)
		return out, out.Flush, nil
	}
	file, err := os.Create(name)
	if err != nil {
		return nil, nil, err
	}
	if !strings.HasSuffix(name, ".gz") {
		out = bufio.NewWriterSize(file, 1<<16)
		return out, func() error { return errors.Join(out.Flush(), file.Close()) }, nil
	}
	compressed := gzip.NewWriter(file)
	out = bufio.NewWriterSize(compressed, 1<<16)
	return out, func() error { return errors.Join(out.Flush(), compressed.Close(), file.Close()) }, nil
}
