package main

import (
	"context"
	"errors"
	"time"

	"github.com/spf13/cobra"

	"github.com/usher-audiences/usher/rules/audience"
)

func newValidate(con *console) *cobra.Command {
	var flags validateFlags
	cmd := &cobra.Command{
		Use:   "validate FILE|DIR...",
		Short: "Check definitions without a server",
		Long: `Check the definitions in the given files and directories. Errors are listed with
file, line, column and remedy, and the exit code is 2. Likely mistakes, such as
contradictory or constant conditions, are warnings.

With --log FILE (in the format of usher simulate), it also warns about
conditions that no event satisfies, values of the wrong type, and audiences with
more transitions per event than --budget. --from 24h does the same on a live
installation's log, and allows references to its active audiences.

Warnings leave the exit code 0, or make it 3 with --strict.`,
		Example: `  usher validate audiences/
  usher validate audiences/ --log events.jsonl.gz --budget 0.05
  usher validate audiences/ --from 24h
  usher validate audiences/ --json | jq .message`,
		Args: cobra.MinimumNArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			return validate(cmd.Context(), con, &flags, args)
		},
	}
	flags.addClientFlags(cmd)
	f := cmd.Flags()
	f.BoolVar(&flags.asJSON, "json", false, "print one JSON object per finding")
	f.StringVar(&flags.log, "log", "", "check the definitions against the event log `FILE`")
	daysVar(f, &flags.from, "from", 0, "check the definitions against the last `DURATION` of the live log")
	f.Float64Var(&flags.budget, "budget", 0.1, "with --log or --from: maximum transitions per event for one audience")
	f.BoolVar(&flags.strict, "strict", false, "exit with 3 if there are warnings")
	flags.addVisitFlags(f, "")
	instead(f, []string{"from"}, []string{"log"})
	return cmd
}

type validateFlags struct {
	access
	asJSON bool
	log    string
	from   time.Duration
	strict bool
	budget float64
	visitFlags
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

func validate(ctx context.Context, con *console, flags *validateFlags, paths []string) error {
	if flags.from < 0 || flags.from > 0 && flags.log != "" {
		return usagef("pass either --log FILE or a positive --from, such as --from 24h")
	}
	load := loadDocuments
	if flags.from > 0 {
		load = readDocuments
	}
	documents, err := load(ctx, con, paths)
	if err == nil && flags.from == 0 {
		_, err = patiently(ctx, con, "checking references between definitions", documents.compile)
	}
	if err != nil {
		var wrong audience.Diagnostics
		if flags.asJSON && errors.As(err, &wrong) {
			if failed := printFindings(con, "error", wrong); failed != nil {
				return failed
			}
		}
		return err
	}
	warnings, err := documents.doubts(ctx, con, audience.Millis(flags.idle.Milliseconds()))
	if err != nil {
		return err
	}
	if flags.log != "" || flags.from > 0 {
		found, err := documents.tryOut(ctx, con, flags)
		if err != nil {
			return err
		}
		warnings = documents.sourced(append(warnings, found...))
	}
	if err := flags.report(con, documents, warnings); err != nil {
		return err
	}
	if n := countWarnings(warnings); flags.strict && n > 0 {
		return &difference{count(n, "warning")}
	}
	return nil
}

func (f *validateFlags) report(con *console, documents *documents, warnings audience.Diagnostics) error {
	if f.asJSON {
		return printFindings(con, "warning", warnings)
	}
	sayWarnings(con, warnings)
	con.print("%s in %s: valid, %s", documents.summary(),
		count(len(documents.sources), "file"), count(countWarnings(warnings), "warning"))
	return nil
}

func printFindings(con *console, severity string, found audience.Diagnostics) error {
	for _, d := range found {
		severity := severity
		if d.Note {
			severity = "note"
		}
		err := con.object(finding{severity, d.File, d.Line, d.Column, d.Message, d.Remedy, d.Nearest})
		if err != nil {
			return err
		}
	}
	return nil
}

func sayWarnings(con *console, warnings audience.Diagnostics) {
	for _, w := range warnings {
		if w.Note {
			con.say("note: %s", w)
		} else {
			con.say("warning: %s", w)
		}
	}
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
