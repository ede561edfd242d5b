package rules

import (
	"cmp"
	"slices"

	"github.com/usher-audiences/usher/rules/audience"
	"github.com/usher-audiences/usher/rules/membership"
)

// attributeLeaf compares an attribute. It is touched with any of the attribute's sources, and
// its record has a deadline whenever time alone may change the value.
type attributeLeaf struct {
	attribute *attribute
	compare   comparison
}

func (c *compiler) draftAttribute(d *draft, cond *audience.AttributeRef) {
	d.leaf = &attributeLeaf{c.rs.values.byName[cond.Path], c.comparison(&cond.Comparison)} // CheckSet has found it
}

// isFormula reports whether the condition is a formula, and not a named attribute or a model's rows.
func (l *attributeLeaf) isFormula() bool { return l.attribute.inline && l.attribute.value.rows == nil }

func (l *attributeLeaf) comparison() comparison { return l.compare }

// datedWithoutHistory reports whether time can change the result for a user without any data, whom empty evaluates.
// The attribute is then a constant date, or a formula with such a default.
func (l *attributeLeaf) datedWithoutHistory(empty *Evaluator) bool {
	return l.compare.timed() && empty.compute(l.attribute.value, false).value != nil
}

// evaluate returns the next change of the value, which is cheap. For an explanation it looks ahead to the
// change that flips the result.
func (l *attributeLeaf) evaluate(e *Evaluator, c condIndex) (holds bool, next int64) {
	holds, next = l.current(e, c)
	if !e.explaining {
		return holds, next
	}
	defer func(now int64) { e.now = now }(e.now)
	for steps := 0; steps < audience.OccurrencesMax && next <= membership.TimeMax; steps++ {
		e.now = next
		still, after := l.current(e, c)
		if still != holds {
			break
		}
		next = after
	}
	return holds, next
}

func (l *attributeLeaf) current(e *Evaluator, c condIndex) (holds bool, next int64) {
	y := e.compute(l.attribute.value, false)
	if y.inexact {
		e.inexact.note(c)
	}
	v := valueOf(y.value)
	if !l.compare.timed() {
		return e.memoizedTruth(l, l.compare, &v), y.next
	}
	e.keepTimelineOf(c, &v)
	holds, next = e.timedTruth(c, l.compare, position{}, func() value { return v })
	return holds, min(y.next, next)
}

func (l *attributeLeaf) observed(e *Evaluator, c condIndex) observation {
	y := e.compute(l.attribute.value, false)
	if l.isFormula() {
		return observation{e.variables(l.attribute.value), y.inexact}
	}
	v := valueOf(y.value)
	e.keepTimelineOf(c, &v)
	return observation{e.observe(c, l.compare, position{}, v).value, y.inexact}
}

func (l *attributeLeaf) shortfall(e *Evaluator, c audience.Condition, observed any) string {
	if l.isFormula() {
		return cmp.Or(e.failure(l.attribute.value), "it is not true")
	}
	if l.attribute.inline {
		return e.missingRow(l.attribute.value.rows)
	}
	return shortOfValue(observed, c.(*audience.AttributeRef).Operators)
}

func (l *attributeLeaf) zoneRules() []*zoneRule { return l.compare.zoneRules() }

func (l *attributeLeaf) addLookbacks(w *lookbackWalk, c *condition, negated bool) {
	w.expression(l.attribute.value, l.risk(c, negated))
}

// risk says which errors of the value can put a user into the audience.
func (l *attributeLeaf) risk(c *condition, negated bool) risk {
	empty := c.admitsEmpty(negated)
	switch {
	case negated && empty: // so does a missing value
		return risk{lower: true, higher: true, unknown: true}
	case l.attribute.inline:
		return risk{lower: negated, higher: !negated, unknown: !negated}
	case negated:
		return risk{higher: l.compare.boundedAbove()}
	case l.compare.hasOnly(audience.OpGt, audience.OpGte):
		return risk{higher: true, unknown: empty}
	}
	lower := empty || l.compare.boundedAbove()
	return risk{lower: lower, higher: !l.compare.hasOnly(audience.OpLt, audience.OpLte), unknown: lower}
}

func (l *attributeLeaf) affectedBy(k *lingerCheck, _ condIndex, at int64, _ polarity) (affected bool) {
	l.attribute.eachSource(func(source condIndex) { affected = affected || k.leaf(source, at, unknownPolarity) })
	return affected
}

// findRedefined adds the conditions whose attribute was edited to those that are evaluated again, along with
// their decisions: even the result for an empty history may have changed.
func (diff *ruleDiff) findRedefined() {
	if diff.from.values == nil || diff.to.values == nil {
		return
	}
	redefined := make(map[condIndex]bool)
	for i, to := range diff.conds {
		old, ok := diff.from.conds[i].leaf.(*attributeLeaf)
		if ok && to >= 0 && old.attribute.value.fingerprint != diff.to.conds[to].leaf.(*attributeLeaf).attribute.value.fingerprint {
			redefined[condIndex(to)] = true
			diff.added = append(diff.added, condIndex(to))
		}
	}
	for i := range diff.to.decisions {
		if slices.ContainsFunc(diff.to.decisions[i].leaves, func(c condIndex) bool { return redefined[c] }) {
			diff.reevaluate = append(diff.reevaluate, decisionIndex(i))
		}
	}
}
