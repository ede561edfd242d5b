package main

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"github.com/usher-audiences/usher/cluster/recorded"
	"github.com/usher-audiences/usher/internal/control"
	"github.com/usher-audiences/usher/internal/report/backtest"
	"github.com/usher-audiences/usher/internal/wire/listdef"
	"github.com/usher-audiences/usher/rules"
	"github.com/usher-audiences/usher/rules/audience"
)

func newValidate(term *terminal) *cobra.Command {
	var flags validateFlags
	cmd := &cobra.Command{
		Use:   "validate FILE|DIR...",
		Short: "Check definitions without a server",
		Long: `Check the definitions in the given files and directories. Errors are listed with
file, line, column and remedy, and the exit code is 2. Likely mistakes, such as
contradictory or constant conditions, are warnings.

With --log FILE, which is read as by usher simulate, it also warns about
conditions that no event satisfies, values of the wrong type, and audiences with
more transitions per event than --budget. The default budget applies only to
audiences whose users often enter again within minutes. --from 24h does the same
on a live installation's log, and allows references to its active audiences.
With --log, rules that read a model need its rows, as in usher simulate.

Warnings leave the exit code 0. With --strict, all but lenient ones make it 3.
A log of which every line is rejected is an error.`,
		Example: `  usher validate audiences/
  usher validate audiences/ --log events.jsonl.gz --budget 0.05
  usher validate audiences/ --from 24h
  usher validate audiences/ --json | jq .message`,
		Args: cobra.MinimumNArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			flags.budget.Explicit = cmd.Flags().Changed("budget")
			flags.sayIgnored(term, cmd)
			flags.ignoreSyncVariables(term, cmd)
			return validate(cmd.Context(), term, &flags, args)
		},
	}
	flags.addClientFlags(cmd)
	f := cmd.Flags()
	f.BoolVar(&term.asJSON, "json", false, "print one JSON object per finding")
	flags.addOfflineFlags(cmd, "check the definitions against the event log `FILE`")
	daysVar(f, &flags.from, "from", 0, "check the definitions against the last `DURATION` of the live log")
	f.Float64Var(&flags.budget.Rate, "budget", 0.1, "with --log or --from: maximum transitions per event for one audience")
	f.BoolVar(&flags.strict, "strict", false, "exit with 3 if there are warnings")
	flags.addSessionFlags(f, "")
	markAlternatives(f, []string{"from"}, []string{"log"})
	return cmd
}

type validateFlags struct {
	connFlags
	offlineFlags
	from   time.Duration
	strict bool
	budget backtest.Budget
	sessionFlags
}

// finding is the --json form of an error or a warning.
type finding struct {
	Severity string `json:"severity"` // error, warning or note
	File     string `json:"file"`
	Line     int    `json:"line,omitempty"`
	Column   int    `json:"column,omitempty"`
	Message  string `json:"message"`
	Remedy   string `json:"remedy,omitempty"`
	Nearest  string `json:"nearest,omitempty"`
}

