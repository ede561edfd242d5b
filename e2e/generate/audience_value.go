package generate

import (
	"fmt"
	"regexp"
	"slices"

	"github.com/usher-audiences/usher/rules/audience"
	"github.com/usher-audiences/usher/rules/membership"
)

// Values is a set of attributes, with audiences that compare and carry them, as it changes
// from revision to revision. It extends the revisions of an [Audiences].
type Values struct {
	editor     *Audiences
	attributes []*audience.Definition // each refers only to earlier ones
	audiences  []*audience.Definition
	formulas   [2]*audience.Definition // audiences with a formula condition
	versions   map[*audience.Definition]uint64
	others     []audience.Condition // counts and aggregates of the other audiences
}

// Values returns a set that is still empty. Start is as for [Source.Audiences].
func (s *Source) Values(start int64) *Values {
	return &Values{editor: s.Audiences(Whole, start), versions: make(map[*audience.Definition]uint64)}
}

// Extend returns a revision with attributes and their audiences added. Each call edits some.
func (v *Values) Extend(revision uint64, defs []audience.Versioned) []audience.Versioned {
	v.others = nil
	for _, d := range defs {
		audience.Walk(d.When, func(c audience.Condition) {
			switch c.(type) {
			case *audience.Count, *audience.Aggregate:
				v.others = append(v.others, c)
			}
		})
	}
	v.editAttributes()
	v.editAudiences()
	v.editFormulas()
	out := slices.Clone(defs)
	for _, d := range slices.Concat(v.attributes, v.audiences, v.formulas[:], v.probes()) {
		if v.versions[d] == 0 {
			v.versions[d] = revision
		}
		out = append(out, audience.Versioned{Definition: d, Version: v.versions[d]})
	}
	return out
}

func (v *Values) editAttributes() {
	d := v.editor
	for i, old := range v.attributes {
		changed := *old
		switch value := *old.When.(*audience.Value); d.IntN(6) {
		case 0:
			changed.When = v.value(i, false)
		case 1, 2:
			if value.Of != nil {
				value.Of = d.withoutComparison(d.edit(value.Of))
			}
			if value.Keep > 0 {
				value.Keep = 1 + d.IntN(4)
			}
			changed.When = &value
		case 3:
			value.Of = d.addNames(value.Of)
			changed.When = &value
		default:
			continue
		}
		d.backfill(&changed)
		v.attributes[i] = &changed
	}
	for want := max(len(v.attributes)+d.IntN(2), 2+d.IntN(3)); len(v.attributes) < want; {
		n := len(v.attributes)
		added := &audience.Definition{Audience: audience.AttributeKey(attributeName(n)), When: v.value(n, false), Exposed: d.chance(70)}
		d.backfill(added)
		v.attributes = append(v.attributes, added)
	}
}

func attributeName(n int) string { return fmt.Sprint("x", n) }

func (v *Values) editAudiences() {
	d := v.editor
	for len(v.audiences) < 3 {
		v.audiences = append(v.audiences, nil)
	}
	for i, old := range v.audiences {
		changed := audience.Definition{Audience: membership.AudienceKey(fmt.Sprint("v", i))}
		switch {
		case old == nil || d.chance(15):
			changed.When, changed.Carry = v.condition(), v.carry()
			d.lifecycle(&changed)
			d.backfill(&changed)
		case d.chance(20):
			changed = *old
			changed.Carry = v.carry()
		case d.chance(10):
			changed = *old
			changed.Status = pick(d.Source, audience.Active, audience.Paused, audience.Shadow)
		default:
			continue
		}
		v.audiences[i] = &changed
	}
}

// probes are audiences that carry every attribute, and that most events or the time after
// them move in or out. They let a comparison of transitions cover the attributes.
func (v *Values) probes() []*audience.Definition {
	var all []audience.Carried
	for n := range v.attributes {
		all = append(all, audience.Carried{Name: attributeName(n), Value: &audience.Value{Of: reference(n)}, OnExit: true, FromPages: true})
		if !v.readsSession(v.attributes[n].When) {
			all = append(all, audience.Carried{Name: attributeName(n) + "_trusted", Value: &audience.Value{Of: reference(n)}, OnExit: true, TrustedOnly: true})
		}
	}
	var odd []any
	for n := 1; n < 60; n += 2 {
		odd = append(odd, float64(n))
	}
	trait := &audience.Trait{Comparison: audience.Comparison{Path: v.editor.traitComparison().Path}}
	return []*audience.Definition{
		{
			Audience: "v-changed", Carry: []audience.Carried{{Name: "f", Value: &audience.Value{Of: trait}, OnChange: true, FromPages: v.editor.chance(50)}},
			When: &audience.Count{Count: []audience.Operator{{Op: audience.OpGte, Operand: 1.0}}, Within: audience.Window{Lifetime: true}},
		},
		{Audience: "v-odd", Carry: all, When: &audience.Count{Count: []audience.Operator{{Op: audience.OpIn, Operand: odd}}, Within: audience.Window{Lifetime: true}}},
		{Audience: "v-minute", Carry: all, When: &audience.Count{Count: []audience.Operator{{Op: audience.OpGte, Operand: 1.0}}, Within: audience.Window{Last: minute}}},
	}
}

// readsSession reports whether a value depends on a session property, which trusted_only refuses.
func (v *Values) readsSession(value audience.Condition) (reads bool) {
	audience.Walk(value, func(c audience.Condition) {
		_, session := c.(*audience.SessionProperty)
		reads = reads || session
		for n, attribute := range v.attributes {
			reads = reads || slices.Contains(attributeNames.FindAllString(c.Label(), -1), attributeName(n)) && v.readsSession(attribute.When)
		}
	})
	return reads
}

