package main

import (
	"cmp"
	"context"
	"fmt"
	"os"
	"strconv"
	"time"

	"github.com/spf13/cobra"

	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/cluster/node"
	"github.com/usher-audiences/usher/internal/ops/bench"
)

const benchHelp = `Measure latency, throughput and CPU per event on this machine, beside a
baseline: a JetStream consumer that evaluates nothing. A run takes a minute or
two. To size for a web site, use --producer browser: short visits, with one
HTTP request of 1.2 KB per event, as analytics.js sends them.

With --customers it measures an installation with that many stored customers
instead, on Linux: loading them, a restart, their return, edits and an erasure,
each beside 200 live events/s. Flags after -- go to each node.

With --history it measures edits, failovers and erasures on an installation
whose log has that many events from 72 hours, and whose customers are older
than the log, each beside 50 live events/s.

With --lookups it measures look-ups of memberships, profiles and OpenFeature
flags, on Linux, beside a responder that returns a constant.

The command starts its own servers on free loopback ports, in a scratch
directory that it deletes afterwards. It never connects to an installation.
With --replicas 3 it runs three NATS servers with the accounts of deploy/nats.
Keep the machine otherwise idle. See docs/reference/benchmarks.md.`

func newBench(term *terminal) *cobra.Command {
	var s bench.Settings
	var duration time.Duration
	var customers bench.CustomerSettings
	var lookups lookupBenchFlags
	cmd := &cobra.Command{
		Use:   "bench [flags] [-- SERVE_FLAGS]",
		Short: "Measure latency, throughput and CPU on this machine",
		Long:  benchHelp,
		Example: `  usher bench
  usher bench --producer browser
  usher bench --replicas 3 --producer sdk --dir /mnt/nvme
  usher bench --rate 5000 --json
  usher bench --lookups --audiences 1000
  usher bench --history 600000 --rows 10m,7d --cache .
  usher bench --customers 1000000
  usher bench --customers 100000 --nodes 4 --rows rolling -- --sessions-max 5000`,
		Args: func(cmd *cobra.Command, args []string) error {
			if cmd.ArgsLenAtDash() == 0 && installationFlag(cmd) != "" {
				return nil
			}
			return cobra.NoArgs(cmd, args)
		},
		RunE: func(cmd *cobra.Command, args []string) error {
			s.Seconds, s.Dir = duration.Seconds(), cmp.Or(s.Dir, os.TempDir())
			if err := checkBenchMode(cmd, &s); err != nil {
				return err
			}
			if installationFlag(cmd) != "" {
				customers.Replicas, customers.Partitions, customers.Seconds = s.Replicas, s.Partitions, s.Seconds
				customers.Dir, customers.ServeFlags = s.Dir, args
				if lookups.enabled {
					return lookups.run(cmd, term, &s, &customers)
				}
				if cmd.Flags().Changed("customers") && !cmd.Flags().Changed("duration") {
					customers.Seconds = bench.SaveSeconds
				}
				return benchCustomers(cmd, term, &customers)
			}
			if !cmd.Flags().Changed("events") {
				s.Events = map[int]int{1: 500_000, 3: 200_000}[s.Replicas]
			}
			return benchEvents(cmd.Context(), term, &s, duration)
		},
	}
	f := cmd.Flags()
	f.IntVar(&s.Replicas, "replicas", 1, "1 for an embedded server, or 3 for three servers with three replicas")
	f.IntVar(&s.Partitions, "partitions", 16, "number of partitions")
	f.StringVar(&s.Producer, "producer", bench.Plain,
		"plain: one publish per event; sdk: the Go SDK's asynchronous path; browser: one HTTP request per event")
	f.IntVar(&s.Users, "users", 20_000, "number of users that send the events; with --producer browser, of warm-up events")
	f.IntVar(&s.Rate, "rate", 1000, "events per second while measuring latency")
	f.DurationVar(&duration, "duration", 15*time.Second, "how long to measure latency; 45s with --customers, 5s for each phase of --lookups")
	f.IntVar(&s.Events, "events", 0, "events for measuring throughput and CPU (default 500000, or 200000 with three replicas)")
	f.StringVar(&s.Dir, "dir", "", "existing `DIR` on the disk to measure (default: the temporary directory)")
	f.BoolVar(&term.asJSON, "json", false, "print a JSON object")
	f.BoolVar(&s.NoKeyOptions, "no-key-options", false, "with --producer browser, use a write key without the default options")
	f.Lookup("no-key-options").Hidden = true
	addCustomerFlags(f, &customers)
	lookups.add(cmd)
	return cmd
}

