package main

import (
	"context"
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"github.com/usher-audiences/usher/cluster/node"
	"github.com/usher-audiences/usher/internal/api"
	"github.com/usher-audiences/usher/internal/bulk/export"
	"github.com/usher-audiences/usher/internal/control"
	"github.com/usher-audiences/usher/internal/wire/natsconf"
	"github.com/usher-audiences/usher/rules/membership"
)

func newMembers(term *terminal) *cobra.Command {
	var flags connFlags
	var r export.Request
	var asJSON bool
	cmd := &cobra.Command{
		Use:   "members AUDIENCE",
		Short: "Export an audience's members, with traits",
		Long: `Write one row per member: the key, the time of entry and the current values of
--traits. Without --traits the rows are sorted by key.

In CSV, text that a spreadsheet would run as a formula begins with an added
apostrophe, which upload, forget and sync remove. JSON Lines has the exact
values. An export that fails midway ends with an invalid line, and the command
fails.`,
		Example: `  usher members big-cart --traits email,plan > big-cart.csv
  usher members big-cart --traits address.city -o jsonl`,
		Args: cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			r.Audience = membership.AudienceKey(args[0])
			if asJSON {
				r.Format = export.JSONL
			}
			if err := r.Check(); err != nil {
				return usagef("%w", err)
			}
			return flags.withRemedy(exportMembers(cmd.Context(), term, &flags, r))
		},
	}
	flags.addClientFlags(cmd)
	cmd.Flags().StringSliceVar(&r.Traits, "traits", nil, "`NAMES` of the traits to include, separated by commas")
	cmd.Flags().StringVarP((*string)(&r.Format), "output", "o", string(export.CSV), "csv or jsonl")
	cmd.Flags().BoolVar(&asJSON, "json", false, "same as -o jsonl")
	markAlternatives(cmd.Flags(), []string{"json"}, []string{"output"})
	return cmd
}

func exportMembers(ctx context.Context, term *terminal, flags *connFlags, r export.Request) error {
	conn, err := flags.bus(ctx)
	if err != nil {
		return err
	}
	defer conn.Close()
	if len(r.Traits) > 0 {
		if err := natsconf.Require(ctx, conn.NATS(), "--traits"); err != nil {
			return err
		}
	}
	e, err := export.Prepare(ctx, conn, r)
	if err != nil {
		if node.ErrorCode(err) == api.CodeAudienceNotFound {
			return &remedyError{err, "`usher get` lists the audiences"}
		}
		return err
	}
	if err := control.New(conn, controlConfig(term)).RecordExport(ctx, cliActor(), r.Audience, r.Traits); err != nil {
		return fmt.Errorf("nothing was exported: %w", err)
	}
	out := term.out
	if term.outTerminal {
		out = term.data()
	}
	summary, err := e.Write(ctx, out)
	if err != nil {
		return fmt.Errorf("the export is incomplete: %w", err)
	}
	if len(summary.Empty) > 0 {
		term.say("warning: no member has %s; `usher inspect KEY` shows a user's traits", strings.Join(summary.Empty, ", "))
	}
	return nil
}
