package main

import (
	"context"
	"fmt"
	"strings"
	"text/tabwriter"

	"github.com/spf13/cobra"

	"github.com/usher-audiences/usher/bus"
	"github.com/usher-audiences/usher/internal/broker/replicas"
	"github.com/usher-audiences/usher/internal/ops/spread"
)

func newClusterSpread(term *terminal) *cobra.Command {
	var flags connFlags
	var dryRun bool
	cmd := &cobra.Command{
		Use:   "spread",
		Short: "Spread streams and their leaders over the servers",
		Long: `Move replicas of the snapshot shards, the logs and the other streams until each
NATS server has an even share, and then do the same with the streams' leaders.
It moves one at a time, and only while all servers are up and every replica is
current. Nodes keep running. It is safe to interrupt and to repeat.

It needs the nodes' credentials, and finds a server without streams only if
--nats lists it. The folder of the host that was added last has both. The
operator's credentials suffice for --dry-run.`,
		Example: `  usher cluster spread --config prod/n5 --dry-run
  usher cluster spread --config prod/n5`,
		Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			return flags.withBus(cmd.Context(), func(conn *bus.Conn) error { return spreadStreams(cmd.Context(), term, conn, dryRun) })
		},
	}
	flags.addClientFlags(cmd)
	cmd.Flags().BoolVar(&dryRun, "dry-run", false, "print the expected moves and shares, but move nothing")
	cmd.Flags().BoolVar(&term.asJSON, "json", false, "print a JSON object")
	return cmd
}

func spreadStreams(ctx context.Context, term *terminal, conn *bus.Conn, dryRun bool) error {
	var planned, moved int
	sayWaiting := term.sayEvery(plainInterval)
	result, err := spread.Run(ctx, conn, spread.Config{
		DryRun:  dryRun,
		Control: controlConfig(term),
		Actor:   cliActor(),
		Planned: func(plan spread.Result) {
			planned = len(plan.Moves)
			if planned == 0 {
				return
			}
			term.say("spreading the streams over %s takes about %s", count(len(plan.Servers), "server"), count(planned, "move"))
		},
		Moved: func(m replicas.Move) {
			moved++
			sayWaiting = term.sayEvery(plainInterval)
			term.say("%d/%d  moved %s from %s to %s", moved, max(moved, planned), m.Stream, m.From, m.To)
		},
		MovedLeader: func(m replicas.Move) {
			sayWaiting = term.sayEvery(plainInterval)
			term.say("moved the leader of %s from %s to %s", m.Stream, m.From, m.To)
		},
		Waiting: func(reason string) { sayWaiting("waiting: %s", reason) },
	})
	if err == nil {
		return printResult(term, result, printSpread)
	}
	if len(result.Moves) > 0 && !term.asJSON {
		printShares(term, result.Servers)
	}
	if ctx.Err() != nil && planned > 0 {
		term.say("NATS completes a move that has begun; repeat the command for the rest")
	}
	return remedies{
		{replicas.ErrNotPermitted, "use the nodes' credentials: --config with a host's folder, or --user usher with USHER_NODE_PASSWORD as the password"},
		{replicas.ErrServerDown, "start or replace it (docs/operations.md#a-lost-server), and repeat the command"},
		{replicas.ErrUneven, "it prefers those with the fewest streams and consumers, and needs room there: check `usher doctor`, and repeat the command"},
		{spread.ErrUnreplicated, "start a node with --replicas 3, and repeat the command"},
	}.addTo(err)
}

func printSpread(term *terminal, result spread.Result) {
	if len(result.Servers) == 1 {
		term.print("nothing to move: this NATS server is not in a cluster")
		return
	}
	if result.DryRun {
		for _, m := range result.Moves {
			term.print("would move %s off %s", m.Stream, m.From)
		}
	}
	printShares(term, result.Servers)
	changes := count(len(result.Moves), "move") + " and " + count(len(result.Leaders), "leader change")
	switch {
	case len(result.Moves)+len(result.Leaders) == 0:
		term.print("nothing to move: the streams are spread evenly over these %d servers", len(result.Servers))
	case result.DryRun:
		term.print("dry run: about %s; NATS chooses each destination, so the result can differ", changes)
	default:
		term.print("made %s", changes)
	}
	if len(result.Moves) == 0 {
		term.say("if a server is missing here, add it to --nats, or pass its folder as --config")
	}
}

func printShares(term *terminal, servers []spread.Server) {
	change := func(before, after float64) string {
		if before == after {
			return fmt.Sprintf("%.0f%%", after)
		}
		return fmt.Sprintf("%.0f%% -> %.0f%%", before, after)
	}
	var text strings.Builder
	table := tabwriter.NewWriter(&text, 0, 0, 2, ' ', 0)
	fmt.Fprintln(table, "server\tsnapshots\tlogs\tother streams")
	for _, s := range servers {
		fmt.Fprintf(table, "%s\t%s\t%s\t%s\n", oneLine(s.Name),
			change(s.Before.Snapshots, s.After.Snapshots), change(s.Before.Logs, s.After.Logs), change(s.Before.Others, s.After.Others))
	}
	_ = table.Flush() // it writes to memory
	term.lines(text.String())
}
