package rules

import (
	"cmp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/usher-audiences/usher/internal/base/level"
	"github.com/usher-audiences/usher/internal/base/wallclock"
	"github.com/usher-audiences/usher/rules/audience"
	"github.com/usher-audiences/usher/rules/membership"
)

// The extreme offsets of any zone from UTC, in milliseconds.
const (
	zoneBehindMax = 12 * 60 * 60 * 1000
	zoneAheadMax  = 14 * 60 * 60 * 1000
)

// zoneRule is a compiled tz: a fixed zone, or the one that a trait names.
type zoneRule struct {
	trait    *traitLeaf // nil for a fixed zone; only its path is used
	fallback *time.Location
}

// newZoneRule compiles a tz at the newest level: see [compiler.setZones]. The parser has refused unknown names.
func newZoneRule(z audience.TimeZone) *zoneRule {
	rule := &zoneRule{fallback: cmp.Or(new(audience.Zones).Find(z.Name), time.UTC)}
	if z.Trait != "" {
		rule.trait = newTraitLeaf(z.Trait, nil)
	}
	return rule
}

// setZones gives rules the zones of the rule set's level. It ignores those that are nil.
func (c *compiler) setZones(at audience.Place, zones ...*zoneRule) {
	for _, z := range zones {
		if z != nil {
			z.fallback = c.zoneAtLevel(at, z.fallback)
		}
	}
}

// zoneAtLevel returns a zone as the rule set's level has it, and refuses one that is newer.
func (c *compiler) zoneAtLevel(at audience.Place, newest *time.Location) *time.Location {
	zone := c.zones.Find(newest.String())
	if zone == nil {
		c.refuse(at, "%v", c.rs.level.Refuse(level.Level.HasCurrentZones, "the time zone "+newest.String()))
		return time.UTC
	}
	return zone
}

// location returns the current user's zone.
func (z *zoneRule) location(e *Evaluator) *time.Location {
	if z.trait == nil {
		return z.fallback
	}
	v := z.trait.value(e.state.Traits)
	return cmp.Or(v.zone(&e.zones), z.fallback)
}

// zone returns the zone that a value names, or nil.
func (v *value) zone(zones *audience.Zones) *time.Location {
	if v.kind != textValue {
		return nil
	}
	return zones.Find(v.text)
}

// unknownZone returns a message if a trait that should name a zone of the leaf holds something else.
func (e *Evaluator) unknownZone(l leaf) string {
	for _, trait := range zoneTraits(l) {
		if text := e.unknownZoneIn(trait); text != "" {
			return text
		}
	}
	return ""
}

// unknownZoneIn is unknownZone for one trait.
func (e *Evaluator) unknownZoneIn(trait *traitLeaf) string {
	if v := trait.value(e.state.Traits); v.kind != missingValue && v.zone(&e.zones) == nil {
		return "the trait " + trait.path + " is not an IANA time zone"
	}
	return ""
}

// zoneTraits returns the traits that name the zones of a leaf.
func zoneTraits(l leaf) []*traitLeaf {
	zoned, ok := l.(zonedLeaf)
	if !ok {
		return nil
	}
	var traits []*traitLeaf
	for _, z := range zoned.zoneRules() {
		if z != nil && z.trait != nil {
			traits = append(traits, z.trait)
		}
	}
	return traits
}

// startOfDay returns the first instant at which the local date is the given one or later.
// Months and days out of range are normalized.
func startOfDay(year int, month time.Month, day int, zone *time.Location) int64 {
	return wallclock.First(time.Date(year, month, day, 0, 0, 0, 0, time.UTC), zone).UnixMilli()
}

