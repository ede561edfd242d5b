package main

import (
	"context"
	"encoding/json"
	"maps"
	"slices"

	"github.com/spf13/cobra"

	"github.com/usher-audiences/usher/cluster/recorded"
	"github.com/usher-audiences/usher/internal/control"
	"github.com/usher-audiences/usher/internal/server/admin"
	"github.com/usher-audiences/usher/rules/membership"
)

func newDiff(term *terminal) *cobra.Command {
	flags := applyFlags{dryRun: true, fields: true}
	cmd := &cobra.Command{
		Use:   "diff FILE|DIR...",
		Short: "Show what apply would change, field by field",
		Long: `Compare files with the installation, and change nothing. For each audience,
attribute, entity, cap, destination or sync that apply would add (+), change (~)
or delete (-), print the fields that differ, and how many users would enter and
exit. An unchanged audience (=) appears if other changes move its members.

Fields are compared in the form that usher get prints, so comments and layout
make no difference. The exit code is 3 if anything differs, and 0 otherwise.

With --json, each line is that of apply --json, plus fields: a list of path,
before and after. An added field has no before, and a removed one no after.`,
		Example: `  usher diff definitions/ --prune
  usher diff definitions/ --api https://usher.example.com --json`,
		Args: cobra.MinimumNArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			return planFiles(cmd.Context(), term, &flags, args, printDiff)
		},
	}
	flags.addTargetFlags(cmd)
	f := cmd.Flags()
	f.BoolVar(&flags.count, "count", true, "count entries and exits; --count=false compares only the fields")
	f.BoolVar(&flags.prune, "prune", false, "also show what apply --prune would delete")
	f.BoolVar(&flags.keepCampaigns, "keep-campaigns", false, keepCampaignsUsage)
	f.BoolVar(&term.verbose, "verbose", false, verboseUsage)
	f.BoolVar(&term.asJSON, "json", false, "print one JSON object per difference")
	return cmd
}

// diffLine is the --json form of one difference.
type diffLine struct {
	changeLine
	Fields []diffField `json:"fields"`
}

type diffField struct {
	Path   string          `json:"path"`
	Before json.RawMessage `json:"before,omitempty"`
	After  json.RawMessage `json:"after,omitempty"`
}

func printDiff(_ context.Context, r *applyReview, plan *admin.Plan) error {
	fields := make(map[control.Ref][]admin.Field, len(plan.Differences))
	for _, d := range plan.Differences {
		fields[control.Ref{Kind: d.Kind, Name: d.Name}] = d.Fields
	}
	changes := plan.Changes()
	for _, item := range slices.Concat(changes, movedByOthers(plan, r.forecast)) {
		line := diffLine{newChangeLine(item, plan.Revision, r.forecast), []diffField{}}
		if !r.term.asJSON {
			moves := ""
			if line.Members != nil {
				moves = ": " + formatForecast(plan, r.forecast, membership.AudienceKey(item.Name))
			}
			r.term.print("%s %s%s", changeSign(item.Change), item.Ref(), moves)
			printChangedFields(r.term, fields[item.Ref()])
			continue
		}
		for _, f := range fields[item.Ref()] {
			line.Fields = append(line.Fields, diffField{f.Path, json.RawMessage(f.Before), json.RawMessage(f.After)})
		}
		if err := r.term.object(line); err != nil {
			return err
		}
	}
	if len(changes) == 0 {
		r.term.say("no difference from revision %d", plan.Revision)
		return nil
	}
	return &mismatchError{count(len(changes), "difference") + "; nothing was changed"}
}

// movedByOthers returns the unchanged audiences whose members the plan's other changes move.
func movedByOthers(plan *admin.Plan, forecast *recorded.Forecast) (moved []control.Item) {
	if forecast == nil {
		return nil
	}
	named := make(map[control.Ref]control.Item, len(plan.Items))
	for _, item := range plan.Items {
		named[item.Ref()] = item
	}
	for _, key := range slices.Sorted(maps.Keys(forecast.Audiences)) {
		item, isNamed := named[control.RefOf(key)]
		if !isNamed {
			item = control.Item{Kind: control.KindAudience, Name: string(key), Change: control.Unchanged}
		}
		if m := forecast.Moves(key); item.Change == control.Unchanged && m.Enter+m.Leave > 0 {
			moved = append(moved, item)
		}
	}
	return moved
}

func printChangedFields(term *terminal, fields []admin.Field) {
	for _, f := range fields {
		switch {
		case f.Before == "":
			term.print("    + %s: %s", f.Path, f.After)
		case f.After == "":
			term.print("    - %s: %s", f.Path, f.Before)
		default:
			term.print("    ~ %s: %s -> %s", f.Path, f.Before, f.After)
		}
	}
}
