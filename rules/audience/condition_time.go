package audience

import (
	"fmt"
	"slices"
	"strings"
)

// TimeOfDay is true at the given hours and weekdays, in a time zone.
type TimeOfDay struct {
	Place
	Hour     []Operator
	Weekdays []string // mon tue wed thu fri sat sun; empty is every day
	Zone     string   // IANA name; empty is UTC
	ZoneAt   Place    // where it was written
	// ZoneTrait is the path of the trait that names the user's zone, if any. Zone is then
	// the fallback.
	ZoneTrait string
}

func timeKind() kind {
	return kind{
		words:    []describedWord{{"time", "Hours (0 to 23) and weekdays in a time zone, by ingestion time."}},
		examples: []string{"{time: {hour: {gte: 9, lt: 17}, weekday: [mon, tue, wed], tz: Europe/London}}"},
		read:     readTime,
		schema:   schemaTime,
	}
}

// weekdays returns the days as time: names them, Monday first.
func weekdays() []string { return []string{"mon", "tue", "wed", "thu", "fri", "sat", "sun"} }

func readTime(p *parser, word parserField, m parserMapping) Condition {
	p.only(m, "a time condition", []string{"time"})
	c := p.timeOfDay(word.value, "time", p.zone) // the compiler checks that the zone exists
	if c == nil {
		return nil
	}
	c.Place = m.Place
	return c
}

// timeOfDay reads the mapping of hours, weekdays and a zone under key. zoneName reads a tz that is a plain name.
func (p *parser) timeOfDay(n *parserNode, key string, zoneName func(*parserNode) string) *TimeOfDay {
	inner, ok := p.mappingOf(n, key, "hour", "weekday", "tz")
	if !ok {
		return nil
	}
	c := &TimeOfDay{Place: inner.Place}
	if hour := inner.get("hour"); hour != nil {
		c.Hour = p.comparisonOf(hour, operandScope{what: "hour", value: operandHour}).Operators
	}
	if days := inner.get("weekday"); days != nil {
		c.Weekdays = p.weekdayList(days)
	}
	if inner.get("hour") == nil && inner.get("weekday") == nil {
		p.report(inner.Place, key+" has neither hour nor weekday", "give it one, such as hour: {gte: 9, lt: 17}")
	}
	if zone := inner.get("tz"); zone != nil && zone.kind == parserMap {
		z := p.timeZone(zone)
		c.ZoneTrait = z.Trait
		c.Zone = z.Name
		c.ZoneAt = zone.Place
	} else if zone != nil {
		c.Zone, c.ZoneAt = zoneName(zone), zone.Place
	}
	return c
}

func (p *parser) weekdayList(n *parserNode) []string {
	items := []*parserNode{n}
	if n.kind != parserString {
		items = p.list(n, "weekday")
	}
	var days []string
	for _, item := range items {
		word, ok := p.word(item, "weekday", weekdays()...)
		if ok && !slices.Contains(days, word) {
			days = append(days, word)
		}
	}
	return days
}

// zone reads the name of a time zone, and checks only its syntax.
func (p *parser) zone(n *parserNode) string {
	name, ok := p.str(n, "tz")
	if !ok {
		return ""
	}
	for _, part := range strings.Split(name, "/") {
		legal := part != "" && part[0] != '-' && strings.TrimLeft(part, parserNameLetters) == ""
		if !legal || name == "Local" || len(name) > KeyMax {
			p.report(n.Place, fmt.Sprintf("tz %q is not a time zone name", ClipWord(name)), "write an IANA name, such as Europe/London or UTC")
			return ""
		}
	}
	return name
}

// parserNameLetters may stand in the names of time zones and steps.
const parserNameLetters = "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789_+-"

// TimeZone returns Zone and ZoneTrait as one value.
func (c *TimeOfDay) TimeZone() TimeZone { return TimeZone{Trait: c.ZoneTrait, Name: c.Zone} }

// Label returns "time".
func (c *TimeOfDay) Label() string { return "time" }

// Needs returns the hours, the days and the zone.
func (c *TimeOfDay) Needs() string {
	var parts []string
	if len(c.Hour) > 0 {
		parts = append(parts, "hour "+operatorsText(c.Hour))
	}
	if len(c.Weekdays) > 0 {
		parts = append(parts, strings.Join(c.Weekdays, ", "))
	}
	if c.Zone != "" || c.ZoneTrait != "" {
		parts = append(parts, c.TimeZone().String())
	}
	return strings.Join(parts, " ")
}

// Inner returns nil: a time condition is a leaf.
func (c *TimeOfDay) Inner() []Condition { return nil }

// Events returns nil: a time condition reads no events.
func (c *TimeOfDay) Events() []*Match { return nil }

func (c *TimeOfDay) canonical(f canonicalForm) string {
	return canonicalObject{{"time", f.hours(c)}}.text()
}

func (f canonicalForm) hours(c *TimeOfDay) string {
	var inner canonicalObject
	if len(c.Hour) > 0 {
		inner.set("hour", f.operators(c.Hour, nil).text())
	}
	days := c.Weekdays
	if f.identity {
		days = slices.DeleteFunc(weekdays(), func(day string) bool { return !slices.Contains(c.Weekdays, day) })
		if len(days) == len(weekdays()) && len(c.Hour) > 0 {
			days = nil
		}
	}
	if len(days) > 0 {
		inner.set("weekday", canonicalArray(canonicalTexts(days)))
	}
	f.timeZone(&inner, c.TimeZone())
	return inner.text()
}

func (c *TimeOfDay) lint(l *linter) analysis {
	hours := 0
	test := l.test(&Comparison{Operators: c.Hour})
	for h := range hoursPerDay {
		if test.of(float64(h)).holds {
			hours++
		}
	}
	everyDay := len(c.Weekdays) == 0 || len(c.Weekdays) == len(weekdays())
	t := outcomes{holds: hours > 0, fails: hours < hoursPerDay || !everyDay}
	switch {
	case !t.holds:
		l.report(c.Place, "no hour matches", "hours do not wrap around midnight: for the night write any: with two time conditions")
	case !t.fails:
		l.report(c.Place, "every time matches", "remove the condition, or restrict hours or weekdays")
	}
	return analysis{t, t, t}
}

const hoursPerDay = 24

func schemaTime(word string) schema { return schemaMapping("", schema{word: schemaHours()}, word) }

func schemaHours() schema {
	m := schemaMapping("", schema{
		"hour":    schemaComparison(operandScope{value: operandHour}),
		"weekday": schemaAnyOf(schemaWord(weekdays()), schema{"type": "array", "items": schemaWord(weekdays()), "minItems": 1}),
		"tz":      schemaRef("zone"),
	})
	m["minProperties"] = 1
	m["anyOf"] = []any{schema{"required": []string{"hour"}}, schema{"required": []string{"weekday"}}}
	return m
}
