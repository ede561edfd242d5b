package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"net"
	"os"
	"os/signal"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/spf13/cobra"

	"github.com/usher-audiences/usher"
	"github.com/usher-audiences/usher/internal/ops/demo"
)

type demoFlags struct {
	length time.Duration
	seed   uint64
	plain  bool
	http   string
}

func newDemo(term *terminal) *cobra.Command {
	var flags demoFlags
	cmd := &cobra.Command{
		Use:   "demo",
		Short: "Run a demo shop on a cluster of three nodes",
		Long: `Run a temporary cluster of three nodes with example audiences and simulated
visitors, and show their transitions. All data is removed on exit.

The demo prints two addresses: a shop where your clicks are real events, and the
console. In the shop, stop the node that holds your actor and continue on
another. Abandon a checkout to get a reminder in the page's inbox, and open the
lift report of the simulated visitors. Sessions time out after 8 seconds, so
that you can watch them end.

The demo keeps running beyond --for while the shop or the console is open.
In a terminal, press q to quit. Otherwise it prints one line per transition.`,
		Example: `  usher demo
  usher demo --for 5m --seed 7
  usher demo --for 20s | grep exited`,
		Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			if flags.length <= 0 {
				return usagef("--for %v: expected a positive duration", flags.length)
			}
			return runDemo(cmd.Context(), term, flags)
		},
	}
	f := cmd.Flags()
	f.DurationVar(&flags.length, "for", time.Minute, "how long to run")
	f.Uint64Var(&flags.seed, "seed", 1, "random seed of the simulated visitors")
	f.BoolVar(&flags.plain, "plain", false, "print plain lines, even in a terminal")
	f.StringVar(&flags.http, "http", "127.0.0.1:0", "`ADDRESS` of the shop; port 0 picks a free port")
	return cmd
}

// runDemoNode runs the process of one of a demo's nodes, and returns its exit code.
func runDemoNode() int {
	signal.Ignore(os.Interrupt) // Ctrl-C reaches every process of the demo, which then stops its nodes
	if err := demo.RunNode(os.Stdin, os.Stdout, os.Stderr); err != nil {
		fmt.Fprintln(os.Stderr, "usher demo:", err)
		return 1
	}
	return 0
}

func runDemo(ctx context.Context, term *terminal, flags demoFlags) error {
	ctx, stop := untilHangUp(ctx)
	defer stop()
	shop, err := net.Listen("tcp", flags.http)
	if err != nil {
		return &remedyError{err, "choose another address with --http"}
	}
	d, err := demo.Start(ctx, demo.Config{Shop: shop, Seed: flags.seed, Log: term.err})
	if err != nil {
		return err
	}
	if term.outTerminal && !flags.plain {
		err = showDemo(ctx, term, d, flags.length)
	} else {
		err = printDemo(ctx, term, d, flags)
	}
	stopErr := d.Stop()
	printDemoSummary(term, d.Tally, flags.seed)
	return errors.Join(stopErr, err)
}

// printDemo plays the demo with one line per transition, until it ends or nobody reads them.
func printDemo(ctx context.Context, term *terminal, d *demo.Demo, flags demoFlags) error {
	term.say("usher demo: %s, %s, NATS at %s, seed %d, for %v",
		count(d.Nodes(), "node"), count(len(d.Tally.Rows()), "audience"), d.NATSURL, flags.seed, flags.length)
	term.say("shop: %s", d.ShopURL)
	term.say("console: %s", d.ConsoleURL)
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	err := d.Play(ctx, flags.length, func(t usher.Transition) {
		if _, err := fmt.Fprintln(term.out, oneLine(formatTransition(t))); err != nil {
			cancel(err)
		}
	})
	if errors.Is(err, syscall.EPIPE) {
		return nil
	}
	return err
}

func printDemoSummary(term *terminal, t *demo.Tally, seed uint64) {
	f := t.Figures()
	term.print("")
	term.print("%-*s %8s %8s %8s  %s", audienceWidth, "AUDIENCE", "ENTERED", "EXITED", "MEMBERS", "EXITS BY CAUSE")
	exits := map[usher.Cause]int{}
	for _, r := range t.Rows() {
		term.print("%-*s %8d %8d %8d  %s", audienceWidth, r.Key, r.Entered, r.Exited, r.Members, causeCounts(r.Exits))
		for cause, n := range r.Exits {
			exits[cause] += n
		}
	}
	term.print("")
	term.print("%s in %v (%.0f/s), %s; seed %d", count(f.Events, "event"), f.Elapsed.Round(time.Second),
		float64(f.Events)/f.Elapsed.Seconds(), count(f.Transitions, "transition"), seed)
	if f.Transitions > 0 {
		term.print("event-to-transition latency: p50 %s, p99 %s", shortDuration(f.P50), shortDuration(f.P99))
	}
	maps.DeleteFunc(exits, func(c usher.Cause, _ int) bool { return !c.ByTime() })
	if len(exits) > 0 {
		term.print("time-based exits (%s): received within %s of the deadline (p99)", causeCounts(exits), shortDuration(f.Late99))
	}
}

// causeCounts lists causes, the most frequent first.
func causeCounts(counts map[usher.Cause]int) string {
	causes := slices.SortedFunc(maps.Keys(counts), func(a, b usher.Cause) int {
		return cmp.Or(cmp.Compare(counts[b], counts[a]), cmp.Compare(a, b))
	})
	parts := make([]string, len(causes))
	for i, c := range causes {
		parts[i] = fmt.Sprintf("%s %d", c, counts[c])
	}
	return strings.Join(parts, ", ")
}
