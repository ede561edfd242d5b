package main

import (
	"context"
	"fmt"
	"io"
	"strings"

	"github.com/spf13/cobra"

	"github.com/usher-audiences/usher/internal/bulk/lists"
	"github.com/usher-audiences/usher/internal/control"
	"github.com/usher-audiences/usher/rules/membership"
)

type uploadFlags struct {
	connFlags
	lists.Request
}

func newUpload(term *terminal) *cobra.Command {
	var flags uploadFlags
	cmd := &cobra.Command{
		Use:   "upload AUDIENCE FILE",
		Short: "Create or replace an audience from a list of user ids",
		Long: `Make the users in FILE the members of AUDIENCE, until the next upload. FILE has
at most 100,000 ids: one per line, an audience's CSV export, or CSV with
--column; - is standard input.

The command reports how many ids are known users, and the rows that it leaves
out. On a terminal it asks first if most ids are unknown, or if the upload fires
a trigger.`,
		Example: `  usher upload do-not-contact opt-outs.csv --column user_id --dry-run
  usher members buyers | usher upload buyers-in-may -`,
		Args: cobra.ExactArgs(2),
		RunE: func(cmd *cobra.Command, args []string) (err error) {
			if flags.Text, err = readList(term, args[1]); err != nil {
				return usagef("%s: %w", args[1], err)
			}
			return flags.withControl(cmd.Context(), term, func(svc *control.Service) error {
				return upload(cmd.Context(), term, svc, membership.AudienceKey(args[0]), &flags)
			})
		},
	}
	flags.addClientFlags(cmd)
	f := cmd.Flags()
	f.StringVar(&flags.Column, "column", "", "read FILE as CSV, with the ids in the column `NAME`")
	f.BoolVar(&flags.ByAddress, "by-address", false, "FILE has e-mail addresses or phone numbers; see 'usher find'")
	f.StringVar(&flags.Entity, "entity", "", "`NAME` of the entity whose ids FILE has (default: unchanged, or users)")
	f.BoolVar(&flags.DryRun, "dry-run", false, "only check the file and count")
	f.BoolVar(&term.yes, "yes", false, "do not ask at a terminal")
	f.BoolVar(&term.asJSON, "json", false, "print the result as a JSON object")
	return cmd
}

func readList(term *terminal, path string) (string, error) {
	file, err := openInput(term, path)
	if err != nil {
		return "", err
	}
	defer func() { _ = file.Close() }() // it is only read
	data, err := io.ReadAll(io.LimitReader(file, lists.TextMax+1))
	if len(data) > lists.TextMax {
		return "", fmt.Errorf("larger than %d MB: remove the columns other than the ids", lists.TextMax>>20)
	}
	return string(data), err
}

func upload(ctx context.Context, term *terminal, svc *control.Service, key membership.AudienceKey, flags *uploadFlags) error {
	trial := flags.Request
	trial.DryRun = true
	r, err := lists.Upload(ctx, svc, cliActor(), key, &trial)
	if err != nil {
		return err
	}
	for _, row := range r.BadRows {
		term.say("row %d, %q, is left out: %s", row.Row, row.Value, row.Problem)
	}
	warnings := "warning: " + strings.Join(r.Warnings, "\nwarning: ")
	if !flags.DryRun && (r.MostlyUnknown() || len(r.Triggers) > 0) {
		err = confirmAtTerminal(ctx, term, strings.TrimPrefix(warnings, "warning: "))
	} else if len(r.Warnings) > 0 {
		term.say("%s", warnings)
	}
	if err == nil && !flags.DryRun {
		r, err = lists.Upload(ctx, svc, cliActor(), key, &flags.Request)
	}
	if err != nil {
		return err
	}
	if term.asJSON {
		return term.object(r)
	}
	term.print("%s: %d added, %d removed; %s left out", count(r.IDs, "id"), r.Added, r.Removed, count(r.Bad, "row"))
	if r.Checked > 0 {
		term.print("known users: %d of %d checked", r.Known, r.Checked)
	}
	if len(r.Unknown) > 0 {
		term.print("unknown ids include %s", keyList(r.Unknown))
	}
	if flags.DryRun {
		term.say("dry run: nothing was changed")
	}
	return nil
}
