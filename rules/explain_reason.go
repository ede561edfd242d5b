package rules

import (
	"math"
	"slices"
	"strconv"

	"github.com/usher-audiences/usher/rules/audience"
	"github.com/usher-audiences/usher/rules/membership"
)

// AppendBecause appends the reason for a change: the result of each condition, in source order. Call it
// before the state changes again.
func (e *Evaluator) AppendBecause(to []membership.Reason, c *Change) []membership.Reason {
	if c.gone || c.expired {
		return to
	}
	d := &e.set.decisions[c.decision]
	first := len(to)
	to = slices.Grow(to, len(d.leaves))
	for _, i := range d.leaves {
		to = append(to, e.reason(i))
	}
	d.root.markDecisive(e, positive, d.leaves, to[first:])
	return to
}

// markDecisive marks the reasons of the conditions that give a node its result: in a true group its true members, and
// in a false one its false members. reasons has one for each of leaves.
func (n *node) markDecisive(e *Evaluator, side polarity, leaves []condIndex, reasons []membership.Reason) {
	switch n.kind {
	case leafNode:
		r := &reasons[slices.Index(leaves, n.cond)]
		r.Decisive, r.Negated = true, side == negated
	case notNode:
		n.kids[0].markDecisive(e, -side, leaves, reasons)
	case atLeastNode:
		result := n.holds(e)
		for i := range n.kids {
			if n.kids[i].holds(e) == result {
				n.kids[i].markDecisive(e, side, leaves, reasons)
			}
		}
	}
}

func (e *Evaluator) reason(i condIndex) membership.Reason {
	cond := &e.set.conds[i]
	seen := cond.leaf.observed(e, i)
	return membership.Reason{
		Condition: cond.label,
		Observed:  seen.value,
		Needs:     cond.needs,
		True:      e.holds(i),
		Inexact:   seen.inexact,
	}
}

// ExpiresAt returns a lower bound of the next instant at which time alone changes the membership, or Never.
func (e *Evaluator) ExpiresAt(c *Change) int64 {
	if c.gone || c.expired {
		return membership.Never
	}
	return e.membershipChanges(c.decision)
}

// atLeast formats a count of which only a lower bound was retained.
func atLeast(n int) string { return strconv.Itoa(n) + "+" }

// shortOf describes briefly how far an observed value is from satisfying the operators, or returns "". step
// is 1 for counts and 0 for other numbers.
func shortOf(observed any, ops []audience.Operator, step float64) string {
	if observed == nil {
		return "it is not set"
	}
	n, ok := observed.(float64)
	if i, whole := observed.(int); whole {
		n, ok = float64(i), true
	}
	if !ok {
		return ""
	}
	for _, o := range ops {
		if text := shortfall(n, o, step); text != "" {
			return text
		}
	}
	return ""
}

func shortfall(n float64, o audience.Operator, step float64) string {
	bound, ok := o.Operand.(float64)
	if list, between := o.Operand.([]any); between && o.Op == audience.OpBetween {
		if bound, ok = list[0].(float64); ok && n >= bound {
			bound, ok = list[1].(float64)
		}
	}
	if !ok {
		return ""
	}
	number := func(x float64) string { return strconv.FormatFloat(roundComputed(math.Abs(x)), 'f', -1, 64) }
	switch {
	case o.Op == audience.OpGt && n <= bound && step > 0:
		return number(math.Floor(bound)+step-n) + " more"
	case o.Op == audience.OpGt && n <= bound:
		return "over " + number(bound-n) + " more"
	case o.Op == audience.OpGte && n < bound && step > 0:
		return number(math.Ceil(bound)-n) + " more"
	case (o.Op == audience.OpGte || o.Op == audience.OpEq || o.Op == audience.OpBetween) && n < bound:
		return number(bound-n) + " more"
	case (o.Op == audience.OpLte || o.Op == audience.OpEq || o.Op == audience.OpBetween) && n > bound:
		return number(n-bound) + " too many"
	case o.Op == audience.OpLt && n >= bound && step > 0:
		return number(n-math.Ceil(bound)+step) + " too many"
	}
	return ""
}

// valueText writes an observed value.
func valueText(x any) string {
	if x == nil {
		return "missing"
	}
	return audience.OperandText(x)
}
