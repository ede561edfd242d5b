package rules

import (
	"cmp"
	"slices"
)

// A decision's guards are conditions of which at least one must be true for the decision to be true: one
// member of an all, or every member of an any. A widely shared condition ("has not bought") changes for many
// audiences at once. Only those with a true guard can be affected, and a user has few of them.

// guards returns the tree's guards, choosing those that the fewest decisions use; uses has that number by
// condition. It returns nil if there are none, as for a negation, which can be true without any history.
func (n *node) guards(conds []condition, uses []int32) []condIndex {
	switch n.kind {
	case leafNode:
		if c := &conds[n.cond]; !c.onDemand && !c.emptyResult {
			return []condIndex{n.cond}
		}
		return nil
	case notNode:
		return nil
	}
	cost := func(cs []condIndex) (sum int) {
		for _, c := range cs {
			sum += int(uses[c])
		}
		return sum
	}
	var guarded [][]condIndex
	for i := range n.kids {
		if own := n.kids[i].guards(conds, uses); own != nil {
			guarded = append(guarded, own)
		}
	}
	// Of any n - need + 1 members one must be true.
	wanted := len(n.kids) - n.need + 1
	if wanted <= 0 || wanted > len(guarded) {
		return nil
	}
	slices.SortStableFunc(guarded, func(a, b []condIndex) int { return cmp.Compare(cost(a), cost(b)) })
	return slices.Concat(guarded[:wanted]...)
}

// guardedFew is the number of decisions up to which checking each one's guards is cheaper.
const guardedFew = 16

// markGuarded queues the decisions that have a true guard. If there are many, it instead queues everything
// that the user's true conditions guard.
func (e *Evaluator) markGuarded(ds []decisionIndex) {
	if len(ds) <= guardedFew {
		for _, d := range ds {
			if e.guardHolds(d) {
				e.mark(d)
			}
		}
		return
	}
	for i := range e.state.records {
		if rec := &e.state.records[i]; rec.holds {
			e.markAll(e.set.conds[rec.cond].guards)
		}
	}
}

func (e *Evaluator) guardHolds(d decisionIndex) bool {
	for _, c := range e.set.decisions[d].guards {
		if i, ok := e.state.search(c); ok && e.state.records[i].holds {
			return true
		}
	}
	return false
}
