package main

import (
	"context"
	"errors"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/usher-audiences/usher/bus"
	"github.com/usher-audiences/usher/internal/measure"
	"github.com/usher-audiences/usher/rules/membership"
)

func newLift(con *console) *cobra.Command {
	var flags access
	var asJSON bool
	cmd := &cobra.Command{
		Use:   "lift AUDIENCE",
		Short: "Compare an audience's treated and held-out users",
		Long: `Report the measurement of an audience that has a holdout and a goal: each
group's size, conversion rate and revenue, and the differences with their 95%
confidence intervals. Rates cover only users whose goal window has closed.

The report reads every user's saved state, so it lags by up to one checkpoint
interval. It needs no running node.`,
		Example: `  usher lift abandoned-checkout
  usher lift abandoned-checkout --json`,
		Args: cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			return flags.explain(lift(cmd.Context(), con, &flags, membership.AudienceKey(args[0]), asJSON))
		},
	}
	flags.addClientFlags(cmd)
	cmd.Flags().BoolVar(&asJSON, "json", false, "print the report as one JSON object")
	return cmd
}

func lift(ctx context.Context, con *console, flags *access, key membership.AudienceKey, asJSON bool) error {
	conn, err := flags.bus(ctx)
	if err != nil {
		return err
	}
	defer conn.Close()
	report, err := measure.Read(ctx, conn, key, liftProgress(con))
	switch {
	case errors.Is(err, bus.ErrUnknownAudience):
		return &problem{err, "`usher get` lists the audiences"}
	case errors.Is(err, measure.ErrNotMeasured):
		return &problem{err, "add holdout: {percent: 10} and goal: {event: NAME, within: 7d} to its definition"}
	case err != nil:
		return err
	case asJSON:
		return con.object(report)
	}
	return report.WriteText(con.data())
}

// liftProgress returns a function that prints progress every two seconds.
func liftProgress(con *console) func(measure.Progress) {
	said := time.Now()
	return func(p measure.Progress) {
		if time.Since(said) >= 2*time.Second {
			said = time.Now()
			con.say("read %d of about %d users", p.Scanned, p.Total)
		}
	}
}

// sayEndedMeasurements prints the last results of measurements that a change ends. A report
// that fails does not prevent the change.
func sayEndedMeasurements(ctx context.Context, con *console, conn *bus.Conn, keys []membership.AudienceKey) {
	for _, key := range keys {
		con.say("this change ends the measurement of %s and discards its result:", key)
		var text strings.Builder
		report, err := measure.Read(ctx, conn, key, liftProgress(con))
		if err == nil {
			err = report.WriteText(&text)
		}
		if err != nil {
			con.say("cannot read the result: %v", err)
			continue
		}
		for line := range strings.Lines(text.String()) {
			con.say("%s", strings.TrimRight("  "+line, " \n"))
		}
	}
}
