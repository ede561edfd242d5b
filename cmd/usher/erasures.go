package main

import (
	"context"
	"errors"
	"os"

	"github.com/spf13/cobra"

	"github.com/usher-audiences/usher/bus"
	"github.com/usher-audiences/usher/bus/backup"
	"github.com/usher-audiences/usher/cluster/node"
	"github.com/usher-audiences/usher/internal/bulk/erasure"
	"github.com/usher-audiences/usher/internal/control"
	"github.com/usher-audiences/usher/internal/ops/datadir"
	"github.com/usher-audiences/usher/rules/membership"
)

func newErasures(term *terminal) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "erasures",
		Short: "Manage the erasure list and the old copies of erased data",
		Long: `The erasure list holds a keyed hash and a time for each user whom ` + "`usher forget`" + `
erased. It keeps resent events and synced traits from bringing the user back.
docs/security.md has the whole procedure.`,
		Example: `  usher erasures status
  usher erasures export erasures.json
  usher erasures unblock u_42`,
	}
	return withSubcommands(cmd, newErasuresStatus(term), newErasuresCompact(term), newErasuresExport(term), newErasuresImport(term), newErasuresLift(term))
}

// erasuresCommand completes a command that uses a running server, or the directory of a stopped embedded one.
func erasuresCommand(term *terminal, cmd *cobra.Command, do func(ctx context.Context, conn *bus.Conn, args []string) error) *cobra.Command {
	var flags connFlags
	flags.addClientFlags(cmd)
	data := cmd.Flags().String("data", "", "data `DIR` of a stopped `usher serve`, instead of --nats")
	markAlternatives(cmd.Flags(), []string{"nats"}, []string{"data"})
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		use := func(conn *bus.Conn) error { return do(cmd.Context(), conn, args) }
		if *data == "" {
			return flags.withBus(cmd.Context(), use)
		}
		if cmd.Flags().Changed("nats") {
			return usagef("give --data or --nats, not both")
		}
		return flags.withDirectory(cmd.Context(), term, datadir.Use, *data, use)
	}
	return cmd
}

func newErasuresExport(term *terminal) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "export FILE",
		Short: "Write the erasure list to a file",
		Long: `Write the erasure list to FILE, for ` + "`usher restore --erasures`" + `. The file holds
no user id, but lets its holder test whether a given id was erased: protect it
like a backup.`,
		Example: "  usher erasures export erasures.json",
		Args:    cobra.ExactArgs(1),
	}
	return erasuresCommand(term, cmd, func(ctx context.Context, conn *bus.Conn, args []string) error {
		list, err := conn.ExportErasures(ctx)
		if err == nil {
			err = erasure.WriteList(args[0], list)
		}
		if err == nil {
			term.print("%s: %s", args[0], count(len(list.Erased), "erasure"))
		}
		return err
	})
}

func newErasuresImport(term *terminal) *cobra.Command {
	var list *bus.Erasures
	cmd := &cobra.Command{
		Use:   "import FILE",
		Short: "Apply an exported erasure list to a stopped installation",
		Long: `Add the list in FILE to the installation's own, and erase the users on it who
are stored there. Use it after a restore without --erasures, or on a copy of a
data directory. Stop all nodes first. Separate servers accept it from the nodes'
user only. If it fails, run it again.`,
		Example: "  usher erasures import erasures.json --data ./usher-data",
		Args:    cobra.ExactArgs(1),
		PreRunE: func(_ *cobra.Command, args []string) (err error) {
			list, err = readErasures(args[0])
			return err
		},
	}
	return erasuresCommand(term, cmd, func(ctx context.Context, conn *bus.Conn, _ []string) error {
		if _, err := node.Status(ctx, conn.NATS()); !errors.Is(err, node.ErrNobody) {
			return &remedyError{errors.Join(errors.New("nodes are running on this installation"), err), "stop all of them first; give an embedded server's directory with --data"}
		}
		erased, err := erasure.Import(ctx, control.New(conn, controlConfig(term)), cliActor(), list)
		if err == nil {
			reportErasures(term, len(list.Erased), erased)
		}
		return err
	})
}

func reportErasures(term *terminal, listed, erased int) {
	term.say("applied an erasure list of %s: %s erased again", count(listed, "id"), count(erased, "user"))
}

// erasureOptions reads the --erasures file of a restore, if one is given.
func erasureOptions(term *terminal, path string, file *backup.File) (options backup.ErasureOptions, err error) {
	if file.Manifest.Partial {
		term.say("warning: no erasure list is applied to an incomplete installation; repair it, then run `usher erasures import`")
	}
	options.Applied = func(listed, erased int) {
		if listed > 0 {
			reportErasures(term, listed, erased)
		} else if !file.Moved {
			term.say("no erasure list was applied: if any users were erased since the backup, they are back; see `usher erasures import`")
		}
	}
	if path != "" {
		options.List, err = readErasures(path)
	}
	return options, err
}

func newErasuresLift(term *terminal) *cobra.Command {
	var ids idsFlags
	var keys []membership.UserKey
	cmd := &cobra.Command{
		Use:     "unblock [KEY...]",
		Aliases: []string{"lift"},
		Short:   "Accept trait updates for erased users again",
		Long: `Accept trait updates for each erased KEY again, without waiting for new
activity. Nothing is restored, and messages dated before the erasure are still
dropped. Use ` + "`usher sync --full`" + ` to resend unchanged rows.`,
		Example: "  usher erasures unblock u_42",
		Args:    cobra.ArbitraryArgs,
		PreRunE: func(cmd *cobra.Command, args []string) (err error) {
			keys, err = ids.userKeys(cmd.Context(), term, args)
			return err
		},
	}
	ids.add(cmd)
	return controlCommand(term, cmd, func(ctx context.Context, svc *control.Service, _ []string) error {
		return erasure.Lift(ctx, svc, cliActor(), keys, func(key membership.UserKey, lifted bool) {
			if lifted {
				term.say("%s: trait updates are accepted again; `usher sync --full` resends the row, with all others, and overwrites newer values", oneLine(string(key)))
			} else {
				term.say("%s is not blocked", oneLine(string(key)))
			}
		})
	})
}

func readErasures(path string) (*bus.Erasures, error) {
	data, err := os.ReadFile(path)
	if err != nil {
		return nil, usagef("%w", err)
	}
	list, err := erasure.ParseList(data)
	if err != nil {
		return nil, usagef("%s: %w; `usher erasures export` writes one", path, err)
	}
	return list, nil
}
