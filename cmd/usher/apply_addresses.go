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

// reviewDestinations warns of destinations that disagree with their audiences, and says how many members lack an
// address or get an announcement. It returns the reasons to ask. Its failure does not prevent the change.
func (r *applyReview) reviewDestinations(ctx context.Context, plan *admin.Plan) (concerns []string) {
	if plan.FitError != "" {
		r.term.say("cannot compare the destinations with their audiences: %s", plan.FitError)
		return nil
	}
	sayPlanWarnings(r.term, plan.FitWarnings)
	if r.forecast != nil {
		r.saySkipped(plan.Triggers)
	}
	var counted *recorded.Forecast
	hasAddresses := len(plan.Addresses) > 0 && plan.Revision > 0
	if r.flags.count && (hasAddresses || len(plan.Announcements) > 0) {
		if forecast, err := r.previewAddressed(ctx, plan); err != nil {
			r.term.say("cannot count the recipients: %v", err)
		} else {
			counted = forecast
			r.sayMissingAddresses(plan.Addresses, forecast)
		}
	}
	return reviewAnnouncements(r.term, plan.Announcements, counted)
}

func (r *applyReview) saySkipped(triggers []control.Trigger) {
	for _, t := range triggers {
		if m := r.forecast.Moves(t.Audience); m.Enter+m.Return > 0 {
			r.term.say("warning: the trigger %s will skip the %d who enter %s with this change, including any who enter only after a wait",
				t.Destination, m.Enter+m.Return, t.Audience)
		}
	}
}

func (r *applyReview) sayMissingAddresses(addresses []control.Address, forecast *recorded.Forecast) {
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

// previewAddressed returns a preview that covers the audiences of the plan's addresses and announcements. A preview
// counts empty fields and recipients only in the audiences that it is given.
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
