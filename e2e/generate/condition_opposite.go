package generate

import "github.com/usher-audiences/usher/rules/audience"

// Opposites is two conditions that differ only in an operator and its negation.
type Opposites struct{ Is, IsNot audience.Condition }

// OfTraits draws opposites over a trait.
func (a *Audiences) OfTraits() Opposites {
	is, isNot := a.opposites(pick(a.Source, "plan", "address.city", "age", "tags", "renewed", "gone"))
	return Opposites{&audience.Trait{Comparison: is}, &audience.Trait{Comparison: isNot}}
}

// OfEvents draws opposites over one event of any name.
func (a *Audiences) OfEvents() Opposites {
	is, isNot := a.opposites(a.eventPath())
	counted := func(c audience.Comparison) audience.Condition {
		return &audience.Count{
			Match: audience.Match{Where: []audience.Comparison{c}}, Within: audience.Window{Lifetime: true},
			Count: []audience.Operator{{Op: audience.OpGte, Operand: 1.0}},
		}
	}
	return Opposites{counted(is), counted(isNot)}
}

// OfPairs draws opposites over the second of two events, compared with the
// first.
func (a *Audiences) OfPairs() Opposites {
	is, isNot := a.opposites(a.eventPath())
	compared := func(c audience.Comparison, op audience.Op, of string) audience.Condition {
		c.Operators = []audience.Operator{{Op: op, Ref: "before." + of}}
		return &audience.Sequence{
			Steps: []audience.Step{{As: "before"}, {Match: audience.Match{Where: []audience.Comparison{c}}}}, Within: audience.Window{Lifetime: true},
		}
	}
	of := a.eventPath()
	if a.chance(50) {
		return Opposites{compared(is, audience.OpContains, of), compared(isNot, audience.OpNotContains, of)}
	}
	return Opposites{compared(is, audience.OpEq, of), compared(isNot, audience.OpNeq, of)}
}

func (a *Audiences) eventPath() string {
	return pick(a.Source, "plan", "price", "cart.total", "tags", "sku", "flag", "seen", "gone", "context.device.type", "traits.plan")
}

// opposites draws a comparison of a path and its opposite.
func (a *Audiences) opposites(path string) (is, isNot audience.Comparison) {
	values := valueKind{operand: func() any {
		return pick(a.Source, append(plans(), 10.0, 9.5, "9.5", 100.0, "sale", "new", 1.0, true, "phone", "s1")...)
	}, parts: a.texts().parts}
	is = a.comparison(path, values, audience.OpEq, audience.OpIn, audience.OpContains)
	is.Operators = is.Operators[:1]
	isNot = is
	isNot.Operators = []audience.Operator{is.Operators[0]}
	isNot.Operators[0].Op = map[audience.Op]audience.Op{
		audience.OpEq: audience.OpNeq, audience.OpIn: audience.OpNotIn, audience.OpContains: audience.OpNotContains,
	}[is.Operators[0].Op]
	return is, isNot
}
