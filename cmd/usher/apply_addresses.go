package main

import (
	"context"
	"fmt"
	"slices"

	"github.com/usher-audiences/usher/cluster/recorded"
	"github.com/usher-audiences/usher/internal/control"
	presets "github.com/usher-audiences/usher/internal/destination/catalog"
)

// reviewDestinations warns of destinations that disagree with their audiences, and says how
// many members lack an address. Its failure does not prevent the change.
func (r *applyReview) reviewDestinations(ctx context.Context, plan *control.Plan) {
	review, err := r.svc.Review(ctx, r.documents.parsed, plan)
	if err != nil {
		r.term.say("cannot compare the destinations with their audiences: %v", err)
		return
	}
	sayWarnings(r.term, review.Warnings)
	changed, changes := changedAudiences(&plan.Definitions), plan.Changes()
	addresses := slices.DeleteFunc(review.Addresses, func(a control.Address) bool {
		return !a.Required || !slices.Contains(changed, a.Audience) &&
			!slices.ContainsFunc(changes, func(item control.Item) bool { return item.Kind == presets.Kind && item.Name == a.Destination })
	})
	if !r.flags.count || len(addresses) == 0 || plan.Definitions.Revision == 0 {
		return
	}
	// A preview counts empty fields only in the audiences that it is given.
	drafts, forecast := *r.documents, r.forecast
	for _, a := range addresses {
		if d := review.Definitions[a.Audience]; !slices.Contains(drafts.definitions, d) {
			drafts.definitions, forecast = append(slices.Clip(drafts.definitions), d), nil
		}
	}
	if forecast == nil {
		if forecast, err = previewImpact(ctx, r.term, r.conn, &drafts, r.flags.prune); err != nil {
			r.term.say("cannot count the members without an address: %v", err)
			return
		}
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
