package rules

// A guard is a condition without which a decision cannot be true: one member
// of an all, or every member of an any. A condition that many audiences share
// ("has not bought") turns for all of them at once; only those one of whose
// guards is true can be concerned, and of these a key has few.

// guards returns conditions one of which must be true for the tree to be: of
// the choices there are, the ones that the fewest decisions name. It is nil if
// there are none, since a negation can be true of a key of which nothing is
// known. Uses says how many decisions name a condition.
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
	// Of any n - need + 1 members one must be true.
	var out []condIndex
	cost := func(cs []condIndex) (sum int) {
		for _, c := range cs {
			sum += int(uses[c])
		}
		return sum
	}
	taken := make([]bool, len(n.kids))
	for range len(n.kids) - n.need + 1 {
		best, cheapest := -1, []condIndex(nil)
		for i := range n.kids {
			if taken[i] {
				continue
			}
			if own := n.kids[i].guards(conds, uses); own != nil && (best < 0 || cost(own) < cost(cheapest)) {
				best, cheapest = i, own
			}
		}
		if best < 0 {
			return nil
		}
		taken[best] = true
		out = append(out, cheapest...)
	}
	return out
}

// guardedFew is up to how many decisions are looked at one by one.
const guardedFew = 16

// markGuarded marks those decisions one of whose guards is true. Where there
// are many, it marks what the true conditions of the key guard instead.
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
