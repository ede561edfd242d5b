package generate

import (
	"github.com/usher-audiences/usher/rules/audience"
	"github.com/usher-audiences/usher/rules/membership"
)

// changed draws a condition on the changes of a trait. Its from and to are mostly wide, so that many updates match.
func (d *generator) changed() audience.Condition {
	path := pick(d.Source, "plan", "plan", "age", "tags", "vip", "address", "address.city", "build", "newsletter")
	return &audience.Changed{Path: path, From: d.changedSide(path), To: d.changedSide(path), Within: d.duration()}
}

func (d *generator) changedSide(path string) audience.Comparison {
	if path == "address" || d.chance(55) {
		return compare(path, audience.OpExists, d.chance(80))
	}
	switch path {
	case "age":
		return d.numberComparison(path)
	case "tags":
		return d.listComparison(path)
	case "vip", "newsletter":
		return compare(path, audience.OpEq, d.chance(50))
	case "build":
		return d.versionComparison()
	}
	return d.textComparison(path)
}

// editChanged changes the window, which keeps the condition's state, or seldom its to, which does not.
func (a *Audiences) editChanged(c *audience.Changed) audience.Condition {
	edited := *c
	if a.chance(80) {
		edited.Within = a.duration()
	} else {
		edited.To = a.changedSide(c.Path)
	}
	return &edited
}

// WithFirstTraits sends the entities more trait updates, and adds audiences that show whether their first is a change.
func (e *Entities) WithFirstTraits(on bool) *Entities {
	e.firstTraits, e.direct.ManyTraits = on, on
	return e
}

// firstValues returns an audience of the keys that have just got one of the usual traits.
func (s *scope) firstValues() audience.Versioned {
	when := &audience.Group{Kind: audience.Any}
	for _, path := range []string{"plan", "age", "tags", "vip", "address.city"} {
		when.Of = append(when.Of, &audience.Changed{
			Path: path, From: compare(path, audience.OpExists, false), To: compare(path, audience.OpExists, true), Within: minute,
		})
	}
	return audience.Versioned{Version: 1, Definition: &audience.Definition{Audience: membership.AudienceKey(s.Name + "-first"), When: when}}
}
