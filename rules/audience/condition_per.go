package audience

import (
	"fmt"
	"strconv"
)

// GroupKeyBytesMax bounds the group keys that one condition retains for one user, summed over its
// occurrences. Beyond it the oldest are dropped and the condition is inexact.
const GroupKeyBytesMax = 64 << 10

// Per groups the events of a [Count] or an [Aggregate]. The comparison applies to each
// group, and the condition is true while at least Groups of them satisfy it.
type Per struct {
	Place
	// Path is the property whose text names an event's group. It is empty if Calendar is set.
	Path string
	// Calendar groups events by the period in Zone that contains their event time.
	Calendar Period
	Zone     TimeZone
	Groups   int // at least 1
}

// PerOf returns how a condition groups its events, nil if it does not.
func PerOf(c Condition) *Per {
	switch c := c.(type) {
	case *Count:
		return c.Per
	case *Aggregate:
		return c.Per
	}
	return nil
}

// per reads per and groups from a count or an aggregate that begins with word.
func (p *parser) per(m parserMapping, word string) *Per {
	n, groups := m.get("per"), m.get("groups")
	if n == nil {
		if groups != nil {
			p.report(groups.Place, "groups needs per", "add per: with a property, or per: {calendar: day}")
		}
		return nil
	}
	if !groupable(word) {
		p.report(n.Place, "per does not apply to "+word, "group a count, sum, avg, min, max or distinct")
	}
	per := &Per{Place: n.Place, Groups: 1}
	if groups != nil && m.bare {
		p.report(groups.Place, "groups does not apply to a value", "to limit the list, write keep")
	} else if groups != nil {
		per.Groups = p.whole(groups, "groups", 1, OccurrencesMax)
	}
	if n.kind != parserMap {
		per.Path = p.path(n, "per")
		return per
	}
	calendar, _ := p.mappingOf(n, "per", "calendar", "tz")
	p.needs(calendar, "per", "calendar")
	per.Calendar = p.period(calendar.get("calendar"), "calendar")
	per.Zone = p.timeZone(calendar.get("tz"))
	return per
}

func groupable(word string) bool { return word != string(First) && word != string(Last) }

// schemaPer adds per and groups to the schema of a count or an aggregate.
func schemaPer(word string, mapping schema) schema {
	if !groupable(word) {
		return mapping
	}
	calendar := schemaMapping("", schema{"calendar": schemaPeriod(), "tz": schemaRef("zone")}, "calendar")
	properties := mapping["properties"].(schema)
	properties["per"] = schemaDescribed(schemaAnyOf(schemaRef("path"), calendar),
		"Groups the events by a property's text or by {calendar: day|week|month}. The comparison applies to each group.")
	properties["groups"] = schemaDescribed(schema{"type": "integer", "minimum": 1, "maximum": OccurrencesMax},
		"How many groups must satisfy the comparison; 1 by default.")
	mapping["if"], mapping["then"] = schema{"required": []string{"groups"}}, schema{"required": []string{"per"}}
	return mapping
}

// Key returns the grouping as canonical text.
func (p *Per) Key() string {
	if p.Calendar == "" {
		return canonicalText(p.Path)
	}
	out := canonicalObject{{"calendar", canonicalText(string(p.Calendar))}}
	canonicalForm{identity: true}.timeZone(&out, p.Zone)
	return out.text()
}

// canonical adds per and groups; p may be nil.
func (p *Per) canonical(out *canonicalObject) {
	if p == nil {
		return
	}
	out.set("per", p.Key())
	if p.Groups > 1 {
		out.set("groups", strconv.Itoa(p.Groups))
	}
}

// Label describes the grouping, as in "category" or "calendar week".
func (p *Per) Label() string {
	if p.Calendar == "" {
		return p.Path
	}
	return "calendar " + string(p.Calendar) + p.Zone.label()
}

// label names a grouped condition, which observes its number of satisfying groups. Without
// per it is the label of the events.
func (p *Per) label(events, measure string, ops []Operator) string {
	switch {
	case p == nil:
		return events
	case len(ops) == 0:
		return measure + " of " + events + " per " + p.Label()
	}
	return "groups of " + events + " per " + p.Label() + " with " + measure + " " + operatorsText(ops)
}

// needs describes the comparison of the observed number.
func (p *Per) needs(ops []Operator) string {
	if p == nil {
		return operatorsText(ops)
	}
	return ">= " + strconv.Itoa(p.Groups)
}

// groupVariable is the value that each group of a condition compares. Different groups can satisfy different
// comparisons, so its name is shared with no other condition.
func groupVariable(c Condition, counts bool, ops []Operator) variable {
	v := variable{name: CanonicalCondition(c), domain: numberDomain, compare: &Comparison{Operators: ops}, mayBeAbsent: true}
	if counts {
		v.domain = ordinalDomain // a group has at least one event
	}
	return v
}

// grouped lints a condition with per. possible says whether any event can count.
func (l *linter) grouped(per *Per, v variable, within Window, possible bool) analysis {
	l.path(per.Place, per.Path)
	if per.Calendar != "" && per.Groups > 1 && within.Session {
		l.report(per.Place, fmt.Sprintf("%d %ss must lie within one session", per.Groups, per.Calendar), "set within: to a duration or lifetime")
	}
	if per.Path == "day" || per.Path == "week" || per.Path == "month" {
		l.report(per.Place, fmt.Sprintf("this groups by a property called %s", per.Path), fmt.Sprintf("for calendar periods, write per: {calendar: %s}", per.Path))
	}
	t := analysis{ever: l.outcomesOf(v), noHistory: always(false)}
	if !t.ever.holds {
		l.report(per.Place, "never true: no group satisfies "+operatorsText(v.compare.Operators), "a group exists only while it has an event")
	}
	t.ever.holds = t.ever.holds && possible
	t.noSession = t.ever
	if within.Session {
		t.noSession = t.noHistory
	}
	return t
}
