package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"time"

	"github.com/spf13/cobra"

	"github.com/usher-audiences/usher/cluster/node"
	"github.com/usher-audiences/usher/internal/control"
	"github.com/usher-audiences/usher/internal/source/syncs"
)

func newSyncs(term *terminal) *cobra.Command {
	cmd := &cobra.Command{
		Use:     "schedules",
		Aliases: []string{"syncs"},
		Short:   "List, run and preview the syncs that nodes run on a schedule",
		Long: `Manage the stored syncs, which the nodes run on a schedule. Create or change one
with usher apply, and remove it with usher delete sync/NAME.
See docs/sync.md.`,
		Example: `  usher schedules list
  usher schedules preview crm.yaml
  usher schedules run crm`,
	}
	return withSubcommands(cmd, newSyncsList(term), newSyncsRun(term), newSyncsPreview(term))
}

func syncService(term *terminal, svc *control.Service) *syncs.Service {
	return syncs.NewService(svc.Conn(), syncs.Config{Logger: controlConfig(term).Logger})
}

func newSyncsList(term *terminal) *cobra.Command {
	cmd := &cobra.Command{
		Use:     "list",
		Short:   "Show the state and last run of each stored sync",
		Example: "  usher schedules list --json",
		Args:    cobra.NoArgs,
	}
	cmd.Flags().BoolVar(&term.asJSON, "json", false, "print one JSON object per sync")
	return controlCommand(term, cmd, func(ctx context.Context, svc *control.Service, _ []string) error {
		all, err := syncService(term, svc).Statuses(ctx)
		switch {
		case err != nil:
		case term.asJSON:
			err = printObjects(term, all)
		case len(all) == 0:
			term.say("there are no stored syncs; add one with `usher apply`")
		default:
			printSyncStatus(term, all)
		}
		return err
	})
}

func printSyncStatus(term *terminal, all []syncs.Status) {
	if len(all) == 0 {
		return
	}
	width := len("SYNC")
	for i := range all {
		width = max(width, len(all[i].Name))
	}
	clock := func(at time.Time) string {
		if at.IsZero() {
			return "-"
		}
		return at.UTC().Format(time.RFC3339)
	}
	term.print("")
	term.print("%-*s %-7s %-20s %-11s %9s %9s %9s %6s  %s", width, "SYNC", "STATE", "LAST RUN", "MODE", "ROWS", "UPDATED", "REMOVED", "BAD", "NEXT RUN")
	for i := range all {
		s := &all[i]
		r := cmp.Or(s.LastRun, &syncs.Run{Mode: "-"})
		mode := string(r.Mode)
		if s.Model != "" {
			mode = "model" // every run is full
		}
		term.print("%-*s %-7s %-20s %-11s %9d %9d %9d %6d  %s", width, s.Name, s.State, clock(r.Started), mode, r.Rows, r.Updated, r.Removed, r.Bad, clock(s.NextRun))
	}
	for i := range all {
		if r := all[i].LastRun; r != nil && r.Error != "" {
			term.print("%s: the last run failed: %s", all[i].Name, oneLine(r.Error))
		}
	}
}

func newSyncsRun(term *terminal) *cobra.Command {
	var options syncs.RunOptions
	var detach bool
	cmd := &cobra.Command{
		Use:   "run NAME",
		Short: "Run a stored sync now",
		Long: `Queue a run of a stored sync, and wait until a node has finished it. The exit
code is 1 if the run fails. Interrupting the command does not stop the run.

For the sync of a model, --accept also stores a load that is held, and fires no
trigger. Add --announce if the change is real and should send its messages.`,
		Example: `  usher schedules run crm
  usher schedules run crm --accept
  usher schedules run products --accept --announce`,
		Args: cobra.ExactArgs(1),
	}
	f := cmd.Flags()
	f.BoolVar(&options.Full, "all-rows", false, "read all rows although the sync has a cursor")
	f.BoolVar(&options.Accept, "accept", false, "proceed although a table lost a column or most of its rows")
	f.BoolVar(&options.Announce, "announce", false, "with --accept, let a model's held change fire triggers")
	f.BoolVar(&options.Resend, "resend", false, "resend unchanged values too, which overwrites newer ones")
	f.BoolVar(&detach, "detach", false, "do not wait for the run")
	f.BoolVar(&term.asJSON, "json", false, "print the result as a JSON object")
	return controlCommand(term, cmd, func(ctx context.Context, svc *control.Service, args []string) error {
		service := syncService(term, svc)
		ticket, err := service.Request(ctx, cliActor(), args[0], options)
		if err != nil {
			return err
		}
		term.say("%s is queued for the nodes", args[0])
		if detach {
			return nil
		}
		if _, err := node.Status(ctx, svc.Conn().NATS()); errors.Is(err, node.ErrNobody) {
			return fmt.Errorf("the run stays queued until a node starts: %w", err)
		}
		run, err := service.Await(ctx, ticket)
		if err != nil {
			return err
		}
		return printSyncRun(term, run)
	})
}

func printSyncRun(term *terminal, r *syncs.Run) (err error) {
	if r.Warning != "" {
		term.say("warning: %s", r.Warning)
	}
	what := string(r.Mode) + " run"
	if r.Model != "" {
		what = "run for model " + r.Model
	}
	err = term.result(r, "%s on %s: %d rows read, %d updated, %d unchanged, %d removed, %d bad, in %.1f s",
		what, r.Node, r.Rows, r.Updated, r.Unchanged, r.Removed, r.Bad, r.Seconds)
	switch {
	case r.Silent != "":
		term.say("the run fires no trigger, because %s", r.Silent.Explain())
	case r.Model != "" && r.Imported > 0:
		term.say("returning or repaired rows fire no trigger: %d of the updated ones", r.Imported)
	}
	if r.Error != "" {
		return errors.New(r.Error)
	}
	return err
}

func newSyncsPreview(term *terminal) *cobra.Command {
	var request syncs.PreviewCommand
	cmd := &cobra.Command{
		Use:   "preview NAME|FILE.yaml",
		Short: "Print the first rows of a sync",
		Long: `Have a node read the first rows of a stored sync's main table, or of a document
that is not applied yet. Each row is printed as a JSON object. Nothing is sent.`,
		Example: `  usher schedules preview crm
  usher schedules preview crm.yaml --limit 3`,
		Args: cobra.ExactArgs(1),
		PreRunE: func(_ *cobra.Command, args []string) error {
			request.Name = args[0]
			request.By = cliActor().Name
			if filepath.Ext(args[0]) != "" {
				text, err := os.ReadFile(args[0])
				if err != nil {
					return usagef("%w", err)
				}
				// The node would report an error and its excerpt on one line, without the file's name.
				if _, err := resourceKinds().Parse(map[string][]byte{args[0]: text}); err != nil {
					return err
				}
				request.Name, request.Text = "", string(text)
			}
			return nil
		},
	}
	cmd.Flags().IntVar(&request.Limit, "limit", 10, "print at most `N` rows, up to 100")
	return controlCommand(term, cmd, func(ctx context.Context, svc *control.Service, _ []string) error {
		preview, err := askNodeOnce[syncs.Preview](ctx, svc.Conn(), syncs.SubjectPreview, request)
		if err != nil {
			return err
		}
		for _, warning := range preview.Warnings {
			term.say("warning: %s", warning)
		}
		return printObjects(term, preview.Rows)
	})
}
