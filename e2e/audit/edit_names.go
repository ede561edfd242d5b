package audit

import (
	"slices"
	"strings"

	"github.com/usher-audiences/usher/rules/audience"
)

// anyNames returns a copy of a leaf condition whose matches select every name.
func anyNames(c audience.Condition) audience.Condition {
	switch c := c.(type) {
	case *audience.Count:
		out := *c
		out.Match, out.Since = *anyName(&c.Match), anyName(c.Since)
		return &out
	case *audience.Aggregate:
		out := *c
		out.Match, out.Since = *anyName(&c.Match), anyName(c.Since)
		return &out
	case *audience.Sequence:
		out := *c
		out.Steps = nil
		for _, s := range c.Steps {
			s.Match = *anyName(&s.Match)
			out.Steps = append(out.Steps, s)
		}
		return &out
	}
	return c
}

func anyName(m *audience.Match) *audience.Match {
	if m == nil {
		return nil
	}
	return &audience.Match{Call: m.Call, Where: m.Where, CEL: m.CEL}
}

// sampleNames returns one event name for each way in which some matches can select it or not.
func sampleNames(matches ...*audience.Match) []string {
	const other = "\x00" // no definition has it
	samples := []string{other}
	for _, m := range matches {
		for _, name := range m.Names {
			if prefix, isPattern := strings.CutSuffix(name, "*"); isPattern {
				name = prefix + other
			}
			samples = append(samples, name)
		}
	}
	return samples
}

// includesNames reports whether a match selects every name that another does.
func includesNames(m, other *audience.Match) bool {
	return !slices.ContainsFunc(sampleNames(m, other), func(name string) bool { return named(name, other.Names) && !named(name, m.Names) })
}

// onlyAddsNames reports whether an event that an old condition selects has the same roles in a new one with as many
// matches. It compares only calls and names.
func onlyAddsNames(c, old audience.Condition) bool {
	now, before := matchesOf(c), matchesOf(old)
	for _, name := range sampleNames(slices.Concat(now, before)...) {
		for i := range now {
			selectedBefore := slices.ContainsFunc(before, func(m *audience.Match) bool { return m.Call == now[i].Call && named(name, m.Names) })
			if selectedBefore && named(name, now[i].Names) != named(name, before[i].Names) {
				return false
			}
		}
	}
	return true
}

// widestTotals returns the totals of before from which a new one may inherit, out of those whose names it includes.
// They have the same names, which no other's include.
func (f *ruleSet) widestTotals(before *ruleSet, ids []string) []string {
	matchOf := func(id string) *audience.Match { return matchesOf(before.distinct[id])[0] }
	widest := slices.DeleteFunc(slices.Clone(ids), func(id string) bool {
		return slices.ContainsFunc(ids, func(other string) bool {
			return !includesNames(matchOf(id), matchOf(other)) && includesNames(matchOf(other), matchOf(id))
		})
	})
	if removed := slices.DeleteFunc(slices.Clone(widest), func(id string) bool { return f.distinct[id] != nil }); len(removed) > 0 {
		widest = removed
	}
	namesOf := func(id string) []string { return canonicalNames(matchOf(id).Names) }
	first := slices.MinFunc(widest, func(a, b string) int { return slices.Compare(namesOf(a), namesOf(b)) })
	return slices.DeleteFunc(ids, func(id string) bool { return !slices.Equal(namesOf(id), namesOf(first)) })
}

// heldEdit compares the inner conditions of an old and a new held condition.
type heldEdit struct {
	before, after *ruleSet
	// doubtful are the identities of the new conditions whose added names could have made it false.
	doubtful []string
}

// onlyAddsNames reports whether a condition differs from an old one only by more event names. helps is the result
// that makes the whole inner condition true.
func (h *heldEdit) onlyAddsNames(c, old audience.Condition, helps bool) bool {
	if canonical(c) == canonical(old) {
		return true
	}
	if len(matchesOf(c)) > 0 {
		return h.leafAddsNames(c, old, helps)
	}
	members, oldMembers := membersOf(c), membersOf(old)
	if len(members) == 0 || len(members) != len(oldMembers) || operatorOf(c) != operatorOf(old) {
		return false
	}
	_, negates := c.(*audience.Not)
	if g, is := c.(*audience.Group); is {
		negates = g.Kind == audience.None
	}
	for i := range members {
		if !h.onlyAddsNames(members[i], oldMembers[i], helps != negates) {
			return false
		}
	}
	return true
}

// operatorOf describes how a condition combines its members.
func operatorOf(c audience.Condition) string {
	switch c := c.(type) {
	case *audience.Group:
		return text("group", c.Kind)
	case *audience.AtLeast:
		return text("at_least", c.N)
	case *audience.Held:
		return text("held", c.For)
	}
	return "not"
}

func (h *heldEdit) leafAddsNames(c, old audience.Condition, helps bool) bool {
	if canonical(anyNames(c)) != canonical(anyNames(old)) || !onlyAddsNames(c, old) {
		return false
	}
	if count, is := c.(*audience.Count); is && count.Per == nil && turnsOnceTo(count, helps) {
		if count.Since == nil || includesNames(old.(*audience.Count).Since, count.Since) {
			return true
		}
	}
	id := h.after.identity[c]
	h.doubtful = append(h.doubtful, id)
	return h.before.distinct[id] == nil
}

// turnsOnceTo reports whether a growing count changes its result exactly once, and to the given one.
func turnsOnceTo(c *audience.Count, result bool) bool {
	truth := func(n int) bool { return holds(float64(n), &audience.Comparison{Operators: c.Count}, 0) }
	turns := 0
	for n := range saturation(c.Count) {
		if truth(n) != truth(n+1) {
			turns++
		}
	}
	return turns == 1 && truth(0) != result
}
