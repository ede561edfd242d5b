package main

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/usher-audiences/usher/internal/ops/bench"
)

const (
	benchCustomersMax = 1_000_000_000
	// benchNodesMax bounds the nodes, which all run on this machine.
	benchNodesMax = 16
)

func addCustomerFlags(f *pflag.FlagSet, s *bench.CustomerSettings) {
	f.IntVar(&s.Customers, "customers", 0, "measure routine operations with `N` stored customers")
	f.IntVar(&s.History, "history", 0, "measure routine operations with a full log of `N` events")
	f.StringVar(&s.Cache, "cache", "", "with --history: existing `DIR` that keeps the generated installation for later runs")
	f.StringSliceVar(&s.Rows, "rows", nil,
		"`NAMES` of the rows to measure, or none (default: all); with --customers: "+strings.Join(bench.OptionalRows(), ", ")+
			" (bursts, cold-bursts, schedule, pages, subscribers and models only if named, rolling only with --nodes); with --history: "+strings.Join(bench.HistoryRows(), ", ")+
			"; with --lookups: "+strings.Join(bench.LookupRows(), ", "))
	f.IntVar(&s.Nodes, "nodes", 0, "with --customers, --history or --lookups: run `N` nodes beside separate NATS servers")
	f.StringVar(&s.Binary, "binary", "", "with --customers, --history or --lookups: `FILE` of another build of usher to measure")
}

// resolveCustomerSettings checks the settings, and fills in the defaults.
func resolveCustomerSettings(f *pflag.FlagSet, s *bench.CustomerSettings) (err error) {
	all, nodesGiven := bench.OptionalRows(), f.Changed("nodes")
	if f.Changed("history") {
		all = bench.HistoryRows()
	}
	for _, row := range s.Rows {
		if !slices.Contains(all, row) && (row != "none" || len(s.Rows) > 1) {
			return usagef("--rows %q: expected some of %s, or only none", row, strings.Join(all, ", "))
		}
	}
	if err := checkBenchNodes(f, s); err != nil {
		return err
	}
	switch least := bench.CustomersMin(s.Seconds); {
	case f.Changed("customers") && s.Customers < least:
		return usagef("--customers %d: expected at least %d, so that none returns twice; a shorter --duration needs fewer", s.Customers, least)
	case s.Customers > benchCustomersMax:
		return usagef("--customers %d: expected at most %d", s.Customers, benchCustomersMax)
	case !nodesGiven && slices.Contains(s.Rows, bench.RowRolling):
		return usagef("--rows rolling requires --nodes")
	case s.HasBursts() && slices.Contains(s.Rows, bench.RowSchedule):
		return usagef("--rows schedule has fixed dates, which leave no time for bursts: measure them in separate runs")
	}
	if !f.Changed("rows") {
		onlyIfNamed := []string{
			bench.RowBursts, bench.RowColdBursts, bench.RowSchedule, bench.RowPages, bench.RowSubscribers, bench.RowModels,
		}
		s.Rows = slices.DeleteFunc(all, func(row string) bool {
			return slices.Contains(onlyIfNamed, row) || (row == bench.RowRolling && !nodesGiven)
		})
	}
	if s.Replicas > 1 {
		s.Nodes = max(s.Nodes, 1)
	}
	if f.Changed("history") {
		if err := resolveHistorySettings(s); err != nil {
			return err
		}
	}
	s.Environment = os.Environ()
	s.Binary, err = benchBinary(s.Binary)
	return err
}

func checkBenchNodes(f *pflag.FlagSet, s *bench.CustomerSettings) error {
	if f.Changed("nodes") && (s.Nodes < 1 || s.Nodes > min(benchNodesMax, s.Partitions)) {
		return usagef("--nodes %d: expected 1 to %d, and no more than --partitions", s.Nodes, benchNodesMax)
	}
	return nil
}

// benchBinary returns the absolute path of the binary to measure, which is this one unless a file is given.
func benchBinary(file string) (string, error) {
	if file == "" {
		return os.Executable()
	}
	path, err := filepath.Abs(file)
	if err != nil {
		return "", err
	}
	if _, err := exec.LookPath(path); err != nil {
		return "", usagef("--binary %s: expected an executable file", path)
	}
	return path, nil
}

func benchCustomers(cmd *cobra.Command, term *terminal, s *bench.CustomerSettings) error {
	if err := resolveCustomerSettings(cmd.Flags(), s); err != nil {
		return err
	}
	ctx, stop := untilHangUp(cmd.Context())
	defer stop()
	r, err := bench.RunCustomers(ctx, *s, term.sayText)
	if err != nil {
		return err
	}
	warnOfRAMDisk(term, &r.Machine, r.Settings.Dir)
	if s.History > 0 {
		return printResult(term, r, printHistoryBench)
	}
	return printResult(term, r, printCustomerBench)
}

func printBenchSetUp(term *terminal, r *bench.CustomerReport) {
	s := &r.Settings
	servers := "an embedded NATS server"
	if s.Nodes > 0 {
		servers = count(s.Replicas, "separate NATS server")
	}
	printMachine(term, r.Build, &r.Machine)
	term.print("Set-up    %s, %s, %s, in %s", count(max(s.Nodes, 1), "node"), servers, count(s.Partitions, "partition"), s.Dir)
}

