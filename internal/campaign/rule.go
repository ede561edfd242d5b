package campaign

import (
	"slices"

	"github.com/usher-audiences/usher/rules"
	"github.com/usher-audiences/usher/rules/audience"
	"github.com/usher-audiences/usher/rules/membership"
)

// eventAgeMax is the age beyond which an arriving event counts as imported, and fires no trigger.
const eventAgeMax audience.Millis = 24 * 60 * 60 * 1000

// CountsUnsentEntries reports whether an entry by a launch, an edit or an import uses up an audience's max_entries.
func CountsUnsentEntries(d *audience.Definition) bool {
	return d.MaxEntries != nil && !d.MaxEntries.NewEntriesOnly
}

// FiresOnBacklog reports whether a late event can fire an audience's trigger at once, before the event that cancels
// the message has arrived. An absence runs on event time, so it may be over by then. hold_for and held are safe,
// because they run on ingestion time. all has the audiences that d may refer to.
func FiresOnBacklog(d *audience.Definition, all map[membership.AudienceKey]*audience.Definition) bool {
	seen := make(map[membership.AudienceKey]bool)
	var fires func(audience.Condition) bool
	fires = func(c audience.Condition) bool {
		switch c := c.(type) {
		case *audience.Sequence:
			last := c.Steps[len(c.Steps)-1]
			return last.Absent && last.For <= eventAgeMax
		case *audience.Group:
			return c.Kind != audience.None && slices.ContainsFunc(c.Of, fires)
		case *audience.AtLeast:
			return slices.ContainsFunc(c.Of, fires)
		case *audience.Membership:
			other := all[c.Audience]
			if other == nil || c.NotMember || seen[c.Audience] {
				return false
			}
			seen[c.Audience] = true
			return other.HoldFor == 0 && fires(other.When)
		}
		return false
	}
	return d.HoldFor == 0 && fires(d.When)
}

// UnsentChanges returns a trait that can change again while its earlier change keeps a member in an audience, or "".
// Such a change causes no entry. A rule that also negates a change of that trait ends the membership in between.
// all has the audiences that d may refer to.
func UnsentChanges(d *audience.Definition, all map[membership.AudienceKey]*audience.Definition) (path string) {
	var recurring, negatedPaths []string
	seen := make(map[membership.AudienceKey]bool)
	var visit func(c audience.Condition, negated bool)
	visit = func(c audience.Condition, negated bool) {
		switch c := c.(type) {
		case *audience.Changed:
			if negated {
				negatedPaths = append(negatedPaths, c.Path)
			} else if rules.CanRecur(c) {
				recurring = append(recurring, c.Path)
			}
		case *audience.Not:
			negated = !negated
		case *audience.Group:
			negated = negated != (c.Kind == audience.None)
		case *audience.Membership:
			if other := all[c.Audience]; other != nil && !seen[c.Audience] {
				seen[c.Audience] = true
				visit(other.When, negated != c.NotMember)
			}
		}
		for _, inner := range c.Inner() {
			visit(inner, negated)
		}
	}
	visit(d.When, false)
	for _, path := range recurring {
		if !slices.Contains(negatedPaths, path) {
			return path
		}
	}
	return ""
}

// Originals returns the audience that d follows, the one which that follows, and so on, as far as all has them.
func Originals(d *audience.Definition, all map[membership.AudienceKey]*audience.Definition) (found []*audience.Definition) {
	for {
		d = all[d.Followed()]
		if d == nil || slices.Contains(found, d) { // a file that is being checked may have a cycle
			return found
		}
		found = append(found, d)
	}
}

// InactiveOriginal returns the first of an audience's [Originals] that is paused or a shadow, or nil.
func InactiveOriginal(d *audience.Definition, all map[membership.AudienceKey]*audience.Definition) *audience.Definition {
	for _, original := range Originals(d, all) {
		if original.Status != audience.Active {
			return original
		}
	}
	return nil
}
