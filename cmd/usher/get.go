package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"github.com/usher-audiences/usher/cluster/node"
	"github.com/usher-audiences/usher/internal/campaign/schedule"
	"github.com/usher-audiences/usher/internal/control"
	"github.com/usher-audiences/usher/internal/server/admin"
	"github.com/usher-audiences/usher/rules/membership"
)

func newGet(term *terminal) *cobra.Command {
	var flags targetFlags
	var output string
	cmd := &cobra.Command{
		Use:   "get [AUDIENCE | attribute:NAME | entity:NAME | cap:NAME | model:NAME]",
		Short: "List or show the active definitions",
		Long: `List the active audiences, or show one. The list also names audiences that have
had no entry for a day. One with a schedule has its dates, and outside them the
status scheduled or ended. -o yaml and -o json print definitions that apply can
read, with defaults written out and without comments. They include the stored
destinations and syncs; name one as destination/NAME or sync/NAME.

A model is shown with its columns, size and last load. usher inspect shows one
of its rows.`,
		Example: `  usher get
  usher get high-intent -o yaml
  usher get destination/reminder
  usher get model:product
  usher get -o yaml > backup.yaml`,
		Args: cobra.MaximumNArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			if term.asJSON {
				output = "json"
			}
			if output != "" && output != admin.YAML && output != admin.JSON {
				return usagef("--output %q: expected yaml or json", output)
			}
			query := &admin.Query{Format: output, History: output == ""} // scripts name a format
			if len(args) == 1 {
				query.Name = string(definitionKey(args[0]))
			}
			if query.Name != "" && query.Format == "" {
				query.Format = admin.YAML
			}
			return flags.withInstallation(cmd.Context(), term, func(in admin.Installation) error { return get(cmd.Context(), term, in, query) })
		},
	}
	flags.addTargetFlags(cmd)
	cmd.Flags().StringVarP(&output, "output", "o", "", "yaml or json (default: a table, or yaml for one audience)")
	cmd.Flags().BoolVar(&term.asJSON, "json", false, "same as -o json: one definition per line")
	return cmd
}

func get(ctx context.Context, term *terminal, in admin.Installation, query *admin.Query) error {
	listing, err := in.List(ctx, query)
	if control.CodeOf(err) == control.CodeNotFound && !strings.Contains(query.Name, "/") {
		return &remedyError{errors.New(oneLine(err.Error())), "`usher get` lists the audiences"}
	}
	if err != nil {
		return err
	}
	if query.Format == "" {
		printTable(ctx, term, in, listing)
	} else if err := printDocuments(term, listing.Documents, query.Format); err != nil {
		return err
	}
	if query.Name != "" && len(listing.Documents) == 1 && listing.Documents[0].Model != nil {
		sayModel(term, listing.Documents[0].Model)
	}
	sayMissedStart(term, listing)
	sayHistoryUnknown(term, listing.HistoryError)
	if query.Name == "" {
		sayGapsBriefly(term, listing.Incomplete)
	} else {
		sayGaps(term, listing.Incomplete)
	}
	return nil
}

func printDocuments(term *terminal, documents []admin.Document, format string) (err error) {
	for i := 0; i < len(documents) && err == nil; i++ {
		if format == admin.JSON {
			_, err = fmt.Fprintln(term.data(), documents[i].Text)
			continue
		}
		if i > 0 {
			term.print("---")
		}
		_, err = io.WriteString(term.out, documents[i].Text)
	}
	return err
}

func printTable(ctx context.Context, term *terminal, in admin.Installation, listing *admin.Listing) {
	counts, err := in.Counts(ctx)
	if err != nil { // the definitions can be listed without a node
		term.say("member counts are unavailable: %v", err)
		counts = &node.AllCounts{}
	}
	kinds := map[string]int{}
	for i := range listing.Documents {
		kinds[listing.Documents[i].Kind]++
	}
	term.say("revision %d, %s", listing.Revision, formatKinds(kinds))
	if len(listing.Documents) == 0 {
		return
	}
	term.print("%-*s %-8s %-8s %8s  %s", audienceWidth, "AUDIENCE", "VERSION", "STATUS", "MEMBERS", "NAME")
	for _, d := range listing.Documents {
		members := "-"
		if c, known := counts.Audiences[membership.AudienceKey(d.Key)]; known && d.Status != admin.Shadow { // a shadow audience's members are not published
			members = strconv.Itoa(c.Members)
		}
		status, name := d.Status, d.Name
		if status == admin.Active && !d.Schedule.Is(schedule.Running) {
			status = d.Schedule.State
		}
		if d.Schedule != nil {
			name = strings.TrimSpace(name + " (" + d.Schedule.Text() + ")")
		}
		term.print("%-*s %-8d %-9s %7s  %s", audienceWidth, d.Key, d.Version, status, members, name)
	}
	printModels(term, modelsOf(listing))
	if sizes, err := in.Sizes(ctx); err == nil {
		printQuiet(term, listing.Documents, sizes.Quiet)
	}
}

// printQuiet names the audiences that once had entries, but have had none for a day.
func printQuiet(term *terminal, documents []admin.Document, quiet map[membership.AudienceKey]int64) {
	for _, d := range documents {
		if at, is := quiet[membership.AudienceKey(d.Key)]; is && d.Status == admin.Active && d.Schedule.Is(schedule.Running) {
			term.say("no user has entered %s since %s", d.Key, instant(at))
		}
	}
}
