package audience

import (
	"fmt"
	"slices"
	"strings"

	"github.com/usher-audiences/usher/rules/membership"
)

// The limits of caps.
const (
	// CapsMax bounds the caps of an installation.
	CapsMax = 16
	// CapCountMax bounds the count of a cap's max_entries.
	CapCountMax = 100
)

// Cap is a frequency cap across audiences. The MaxEntries of its [Definition] limits their entries together.
type Cap struct {
	// Audiences lists the audiences that share the cap, highest priority first.
	Audiences []CappedAudience
}

// CappedAudience is one item of a cap's list.
type CappedAudience struct {
	Place
	Audience membership.AudienceKey
}

// Listed returns the cap's audiences, or nil if c is nil.
func (c *Cap) Listed() []CappedAudience {
	if c == nil {
		return nil
	}
	return c.Audiences
}

// Index returns an audience's position in the list. It is -1 if the audience is not listed or c is nil.
func (c *Cap) Index(key membership.AudienceKey) int {
	return slices.IndexFunc(c.Listed(), func(a CappedAudience) bool { return a.Audience == key })
}

// capDefinition reads a cap's document.
func (p *parser) capDefinition(m parserMapping) *Definition {
	d := &Definition{Place: m.Place, Audience: JoinKey(KindCap, string(p.audienceKey(m.get("cap"), "cap"))), Cap: &Cap{}}
	p.only(m, "a cap", []string{"cap", "name", "description", "audiences", "max_entries"})
	p.needs(m, "a cap", "audiences", "max_entries")
	for _, f := range m.fields {
		switch f.name {
		case "audiences":
			d.Cap.Audiences = p.cappedAudiences(f.value)
		case "max_entries":
			d.MaxEntries = p.maxEntries(f.value, CapCountMax)
		case "name", "description":
			p.definitionField(d, f)
		}
	}
	return d
}

func (p *parser) cappedAudiences(n *parserNode) (listed []CappedAudience) {
	seen := make(map[membership.AudienceKey]bool)
	for _, item := range p.list(n, "audiences") {
		key := p.audienceKey(item, "audience")
		if key != "" && seen[key] {
			p.report(item.Place, fmt.Sprintf("audience %q is listed twice", key), "keep it once, at its priority")
		}
		seen[key], listed = true, append(listed, CappedAudience{item.Place, key})
	}
	return listed
}

// maxEntries reads a limit. extraKeys are those that only an audience's may have.
func (p *parser) maxEntries(n *parserNode, countMax int, extraKeys ...string) *MaxEntries {
	m, ok := p.mappingOf(n, "max_entries", append([]string{"count", "per", "within", "tz"}, extraKeys...)...)
	if !ok {
		return nil
	}
	per, within := m.get("per"), m.get("within")
	required := []string{"count", "per"}
	if within != nil {
		required = required[:1]
	}
	if !p.needs(m, "max_entries", required...) {
		return nil
	}
	var e MaxEntries
	e.Count = p.whole(m.get("count"), "count of max_entries", 1, countMax)
	switch {
	case per != nil && within != nil:
		p.report(within.Place, "max_entries has both per and within", "remove one; for a second limit, list the audience in a cap")
	case within != nil && within.kind == parserString && slices.Contains(entryPeriods(), within.text):
		p.report(within.Place, "within of max_entries must be a duration", "write per: "+within.text)
	case within != nil:
		e.Per = PerWindow
		e.Within = p.duration(within, "within of max_entries")
	default:
		e.Per = EntryPeriod(p.choice(per, "value of per", entryPeriods()...))
	}
	if tz := m.get("tz"); tz != nil {
		e.Zone = p.timeZone(tz)
		if e.Per != PerDay {
			p.report(tz.Place, "tz of max_entries needs per: day", "remove it")
		}
	}
	e.NewEntriesOnly = p.boolean(m.get("new_entries_only"), "new_entries_only")
	return &e
}

// entryPeriods returns the values of per, by [EntryPeriod].
func entryPeriods() []string { return []string{"session", "day", "lifetime"} }

// Period returns the period in words, such as "per day" or "within 7d".
func (m *MaxEntries) Period() string {
	if m.Per == PerWindow {
		return "within " + m.Within.String()
	}
	return "per " + entryPeriods()[m.Per]
}

