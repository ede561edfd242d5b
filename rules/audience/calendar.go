package audience

import (
	"cmp"
	"fmt"
	"slices"
)

// Period is a unit of the calendar.
type Period string

// The periods. Weeks begin on Monday.
const (
	PeriodDay   Period = "day"
	PeriodWeek  Period = "week"
	PeriodMonth Period = "month"
)

func periodWords() []string { return []string{"day", "week", "month"} }

// TimeZone is the value of a tz key. The zero value is UTC.
type TimeZone struct {
	// Trait is the path of the trait that names the user's zone, if any.
	Trait string
	// Name is an IANA name; empty means UTC. With Trait it applies to users whose
	// trait is missing or names no known zone.
	Name string
}

// period reads day, week or month.
func (p *parser) period(n *parserNode, what string) Period {
	word, _ := p.word(n, what, periodWords()...)
	return Period(word)
}

// timeZone reads the value of tz: a zone's name, or {trait: PATH, else: NAME}. A nil
// node is UTC.
func (p *parser) timeZone(n *parserNode) TimeZone {
	switch {
	case n == nil:
		return TimeZone{}
	case n.kind != parserMap:
		return TimeZone{Name: p.knownZone(n)}
	}
	m, _ := p.mappingOf(n, "tz", "trait", "else")
	p.needs(m, "tz", "trait")
	return TimeZone{Trait: p.path(m.get("trait"), "the trait of tz"), Name: p.knownZone(m.get("else"))}
}

// knownZone reads the name of a built-in zone.
func (p *parser) knownZone(n *parserNode) string {
	name := p.zone(n)
	if name != "" && name != "UTC" && zoneFiles[name] == nil {
		d := Diagnostic{Place: n.Place, Message: fmt.Sprintf("there is no time zone %q", ClipWord(name))}
		if len(p.diags) < diagnosticsMax { // the search is slow, and later errors are not listed
			d.Nearest = new(Zones).Nearest(name)
		}
		if d.Nearest == "" {
			d.Remedy = "write an IANA name, such as Europe/London, or {trait: timezone, else: UTC}"
		}
		p.add(d)
	}
	return name
}

// String describes the zone for explanations.
func (z TimeZone) String() string {
	name := cmp.Or(z.Name, "UTC")
	if z.Trait == "" {
		return name
	}
	return "the zone of trait " + z.Trait + " (else " + name + ")"
}

// label is the zone as a suffix of a condition's label. It leaves out the default.
func (z TimeZone) label() string {
	if z.Trait == "" && cmp.Or(z.Name, "UTC") == "UTC" {
		return ""
	}
	return " in " + z.String()
}

// timeZone adds tz to out. An identity leaves out UTC, which is the default.
func (f canonicalForm) timeZone(out *canonicalObject, z TimeZone) {
	if f.identity && z.Name == "UTC" {
		z.Name = ""
	}
	if z.Trait == "" {
		canonicalSet(out, "tz", z.Name)
		return
	}
	inner := canonicalObject{{"trait", canonicalText(z.Trait)}}
	canonicalSet(&inner, "else", z.Name)
	out.set("tz", inner.text())
}

// calendarWindow reads within: {this: PERIOD, tz: ZONE}.
func (p *parser) calendarWindow(m parserMapping) Window {
	p.only(m, "a calendar window", []string{"this", "tz"})
	w := Window{This: p.period(m.get("this"), "this"), Zone: p.timeZone(m.get("tz"))}
	if w.Zone.Name == "UTC" { // windows are compared with ==
		w.Zone.Name = ""
	}
	return w
}

func (w Window) calendarCanonical() string {
	out := canonicalObject{{"this", canonicalText(string(w.This))}}
	canonicalForm{identity: true}.timeZone(&out, w.Zone)
	return out.text()
}

// yearly applies the keys yearly and tz of m to the operators that they modify.
func (p *parser) yearly(c *Comparison, m parserMapping, scope operandScope) {
	flag, tz := m.get("yearly"), m.get("tz")
	yearly := p.boolean(flag, "yearly")
	if !yearly && tz == nil {
		return
	}
	zone := p.timeZone(tz)
	if zone.Trait != "" && scope.event {
		p.report(tz.Place, "tz cannot name a trait in where: an event is matched once, when it arrives", "write the name of a zone, or test the date in a trait condition")
	}
	modified := false
	for i := range c.Operators {
		o := &c.Operators[i]
		isWithin := o.Op == OpWithinLast || o.Op == OpWithinNext
		takesZoneOnly := o.Op == OpMoreThanAgo
		if isWithin || (takesZoneOnly && !yearly) {
			o.Yearly = yearly
			o.Zone = zone
			modified = true
		}
	}
	switch {
	case modified:
	case yearly:
		p.report(flag.Place, "yearly needs within_last or within_next", "for the day of the anniversary, add within_last: 1d")
	default:
		p.report(tz.Place, "tz needs within_last, within_next or more_than_ago", "remove it; for before and after, write the offset in the date")
	}
}

// yearly adds yearly and tz to out if the operators have them.
func (f canonicalForm) yearly(operators []Operator, out *canonicalObject) {
	if i := slices.IndexFunc(operators, func(o Operator) bool { return o.Yearly || o.Zone != TimeZone{} }); i >= 0 {
		canonicalSet(out, "yearly", operators[i].Yearly)
		f.timeZone(out, operators[i].Zone)
	}
}

// pastAndFuture warns about within_last beside within_next, which reads like a range
// around today but asks for both.
func (l *linter) pastAndFuture(operators []Operator) {
	last := slices.IndexFunc(operators, func(o Operator) bool { return o.Op == OpWithinLast })
	next := slices.IndexFunc(operators, func(o Operator) bool { return o.Op == OpWithinNext })
	if last >= 0 && next >= 0 {
		l.report(operators[next].Place, "within_last and within_next must both hold, but no date is both past and future", "write two conditions and combine them with any:")
	}
}

func schemaPeriod() schema { return schemaWord(periodWords()) }

func schemaZoneName() schema {
	return schema{"type": "string", "pattern": `^[a-zA-Z0-9_+][a-zA-Z0-9_+-]*(/[a-zA-Z0-9_+][a-zA-Z0-9_+-]*)*$`, "maxLength": KeyMax}
}

func schemaTimeZone() schema {
	name := schemaZoneName()
	return schemaAnyOf(name, schemaMapping("The zone that a trait names; else applies if it is missing or unknown.", schema{"trait": schemaRef("path"), "else": name}, "trait"))
}

func schemaCalendarWindow() schema {
	return schemaMapping("The current day, week (from Monday) or month in a time zone.", schema{"this": schemaPeriod(), "tz": schemaRef("zone")}, "this")
}
