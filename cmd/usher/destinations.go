package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"github.com/usher-audiences/usher/bus"
	"github.com/usher-audiences/usher/cluster/node"
	"github.com/usher-audiences/usher/internal/broker/natsconf"
	"github.com/usher-audiences/usher/internal/control"
	"github.com/usher-audiences/usher/internal/destination"
	presets "github.com/usher-audiences/usher/internal/destination/catalog"
	"github.com/usher-audiences/usher/internal/destination/preset"
	"github.com/usher-audiences/usher/internal/server/admin"
	"github.com/usher-audiences/usher/internal/source/syncs"
)

func newDestinations(term *terminal) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "destinations",
		Short: "List, test, pause and redrive destinations and campaigns",
		Long: `Manage the stored destinations, which the nodes run. Create or change one with
usher apply, and remove it with usher delete destination/NAME. See
docs/reference/destinations.md.`,
		Example: `  usher destinations list
  usher destinations test reminder --carry '{"total": 12.5}'
  usher destinations redrive reminder
  usher destinations pause channel/email`,
	}
	subcommands := append(destinationChanges(term),
		newDestinationsList(term), newDestinationsTest(term), newDestinationsRedrive(term), newDestinationsReceive(term),
	)
	return withSubcommands(cmd, subcommands...)
}

func destinationService(term *terminal, svc *control.Service) *destination.Service {
	return destination.NewService(svc.Conn(), destination.ServiceConfig{ModelSyncs: syncService(term, svc).ByModel, Logger: controlConfig(term).Logger})
}

// askNodeOnce sends a request that must not be repeated.
func askNodeOnce[Resp any](ctx context.Context, conn *bus.Conn, subject string, request any) (*Resp, error) {
	if err := natsconf.Require(ctx, conn.NATS(), "this command"); err != nil {
		return nil, err
	}
	const timeout = time.Minute
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	// Ask would repeat the request after a quarter of its own timeout.
	response, err := node.Ask[Resp](ctx, conn.NATS(), subject, request, 8*timeout)
	switch control.Code(node.ErrorCode(err)) {
	case control.CodeInvalid, control.CodeNotFound, control.CodeDefinition, syncs.CodeSourceFailed:
		err = cmp.Or(errors.Unwrap(err), err) // without the subject
	}
	return response, err
}

func newDestinationsList(term *terminal) *cobra.Command {
	cmd := &cobra.Command{
		Use:     "list",
		Short:   "Show the state and counts of destinations and webhooks",
		Example: "  usher destinations list --json",
		Args:    cobra.NoArgs,
	}
	cmd.Flags().BoolVar(&term.asJSON, "json", false, "print one JSON object per destination")
	return controlCommand(term, cmd, func(ctx context.Context, svc *control.Service, _ []string) error {
		all, err := destinationService(term, svc).Statuses(ctx)
		if err != nil {
			return err
		}
		countWorkers(ctx, svc.Conn(), all)
		if term.asJSON {
			return printObjects(term, all)
		}
		listDestinations(term, all)
		return nil
	})
}

// countWorkers asks a node for the groups' workers. They stay unknown if none responds in time.
func countWorkers(ctx context.Context, conn *bus.Conn, all []destination.Status) {
	if !slices.ContainsFunc(all, func(s destination.Status) bool { return s.To == preset.Workers }) {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, 3*time.Second)
	defer cancel()
	if status, err := node.Status(ctx, conn.NATS()); err == nil {
		destination.CopyWorkers(all, status.Destinations)
	}
}

func listDestinations(term *terminal, all []destination.Status) {
	if len(all) == 0 {
		term.say("there are no destinations; add one with `usher apply`")
	}
	printDestinationStatus(term, all)
	for i := range all {
		s := &all[i]
		if s.Problem != "" {
			term.print("%s: %s", s.Name, oneLine(s.Problem))
		}
		if s.Gaps > 0 {
			term.print("%s: gaps: %d; a user was too far ahead, and older transitions were dropped", s.Name, s.Gaps)
		}
		if n := s.Skipped[destination.SkipNoAddress]; n > 0 && s.Channel != "" {
			term.print("%s: skipped without an address: %d; the address trait of the channel %s had no trusted value when the message was due, "+
				"or an entity had no owner; those whose address arrived within max_age were sent then, and also count as delivered", s.Name, n, s.Channel)
		} else if n > 0 {
			term.print("%s: skipped without an address: %d; the field had no value when the user entered: it was not set, not yet carried, or set by a sender that the field does not trust; "+
				"a trait from a public key needs a visitor token, or from_pages: true to accept any sender", s.Name, n)
		}
		if n := s.Skipped[destination.SkipBadAddress]; n > 0 {
			term.print("%s: skipped with an address that the channel %s cannot use: %d; phone numbers without a country code need its address.region", s.Name, s.Channel, n)
		}
		if s.LastError != "" {
			term.print("%s: last error, at %s: %s", s.Name, instant(s.LastErrorAt.UnixMilli()), oneLine(s.LastError))
		}
	}
}

func newDestinationsRedrive(term *terminal) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "redrive NAME",
		Short: "Retry the dead letters",
		Long: `Have a node retry each dead letter of a destination. One that a later transition
has superseded is skipped. The exit code is 1 if any remain, also if a group's
workers are still handling them.`,
		Example: "  usher destinations redrive reminder",
		Args:    cobra.ExactArgs(1),
	}
	cmd.Flags().BoolVar(&term.asJSON, "json", false, "print the counts as a JSON object")
	return controlCommand(term, cmd, func(ctx context.Context, svc *control.Service, args []string) error {
		total, err := destination.RedriveAll(func(tried []uint64) (*destination.RedriveRound, error) {
			request := destination.RedriveCommand{Command: destination.Command{Name: args[0], By: cliActor().Name}, Tried: tried}
			return askNodeOnce[destination.RedriveRound](ctx, svc.Conn(), destination.SubjectRedrive, request)
		})
		if total == nil {
			return err
		}
		err = errors.Join(err, term.result(total, "%s: %d sent%s", args[0], total.Sent, total.Unsent()))
		if left := total.Failed + total.Untried; err == nil && left > 0 {
			advice := "run the command again"
			if left == total.Running {
				advice = "each is removed when its worker succeeds"
			}
			err = fmt.Errorf("%s left: %s", count(left, "dead letter"), cmp.Or(total.LastError, advice))
		}
		return err
	})
}

// sayHowDestinationsStart tells of each added destination whether existing members are sent.
func sayHowDestinationsStart(term *terminal, documents *control.Documents, plan *admin.Plan) {
	for _, doc := range documents.Resources {
		ref := control.Ref{Kind: doc.Kind, Name: doc.Name}
		if doc.Kind != presets.Kind || !plan.Has(ref, control.Added) {
			continue
		}
		cfg, err := presets.Parse(doc.Place.File, doc.Spec.JSON)
		if err != nil || destination.Notice(&cfg) == "" || sendsAnnouncement(plan, doc.Name) {
			continue
		}
		mirrors := cfg.Mode != preset.Trigger
		switch {
		case mirrors && plan.Has(control.RefOf(cfg.Audience), control.Added):
			term.say("%s: its audience is new, so all members are sent", doc.Name)
		case mirrors && slices.Contains(plan.Joined, ref.String()):
			term.say("%s: a change of its audience is still being applied, and all of that change's transitions are sent; "+
				"to send earlier members too, create the destination with `from: members`", doc.Name)
		default:
			term.say("%s: %s", doc.Name, destination.Notice(&cfg))
		}
	}
}
