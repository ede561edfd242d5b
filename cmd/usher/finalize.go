package main

import (
	"context"
	"fmt"
	"time"

	"github.com/spf13/cobra"

	"github.com/usher-audiences/usher/bus"
	"github.com/usher-audiences/usher/internal/control"
	"github.com/usher-audiences/usher/internal/server/admin"
)

func newFinalize(term *terminal) *cobra.Command {
	var dryRun bool
	var wait time.Duration
	cmd := &cobra.Command{
		Use:   "finalize",
		Short: "Complete an upgrade: switch on this release's results and keywords",
		Long: `Complete an upgrade. Upgraded nodes keep the previous release's results and
formats, so that you can return to it. This command switches on the corrected
results and the new keywords. After that, only a backup leads back.

It lists what changes, and asks first on a terminal. It refuses while a node of
an older release runs. It is safe to repeat or interrupt, and stops no node.`,
		Example: `  usher finalize --dry-run
  usher backup before-finalize.zip && usher finalize`,
		Args: cobra.NoArgs,
	}
	f := cmd.Flags()
	f.BoolVar(&dryRun, "dry-run", false, "list what would change, and check the nodes")
	f.BoolVarP(&term.yes, "yes", "y", false, "do not ask")
	f.BoolVar(&term.asJSON, "json", false, "print a JSON object")
	f.DurationVar(&wait, "wait", time.Minute, "how long to wait for the nodes without progress; 0 does not wait")
	return controlCommand(term, cmd, func(ctx context.Context, svc *control.Service, _ []string) error {
		plan, err := svc.PlanFinalize(ctx)
		if err != nil {
			return err
		}
		if err := printResult(term, plan, printFinalization); err != nil {
			return err
		}
		if plan.From == plan.To {
			return checkFinalizedNodes(ctx, svc)
		}
		if err := svc.Conn().Definitions().CheckNodes(ctx); err != nil {
			const remedy = "nothing was changed. Replace them with this build, and try again; a killed node counts until its lease has run out"
			return remedies{{bus.ErrOlderNodes, remedy}}.addTo(err)
		}
		if dryRun {
			term.say("no older node is running; nothing was changed")
			return nil
		}
		return finalize(ctx, term, svc, wait)
	})
}

func printFinalization(term *terminal, plan *control.Finalization) {
	if plan.From == plan.To {
		term.print("the installation already has level %d, this build's highest; there is nothing to finalize", plan.To)
		return
	}
	term.print("Finalizing raises the installation from level %d to %d:", plan.From, plan.To)
	for _, change := range plan.Changes {
		term.print("  * %s", change)
	}
	if plan.From.AwaitsCorrections() {
		term.print("Mirrors get the entries and exits that this causes. Triggers send only reminders that were already waiting.")
	}
	term.print("Older releases then refuse the installation. Only a backup leads back: make one first, with `usher backup`.")
}

// finalize asks, stores the new level and waits until the nodes have applied it.
func finalize(ctx context.Context, term *terminal, svc *control.Service, wait time.Duration) error {
	if term.inTerminal() || term.interactive() {
		if err := term.confirm(ctx, "Finalize the upgrade?", "nothing was changed"); err != nil {
			return err
		}
	}
	change, err := svc.Finalize(ctx, cliActor())
	if err != nil {
		return err
	}
	term.say("the upgrade is finalized")
	if err := checkFinalizedNodes(ctx, svc); err != nil {
		return err
	}
	return awaitRevision(ctx, term, admin.NewDirect(svc, cliActor()), &change, waitLimit{Duration: wait, renewed: true})
}

// checkFinalizedNodes reports an older node that joined just before the new level was stored.
func checkFinalizedNodes(ctx context.Context, svc *control.Service) error {
	err := svc.Conn().Definitions().CheckNodes(ctx)
	if err == nil {
		return nil
	}
	const remedy = "stop them now: they cannot read the new level, so their partitions will stall"
	return remedies{{bus.ErrOlderNodes, remedy}}.addTo(fmt.Errorf("check the nodes after finalizing: %w", err))
}
