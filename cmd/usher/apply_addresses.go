package main

import (
	"context"
	"fmt"
	"slices"

	"github.com/usher-audiences/usher/cluster/recorded"
	"github.com/usher-audiences/usher/internal/control"
	"github.com/usher-audiences/usher/internal/server/admin"
	"github.com/usher-audiences/usher/rules/audience"
)

// reviewDestinations warns of destinations that disagree with their audiences, and says how
// many members lack an address. Its failure does not prevent the change.
func (r *applyReview) reviewDestinations(ctx context.Context, plan *admin.Plan) {
	if plan.FitError != "" {
		r.term.say("cannot compare the destinations with their audiences: %s", plan.FitError)
		return
	}
	sayPlanWarnings(r.term, plan.FitWarnings)
	for _, t := range plan.Triggers {
		if r.forecast != nil && r.forecast.Moves(t.Audience).Enter > 0 {
			r.term.say("warning: the trigger %s will skip the %d who enter %s with this change, even if their message was still ahead",
				t.Destination, r.forecast.Moves(t.Audience).Enter, t.Audience)
		}
	}
	addresses := plan.Addresses
	if !r.flags.count || len(addresses) == 0 || plan.Revision == 0 {
		return
	}
	forecast, err := r.previewAddressed(ctx, plan)
	if err != nil {
		r.term.say("cannot count the members without an address: %v", err)
		return
	}
	for i, a := range addresses {
		if slices.ContainsFunc(addresses[:i], func(b control.Address) bool {
			return b.Destination == a.Destination && b.Audience == a.Audience && b.Carried == a.Carried
		}) {
			continue
		}
		for _, m := range forecast.Missing {
			if m.Audience == a.Audience && m.Field == a.Carried {
				r.term.say("%s", missingAddress(a.Destination, m, forecast.Moves(a.Audience)))
			}
		}
	}
}

// previewAddressed returns a preview that covers the audiences of the plan's addresses. A preview counts empty
// fields only in the audiences that it is given.
func (r *applyReview) previewAddressed(ctx context.Context, plan *admin.Plan) (*recorded.Forecast, error) {
	if plan.Addressed == "" && r.forecast != nil {
		return r.forecast, nil
	}
	drafts := r.documents.parsed.Definitions
	if plan.Addressed != "" {
		stored, err := audience.Parse("", []byte(plan.Addressed))
		if err != nil {
			return nil, err
		}
		drafts = slices.Concat(drafts, stored)
	}
	return r.previewImpact(ctx, drafts, plan)
}

func missingAddress(destination string, m recorded.Missing, moves recorded.Moves) string {
	text := fmt.Sprintf("%s: the address data.%s is missing for %d of %s of %s", destination, m.Field, m.Members,
		count(moves.Members+moves.Enter-moves.Delayed-moves.Leave, "member"), m.Audience)
	if m.Public > 0 {
		text += fmt.Sprintf("\n  for %d, a public key set the trait: set it from a server or with a visitor token, or accept any sender with from_pages: true", m.Public)
	}
	if unset := m.Members - m.Public; unset > 0 {
		text += fmt.Sprintf("\n  for %d, no message that the field accepts has given it a value", unset)
	}
	return text
}
