package main

import (
	"fmt"
	"slices"

	"github.com/usher-audiences/usher/cluster/recorded"
	"github.com/usher-audiences/usher/internal/server/admin"
	"github.com/usher-audiences/usher/rules/membership"
)

// reviewDiscards reports the history that a plan discards, with the users that the preview has counted. It returns
// the reasons to ask for confirmation. There are none in a script.
func (r *applyReview) reviewDiscards(plan *admin.Plan) (concerns []string) {
	var losing []membership.AudienceKey
	for _, d := range plan.DiscardsHistory {
		extent, affects := discardExtent(r.forecast, d.ID)
		if !affects {
			continue
		}
		losing = append(losing, d.Key)
		if len(losing) <= gapsShown {
			r.term.say("warning: %s: %s\n  %s\n  %s", d.Key, d.Problem, extent, d.Remedy)
		}
	}
	if len(losing) > gapsShown {
		r.term.say("warning: it also discards the history of %s", count(len(losing)-gapsShown, "more condition"))
	}
	if len(losing) == 0 || !r.term.interactive() || r.term.asJSON {
		return nil
	}
	return []string{listed(slices.Compact(losing)) + " would lose history from before the retained log"}
}

// reviewDrops reports the transitions that a plan drops. It returns the reasons to ask for confirmation. There are
// none in a script.
func reviewDrops(term *terminal, plan *admin.Plan) (concerns []string) {
	var losing []membership.AudienceKey
	for _, d := range plan.Drops {
		term.say("warning: %s\n  %s", d.Problem, d.Remedy)
		losing = append(losing, membership.AudienceKey(d.Destination))
	}
	if len(losing) == 0 || !term.interactive() || term.asJSON {
		return nil
	}
	return []string{listed(losing) + " would lose transitions"}
}

// discardExtent says how many users a discarded condition affects, and returns false if an exact count has found none.
func discardExtent(f *recorded.Forecast, id string) (text string, affects bool) {
	if f == nil || f.At == 0 { // see countMembers
		return "the affected users were not counted; `usher apply --dry-run` counts them", true
	}
	d := f.Discards[id]
	if d.Users == 0 {
		return "the sample has none of the affected users; --count counts them", f.Rough
	}
	text = count(d.Users, "user")
	if f.Rough {
		text = "about " + text
	}
	affect, end := "affects", "ends"
	if d.AtMost {
		affect, end = "may affect", "may restart"
	}
	text = fmt.Sprintf("this %s %s", affect, text)
	if d.Waits > 0 {
		text += fmt.Sprintf(", and %s %s", end, count(d.Waits, "pending wait"))
	}
	return text, true
}
