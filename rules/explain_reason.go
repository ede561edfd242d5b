package rules

import (
	"slices"
	"strconv"

	"github.com/usher-audiences/usher/rules/membership"
)

// AppendBecause appends each condition's part in a change, in the order in
// which they were written. Call it before the state moves on.
func (e *Evaluator) AppendBecause(to []membership.Reason, c *Change) []membership.Reason {
	if c.gone || c.expired {
		return to
	}
	leaves := e.set.decisions[c.decision].leaves
	to = slices.Grow(to, len(leaves))
	for _, i := range leaves {
		to = append(to, e.reason(i))
	}
	return to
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

// ExpiresAt returns a lower bound of the instants at which time alone changes
// the membership again; Never if none does.
func (e *Evaluator) ExpiresAt(c *Change) int64 {
	if c.gone || c.expired {
		return membership.Never
	}
	return e.membershipChanges(c.decision)
}

// atLeast is a count of which only a lower bound was kept, because more would
// not matter.
func atLeast(n int) string { return strconv.Itoa(n) + "+" }
