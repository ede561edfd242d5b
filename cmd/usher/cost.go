package main

import (
	"context"
	"slices"

	"github.com/nats-io/nats.go"
	"github.com/spf13/cobra"

	"github.com/usher-audiences/usher/cluster/node"
	"github.com/usher-audiences/usher/internal/control"
	"github.com/usher-audiences/usher/rules/membership"
)

func newCost(term *terminal) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "cost [AUDIENCE...]",
		Short: "Measure the cost of audiences",
		Long: `Measure the named audiences, or all, against recent events on a running node:

  CHANGES     transitions per 1,000 events
  NS/EVENT    CPU nanoseconds per event
  BYTES       state per user

Audiences share identical conditions, so their total cost is below the sum.

Notes name the definitions that keep anonymous visitors from expiring early.
"usher doctor" projects the memory that those visitors take.`,
		Example: `  usher cost
  usher cost big-cart --json | jq .nanoseconds`,
		Args: cobra.ArbitraryArgs,
	}
	cmd.Flags().BoolVar(&term.asJSON, "json", false, "print one JSON object per line")
	return controlCommand(term, cmd, func(ctx context.Context, svc *control.Service, names []string) error {
		if err := printCosts(ctx, term, svc.Conn().NATS(), names); err != nil {
			return err
		}
		notes, err := svc.KeptVisitors(ctx, names)
		if err != nil {
			term.say("cannot tell which definitions keep anonymous visitors: %v", err)
		}
		sayWarnings(term, notes)
		return ctx.Err()
	})
}

func printCosts(ctx context.Context, term *terminal, nc *nats.Conn, names []string) error {
	if len(names) == 0 {
		counts, err := node.Counts(ctx, nc)
		if err != nil {
			return err
		}
		for key := range counts.Audiences {
			names = append(names, string(key))
		}
		slices.Sort(names)
	}
	for i, name := range names {
		c, err := node.Cost(ctx, nc, membership.AudienceKey(name))
		if err != nil {
			return err
		}
		if i == 0 && !term.asJSON {
			term.say("measured on %s from %s", count(c.Events, "event"), count(c.People, "user"))
			term.print("%-*s %8s %9s %7s", audienceWidth, "AUDIENCE", "CHANGES", "NS/EVENT", "BYTES")
		}
		if err := term.result(c, "%-*s %8.1f %9.0f %7.0f", audienceWidth, c.Audience, c.Changes, c.Nanoseconds, c.Bytes); err != nil {
			return err
		}
		if c.Unloaded == nil {
			continue
		}
		for _, u := range *c.Unloaded {
			term.say("%s can cost more: %s", u.Audience, u)
		}
	}
	return nil
}
