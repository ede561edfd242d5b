package main

import (
	"context"
	"fmt"
	"maps"
	"slices"

	"github.com/spf13/cobra"

	"github.com/usher-audiences/usher/internal/bulk/suppress"
	"github.com/usher-audiences/usher/internal/control"
)

func newSuppress(term *terminal) *cobra.Command {
	var request suppress.Request
	var path string
	cmd := &cobra.Command{
		Use:   "suppress [ADDRESS...]",
		Short: "Stop messages to e-mail addresses or phone numbers",
		Long: `Block each ADDRESS on every channel, as after a bounce or a complaint. With
--consent, record an opt-out instead: it stops the channels with that consent,
except for an id that grants it again later.

Both hold for every id that has the address, now or later, from the moment the
command returns. 'usher find' shows what is recorded. Destinations without a
channel are not affected.

Bad rows are named and left out, and the exit code is then 1. The others are
stored, except with --clear.

If you load a vendor's opt-outs repeatedly, give their times, so that those who
have subscribed again since stay subscribed.`,
		Example: `  usher suppress ann@example.com
  usher suppress --consent newsletter --file unsubscribes.csv \
    --column email --time-column created
  usher suppress ann@example.com --clear`,
		Args: cobra.ArbitraryArgs,
		PreRunE: func(cmd *cobra.Command, args []string) (err error) {
			request.Addresses = args
			switch {
			case cmd.Flags().Changed("consent") && request.Consent == "":
				return usagef("--consent is empty: name a consent, or leave the flag out for a block")
			case path == "" && request.Column != "":
				return usagef("--column needs --file FILE")
			case path == "" && len(args) == 0:
				return usagef("name at least one ADDRESS, or give --file FILE")
			case path == "":
				return nil
			}
			if request.Text, err = readList(term, path); err != nil {
				return usagef("%s: %w", path, err)
			}
			return nil
		},
	}
	f := cmd.Flags()
	f.StringVar(&path, "file", "", "read up to 100,000 addresses from `FILE`, one per line; - is standard input")
	f.StringVar(&request.Column, "column", "", "read FILE as CSV, with the addresses in the column `NAME`")
	f.StringVar(&request.Consent, "consent", "", "opt out of the declared consent `NAME` (default: block every channel)")
	f.StringVar(&request.At, "at", "", "`TIME` of the opt-outs, in RFC 3339 or Unix time (default: now)")
	f.StringVar(&request.TimeColumn, "time-column", "", "read the time of each opt-out from the column `NAME`")
	f.BoolVar(&request.Clear, "clear", false, "lift the block, or with --consent that opt-out")
	f.BoolVar(&request.DryRun, "dry-run", false, "only check and count the addresses")
	f.BoolVar(&term.asJSON, "json", false, "print the result as a JSON object")
	return controlCommand(term, cmd, func(ctx context.Context, svc *control.Service, _ []string) error {
		result, err := suppress.Apply(ctx, svc, cliActor(), &request)
		if err != nil {
			return err
		}
		if err := printSuppressed(term, &request, result); err != nil || result.Bad == 0 {
			return err
		}
		return fmt.Errorf("%s left out: correct the list, and repeat the command", count(result.Bad, "row"))
	})
}

func printSuppressed(term *terminal, r *suppress.Request, result *suppress.Result) error {
	if term.asJSON {
		return term.object(struct {
			*suppress.Result
			Bad     int               `json:"bad,omitempty"`
			BadRows []suppress.BadRow `json:"badRows,omitempty"`
		}{result, result.Bad, result.BadRows})
	}
	for _, row := range result.BadRows {
		term.say("%s: %s", row.Place, oneLine(row.Problem))
	}
	for _, warning := range result.Warnings {
		term.say("warning: %s", oneLine(warning))
	}
	switch {
	case r.DryRun:
		term.print("valid addresses: %d", result.Addresses)
		term.say("dry run: nothing was changed")
	case r.Clear && r.Consent != "":
		term.print("addresses whose opt-out of %s is lifted: %d; an id that has opted out itself must still grant it again", r.Consent, result.Addresses)
	case r.Clear:
		term.print("addresses unblocked: %d; their opt-outs and lists stay", result.Addresses)
	case r.Consent != "":
		term.print("addresses opted out of %s: %d", r.Consent, result.Addresses)
	default:
		term.print("addresses blocked on every channel: %d", result.Addresses)
	}
	return nil
}

// sayRecord describes an address's record on standard error, because scripts read the keys that find prints.
func sayRecord(term *terminal, text string, r *suppress.Record) {
	if !r.BlockedAt.IsZero() {
		term.say("%s is blocked on every channel since %s", text, instant(r.BlockedAt.UnixMilli()))
	}
	for _, consent := range slices.Sorted(maps.Keys(r.OptOuts)) {
		term.say("%s opted out of %s at %s", text, oneLine(consent), instant(r.OptOuts[consent].UnixMilli()))
	}
	for _, list := range r.Lists {
		term.say("%s is on the list %s", text, list)
	}
	for _, channel := range slices.Sorted(maps.Keys(r.Messages)) {
		term.say("%s has had %s within the limit of channel %s", text, count(r.Messages[channel], "message"), channel)
	}
}
