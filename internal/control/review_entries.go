package control

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/usher-audiences/usher/rules/audience"
	"github.com/usher-audiences/usher/rules/membership"
)

// The entries that max_entries counts belong to the audience's key, and end with it. So a renamed or recreated audience
// admits everybody again.

// lostEntriesWarnings warns of the audiences with max_entries that take the place of another one.
func (s *Service) lostEntriesWarnings(ctx context.Context, plan *Plan) (audience.Diagnostics, error) {
	added := slices.DeleteFunc(slices.Clone(plan.Documents.Definitions), func(d *audience.Definition) bool {
		return !limitsEntries(d) || versionIn(plan.Definitions.Added, d.Audience) == 0
	})
	moves := plan.movedResources()
	if len(added)+len(moves) == 0 {
		return nil, nil
	}
	_, stored, err := s.conn.Definitions().Revision(ctx, plan.Definitions.Revision)
	if err != nil {
		return nil, err
	}
	before, after := byKey(stored), byKey(slices.Concat(stored, plan.Documents.Definitions))
	var found audience.Diagnostics
	for _, m := range moves {
		if old, next := before[m.from], after[m.to]; limitsEntries(old) && limitsEntries(next) {
			found = append(found, lostEntries(plan.Documents.resource(m.ref.Kind, m.ref.Name).Place, old, next))
			added = slices.DeleteFunc(added, func(d *audience.Definition) bool { return d == next })
		}
	}
	if len(added) == 0 {
		return found, nil
	}
	deleted, err := s.deletedLimits(ctx, plan, before)
	for _, next := range added {
		if old := predecessorOf(next, deleted); old != nil {
			found = append(found, lostEntries(next.Place, old, next))
		}
	}
	return found, err
}

// limitsEntries reports whether a definition, which may be nil, is a published audience with max_entries.
func limitsEntries(d *audience.Definition) bool {
	return d != nil && d.IsAudience() && d.MaxEntries != nil && d.Status != audience.Shadow
}

// resourceMove is an edit that gives a resource another audience in place of its only one.
type resourceMove struct {
	ref      Ref
	from, to membership.AudienceKey
}

func (p *Plan) movedResources() (moves []resourceMove) {
	for _, w := range p.writes {
		if w.item.Change != Changed || len(w.before.Audiences) != 1 || len(w.next.Audiences) != 1 {
			continue
		}
		if from, to := w.before.Audiences[0], w.next.Audiences[0]; from != to {
			moves = append(moves, resourceMove{ref: w.item.Ref(), from: from, to: to})
		}
	}
	return moves
}

// deletedLimits returns the audiences that a plan or a recent revision deletes, and whose max_entries could still block an entry.
func (s *Service) deletedLimits(ctx context.Context, plan *Plan, stored Definitions) ([]*audience.Definition, error) {
	var deleted []*audience.Definition
	for _, e := range plan.Definitions.Removed {
		if d := stored[e.Key]; limitsEntries(d) {
			deleted = append(deleted, d)
		}
	}
	earlier, err := s.conn.Definitions().RecentDeletions(ctx, plan.Definitions.Revision)
	for _, d := range earlier {
		if limitsEntries(d.Definition) && countsAfter(d.Definition.MaxEntries, s.conn.Now().Sub(d.At)) {
			deleted = append(deleted, d.Definition)
		}
	}
	return deleted, err
}

// countsAfter reports whether a limit may still count an entry of some age.
func countsAfter(limit *audience.MaxEntries, age time.Duration) bool {
	switch limit.Per {
	case audience.PerLifetime:
		return true
	case audience.PerWindow:
		return age.Milliseconds() < int64(limit.Within)
	}
	return age < 24*time.Hour
}

// predecessorOf returns the deleted audience that had a new one's key, or else its rule, or nil.
func predecessorOf(next *audience.Definition, deleted []*audience.Definition) *audience.Definition {
	var sameRule *audience.Definition
	rule := audience.CanonicalCondition(next.When)
	for _, old := range deleted {
		if old.Scope != next.Scope {
			continue
		}
		if old.Audience == next.Audience {
			return old
		}
		if sameRule == nil && audience.CanonicalCondition(old.When) == rule {
			sameRule = old
		}
	}
	return sameRule
}

func lostEntries(at audience.Place, old, next *audience.Definition) audience.Diagnostic {
	const effect = "users who reached its limit can enter, and be messaged, again"
	if old.Audience == next.Audience {
		return audience.Diagnostic{
			Place:   at,
			Message: fmt.Sprintf("max_entries of %s does not count the entries of the deleted audience with that key: %s", next.Audience, effect),
			Remedy:  "exclude those who have had the message, for example with a list; status: paused stops an audience and keeps its entries",
		}
	}
	return audience.Diagnostic{
		Place:   at,
		Message: fmt.Sprintf("max_entries of %s does not count the entries of %s: %s", next.Audience, old.Audience, effect),
		Remedy:  "to rename an audience, keep its key and change name:; otherwise exclude those who have had the message, for example with a list",
	}
}
