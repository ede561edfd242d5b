package audience

import (
	"fmt"
	"slices"
	"strings"
)

// Carried is one field of the data of an audience's transitions.
type Carried struct {
	Name  string
	Value *Value
	// OnExit puts the field into exits as well as entries.
	OnExit bool
	// OnChange makes a member exit and enter again when the value changes. The value is a trait, a last value or an attribute.
	OnChange bool
	// FromPages lets the field read traits that were set with a public key.
	FromPages bool
	// TrustedOnly makes the field ignore events that came with a public key and no visitor token,
	// and everything that a merge by a public key brought to the user.
	TrustedOnly bool
}

// carry reads the carried fields, and sorts them by name.
func (p *parser) carry(n *parserNode) []Carried {
	m, ok := p.mapping(n, "carry")
	if !ok {
		return nil
	}
	if len(m.fields) > CarryMax {
		p.report(n.Place, fmt.Sprintf("carry has %d fields: the limit is %d", len(m.fields), CarryMax), "")
		return nil
	}
	var fields []Carried
	for _, f := range m.fields {
		if !isIdentifier(f.name) || len(f.name) > KeyMax {
			p.report(f.Place, fmt.Sprintf("field %q must be at most %d letters, digits and underscores, and not start with a digit", ClipWord(f.name), KeyMax), "")
		}
		if f.value.kind == parserString {
			name := ClipWord(f.value.text)
			p.report(f.value.Place, fmt.Sprintf("field %s must be a mapping, got text", ClipWord(f.name)),
				fmt.Sprintf("say where the value comes from, as in {trait: %s} or {attribute: %[1]s}", name))
		} else if value, ok := p.mapping(f.value, "field "+ClipWord(f.name)); ok {
			fields = append(fields, p.carried(f.name, value))
		}
	}
	slices.SortFunc(fields, func(a, b Carried) int { return strings.Compare(a.Name, b.Name) })
	return fields
}

func (p *parser) carried(name string, m parserMapping) Carried {
	value := m.without("on_exit", "on_change", "trusted_only")
	if m.get("model") == nil { // a model's from_pages is also the field's
		value = value.without("from_pages")
	}
	c := Carried{Name: name, Value: p.value(value)}
	c.OnExit = p.boolean(m.get("on_exit"), "on_exit")
	c.OnChange = p.boolean(m.get("on_change"), "on_change")
	if c.OnChange && !isWatchable(c.Value.Of) {
		p.report(m.get("on_change").Place, "on_change applies only to a trait, a last value or an attribute", "carry the value as in {trait: email, on_change: true}")
	}
	if n := m.get("from_pages"); n != nil {
		c.FromPages = p.boolean(n, "from_pages")
		switch c.Value.Of.(type) {
		case nil, *Trait, *AttributeRef, *ModelRows:
		default:
			p.report(n.Place, "from_pages applies only to traits, attributes and formulas", "remove it: events count whichever key sent them, unless the field has trusted_only")
		}
	}
	c.TrustedOnly = p.boolean(m.get("trusted_only"), "trusted_only")
	if c.TrustedOnly && c.FromPages {
		p.report(m.get("trusted_only").Place, "trusted_only and from_pages contradict each other", "remove from_pages if the field is an address")
	}
	return c
}

func isWatchable(of Condition) bool {
	switch of := of.(type) {
	case *Trait, *AttributeRef:
		return true
	case *Aggregate:
		return of.Kind == Last
	}
	return false
}

func canonicalCarry(fields []Carried) string {
	var out canonicalObject
	for _, c := range fields {
		members := c.Value.members(canonicalForm{})
		canonicalSet(&members, "on_exit", c.OnExit)
		canonicalSet(&members, "on_change", c.OnChange)
		if _, ofModel := c.Value.Of.(*ModelRows); !ofModel { // which has written it
			canonicalSet(&members, "from_pages", c.FromPages)
		}
		canonicalSet(&members, "trusted_only", c.TrustedOnly)
		out.set(c.Name, members.text())
	}
	return out.text()
}

// carry lints the carried values of an audience, given the analysis of its condition.
func (l *linter) carry(d *Definition, when analysis) {
	away := d.OnSessionEnd != ExitOnSessionEnd && when.noSession.holds && (d.HoldFor > 0 || l.entersByTime(d.When, false, 0))
	for _, c := range d.Carry {
		l.analyze(c.Value)
		if away && l.window(c.Value).Session {
			l.report(c.Value.Place, fmt.Sprintf("field %q covers only the open session, but users can enter after their session has ended: it is then empty", c.Name),
				"give the value a window such as within: 1d, or carry a trait")
		}
	}
}