func validate(ctx context.Context, term *terminal, flags *validateFlags, paths []string) error {
	hasTwoSources := flags.from > 0 && flags.log != ""
	if flags.from < 0 || hasTwoSources {
		return usagef("pass either --log FILE or a positive --from, such as --from 24h")
	}
	documents, err := readDocuments(ctx, term, paths)
	var set *rules.RuleSet // nil with --from
	if err == nil && flags.from == 0 {
		set, err = documents.compile(ctx, term)
	}
	if err != nil {
		var wrong audience.Diagnostics
		if term.asJSON && errors.As(err, &wrong) {
			if failed := printFindings(term, "error", wrong); failed != nil {
				return failed
			}
		}
		return err
	}
	warnings, err := documents.warnings(ctx, term, audience.Millis(flags.idle.Milliseconds()))
	if err != nil {
		return err
	}
	if set != nil {
		warnings = documents.parsed.Sorted(append(warnings, documents.parsed.WarningsIfComplete()...))
	}
	if flags.log != "" {
		var ofColumns audience.Diagnostics
		if set, ofColumns, err = flags.withRows(ctx, term, documents, set); err != nil {
			return err
		}
		warnings = appendNew(warnings, ofColumns)
	}
	if flags.log != "" || flags.from > 0 {
		t, err := documents.trial(ctx, term, flags, set)
		if err != nil {
			return err
		}
		term.say("checked against %s, %s rejected; %s", count(t.Events, "event"), count(t.Bad, "line"), count(t.Transitions(documents.keys()), "transition"))
		found := documents.parsed.WithoutSupplied(t.Findings(flags.budget), func(control.Ref) bool { return true })
		warnings = documents.parsed.Sorted(append(t.WithoutRefuted(warnings), found...))
	}
	if err := reportValid(term, documents, warnings); err != nil {
		return err
	}
	binding := slices.DeleteFunc(slices.Clone(warnings), func(d audience.Diagnostic) bool { return d.Lenient })
	if n := countWarnings(binding); flags.strict && n > 0 {
		return &mismatchError{count(n, "warning")}
	}
	return nil
}

// appendNew appends the findings that are not reported yet.
func appendNew(found, more audience.Diagnostics) audience.Diagnostics {
	for _, d := range more {
		same := func(other audience.Diagnostic) bool { return other.Place == d.Place && other.Message == d.Message }
		if !slices.ContainsFunc(found, same) {
			found = append(found, d)
		}
	}
	return found
}

func reportValid(term *terminal, documents *documents, warnings audience.Diagnostics) error {
	if term.asJSON {
		return printFindings(term, "warning", warnings)
	}
	sayWarnings(term, warnings)
	term.print("%s in %s: valid, %s", documents.summary(),
		count(len(documents.parsed.Sources), "file"), count(countWarnings(warnings), "warning"))
	return nil
}

func printFindings(term *terminal, severity string, found audience.Diagnostics) error {
	for _, d := range found {
		err := term.object(finding{noteOr(severity, d.Note), d.File, d.Line, d.Column, d.Message, d.Remedy, d.Nearest})
		if err != nil {
			return err
		}
	}
	return nil
}

func noteOr(severity string, note bool) string {
	if note {
		return "note"
	}
	return severity
}

// countWarnings leaves out the notes.
func countWarnings(found audience.Diagnostics) int {
	n := 0
	for i := range found {
		if !found[i].Note {
			n++
		}
	}
	return n
}

// trial runs the definitions on the events of --log, for which set is their rule set, or else on the live log.
func (d *documents) trial(ctx context.Context, term *terminal, flags *validateFlags, set *rules.RuleSet) (*backtest.Trial, error) {
	if flags.log == "" {
		return d.trialOfLive(ctx, flags)
	}
	source, err := flags.open(ctx, term, set)
	if err != nil {
		return nil, err
	}
	defer source.Close()
	set = flags.configure(set).WithPlaceholders(flags.placeholders.Placeholders)
	t := backtest.NewTrial(d.parsed.Definitions, set, flags.sessionConfig(), d.parsed.PersonalHours()...)
	return t, withLogRemedy(t.Read(source, listBadLines(term)))
}

func (d *documents) trialOfLive(ctx context.Context, flags *validateFlags) (*backtest.Trial, error) {
	r, h, done, err := d.openHistory(ctx, &flags.connFlags)
	if err != nil {
		return nil, err
	}
	defer done()
	set, err := h.At(ctx, h.Newest)
	if err != nil {
		return nil, err
	}
	definitions := slices.DeleteFunc(slices.Clone(d.parsed.Definitions), listdef.IsReference)
	t := backtest.NewTrial(definitions, set, recorded.SessionConfig(&r.Settings), d.parsed.PersonalHours()...)
	return t, t.ReadRecorded(ctx, r, time.Now().Add(-flags.from).UnixMilli())
}
