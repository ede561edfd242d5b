package main

import (
	"cmp"
	"context"
	"fmt"
	"os"
	"time"

	"github.com/spf13/cobra"

	"github.com/usher-audiences/usher/actors/dryrun"
	"github.com/usher-audiences/usher/actors/session"
	"github.com/usher-audiences/usher/internal/report/backtest"
	"github.com/usher-audiences/usher/rules"
	"github.com/usher-audiences/usher/rules/audience"
	"github.com/usher-audiences/usher/rules/membership"
)

type testFlags struct {
	junit  string
	strict bool
	sessionFlags
}

func newTest(term *terminal) *cobra.Command {
	var flags testFlags
	cmd := &cobra.Command{
		Use:   "test FILE|DIR...",
		Short: "Run the tests in definitions",
		Long: `Run the tests: blocks of the given definitions in virtual time. A test must list
every transition up to its last timeline line or expectation. Include the files
of all referenced audiences.

A failing test prints its timeline up to the first difference, and the events
that failed a filter. The exit code is then 3.

A test that passes gets a warning if time alone causes an entry after its last
event. Expect that entry, or end the timeline with a wait such as {at: 1h}.`,
		Example: `  usher test audiences/
  usher test audiences/ --junit report.xml
  usher test audience.yaml --json | jq 'select(.passed | not)'`,
		Args: cobra.MinimumNArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			return runTests(cmd.Context(), term, flags, args)
		},
	}
	f := cmd.Flags()
	f.StringVar(&flags.junit, "junit", "", "write a JUnit XML report to `FILE`")
	f.BoolVar(&flags.strict, "strict", false, "exit with code 3 also if a test has a warning")
	f.BoolVar(&term.asJSON, "json", false, "print one JSON object per result")
	flags.addSessionFlags(f, "")
	return cmd
}

// testRun is one test with its outcome.
type testRun struct {
	audience membership.AudienceKey
	test     *audience.Test
	outcome  *dryrun.Outcome // nil if err is set
	err      error
	took     time.Duration
	unread   audience.Diagnostics  // for a failed test: values that could not be compared, and misplaced traits
	later    *membership.Published // for a test that passed: the entry after its end
	misses   []membership.NearMiss // for a failed test
}

func (t *testRun) passed() bool { return t.err == nil && t.outcome.Passed() }

func (t *testRun) name() string {
	return cmp.Or(t.test.Name, fmt.Sprintf("line %d", t.test.Line))
}

func runTests(ctx context.Context, term *terminal, flags testFlags, paths []string) error {
	documents, err := readDocuments(ctx, term, paths)
	if err != nil {
		return err
	}
	set, err := documents.compile(ctx, term)
	if err != nil {
		return err
	}
	var all []*testRun
	begun := time.Now()
	for _, d := range documents.parsed.Definitions {
		for i := range d.Tests {
			if ctx.Err() != nil {
				return ctx.Err()
			}
			all = append(all, runTest(flags.configure(set), d, &d.Tests[i], flags.sessionConfig()))
		}
	}
	if flags.junit != "" {
		if err := os.WriteFile(flags.junit, junit(all, begun, flags.strict), 0o644); err != nil {
			return err
		}
	}
	return reportTests(term, documents, all, flags.strict)
}

func runTest(set *rules.RuleSet, d *audience.Definition, test *audience.Test, sessions session.Config) *testRun {
	start := time.Now()
	t := &testRun{audience: d.Audience, test: test}
	t.outcome, t.err = dryrun.Check(set, d.Audience, test, sessions)
	t.took = time.Since(start)
	if t.err == nil && !t.passed() {
		t.unread = backtest.Unread(set, d, t.outcome.Messages)
		t.unread = append(t.unread, backtest.MisplacedTraits(set, d, test)...)
		t.misses = backtest.NearMisses(set, d.Audience, test, t.outcome, sessions)
	}
	if t.passed() {
		t.later = backtest.LaterEntry(set, d.Audience, test, t.outcome, sessions)
	}
	return t
}

func reportTests(term *terminal, documents *documents, all []*testRun, strict bool) error {
	failed, warned := 0, 0
	for _, t := range all {
		if !t.passed() {
			failed++
		}
		if t.later != nil {
			warned++
			term.say("warning: %s\n  expect it, or end the timeline with a wait such as {at: %s}", t.warning(), t.laterAt())
		}
		switch {
		case term.asJSON:
			if err := term.object(newTestResult(t)); err != nil {
				return err
			}
		case !t.passed():
			term.lines(t.timeline() + "\n")
		}
	}
	if len(all) == 0 {
		term.say("no tests in %s", formatKinds(countKinds(documents.parsed.Definitions)))
	} else if !term.asJSON {
		term.print("%s: %d passed, %d failed", count(len(all), "test"), len(all)-failed, failed)
	}
	if failed > 0 {
		return &mismatchError{fmt.Sprintf("%s of %d failed", count(failed, "test"), len(all))}
	}
	if strict && warned > 0 {
		return &mismatchError{fmt.Sprintf("--strict: %s of %d with a warning", count(warned, "test"), len(all))}
	}
	return nil
}