func benchEvents(ctx context.Context, term *terminal, s *bench.Settings, duration time.Duration) error {
	if err := checkBench(s, duration); err != nil {
		return err
	}
	ctx, stop := untilHangUp(ctx)
	defer stop()
	r, err := bench.Run(ctx, *s, term.sayText)
	if err != nil {
		return err
	}
	warnOfBench(term, r)
	return printResult(term, r, printBench)
}

// installationFlag returns the name of the flag that selects a benchmark of a whole installation, if one is given.
func installationFlag(cmd *cobra.Command) string {
	if lookups, _ := cmd.Flags().GetBool("lookups"); lookups {
		return "lookups"
	}
	for _, name := range []string{"customers", "history"} {
		if cmd.Flags().Changed(name) {
			return name
		}
	}
	return ""
}

// checkBenchMode checks the flags that all benchmarks have, and refuses those of another one.
func checkBenchMode(cmd *cobra.Command, s *bench.Settings) error {
	others, problem := []string{"rows", "nodes", "binary"}, "requires --customers, --history or --lookups"
	mode := installationFlag(cmd)
	switch mode {
	case "lookups":
		others, problem = []string{"producer", "events", "customers", "history"}, "cannot be combined with --lookups"
	case "customers", "history":
		others, problem = []string{"producer", "users", "rate", "events"}, "cannot be combined with --"+mode
	}
	for _, name := range others {
		if cmd.Flags().Changed(name) {
			return usagef("--%s %s", name, problem)
		}
	}
	switch {
	case cmd.Flags().Changed("history") && cmd.Flags().Changed("customers"):
		return usagef("--history cannot be combined with --customers")
	case cmd.Flags().Changed("cache") && !cmd.Flags().Changed("history"):
		return usagef("--cache requires --history")
	case cmd.Flags().Changed("audiences") && mode != "lookups":
		return usagef("--audiences requires --lookups")
	case s.NoKeyOptions && s.Producer != bench.Browser:
		return usagef("--no-key-options requires --producer browser")
	case s.Replicas != 1 && s.Replicas != 3:
		return usagef("--replicas %d: expected 1 or 3", s.Replicas)
	case s.Partitions < 1 || s.Partitions > subject.PartitionsMax:
		return usagef("--partitions %d: expected 1 to %d", s.Partitions, subject.PartitionsMax)
	case s.Seconds < 1:
		return usagef("--duration %gs: expected at least 1s", s.Seconds)
	}
	if info, err := os.Stat(s.Dir); err != nil || !info.IsDir() {
		return usagef("--dir %s: expected an existing directory", s.Dir)
	}
	return nil
}

const (
	// benchEventsMax bounds the events of all phases together, which are held in memory.
	benchEventsMax = 10_000_000
	// benchPhaseMin is the fewest events of a phase. Only some cause a transition.
	benchPhaseMin = 1000
)

func checkBench(s *bench.Settings, duration time.Duration) error {
	paced := float64(s.Rate) * s.Seconds
	switch {
	case s.Producer != bench.Plain && s.Producer != bench.SDK && s.Producer != bench.Browser:
		return usagef("--producer %q: expected plain, sdk or browser", s.Producer)
	case s.Users < 1:
		return usagef("--users %d: expected at least 1", s.Users)
	case s.Rate < 1:
		return usagef("--rate %d: expected at least 1", s.Rate)
	case paced < benchPhaseMin:
		return usagef("--rate %d for --duration %v is too few events to measure latency: expected at least %d", s.Rate, duration, benchPhaseMin)
	case s.Events < benchPhaseMin:
		return usagef("--events %d: expected at least %d", s.Events, benchPhaseMin)
	case float64(s.Users)+paced+float64(s.Events) > benchEventsMax:
		return usagef("--users, --events, and --rate times --duration must add up to at most %d events, which are held in memory", benchEventsMax)
	}
	return nil
}

