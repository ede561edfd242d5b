package generate

import (
	"slices"

	"github.com/usher-audiences/usher/rules/audience"
	"github.com/usher-audiences/usher/rules/membership"
)

// Measurements gives most audiences of each revision a holdout or a goal, and edits some.
type Measurements struct {
	generator
	settings map[membership.AudienceKey]measured
}

type measured struct {
	holdout *audience.Holdout
	goal    *audience.Goal
}

// Measurements returns a set that is still empty. Start is as for [Source.Audiences].
func (s *Source) Measurements(start int64) *Measurements {
	return &Measurements{generator{Source: s, language: Whole, start: start}, make(map[membership.AudienceKey]measured)}
}

// Extend returns a revision with holdouts and goals.
func (m *Measurements) Extend(defs []audience.Versioned) []audience.Versioned {
	out := slices.Clone(defs)
	for i, v := range out {
		if v.Attribute() != "" {
			continue
		}
		settings, known := m.settings[v.Audience]
		if !known || m.chance(15) {
			settings = m.draw()
			m.settings[v.Audience] = settings
		}
		d := *v.Definition
		d.Holdout, d.Goal = settings.holdout, settings.goal
		out[i].Definition = &d
	}
	return out
}

func (m *Measurements) draw() (settings measured) {
	if m.chance(70) {
		settings.holdout = &audience.Holdout{Percent: pick(m.Source, 10, 33.33, 50, 50), Salt: pick(m.Source, "", "", "again"), NewEntriesOnly: m.chance(40)}
	}
	if m.chance(70) {
		settings.goal = &audience.Goal{Match: m.match(), Within: m.duration(), Sum: pick(m.Source, "", "price", "price", "formula")}
		if m.readsModel(40) {
			settings.goal.Sum = m.idPath() + ".price"
		}
		if settings.goal.Sum == "formula" { // it fails without a price
			settings.goal.Sum, settings.goal.Formula = "", "properties.price * 0.07"
		}
	}
	return settings
}
