package generate

import (
	"slices"

	"github.com/usher-audiences/usher/rules/audience"
)

// valueKind says how to draw the operands for one kind of value.
type valueKind struct {
	operand  func() any
	parts    []any // substrings, for contains and its relatives
	patterns []any
}

// texts draws operands from [plans].
func (d *generator) texts() valueKind {
	return valueKind{
		operand:  func() any { return pick(d.Source, plans()...) },
		parts:    []any{"r", "R", "Él", "p", "e", "O"},
		patterns: []any{"^p.o$", "r(o|i)", "[ae]"},
	}
}

func (d *generator) numbers(from ...any) valueKind {
	return valueKind{operand: func() any { return pick(d.Source, from...) }}
}

func (d *generator) durations() valueKind {
	return valueKind{operand: func() any { return d.duration() }}
}

// counts draws whole numbers below a limit.
func (d *generator) counts(below int) valueKind {
	return valueKind{operand: func() any { return float64(d.IntN(below)) }}
}

func numericOps() []audience.Op {
	return []audience.Op{audience.OpEq, audience.OpNeq, audience.OpGt, audience.OpGte, audience.OpLt, audience.OpLte, audience.OpBetween, audience.OpIn, audience.OpNotIn}
}

func textOps() []audience.Op {
	return append(numericOps(), audience.OpExists, audience.OpBlank,
		audience.OpContains, audience.OpNotContains, audience.OpStartsWith, audience.OpEndsWith, audience.OpMatches)
}

// operator draws the operand of an operator.
func (d *generator) operator(op audience.Op, s valueKind) audience.Operator {
	o := audience.Operator{Op: op}
	switch op {
	case audience.OpExists, audience.OpBlank:
		o.Operand = d.chance(50)
	case audience.OpBetween:
		o.Operand = []any{bound(s.operand()), bound(s.operand())}
	case audience.OpGt, audience.OpGte, audience.OpLt, audience.OpLte:
		o.Operand = bound(s.operand())
	case audience.OpIn, audience.OpNotIn, audience.OpIncludesAny, audience.OpIncludesAll:
		members := make([]any, 1+d.IntN(3))
		if d.chance(3) {
			members = []any{}
		}
		for i := range members {
			members[i] = s.operand()
		}
		o.Operand = members
	case audience.OpContains, audience.OpNotContains, audience.OpStartsWith, audience.OpEndsWith:
		if o.Operand = pick(d.Source, s.parts...); d.chance(3) {
			o.Operand = ""
		}
	case audience.OpMatches:
		o.Operand = pick(d.Source, s.patterns...)
	case audience.OpBefore, audience.OpAfter:
		o.Operand = d.date()
	case audience.OpWithinLast, audience.OpMoreThanAgo:
		o.Operand = d.duration()
	default:
		o.Operand = s.operand()
	}
	return o
}

// bound replaces a quoted number, which the parser would read as a number in a bound.
func bound(operand any) any {
	if operand == "10" {
		return "free"
	}
	return operand
}

// operators draws one of the operators, and sometimes a second.
func (d *generator) operators(s valueKind, ops ...audience.Op) []audience.Operator {
	out := []audience.Operator{d.operator(pick(d.Source, ops...), s)}
	if another := pick(d.Source, ops...); d.chance(15) && another != out[0].Op {
		out = append(out, d.operator(another, s))
	}
	return out
}

// comparison draws a comparison of a path with values of a kind.
func (d *generator) comparison(path string, s valueKind, ops ...audience.Op) audience.Comparison {
	c := audience.Comparison{Path: path, Operators: d.operators(s, ops...)}
	c.IgnoreCase = slices.ContainsFunc(c.Operators, foldable) && d.chance(30)
	return c
}

// foldable reports whether ignoring case can affect an operator.
func foldable(o audience.Operator) bool {
	switch o.Op {
	case audience.OpExists, audience.OpBlank, audience.OpBefore, audience.OpAfter, audience.OpWithinLast, audience.OpMoreThanAgo:
		return false
	}
	return o.Operand != true && o.Operand != false
}