var attributeNames = regexp.MustCompile(`\bx\d+\b`)

func reference(n int) *audience.AttributeRef {
	return &audience.AttributeRef{Comparison: audience.Comparison{Path: attributeName(n)}}
}

func (v *Values) carry() []audience.Carried {
	fields := make([]audience.Carried, v.editor.IntN(3))
	for i := range fields {
		fields[i] = audience.Carried{Name: fmt.Sprint("f", i), Value: v.value(len(v.attributes), true), OnExit: v.editor.chance(50)}
		switch fields[i].Value.Of.(type) {
		case nil, *audience.AttributeRef:
			fields[i].FromPages = v.editor.chance(30)
		case *audience.Trait:
			fields[i].FromPages = v.editor.chance(30)
			fields[i].TrustedOnly = !fields[i].FromPages && v.editor.chance(50)
			fields[i].OnChange = v.editor.chance(60)
		case *audience.Count, *audience.Aggregate, *audience.ContextProperty:
			fields[i].TrustedOnly = v.editor.chance(40)
		}
		if rows, is := fields[i].Value.Of.(*audience.ModelRows); is {
			fields[i].FromPages = rows.FromPages
			fields[i].TrustedOnly = !rows.FromPages && v.editor.chance(40)
		}
		if last, is := fields[i].Value.Of.(*audience.Aggregate); is && last.Kind == audience.Last {
			fields[i].OnChange = fields[i].OnExit
		}
	}
	return fields
}

// condition draws a comparison of an attribute, alone or inside another condition.
func (v *Values) condition() audience.Condition {
	d := v.editor
	c := reference(d.IntN(len(v.attributes)))
	compared := audience.Comparison{Operators: pick(d.Source, d.countOperators, d.numeric)()}
	if d.chance(35) {
		compared = pick(d.Source, d.firstOrLast, d.traitComparison)()
	}
	if d.readsModel(50) {
		compared = compare("", audience.OpSome, &audience.Rows{Where: d.cells(true, true)})
	}
	c.Operators, c.IgnoreCase = compared.Operators, compared.IgnoreCase
	return v.nested(c)
}

// nested returns a condition alone or inside another.
func (v *Values) nested(c audience.Condition) audience.Condition {
	d := v.editor
	switch d.IntN(6) {
	case 0:
		return &audience.Held{Of: c, For: d.duration()}
	case 1:
		return &audience.Group{Kind: pick(d.Source, audience.All, audience.Any, audience.None), Of: []audience.Condition{c, d.count()}}
	}
	return c
}

// value draws a value that may refer to the first few attributes.
func (v *Values) value(attributes int, carried bool) *audience.Value {
	d := v.editor
	if d.readsModel(35) {
		return d.currentRows()
	}
	if d.chance(12) {
		return d.rowsValue()
	}
	if d.chance(8) {
		return &audience.Value{Formula: pick(d.Source, "[dyn(a), dyn(b)]", "a - dyn(b)", "math.greatest(dyn(a), 2.0)"), With: v.with(attributes)}
	}
	var of audience.Condition
	switch n := d.IntN(14); {
	case n < 2 && attributes > 0:
		return &audience.Value{Formula: fmt.Sprintf(pick(d.Source,
			"dyn(%s) + 2.0 * dyn(%s)", "dyn(%s) / dyn(%s)", "dyn(%s) == null ? dyn(%s) : 'some'", "[dyn(%s), dyn(%s)]", "dyn(%s) > dyn(%s)",
		), attributeName(d.IntN(attributes)), attributeName(d.IntN(attributes)))}
	case n == 2 && attributes > 0:
		of = reference(d.IntN(attributes))
	case n < 5 && len(v.others) > 0:
		of = pick(d.Source, v.others...)
	case n < 7:
		of = d.count()
	case n < 9:
		recent := &audience.Aggregate{Kind: audience.Last, Property: pick(d.Source, "sku", "plan", "tags", "price", "cart"), Match: d.match(), Within: d.window(), Since: d.since()}
		return &audience.Value{Of: recent, Keep: 1 + d.IntN(4)}
	case n < 11:
		of = d.aggregate()
	case n == 11:
		of = &audience.Trait{Comparison: d.traitComparison()}
	default:
		of = pick(d.Source, d.contextual, d.sessionProperty)()
	}
	if c, is := of.(*audience.SessionProperty); is && !carried && (c.Path == "age" || c.Path == "idle") {
		c.Path = "duration"
	}
	value := &audience.Value{Of: d.withoutComparison(of)}
	if audience.PerOf(of) != nil {
		value.Keep = d.IntN(3)
	}
	return value
}

// withoutComparison returns a copy of a condition without its comparison. One with per may keep it.
func (d *generator) withoutComparison(c audience.Condition) audience.Condition {
	per := audience.PerOf(c)
	strip := per == nil || d.chance(50)
	if per != nil {
		one := *per
		one.Groups, per = 1, &one
	}
	switch c := c.(type) {
	case *audience.Count:
		plain := *c
		if plain.Per = per; strip {
			plain.Count = nil
		}
		return &plain
	case *audience.Aggregate:
		plain := *c
		if plain.Per = per; strip {
			plain.Operators, plain.IgnoreCase = nil, false
		}
		return &plain
	case *audience.Trait:
		return &audience.Trait{Comparison: audience.Comparison{Path: c.Path}}
	case *audience.ContextProperty:
		return &audience.ContextProperty{Comparison: audience.Comparison{Path: c.Path}}
	case *audience.SessionProperty:
		return &audience.SessionProperty{Comparison: audience.Comparison{Path: c.Path}}
	}
	return c
}
