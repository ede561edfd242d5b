package main

import (
	"slices"
	"strings"

	"github.com/usher-audiences/usher/internal/server/admin"
	"github.com/usher-audiences/usher/rules/audience"
)

const keepCampaignsUsage = "with --prune: spare the campaigns that were launched outside these files, and what they need"

// sayLaunched names the campaigns that were launched outside the files of a pruning change.
func sayLaunched(term *terminal, plan *admin.Plan) {
	var kept []string
	for _, c := range plan.Launched {
		by := ""
		if c.By != "" {
			by = " (last changed by " + oneLine(c.By) + ")"
		}
		if c.Kept {
			kept = append(kept, c.Name+by)
			continue
		}
		term.say("warning: --prune deletes the campaign %s%s, which was launched outside these files\n"+
			"  --keep-campaigns spares it, with its audience and measurement", c.Name, by)
	}
	if len(kept) > 0 {
		term.say("note: --keep-campaigns spares %s outside these files: %s", count(len(kept), "campaign"), strings.Join(kept, ", "))
	}
}

// drafts returns the definitions of the files, and those that the plan spares.
func (r *applyReview) drafts(plan *admin.Plan) ([]*audience.Definition, error) {
	spared, err := audience.Parse("", []byte(plan.Spared))
	return slices.Concat(r.documents.parsed.Definitions, spared), err
}
