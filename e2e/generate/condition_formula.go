package generate

import (
	"fmt"
	"slices"

	"github.com/usher-audiences/usher/rules/audience"
	"github.com/usher-audiences/usher/rules/membership"
)

// editFormulas draws the audiences with a formula condition, or edits their formula or a window.
func (v *Values) editFormulas() {
	d := v.editor
	for i, old := range v.formulas {
		if old != nil && d.chance(40) {
			continue
		}
		c := &audience.Formula{Value: audience.Value{With: v.with(len(v.attributes)), Formula: pick(d.Source,
			"a > 1.5 * dyn(b)", "a < 0.5 * (dyn(b) - a)", "a >= 2.0 || b == null", "dyn(a) != dyn(b)", "dyn(a) != dyn(x0)", "math.abs(dyn(a) - 2.0) <= 1.0", "dyn(b)",
			"dyn(a) * 0.1 + 0.2 == (dyn(a) + 2.0) / 10.0",
		)}}
		if old != nil && d.chance(60) {
			audience.Walk(old.When, func(part audience.Condition) {
				if before, is := part.(*audience.Formula); is {
					c.With = v.editWith(before.Named())
				}
			})
		}
		changed := &audience.Definition{Audience: membership.AudienceKey(fmt.Sprint("v-formula", i)), When: v.nested(c)}
		d.lifecycle(changed)
		d.backfill(changed)
		v.formulas[i] = changed
	}
}

// with draws the named values a, which is a count, and b.
func (v *Values) with(attributes int) *[]audience.NamedValue {
	d := v.editor
	count := func() *audience.Value {
		return &audience.Value{Of: &audience.Count{Match: d.match(), Within: d.window(), Since: d.since()}}
	}
	b := count()
	if d.chance(65) {
		b = v.value(attributes, false)
	} else if d.chance(40) {
		formula := pick(d.Source, "time", "[9.99, 9.99, 9.99, -29.97]", "event == 'Product Viewed' ? 0.1 : -0.3")
		b.Of = &audience.Aggregate{Kind: pick(d.Source, audience.Sum, audience.Last), Formula: formula, Match: d.match(), Within: d.window()}
	}
	return &[]audience.NamedValue{{Name: "a", Value: count()}, {Name: "b", Value: b}}
}

func (v *Values) editWith(old []audience.NamedValue) *[]audience.NamedValue {
	named := slices.Clone(old)
	count := *old[0].Value.Of.(*audience.Count)
	if v.editor.chance(50) {
		count.Within = v.editor.window()
	}
	named[0].Value = &audience.Value{Of: &count}
	return &named
}
