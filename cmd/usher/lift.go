package main

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/usher-audiences/usher/bus"
	"github.com/usher-audiences/usher/internal/control"
	"github.com/usher-audiences/usher/internal/report/funnel"
	"github.com/usher-audiences/usher/internal/report/measure"
	"github.com/usher-audiences/usher/internal/server/admin"
	"github.com/usher-audiences/usher/rules/membership"
)

func newLift(term *terminal) *cobra.Command {
	var ended bool
	var exclude string
	cmd := &cobra.Command{
		Use:   "lift AUDIENCE",
		Short: "Compare an audience's treated and held-out users",
		Long: `Report the measurement of an audience that has a holdout and a goal: each
group's size, conversion rate and revenue, and the differences with their 95%
confidence intervals. Rates cover only users whose goal window has closed.

The report reads every user's saved state, so it lags by up to one checkpoint
interval. It needs no running node.

--exclude leaves out the users who were in another audience, such as staff, when
they were enrolled. Those who joined it later stay in, because the campaign may
be why they did, unless an edit, an import or an upload added them.

--ended prints the reports that "usher serve --audiences" saved before it ended
a measurement, oldest first.`,
		Example: `  usher lift abandoned-checkout
  usher lift abandoned-checkout --exclude staff
  usher lift abandoned-checkout --json`,
		Args: cobra.ExactArgs(1),
	}
	cmd.Flags().BoolVar(&term.asJSON, "json", false, "print the report as one JSON object")
	cmd.Flags().BoolVar(&ended, "ended", false, "print the saved reports of ended measurements")
	cmd.Flags().StringVar(&exclude, "exclude", "", "leave out the members of `AUDIENCE`")
	return controlCommand(term, cmd, func(ctx context.Context, svc *control.Service, args []string) error {
		key := membership.AudienceKey(args[0])
		if ended && exclude != "" {
			return usagef("--exclude cannot change a saved report: leave out --ended or --exclude")
		}
		if ended {
			return printEndedLift(ctx, term, svc.Conn(), key)
		}
		report, err := funnel.LiftExcluding(ctx, svc.Conn(), key, membership.AudienceKey(exclude), liftProgress(term))
		switch {
		case errors.Is(err, bus.ErrUnknownAudience):
			return &remedyError{err, "`usher get` lists the audiences"}
		case errors.Is(err, measure.ErrFollowed):
			return &remedyError{err, "run `usher lift` with a campaign's key"}
		case errors.Is(err, measure.ErrNotMeasured):
			return &remedyError{err, "add holdout: {percent: 10} and goal: {event: NAME, within: 7d} to its definition"}
		case err != nil:
			return err
		case term.asJSON:
			return term.object(report)
		}
		return report.WriteText(term.data())
	})
}

func printEndedLift(ctx context.Context, term *terminal, conn *bus.Conn, key membership.AudienceKey) error {
	reports, err := measure.Ended(ctx, conn, key)
	if err == nil && len(reports) == 0 {
		return fmt.Errorf("no report of an ended measurement of %q is saved", key)
	}
	for _, report := range reports {
		if term.asJSON {
			err = errors.Join(err, term.object(report))
		} else {
			err = errors.Join(err, report.WriteText(term.data()))
		}
	}
	return err
}

// liftProgress returns a function that prints progress every two seconds.
func liftProgress(term *terminal) func(measure.Progress) {
	say := term.sayEvery(2 * time.Second)
	return func(p measure.Progress) { say("read %d of about %d stored records", p.Scanned, p.Total) }
}

// sayEndedMeasurements prints the last results of measurements that a change ends. A report
// that fails does not prevent the change.
func sayEndedMeasurements(ctx context.Context, term *terminal, in admin.Installation, keys []membership.AudienceKey) {
	for _, key := range keys {
		term.say("this change ends the measurement of %s and discards its result:", key)
		var text strings.Builder
		report, err := in.Lift(ctx, key, liftProgress(term))
		if err == nil {
			err = report.WriteText(&text)
		}
		if err != nil {
			term.say("cannot read the result: %v", err)
			continue
		}
		for line := range strings.Lines(text.String()) {
			term.say("%s", strings.TrimRight("  "+line, " \n"))
		}
	}
}