// periodBounds returns the first instant of the day, week or month that contains at, and
// the first instant of the next one.
func periodBounds(period audience.Period, at int64, zone *time.Location) (start, end int64) {
	t := time.UnixMilli(at).In(zone)
	year, month, day := t.Date()
	months, days := time.Month(0), 1
	switch period {
	case audience.PeriodWeek:
		day, days = day-(int(t.Weekday())+6)%7, 7
	case audience.PeriodMonth:
		day = 1
		months, days = 1, 0
	}
	start, end = startOfDay(year, month, day, zone), startOfDay(year, month+months, day+days, zone)
	if end <= at { // the clocks were set back across midnight
		start, end = end, startOfDay(year, month+2*months, day+2*days, zone)
	}
	return start, end
}

// zoneRules returns the zones of the comparison's relative dates.
func (c comparison) zoneRules() []*zoneRule {
	var zones []*zoneRule
	for i := range c {
		if c[i].zone != nil {
			zones = append(zones, c[i].zone)
		}
		if rows := c[i].rows; rows != nil {
			for j := range rows.fields {
				zones = append(zones, rows.fields[j].compare.zoneRules()...)
			}
		}
	}
	return zones
}

// inUserZone returns the comparison with its zones resolved from the current user's traits.
func (c comparison) inUserZone(e *Evaluator) comparison {
	if len(c.zoneRules()) == 0 {
		return c
	}
	out := slices.Clone(c)
	for i := range out {
		if p := &out[i]; p.zone != nil {
			p.zone = &zoneRule{fallback: p.zone.location(e)}
		} else if p.rows != nil {
			p.rows = p.rows.inUserZone(e)
		}
	}
	return out
}

// instantOf returns the instant of a date for a relative operator. A date without an offset
// is in the operator's zone.
func (p *predicate) instantOf(v *value) (at int64, ok bool) {
	t, ok := v.date()
	if ok && p.zone != nil && v.kind == textValue && lacksOffset(v.text) {
		t = wallclock.First(t, p.zone.fallback)
	}
	return t.UnixMilli(), ok
}

// lacksOffset reports whether a valid date is a day, or a day and a time, and no more.
func lacksOffset(date string) bool {
	return date[4] == '-' && !strings.ContainsAny(date[len(time.DateOnly):], "+-ZzU")
}

// anniversaries returns the latest anniversary of a date at or before now, firstInstant if
// it has had none, and the earliest after now. The date itself is not an anniversary.
func anniversaries(v *value, now int64, zone *time.Location) (last, next int64, ok bool) {
	born, month, day, ok := v.calendarDate()
	if !ok {
		return 0, 0, false
	}
	year := max(time.UnixMilli(now).UTC().Year(), born+1)
	last, next = firstInstant, startOfDay(year, month, day, zone) // 29 February may become 1 March
	for next <= now {
		year++
		last, next = next, startOfDay(year, month, day, zone)
	}
	for year--; last == firstInstant && year > born; year-- {
		if at := startOfDay(year, month, day, zone); at <= now {
			last = at
		} else {
			next = at
		}
	}
	return last, next, true
}

// calendarDate returns the day of a date as it is written, whatever its offset, and that of
// Unix time in UTC. A birthday is the same day in every zone.
func (v *value) calendarDate() (year int, month time.Month, day int, ok bool) {
	t, ok := v.date()
	if !ok {
		return 0, 0, 0, false
	}
	if v.kind != textValue || v.text[4] != '-' {
		year, month, day = t.UTC().Date()
		return year, month, day, true
	}
	digits := func(from, to int) int {
		n, _ := strconv.Atoi(v.text[from:to]) // date has checked them
		return n
	}
	return digits(0, 4), time.Month(digits(5, 7)), digits(8, 10), true
}

// anniversary evaluates a yearly within_last or within_next, and returns a lower bound of
// the instants at which time alone changes the result.
func (p *predicate) anniversary(v *value, now int64) (holds bool, changes int64) {
	last, next, ok := anniversaries(v, now, p.zone.fallback)
	switch {
	case !ok:
		return false, membership.Never
	case p.op == audience.OpWithinNext && next <= now+p.span:
		return true, next
	case p.op == audience.OpWithinNext:
		return false, next - p.span
	case last > now-p.span:
		return true, last + p.span
	}
	return false, next
}
