package rules

import (
	"slices"

	"github.com/usher-audiences/usher/rules/audience"
	"github.com/usher-audiences/usher/rules/membership"
)

// nodeKind is the kind of a [node].
type nodeKind uint8

const (
	leafNode nodeKind = iota
	notNode
	atLeastNode
)

// node is the compiled form of when. Groups reduce to two kinds: all is at_least len, any is at_least 1, and
// none is not any.
type node struct {
	kind nodeKind
	need int // atLeastNode
	cond condIndex
	kids []node
}

// holds reports the result at e.now.
func (n *node) holds(e *Evaluator) bool {
	switch n.kind {
	case leafNode:
		return e.holds(n.cond)
	case notNode:
		return !n.kids[0].holds(e)
	}
	missing := n.need
	for i := range n.kids {
		if missing > len(n.kids)-i {
			return false
		}
		if n.kids[i].holds(e) {
			missing--
			if missing <= 0 {
				return true
			}
		}
	}
	return missing <= 0
}

// turns returns the result, and a lower bound of the next instant at which time alone changes it. A true
// group with k true members turns false only when k - need + 1 of them do. A false group turns true only when
// need - k of the others do.
func (n *node) turns(e *Evaluator) (holds bool, next int64) {
	switch n.kind {
	case leafNode:
		return e.turns(n.cond)
	case notNode:
		holds, next = n.kids[0].turns(e)
		return !holds, next
	}
	var buf [8]int64
	whenTrue, whenFalse := buf[:0:4], buf[4:4]
	for i := range n.kids {
		kid, at := n.kids[i].turns(e)
		if kid {
			whenTrue = append(whenTrue, at)
		} else {
			whenFalse = append(whenFalse, at)
		}
	}
	if k := len(whenTrue); k >= n.need {
		return true, nth(whenTrue, k-n.need+1)
	}
	return false, nth(whenFalse, n.need-len(whenTrue))
}

// nth returns the n-th smallest instant, counting from 1; Never if there are
// fewer.
func nth(at []int64, n int) int64 {
	if n > len(at) {
		return membership.Never
	}
	slices.Sort(at)
	return at[n-1]
}

// may reports whether the tree can be true, and whether it can be false, for a key without history. An
// on-demand condition may be either.
func (n *node) may(conds []condition) (hold, fail bool) {
	switch n.kind {
	case leafNode:
		c := &conds[n.cond]
		return c.onDemand || c.emptyResult, c.onDemand || !c.emptyResult
	case notNode:
		fail, hold = n.kids[0].may(conds)
		return hold, fail
	}
	holding, failing := 0, 0
	for i := range n.kids {
		hold, fail := n.kids[i].may(conds)
		if hold {
			holding++
		}
		if fail {
			failing++
		}
	}
	return holding >= n.need, len(n.kids)-failing < n.need
}

// later adds a span to an instant, saturating at Never.
func later(at int64, by audience.Millis) int64 {
	if at > membership.Never-int64(by) {
		return membership.Never
	}
	return at + int64(by)
}
