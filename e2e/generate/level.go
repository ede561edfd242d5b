package generate

import (
	"fmt"
	"time"

	"github.com/usher-audiences/usher/internal/base/level"
	"github.com/usher-audiences/usher/rules/audience"
	"github.com/usher-audiences/usher/rules/membership"
)

// AcrossLevels makes the source draw for a run that begins at an older release's level: mostly zones that level 23
// corrects, and no word that needs a later level than the first.
func (s *Source) AcrossLevels(first level.Level) *Source {
	s.acrossLevels = true
	s.firstLevel = first
	return s
}

// correctedZones has a clock that level 23 moves forward in January 2027, one that it moves back, and one that it leaves.
func correctedZones() []string {
	return []string{"America/Vancouver", "Africa/Casablanca", "Europe/Paris"}
}

// Corrected draws definitions whose results depend on the level. Start is as for [Source.Audiences].
func (s *Source) Corrected(start int64) []audience.Versioned {
	d := s.Audiences(Whole, start)
	defs := s.constantDates(start)
	for i := range 3 {
		var when audience.Condition = d.someHours()
		if d.chance(25) {
			when = &audience.Trait{Comparison: d.calendarComparison("born", true)}
		}
		if d.chance(50) {
			when = &audience.Group{Kind: audience.All, Of: []audience.Condition{when, d.count()}}
		}
		reminder := &audience.Definition{Audience: membership.AudienceKey(fmt.Sprint("zoned-", i)), When: when}
		mail := &audience.Definition{
			Audience: reminder.Audience + "-mail", When: &audience.Membership{Audience: reminder.Audience}, Follow: d.chance(50),
		}
		d.lifecycle(pick(s, reminder, mail))
		defs = append(defs, reminder, mail)
	}
	out := make([]audience.Versioned, len(defs))
	for i := range defs {
		out[i] = audience.Versioned{Definition: defs[i], Version: 1}
	}
	return out
}

// someHours draws about half of the hours, so that a correction often crosses an opening or a closing hour.
func (d *generator) someHours() *audience.TimeOfDay {
	hours := []any{0.0}
	for h := 1; h < 24; h++ {
		if d.chance(50) {
			hours = append(hours, float64(h))
		}
	}
	zone := d.timeZone()
	return &audience.TimeOfDay{Hour: []audience.Operator{{Op: audience.OpIn, Operand: hours}}, Zone: zone.Name, ZoneTrait: zone.Trait}
}

// constantDates draws an attribute without a source, which is a date soon after start, and an audience that compares it.
func (s *Source) constantDates(start int64) []*audience.Definition {
	const name = "sale_date"
	date := time.UnixMilli(start + int64(s.IntN(int(6*hour)))).UTC().Format(time.RFC3339)
	op := pick(s, audience.OpWithinNext, audience.OpWithinLast, audience.OpMoreThanAgo)
	var when audience.Condition = &audience.AttributeRef{Comparison: compare(name, op, pick(s, 10*minute, hour, 24*hour))}
	if s.chance(25) {
		when = &audience.Not{Of: when}
	}
	return []*audience.Definition{
		{Audience: audience.AttributeKey(name), When: &audience.Value{Formula: "'" + date + "'"}},
		{Audience: "sale-due", When: when, HoldFor: pick(s, 0, 0, 10*minute)},
	}
}