// carryReaders notes, once, which credentials can read carried data.
func (l *linter) carryReaders(defs []*Definition) {
	if i := slices.IndexFunc(defs, func(d *Definition) bool { return len(d.Carry) > 0 }); i >= 0 {
		l.note(defs[i].Carry[0].Value.Place, "carried data is stored with up to 200 transitions per membership: every subscriber and gateway credential "+
			"and every destination of the audience can read it; browsers cannot", "")
	}
}

// referenceDepthMax bounds how far the linter follows references, which may form a cycle.
const referenceDepthMax = 4

// entersByTime reports whether a condition, or its opposite, can turn true without a message.
func (l *linter) entersByTime(c Condition, negated bool, depth int) bool {
	switch c := c.(type) {
	case *Held, *TimeOfDay:
		return true
	case *Changed:
		return negated
	case *Sequence:
		return negated || c.Steps[len(c.Steps)-1].Absent
	case *Count:
		return !c.Within.Lifetime && (negated || !onlyLowerBounds(c.Count))
	case *Aggregate:
		return !c.Within.Lifetime && (negated || !onlyLowerBounds(c.Operators))
	case *Trait:
		return slices.ContainsFunc(c.Operators, func(o Operator) bool { return o.Op == OpMoreThanAgo || o.Op == OpWithinLast || o.Op == OpWithinNext })
	case *ModelRows: // a load is no message of the user either
		return true
	case *Membership:
		other := l.byKey[c.Audience]
		return other != nil && depth < referenceDepthMax && l.entersByTime(other.When, negated != c.NotMember, depth+1)
	case *Not:
		negated = !negated
	case *Group:
		negated = negated != (c.Kind == None)
	}
	return slices.ContainsFunc(c.Inner(), func(inner Condition) bool { return l.entersByTime(inner, negated, depth) })
}

func onlyLowerBounds(operators []Operator) bool {
	return !slices.ContainsFunc(operators, func(o Operator) bool { return o.Op != OpGt && o.Op != OpGte })
}

// schemaField is a value with the keys that only a carried field may have.
func schemaField() schema {
	return schemaValue(schema{
		"on_exit":      schema{"type": "boolean", "description": "true puts the field into exits too."},
		"on_change":    schema{"type": "boolean", "description": "true makes a member exit with the old value and enter with the new one."},
		"from_pages":   schema{"type": "boolean", "description": "true lets the field read traits that were set with a public key."},
		"trusted_only": schema{"type": "boolean", "description": "true ignores events that came with a public key and no visitor token. Set it for addresses."},
	})
}

func schemaCarry() schema {
	names := schema{"pattern": "^[A-Za-z_][A-Za-z0-9_]*$", "maxLength": KeyMax}
	return schema{"type": "object", "maxProperties": CarryMax, "propertyNames": names, "additionalProperties": schemaRef("field")}
}

func schemaVariable() schema {
	return schema{"type": "string", "pattern": "^[a-z][a-z0-9_]*$", "maxLength": KeyMax, "description": "The name: lower case, digits and underscores."}
}

func schemaAttributeValue() schema {
	has := func(key string) schema { return schema{"required": []string{key}} }
	fromPages := has("from_pages")
	fromPages["not"] = has("model")
	return schema{"allOf": []any{schemaRef("field")}, "not": schemaAnyOf(has("on_exit"), has("on_change"), fromPages, has("trusted_only"))}
}

func schemaAttribute() schema {
	return schemaMapping("One attribute.", schema{
		"attribute":   schemaVariable(),
		"name":        schemaDescribed(schemaRef("text"), "A display name."),
		"description": schemaDescribed(schemaRef("text"), "What the attribute is for."),
		"scope":       schemaScope(),
		"value":       schemaDescribed(schemaAttributeValue(), "A condition without its comparison, or a formula."),
		"public":      schema{"type": "boolean", "description": "true lets the user's own browser read the attribute."},
		"backfill":    schemaMapping("", schema{"replay": schemaRef("duration")}, "replay"),
		"tests":       schema{"type": "array", "items": schemaRef("test"), "minItems": 1},
	}, "attribute", "value")
}
