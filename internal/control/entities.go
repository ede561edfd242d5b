package control

import (
	"context"
	"fmt"
	"maps"
	"slices"

	"github.com/usher-audiences/usher/cluster/recorded"
	"github.com/usher-audiences/usher/rules/audience"
	"github.com/usher-audiences/usher/rules/membership"
)

// TakenPrefix is the prefix of a new entity that a stored key already has.
type TakenPrefix struct {
	Entity  string
	Example membership.UserKey
}

// String says what declaring the entity does to such keys.
func (t TakenPrefix) String() string {
	return fmt.Sprintf("entity %s reserves the prefix of existing users, such as %q: they would leave all audiences and keep only their traits",
		t.Entity, audience.ClipWord(string(t.Example)))
}

// findTakenPrefixes sets the plan's TakenPrefixes.
func (s *Service) findTakenPrefixes(ctx context.Context, plan *Plan) error {
	var scopes membership.Scopes // sorted, as the items are
	for _, item := range plan.Items() {
		if item.Kind == KindEntity && item.Change == Added {
			scopes = append(scopes, item.Name)
		}
	}
	if len(scopes) == 0 {
		return nil
	}
	installation, err := recorded.Of(ctx, s.conn)
	if err != nil {
		return err
	}
	found, err := installation.KeyIn(ctx, scopes)
	for _, name := range slices.Sorted(maps.Keys(found)) {
		plan.TakenPrefixes = append(plan.TakenPrefixes, TakenPrefix{name, found[name]})
	}
	return err
}

// entityPathWarnings judges the paths of the given definitions against the stored entities.
func entityPathWarnings(given []*audience.Definition, all Definitions) (found audience.Diagnostics) {
	stored := maps.Clone(all)
	for _, d := range given {
		delete(stored, d.Audience)
	}
	for _, d := range given {
		found = append(found, audience.JudgeEntityPaths(d, stored)...)
	}
	return found
}

// scopeWarnings judges the given definitions against stored entities, and stored definitions against the given
// entities.
func scopeWarnings(given []*audience.Definition, all Definitions) (found audience.Diagnostics) {
	named := byKey(given)
	for _, key := range slices.Sorted(maps.Keys(all)) {
		entity := named[audience.EntityKey(all[key].Scope)]
		if (entity == nil) == (named[key] == nil) {
			continue // neither is given, or [Documents.Warnings] has judged them
		}
		start := len(found)
		for _, w := range audience.JudgeScope(all[key], all) {
			if ref := RefOf(key); entity != nil {
				w.Place, w.Message = entity.Place, fmt.Sprintf("in %s %s: %s", ref.Kind, ref.Name, w.Message)
				w.Nearest = "" // the stored definition has not changed, so it has no typo
			}
			if !slices.Contains(found[start:], w) { // several conditions may name one event
				found = append(found, w)
			}
		}
	}
	return found
}
