package main

import (
	"cmp"
	"context"
	"fmt"
	"os"
	"os/signal"
	"strconv"
	"syscall"
	"time"

	"github.com/spf13/cobra"

	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/internal/ops/bench"
)

func newBench(term *terminal) *cobra.Command {
	var s bench.Settings
	var duration time.Duration
	var asJSON bool
	cmd := &cobra.Command{
		Use:   "bench",
		Short: "Measure latency, throughput and CPU on this machine",
		Long: `Measure latency, throughput and CPU per event on this machine, beside a
baseline: a JetStream consumer that evaluates nothing. A run takes a minute or
two.

The command starts its own servers on free loopback ports, in a scratch
directory that it deletes afterwards. It never connects to an installation.
With --replicas 3 it runs three NATS servers with the accounts of deploy/nats.
Keep the machine otherwise idle. See docs/benchmarks.md.`,
		Example: `  usher bench
  usher bench --replicas 3 --producer sdk --dir /mnt/nvme
  usher bench --rate 5000 --json`,
		Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			s.Seconds, s.Dir = duration.Seconds(), cmp.Or(s.Dir, os.TempDir())
			if !cmd.Flags().Changed("events") {
				s.Events = map[int]int{1: 500_000, 3: 200_000}[s.Replicas]
			}
			if err := checkBench(&s, duration); err != nil {
				return err
			}
			r, err := runBench(cmd.Context(), term, s)
			if err != nil {
				return err
			}
			warnOfBench(term, r)
			if asJSON {
				return term.object(r)
			}
			printBench(term, r)
			return nil
		},
	}
	f := cmd.Flags()
	f.IntVar(&s.Replicas, "replicas", 1, "1 for an embedded server, or 3 for three servers with three replicas")
	f.IntVar(&s.Partitions, "partitions", 16, "number of partitions")
	f.StringVar(&s.Producer, "producer", bench.Plain, "plain: one publish per event; sdk: the Go SDK's asynchronous path")
	f.IntVar(&s.Users, "users", 20_000, "number of users that send the events")
	f.IntVar(&s.Rate, "rate", 1000, "events per second while measuring latency")
	f.DurationVar(&duration, "duration", 15*time.Second, "how long to measure latency")
	f.IntVar(&s.Events, "events", 0, "events for measuring throughput and CPU (default 500000, or 200000 with three replicas)")
	f.StringVar(&s.Dir, "dir", "", "existing `DIR` on the disk to measure (default: the temporary directory)")
	f.BoolVar(&asJSON, "json", false, "print a JSON object")
	return cmd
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
	case s.Replicas != 1 && s.Replicas != 3:
		return usagef("--replicas %d: expected 1 or 3", s.Replicas)
	case s.Partitions < 1 || s.Partitions > subject.PartitionsMax:
		return usagef("--partitions %d: expected 1 to %d", s.Partitions, subject.PartitionsMax)
	case s.Producer != bench.Plain && s.Producer != bench.SDK:
		return usagef("--producer %q: expected plain or sdk", s.Producer)
	case s.Users < 1:
		return usagef("--users %d: expected at least 1", s.Users)
	case s.Rate < 1:
		return usagef("--rate %d: expected at least 1", s.Rate)
	case duration < time.Second:
		return usagef("--duration %v: expected at least 1s", duration)
	case paced < benchPhaseMin:
		return usagef("--rate %d for --duration %v is too few events to measure latency: expected at least %d", s.Rate, duration, benchPhaseMin)
	case s.Events < benchPhaseMin:
		return usagef("--events %d: expected at least %d", s.Events, benchPhaseMin)
	case float64(s.Users)+paced+float64(s.Events) > benchEventsMax:
		return usagef("--users, --events, and --rate times --duration must add up to at most %d events, which are held in memory", benchEventsMax)
	}
	if info, err := os.Stat(s.Dir); err != nil || !info.IsDir() {
		return usagef("--dir %s: expected an existing directory", s.Dir)
	}
	return nil
}

// runBench also cleans up when the terminal is closed, or a reader of the progress exits.
func runBench(ctx context.Context, term *terminal, s bench.Settings) (*bench.Report, error) {
	signal.Ignore(syscall.SIGPIPE)
	if !signal.Ignored(syscall.SIGHUP) { // as under nohup
		var stop func()
		ctx, stop = signal.NotifyContext(ctx, syscall.SIGHUP)
		defer stop()
	}
	return bench.Run(ctx, s, func(step string) { term.say("%s", step) })
}

// warnOfBench warns of conditions that make the figures misleading.
func warnOfBench(term *terminal, r *bench.Report) {
	if r.Machine.RAMDisk {
		term.say("warning: %s is in memory, so no disk was measured; choose another with --dir", r.Settings.Dir)
	}
	for i, l := range []bench.Latency{r.Usher.Latency, r.Baseline.Latency} {
		if !l.Sustained {
			term.say("warning: this machine did not sustain %d events/s: %s reached %.0f, so its latencies measure a backlog; lower --rate",
				r.Settings.Rate, []string{"Usher", "the baseline"}[i], l.AchievedRate)
		}
	}
}

func printBench(term *terminal, r *bench.Report) {
	s, m, u, b := &r.Settings, &r.Machine, &r.Usher, &r.Baseline
	servers, node := "an embedded NATS server", "node with its server"
	if s.Replicas > 1 {
		servers, node = "three NATS servers, three replicas", "node"
	}
	term.print("Build     %s", versionLine(r.Build))
	term.print("Machine   %s, %s, %.1f GiB, %s/%s", cmp.Or(m.CPU, "unknown CPU"), count(m.Cores, "core"), float64(m.MemoryBytes)/(1<<30), m.OS, m.Arch)
	term.print("Set-up    one node, %s, %s, in %s", servers, count(s.Partitions, "partition"), s.Dir)
	term.print("Workload  %d audiences, %s, %s producer; %d transitions verified", r.Audiences, count(s.Users, "user"), s.Producer, u.Transitions)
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
	term.print("Full speed, until %d events are evaluated", s.Events)
	row("events/s", 0, u.EventsPerSecond, b.EventsPerSecond)
	row("CPU per event, µs", 1, u.CPU.Total, b.CPU.Total)
	if s.Replicas > 1 {
		row("  NATS servers", 1, u.CPU.Servers, b.CPU.Servers)
	}
	row("  "+node, 1, u.CPU.Node, b.CPU.Node)
	row("  producer and subscriber", 1, u.CPU.Producer, b.CPU.Producer)
}
