package generate

import (
	"slices"

	"github.com/usher-audiences/usher/rules/audience"
)

// edit returns a condition that matches the same events, with some thresholds or windows changed.
func (a *Audiences) edit(c audience.Condition) audience.Condition {
	switch c := c.(type) {
	case *audience.Group:
		return &audience.Group{Kind: c.Kind, Of: a.edits(c.Of)}
	case *audience.AtLeast:
		return &audience.AtLeast{N: c.N, Of: a.edits(c.Of)}
	case *audience.Not:
		return &audience.Not{Of: a.edit(c.Of)}
	case *audience.Held:
		if a.chance(50) {
			return &audience.Held{Of: c.Of, For: a.duration()}
		}
		return &audience.Held{Of: a.edit(c.Of), For: c.For}
	case *audience.Changed:
		return a.editChanged(c)
	case *audience.ModelRows:
		return a.editRows(c)
	case *audience.Sequence:
		if a.long {
			changed := *c
			changed.Lasts, changed.Steps = pick(a.Source, 0, a.duration(), a.duration()), slices.Clone(c.Steps)
			if last := &changed.Steps[len(c.Steps)-1]; last.Absent && c.Within.Last == 0 && a.chance(50) {
				last.For = a.duration()
			}
			return &changed
		}
	case *audience.Count:
		changed := *c
		changed.Per = a.editPer(c.Per)
		if a.chance(50) {
			changed.Within = a.window()
		} else {
			changed.Count = a.countOperators()
		}
		return &changed
	case *audience.Aggregate:
		changed := *c
		changed.Per = a.editPer(c.Per)
		switch c.Kind {
		case audience.Distinct:
			changed.Operators = a.countOperators()
		case audience.First, audience.Last:
		default:
			changed.Operators = a.numeric()
		}
		if a.chance(50) {
			changed.Within = a.window()
		}
		return &changed
	}
	return c
}

func (a *Audiences) edits(of []audience.Condition) []audience.Condition {
	out := make([]audience.Condition, len(of))
	for i := range of {
		out[i] = a.edit(of[i])
	}
	return out
}

// Stricter returns the definitions as the tests' later evaluation version interprets them: an `any` with
// several members needs two true ones.
func Stricter(defs []audience.Versioned) []audience.Versioned {
	out := make([]audience.Versioned, len(defs))
	for i, d := range defs {
		changed := *d.Definition
		changed.When = stricter(changed.When)
		out[i] = audience.Versioned{Definition: &changed, Version: d.Version}
	}
	return out
}

func stricter(c audience.Condition) audience.Condition {
	all := func(of []audience.Condition) []audience.Condition {
		out := make([]audience.Condition, len(of))
		for i := range of {
			out[i] = stricter(of[i])
		}
		return out
	}
	switch c := c.(type) {
	case *audience.Group:
		if c.Kind == audience.Any {
			return &audience.AtLeast{Place: c.Place, N: min(2, len(c.Of)), Of: all(c.Of)}
		}
		return &audience.Group{Place: c.Place, Kind: c.Kind, Of: all(c.Of)}
	case *audience.Not:
		return &audience.Not{Place: c.Place, Of: stricter(c.Of)}
	case *audience.AtLeast:
		return &audience.AtLeast{Place: c.Place, N: c.N, Of: all(c.Of)}
	}
	return c
}
