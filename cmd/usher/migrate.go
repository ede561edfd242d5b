package main

import (
	"encoding/json"
	"fmt"

	"github.com/spf13/cobra"

	"github.com/usher-audiences/usher/bus/embedded"
	"github.com/usher-audiences/usher/internal/ops/migrate"
)

func newMigrate(term *terminal) *cobra.Command {
	var options migrate.Options
	cmd := &cobra.Command{
		Use:   "migrate OLD_DIR NEW_DIR",
		Short: "Convert a data directory of evaluation 1",
		Long: `Convert a data directory of evaluation 1 (commit 098f7d5) into a new one for
'usher serve --data'. Stop the old node first. OLD_DIR is only read, and NEW_DIR
must be new or empty. After a failure, nodes refuse NEW_DIR: migrate again.

Events, definitions, user state, memberships and durable consumers are kept. The
report lists rewritten definitions, everything that now evaluates differently,
and everything that could not be carried exactly. See docs/releases/0.1.0.md.`,
		Example: `  usher migrate ./usher-data ./usher-data-new`,
		Args:    cobra.ExactArgs(2),
		RunE: func(cmd *cobra.Command, args []string) error {
			options.From = args[0]
			options.To = args[1]
			options.Logger = newLogger(term, "text")
			report, err := migrate.Run(cmd.Context(), options)
			if err != nil {
				return explainMigrate(err)
			}
			if term.asJSON {
				return json.NewEncoder(term.out).Encode(report)
			}
			printMigration(term, report)
			term.say("next: run `usher serve --data %s` without --audiences, and replace your definition files with the output of `usher get -o yaml`", options.To)
			return nil
		},
	}
	cmd.Flags().BoolVar(&options.SkipUnreadable, "skip-unreadable", false, "continue past snapshots that cannot be converted; those users are rebuilt from the retained log")
	cmd.Flags().BoolVar(&term.asJSON, "json", false, "print the report as JSON")
	return cmd
}

func explainMigrate(err error) error {
	return remedies{
		{embedded.ErrInUse, "stop the node or migration that uses it"},
		{migrate.ErrSource, "give the --data directory of the old node; `usher serve` upgrades evaluation 7 and later by itself"},
		{migrate.ErrSnapshot, "--skip-unreadable continues without this user's stored state"},
		{migrate.ErrDefinition, "change or delete the audience with the old build, stop it with SIGTERM, and migrate again"},
	}.addTo(err)
}

func printMigration(term *terminal, r *migrate.Report) {
	term.print("migrated %s, %s, %s, %s and %s", count(r.Audiences, "audience"), count(r.Users, "user"),
		count(r.Messages, "log message"), count(r.Transitions, "transition"), count(r.Consumers, "durable consumer"))
	if r.Pending > 0 {
		term.print("the first node evaluates the %s above the checkpoints by today's rules, which can change more memberships than listed here", count(r.Pending, "log message"))
	}
	for _, section := range []struct {
		kind  migrate.Kind
		title string
	}{
		{migrate.Rewritten, "Rewritten to keep their meaning (your old definition files now mean something else):"},
		{migrate.Differs, "Evaluated differently from now on:"},
		{migrate.Changes, "Memberships that change at the first start:"},
		{migrate.Lost, "Not carried exactly:"},
	} {
		for _, f := range r.Findings {
			if f.Kind != section.kind {
				continue
			}
			if section.title != "" {
				term.print("")
				term.print("%s", section.title)
				section.title = ""
			}
			line := f.Message
			if f.Audience != "" {
				line = string(f.Audience) + ": " + line
			}
			if f.Users > 0 {
				line += fmt.Sprintf(" (%s, including %q)", count(f.Users, "user"), f.Examples)
			}
			term.print("  %s", oneLine(line))
		}
	}
}
