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

func newUpload(term *terminal) *cobra.Command {
	var request lists.Request
	cmd := &cobra.Command{
		Use:   "upload AUDIENCE FILE",
		Short: "Create or replace an audience from a list of user ids",
		Long: `Make the users in FILE the members of AUDIENCE, until the next upload. FILE has
at most 100,000 ids: one per line, an audience's CSV export, or CSV with
--column; - is standard input.

The command reports how many ids are known users, and the rows that it leaves
out. On a terminal it asks first if most ids are unknown, or if the upload fires
a trigger.

With --by-address, the members are the users who have the addresses now. A
channel that excludes the list also skips those addresses under any other id.`,
		Example: `  usher upload do-not-contact opt-outs.csv --column user_id --dry-run
  usher upload do-not-contact complaints.txt --by-address
  usher members buyers | usher upload buyers-in-may -`,
		Args: cobra.ExactArgs(2),
		PreRunE: func(_ *cobra.Command, args []string) (err error) {
			if request.Text, err = readList(term, args[1]); err != nil {
				return usagef("%s: %w", args[1], err)
			}
			return nil
		},
	}
	f := cmd.Flags()
	f.StringVar(&request.Column, "column", "", "read FILE as CSV, with the ids in the column `NAME`")
	f.BoolVar(&request.ByAddress, "by-address", false, "FILE has e-mail addresses or phone numbers; see 'usher find'")
	f.StringVar(&request.Entity, "entity", "", "`NAME` of the entity whose ids FILE has (default: unchanged, or users)")
	f.BoolVar(&request.DryRun, "dry-run", false, "only check the file and count")
	f.BoolVar(&term.yes, "yes", false, "do not ask at a terminal")
	f.BoolVar(&term.asJSON, "json", false, "print the result as a JSON object")
	return controlCommand(term, cmd, func(ctx context.Context, svc *control.Service, args []string) error {
		return upload(ctx, term, svc, membership.AudienceKey(args[0]), &request)
	})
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

func upload(ctx context.Context, term *terminal, svc *control.Service, key membership.AudienceKey, request *lists.Request) error {
	trial := *request
	trial.DryRun = true
	r, err := lists.Upload(ctx, svc, cliActor(), key, &trial)
	if err != nil {
		return err
	}
	for _, row := range r.BadRows {
		term.say("row %d, %q, is left out: %s", row.Row, row.Value, row.Problem)
	}
	warnings := "warning: " + strings.Join(r.Warnings, "\nwarning: ")
	if !request.DryRun && (r.MostlyUnknown() || len(r.Triggers) > 0) {
		err = confirmAtTerminal(ctx, term, strings.TrimPrefix(warnings, "warning: "))
	} else if len(r.Warnings) > 0 {
		term.say("%s", warnings)
	}
	if err == nil && !request.DryRun {
		r, err = lists.Upload(ctx, svc, cliActor(), key, request)
	}
	if err != nil {
		return err
	}
	if term.asJSON {
		return term.object(r)
	}
	term.print("%s: %d added, %d removed; %s left out", count(r.IDs, "id"), r.Added, r.Removed, count(r.Bad, "row"))
	if request.ByAddress {
		term.print("addresses listed: %d", r.Addresses)
	}
	if r.Checked > 0 {
		term.print("known %s: %d of %d checked", r.Members(), r.Known, r.Checked)
	}
	if len(r.Unknown) > 0 {
		term.print("unknown ids include %s", keyList(r.Unknown))
	}
	if request.DryRun {
		term.say("dry run: nothing was changed")
	}
	return nil
}
