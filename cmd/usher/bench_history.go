package main

import (
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/usher-audiences/usher/internal/ops/aged"
	"github.com/usher-audiences/usher/internal/ops/bench"
)

// benchHistoryMax bounds the generated history, which is held in memory.
const benchHistoryMax = 100_000_000

// resolveHistorySettings checks the settings that only --history has.
func resolveHistorySettings(s *bench.CustomerSettings) (err error) {
	kills := slices.ContainsFunc(s.Rows, func(row string) bool { return strings.HasPrefix(row, "kill") })
	switch nodes := max(s.Nodes, 1); {
	case s.History < aged.EventsMin || s.History > benchHistoryMax:
		return usagef("--history %d: expected %d to %d", s.History, aged.EventsMin, benchHistoryMax)
	case kills && s.Partitions <= nodes:
		return usagef("--partitions %d: expected at least %d, because the kill rows add a node; or select other --rows", s.Partitions, nodes+1)
	case s.Cache == "":
		return nil
	}
	if info, err := os.Stat(s.Cache); err != nil || !info.IsDir() {
		return usagef("--cache %s: expected an existing directory", s.Cache)
	}
	s.Cache, err = filepath.Abs(s.Cache)
	return err
}

func printHistoryBench(term *terminal, r *bench.CustomerReport) {
	printBenchSetUp(term, r)
	term.print("Workload  %s, %s, %d live events/s; the logs have %d messages from %.0f hours",
		count(r.Settings.History, "event"), count(r.Settings.Customers, "customer"), bench.HistoryRate, r.Log.Messages, r.Log.Hours)
	term.print("")
	const share, columns = "%-33s %8s %8s", "%-33s %8s %8s %11s %12s %13s %12s"
	const moment = "%-33s %8s"
	cell := func(v float64, digits int) string {
		if v == 0 {
			return "-"
		}
		return strconv.FormatFloat(v, 'f', digits, 64)
	}
	term.print(columns, "", "took, s", "CPU, s", "memory, MB", "command, MB", "live p99, ms", "longest, ms")
	for i := range r.Rows {
		row := &r.Rows[i]
		term.print(columns, row.Title, cell(row.Seconds, 1), cell(row.CPUSeconds, 1),
			cell(float64(row.MemoryBytes)/1e6, 0), cell(float64(row.CommandMemoryBytes)/1e6, 0), cell(row.Live.P99, 1), cell(row.Live.Max, 1))
		if p := row.Preview; p.Seconds > 0 {
			term.print(share, "  checks and preview", cell(p.Seconds, 1), cell(p.CPUSeconds, 1))
			term.print(share, "  the edit", cell(row.Seconds-p.Seconds, 1), cell(row.CPUSeconds-p.CPUSeconds, 1))
		}
		if m := row.Moments; m.Members > 0 {
			term.print(moment, "  live for visitors", cell(m.Live, 1))
			term.print(moment, "  the last of "+count(m.Members, "member"), cell(m.LastMember, 1))
			term.print(moment, "  complete", cell(m.Complete, 1))
		}
		if row.Name == bench.RowEvents {
			term.print(share, "  scaled to the log, with these", "", cell(row.CPUSeconds*(bench.EventsSample+1), 1))
		}
	}
	term.print("")
	term.print("Memory is the peak of the nodes and servers, and of the command. CPU includes the live events and background work.")
}