func warnOfRAMDisk(term *terminal, m *bench.Machine, dir string) {
	if m.RAMDisk {
		term.say("warning: %s is in memory, so no disk was measured; choose another with --dir", dir)
	}
}

func printMachine(term *terminal, build node.Build, m *bench.Machine) {
	term.print("Build     %s", versionLine(build))
	term.print("Machine   %s, %s, %.1f GiB, %s/%s", cmp.Or(m.CPU, "unknown CPU"), count(m.Cores, "core"), float64(m.MemoryBytes)/(1<<30), m.OS, m.Arch)
}

// warnOfBench warns of conditions that make the figures misleading.
func warnOfBench(term *terminal, r *bench.Report) {
	warnOfRAMDisk(term, &r.Machine, r.Settings.Dir)
	for i, l := range []bench.Latency{r.Usher.Latency, r.Baseline.Latency} {
		if !l.Sustained {
			term.say("warning: this machine did not sustain %d events/s: %s reached %.0f, so its latencies measure a backlog; lower --rate",
				r.Settings.Rate, []string{"Usher", "the baseline"}[i], l.AchievedRate)
		}
	}
}

func printBench(term *terminal, r *bench.Report) {
	s, u, b := &r.Settings, &r.Usher, &r.Baseline
	servers, consumer := "an embedded NATS server", "node with its server"
	if s.Replicas > 1 {
		servers, consumer = "three NATS servers, three replicas", "node"
	}
	users, end := count(s.Users, "user"), "evaluated"
	if s.Producer == bench.Browser {
		users, end = "short visits", "evaluated and their visitors saved"
		consumer = "gateway and " + consumer
	}
	if s.NoKeyOptions {
		users += ", a write key without options"
	}
	printMachine(term, r.Build, &r.Machine)
	term.print("Set-up    one node, %s, %s, in %s", servers, count(s.Partitions, "partition"), s.Dir)
	term.print("Workload  %d audiences, %s, %s producer; %d transitions verified", r.Audiences, users, s.Producer, u.Transitions)
	term.print("Baseline  a consumer that evaluates nothing and stores as many transitions")
	const columns = "  %-36s %10s %10s %7s"
	row := func(label string, digits int, usher, baseline float64) {
		ratio := "-"
		if baseline > 0 {
			ratio = fmt.Sprintf("%.2f", usher/baseline)
		}
		term.print(columns, label, strconv.FormatFloat(usher, 'f', digits, 64), strconv.FormatFloat(baseline, 'f', digits, 64), ratio)
	}
	term.print("")
	term.print(columns, "", "Usher", "baseline", "ratio")
	term.print("Event to transition at %d events/s for %g s (%s)", s.Rate, s.Seconds, count(u.Latency.Samples, "sample"))
	if !u.Latency.Sustained || !b.Latency.Sustained {
		row("RATE NOT SUSTAINED: events/s", 0, u.Latency.AchievedRate, b.Latency.AchievedRate)
	}
	row("p50, ms", 2, u.Latency.P50, b.Latency.P50)
	row("p99, ms", 2, u.Latency.P99, b.Latency.P99)
	row("max, ms", 2, u.Latency.Max, b.Latency.Max)
	row("producer's delay (included), p99, ms", 2, u.Latency.SendDelayP99, b.Latency.SendDelayP99)
	row("cores, without the producer", 2, u.PacedCores(), b.PacedCores())
	term.print("Full speed, until %d events are %s", s.Events, end)
	row("events/s", 0, u.EventsPerSecond, b.EventsPerSecond)
	row("CPU per event, µs", 1, u.CPU.Total, b.CPU.Total)
	if s.Replicas > 1 {
		row("  NATS servers", 1, u.CPU.Servers, b.CPU.Servers)
	}
	row("  "+consumer, 1, u.CPU.Node, b.CPU.Node)
	row("  producer and subscriber", 1, u.CPU.Producer, b.CPU.Producer)
	row("log per event and replica, bytes", 0, u.LogBytes, b.LogBytes)
}