func (m *MaxEntries) canonical() string {
	limit := canonicalObject{{"count", canonicalText(m.Count)}}
	if m.Per == PerWindow {
		limit.set("within", canonicalText(m.Within))
	} else {
		limit.set("per", canonicalText(entryPeriods()[m.Per]))
	}
	canonicalForm{}.timeZone(&limit, m.Zone)
	canonicalSet(&limit, "new_entries_only", m.NewEntriesOnly)
	return limit.text()
}

func (c *Cap) canonical(name string) canonicalObject {
	keys := mapped(c.Audiences, func(a CappedAudience) string { return canonicalText(string(a.Audience)) })
	return canonicalObject{{"cap", canonicalText(name)}, {"audiences", canonicalArray(keys)}}
}

// caps checks the number of caps, and that the audiences of each exist and have one scope.
func (c *checkedSet) caps() {
	n := 0
	for _, d := range c.order {
		if d.Cap == nil {
			continue
		}
		n++
		if n > CapsMax {
			c.report(d.Place, fmt.Sprintf("more than %d caps", CapsMax), "delete some, or use max_entries in single audiences")
			return
		}
		c.cappedAudiences(d)
	}
}

func (c *checkedSet) cappedAudiences(d *Definition) {
	var first *Definition
	_, name := SplitKey(d.Audience)
	for _, listed := range d.Cap.Audiences {
		switch a := c.byKey[listed.Audience]; {
		case a == nil:
			c.reportUnknown(listed.Place, listed.Audience, fmt.Sprintf("define it, or remove it from cap %q", name))
		case first == nil:
			first = a
		case a.Scope != first.Scope:
			c.report(listed.Place, fmt.Sprintf("audiences %q and %q of cap %q have different scopes", first.Audience, a.Audience, name),
				"a cap counts the entries of one key: define a cap for each scope")
		}
	}
}

// priorities reports the caps whose order contradicts references or another cap. An audience is decided after
// its predecessor in each list, as if it referred to it. The references alone must have no cycle.
func (c *checkedSet) priorities() {
	c.predecessors = make(map[membership.AudienceKey][]*Membership)
	for _, d := range c.order {
		for i, listed := range d.Cap.Listed() {
			if i > 0 {
				higher := &Membership{Place: listed.Place, Audience: d.Cap.Audiences[i-1].Audience}
				c.predecessors[listed.Audience] = append(c.predecessors[listed.Audience], higher)
			}
		}
	}
	if len(c.predecessors) > 0 {
		c.cycles()
	}
}

// reportPriorityCycle reports a cycle at a list item that is part of it.
func (c *checkedSet) reportPriorityCycle(cycle []membership.AudienceKey, names []string) {
	for i, key := range cycle {
		for _, higher := range c.predecessors[key] {
			if higher.Audience == cycle[(i+1)%len(cycle)] {
				c.report(higher.Place,
					fmt.Sprintf("%q cannot have priority over %q: references and caps would have each of %s decided after the next", higher.Audience, key, strings.Join(names, " -> ")),
					"list an audience after those that it refers to, and in the same order in all caps")
				return
			}
		}
	}
}

func schemaMaxEntries(countMax int, ofAudience bool) schema {
	keys := schema{
		"count":  schema{"type": "integer", "minimum": 1, "maximum": countMax},
		"per":    schemaWord(entryPeriods()),
		"within": schemaDescribed(schemaRef("duration"), "A sliding window, in place of per."),
		"tz":     schemaDescribed(schemaRef("zone"), "The zone of per: day; the default is UTC."),
	}
	if ofAudience {
		keys["new_entries_only"] = schema{"type": "boolean", "description": "true counts only the entries that a trigger sends."}
	}
	return schemaOne(schemaMapping("", keys, "count"), []string{"per", "within"})
}

func schemaCap() schema {
	return schemaMapping("A frequency cap across audiences.", schema{
		"cap":         schemaDescribed(schemaRef("key"), "The cap's name."),
		"name":        schemaRef("text"),
		"description": schemaRef("text"),
		"audiences": schema{
			"description": "The audiences that share the cap, highest priority first.",
			"type":        "array", "items": schemaRef("key"), "minItems": 1,
		},
		"max_entries": schemaDescribed(schemaMaxEntries(CapCountMax, false), "How often a user may enter these audiences in total."),
	}, "cap", "audiences", "max_entries")
}