func printCustomerBench(term *terminal, r *bench.CustomerReport) {
	printBenchSetUp(term, r)
	audiences := "four audiences"
	if slices.Contains(r.Settings.Rows, bench.RowExits) {
		audiences = "six audiences"
	}
	if slices.Contains(r.Settings.Rows, bench.RowSchedule) {
		audiences += " and those of a sale"
	}
	if slices.Contains(r.Settings.Rows, bench.RowPages) {
		audiences += " and seven for pages"
	}
	if slices.Contains(r.Settings.Rows, bench.RowSubscribers) {
		audiences += " and eight for subscribers"
	}
	if slices.Contains(r.Settings.Rows, bench.RowModels) {
		audiences += " and three for a model"
	}
	if r.Settings.HasBursts() {
		audiences += " and seven for bursts"
	}
	term.print("Workload  %s with ten traits, %s, 200 live events/s; transitions and members verified",
		count(r.Settings.Customers, "customer"), audiences)
	term.print("")
	const columns = "%-33s %8s %8s %10s %8s %9s %12s %24s"
	line := func(cells ...any) { term.print("%s", strings.TrimRight(fmt.Sprintf(columns, cells...), " ")) }
	line("", "took, s", "CPU, s", "memory, MB", "disk, MB", "cached", "live p99, ms", "first event p50, p99, ms")
	decimal := func(v float64) string { return fmt.Sprintf("%.1f", v) }
	megabytes := func(n int64) string { return fmt.Sprintf("%.0f", float64(n)/1e6) }
	for i := range r.Rows {
		row := &r.Rows[i]
		var took, live, first string
		var disk int64
		if row.Seconds > 0 {
			took = decimal(row.Seconds)
		}
		if row.Live.Samples > 0 {
			live = decimal(row.Live.P99)
		}
		if row.First.Samples > 0 {
			first = decimal(row.First.P50) + ", " + decimal(row.First.P99)
		}
		for _, p := range row.Processes {
			disk += p.DiskBytes
		}
		line(row.Title, took, decimal(row.CPUSeconds), megabytes(row.MemoryBytes), megabytes(disk), fmt.Sprint(row.Cached), live, first)
		for _, p := range row.Processes {
			if len(row.Processes) > 1 {
				line("  "+p.Name, "", decimal(p.CPUSeconds), megabytes(p.MemoryBytes), megabytes(p.DiskBytes), "", "", "")
			}
		}
	}
	term.print("")
	printCustomerNotes(term, r)
}

// printCustomerNotes prints the figures that only some rows have.
func printCustomerNotes(term *terminal, r *bench.CustomerReport) {
	for i := range r.Rows {
		if row := &r.Rows[i]; row.Burst > 0 {
			term.print("%s: took %.2f s, and other visitors waited at most %.0f ms.", row.Title, row.Seconds, row.Live.Max)
		}
		if row := &r.Rows[i]; row.Deadlines.Samples > 0 {
			term.print("%s: the visitors' deadlines have a p99 of %.1f ms.", row.Title, row.Deadlines.P99)
		}
		if row := &r.Rows[i]; row.Lookups.Samples > 0 {
			term.print("  Other users' deadlines: p99 %.1f ms, longest %.1f ms.", row.Reminders.P99, row.Reminders.Max)
			term.print("  Consistent look-ups: p50 %.1f ms, p99 %.1f ms, longest %.1f ms.", row.Lookups.P50, row.Lookups.P99, row.Lookups.Max)
			term.print("  Added memory: %.0f MB.", float64(row.AddedMemoryBytes)/1e6)
		}
		if row := &r.Rows[i]; row.Pages.Samples > 0 {
			cpu := 1000 * (row.CPUSeconds - r.Rows[i+1].CPUSeconds) / float64(row.Pages.Samples)
			term.print("A page has its memberships after %.1f ms (p99: %.1f ms), and adds %.1f ms of CPU.", row.Pages.P50, row.Pages.P99, cpu)
		}
	}
	printModelNotes(term, r.Rows)
	if last := &r.Rows[len(r.Rows)-1]; last.Name == bench.RowVisits {
		events := float64(last.Events)
		term.print("Visits, with 100 more audiences: %s, %.0f a second, %.0f µs of CPU each.", count(last.Events, "event"), events/last.Seconds, 1e6*last.CPUSeconds/events)
	}
	term.print("Memory is the peak. CPU includes the live events, and the background work that an operation leaves behind.")
}

func printModelNotes(term *terminal, rows []bench.Row) {
	var withColumn float64 // µs per event
	for i := range rows {
		switch row := &rows[i]; {
		case row.AddedHeapBytes > 0:
			term.print("%s: a node's live heap is %.0f MB larger than before the first load.", row.Title, float64(row.AddedHeapBytes)/1e6)
		case row.Name == bench.RowColumnInEvent:
			withColumn = 1e6 * row.CPUSeconds / float64(row.Events)
		case row.Name == bench.RowColumnInModel:
			withLookup := 1e6 * row.CPUSeconds / float64(row.Events)
			term.print("An event with a look-up takes %.1f µs of CPU, and one with the column %.1f µs: %.2f times as much.",
				withLookup, withColumn, withLookup/withColumn)
		case row.Entries > 0:
			term.print("%s: exactly the %s entered.", row.Title, count(row.Entries, "expected viewer"))
		}
	}
}
