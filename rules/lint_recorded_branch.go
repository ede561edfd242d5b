package rules

import (
	"slices"

	"github.com/usher-audiences/usher/rules/audience"
)

// wantBranches records the members of an any or none that are false without events, and so change nothing then.
func (s *Sightings) wantBranches(g *audience.Group) {
	if g.Kind == audience.All {
		return
	}
	var branches []*audience.Match
	for _, member := range g.Of {
		if c, ok := member.(*audience.Count); ok && effectOfMore(c.Count) > 0 {
			branches = append(branches, &c.Match)
		}
	}
	s.branches = append(s.branches, branches)
}

// matchingSiblings returns, for each branch, the branches of its group that some event has satisfied.
func (s *Sightings) matchingSiblings() map[*audience.Match][]*audience.Match {
	seen := make(map[*audience.Match]bool)
	for _, sg := range s.matches {
		seen[sg.match] = sg.seen
	}
	siblings := make(map[*audience.Match][]*audience.Match)
	for _, group := range s.branches {
		matching := slices.DeleteFunc(slices.Clone(group), func(m *audience.Match) bool { return !seen[m] })
		for _, m := range group {
			siblings[m] = matching
		}
	}
	return siblings
}

// noteHarmless turns findings into notes where a branch only covers events that are not sent: they lack a field, or
// only another call has their name. What resembles a recorded word stays a warning.
func (sg *matchCheck) noteHarmless(found audience.Diagnostics, matching []*audience.Match) {
	if len(matching) == 0 {
		return
	}
	sameNames := func(m *audience.Match) bool { return slices.Equal(m.Names, sg.match.Names) }
	otherCall := sg.named == 0 && slices.ContainsFunc(matching, sameNames)
	for i := range found {
		d := &found[i]
		absent := func(v *valueCheck) bool { return v.of.Place == d.Place && v.found == 0 }
		noField := sg.named > 0 && slices.ContainsFunc(sg.where, absent)
		if d.Nearest == "" && (otherCall || noField) {
			d.Note = true
			d.Remedy = "another condition of its group matches; " + d.Remedy
		}
	}
}
