package generate

import (
	"slices"

	"github.com/usher-audiences/usher/rules/audience"
)

// AddNames adds event names to conditions of most audiences, and returns the next revision.
func (a *Audiences) AddNames() (revision uint64, defs []audience.Versioned) {
	a.current = slices.Clone(a.current)
	for i, v := range a.current {
		if a.chance(80) {
			changed := *v.Definition
			changed.When = a.addNames(changed.When)
			a.current[i] = a.version(&changed)
		}
	}
	return a.publish()
}

// addNames returns a condition in which some matches select more names. Those may overlap with another match.
func (a *Audiences) addNames(c audience.Condition) audience.Condition { return WithNames(c, a.widen) }

// WithNames returns a copy of a condition in which each match has the names that namesOf returns for it.
func WithNames(c audience.Condition, namesOf func(*audience.Match) []string) audience.Condition {
	all := func(of []audience.Condition) []audience.Condition {
		out := make([]audience.Condition, len(of))
		for i := range of {
			out[i] = WithNames(of[i], namesOf)
		}
		return out
	}
	renamed := func(m *audience.Match) *audience.Match {
		if m == nil {
			return nil
		}
		out := *m
		out.Names = namesOf(m)
		return &out
	}
	switch c := c.(type) {
	case *audience.Group:
		return &audience.Group{Kind: c.Kind, Of: all(c.Of)}
	case *audience.AtLeast:
		return &audience.AtLeast{N: c.N, Of: all(c.Of)}
	case *audience.Not:
		return &audience.Not{Of: WithNames(c.Of, namesOf)}
	case *audience.Held:
		return &audience.Held{Of: WithNames(c.Of, namesOf), For: c.For}
	case *audience.Count:
		changed := *c
		changed.Match, changed.Since = *renamed(&c.Match), renamed(c.Since)
		return &changed
	case *audience.Aggregate:
		changed := *c
		changed.Match, changed.Since = *renamed(&c.Match), renamed(c.Since)
		return &changed
	case *audience.Sequence:
		changed := *c
		changed.Steps = slices.Clone(c.Steps)
		for i := range changed.Steps {
			changed.Steps[i].Match = *renamed(&c.Steps[i].Match)
		}
		return &changed
	}
	return c
}

// widen returns a match's names, usually with one more name or a pattern, and sometimes none, which selects any.
func (a *Audiences) widen(m *audience.Match) []string {
	name := pick(a.Source, append(eventNames(), "Product *", "Heartbeat")...)
	if m.Call != audience.Track {
		name = pick(a.Source, pageNames()...)
	}
	switch {
	case len(m.Names) == 0 || slices.Contains(m.Names, name) || a.chance(20):
		return m.Names
	case a.chance(10):
		return nil
	}
	return append(slices.Clone(m.Names), name)
}
