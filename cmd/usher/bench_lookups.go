package main

import (
	"fmt"
	"os"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/usher-audiences/usher/internal/ops/bench"
)

const (
	benchAudiencesMax = 10_000
	// benchLookupSeconds is the default length of each phase.
	benchLookupSeconds = 5
)

// lookupBenchFlags are the flags that only --lookups has.
type lookupBenchFlags struct {
	enabled   bool
	audiences int
}

func (l *lookupBenchFlags) add(cmd *cobra.Command) {
	f := cmd.Flags()
	f.BoolVar(&l.enabled, "lookups", false, "measure look-ups of memberships, profiles and flags")
	f.IntVar(&l.audiences, "audiences", bench.AudiencesStep, "with --lookups: number of audiences, a multiple of 100")
}

// settings checks and combines the flags of a run with --lookups.
func (l *lookupBenchFlags) settings(cmd *cobra.Command, s *bench.Settings, c *bench.CustomerSettings) (bench.LookupSettings, error) {
	settings := bench.LookupSettings{
		Audiences: l.audiences, Users: s.Users, Rate: s.Rate, Rows: c.Rows, Replicas: s.Replicas, Nodes: c.Nodes,
		Partitions: s.Partitions, Seconds: s.Seconds, ServeFlags: c.ServeFlags, Dir: s.Dir, Environment: os.Environ(),
	}
	if !cmd.Flags().Changed("duration") {
		settings.Seconds = benchLookupSeconds
	}
	if !cmd.Flags().Changed("rows") {
		settings.Rows = bench.LookupRows()
	}
	if err := checkBenchNodes(cmd.Flags(), c); err != nil {
		return settings, err
	}
	if s.Replicas > 1 {
		settings.Nodes = max(settings.Nodes, 1)
	}
	var err error
	if settings.Binary, err = benchBinary(c.Binary); err != nil {
		return settings, err
	}
	return settings, checkLookupBench(&settings)
}

func checkLookupBench(s *bench.LookupSettings) error {
	for _, row := range s.Rows {
		if !slices.Contains(bench.LookupRows(), row) {
			return usagef("--rows %q: expected some of %s", row, strings.Join(bench.LookupRows(), ", "))
		}
	}
	usersMax := bench.LookupUsersMax * s.Partitions
	switch {
	case s.Audiences < 1 || s.Audiences > benchAudiencesMax || s.Audiences%bench.AudiencesStep != 0:
		return usagef("--audiences %d: expected a multiple of %d, up to %d", s.Audiences, bench.AudiencesStep, benchAudiencesMax)
	case s.Users < 1 || s.Users > usersMax:
		return usagef("--users %d: expected 1 to %d, so that all stay active; more --partitions allow more", s.Users, usersMax)
	case s.Rate < 1:
		return usagef("--rate %d: expected at least 1", s.Rate)
	case float64(s.Rate)*s.Seconds > benchEventsMax:
		return usagef("--rate times --duration must be at most %d events, which are held in memory", benchEventsMax)
	}
	return nil
}

func (l *lookupBenchFlags) run(cmd *cobra.Command, term *terminal, s *bench.Settings, c *bench.CustomerSettings) error {
	settings, err := l.settings(cmd, s, c)
	if err != nil {
		return err
	}
	ctx, stop := untilHangUp(cmd.Context())
	defer stop()
	r, err := bench.RunLookups(ctx, settings, term.sayText)
	if err != nil {
		return err
	}
	for _, row := range r.Rows {
		if !row.Sustained {
			term.say("warning: the row %s did not sustain %d look-ups/s, so its latencies measure a backlog; lower --rate", row.Name, settings.Rate)
		}
	}
	return printResult(term, r, printLookupBench)
}

func printLookupBench(term *terminal, r *bench.LookupReport) {
	s := &r.Settings
	printBenchSetUp(term, &bench.CustomerReport{Build: r.Build, Machine: r.Machine, Settings: bench.CustomerSettings{
		Nodes: s.Nodes, Replicas: s.Replicas, Partitions: s.Partitions, Dir: s.Dir,
	}})
	term.print("Workload  %d audiences, %s, and as many idle users; responses verified", s.Audiences, count(s.Users, "active visitor"))
	term.print("")
	const columns = "%-32s %10s %8s %6s %8s %8s"
	term.print(columns, "", "per second", "CPU, µs", "ratio", "p50, ms", "p99, ms")
	decimals := func(v float64, digits int) string { return fmt.Sprintf("%.*f", digits, v) }
	for _, row := range r.Rows {
		term.print(columns, row.Title, decimals(row.PerSecond, 0), decimals(row.CPUMicros, 1), decimals(row.Ratio, 1),
			decimals(row.Latency.P50, 2), decimals(row.Latency.P99, 2))
	}
	term.print("")
	term.print("Speed and CPU are for %d requests in flight. CPU excludes the client, and its ratio is to the constant above.", bench.LookupsInFlight)
	term.print("Latency is for %d look-ups/s beside as many live events.", s.Rate)
}
