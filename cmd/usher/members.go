package main

import (
	"context"
	"strings"

	"github.com/spf13/cobra"

	"github.com/usher-audiences/usher/internal/bulk/export"
	"github.com/usher-audiences/usher/internal/control"
	"github.com/usher-audiences/usher/internal/server/admin"
	"github.com/usher-audiences/usher/rules/membership"
)

func newMembers(term *terminal) *cobra.Command {
	var flags targetFlags
	var r export.Request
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
			if term.asJSON {
				r.Format = export.JSONL
			}
			if err := r.Check(); err != nil {
				return usagef("%w", err)
			}
			return flags.withInstallation(cmd.Context(), term, func(in admin.Installation) error { return exportMembers(cmd.Context(), term, in, r) })
		},
	}
	flags.addTargetFlags(cmd)
	cmd.Flags().StringSliceVar(&r.Traits, "traits", nil, "`NAMES` of the traits to include, separated by commas")
	cmd.Flags().StringVarP((*string)(&r.Format), "output", "o", string(export.CSV), "csv or jsonl")
	cmd.Flags().BoolVar(&term.asJSON, "json", false, "same as -o jsonl")
	markAlternatives(cmd.Flags(), []string{"json"}, []string{"output"})
	return cmd
}

func exportMembers(ctx context.Context, term *terminal, in admin.Installation, r export.Request) error {
	out := term.out
	if term.outTerminal {
		out = term.data()
	}
	empty, err := in.Export(ctx, r, out)
	if control.CodeOf(err) == control.CodeNotFound {
		return &remedyError{err, "`usher get` lists the audiences"}
	}
	if len(empty) > 0 {
		term.say("warning: no member has %s; `usher inspect KEY` shows a user's traits", strings.Join(empty, ", "))
	}
	return err
}
