package rules

import (
	"slices"

	"github.com/usher-audiences/usher/rules/audience"
	"github.com/usher-audiences/usher/rules/membership"
)

// A new held condition inherits the start of an old one with the same inner condition. If the inner condition has
// gained event names, such an event may have interrupted it since. The start is then inherited only if the added
// names cannot make the inner condition false, or if the backfill has found no event for the edited conditions.

// heldMigration is a new held condition, and the old ones whose start it may inherit.
type heldMigration struct {
	to   decisionIndex
	from []heldSource
}

// heldSource is an old held condition.
type heldSource struct {
	decision decisionIndex
	// doubtful are the edited conditions whose added names can make the inner condition false.
	doubtful []editedLeaf
}

// editedLeaf is a condition before and after it has gained event names.
type editedLeaf struct{ from, to condIndex }

func (diff *ruleDiff) planHeldMigrations() {
	old := diff.from.heldDecisions()
	for _, to := range diff.to.heldDecisions() {
		if _, kept := diff.from.decisionByName[diff.to.decisions[to].name]; kept {
			continue
		}
		h := heldMigration{to: to}
		for _, from := range old {
			if source, ok := diff.heldSource(from, to); ok {
				h.from = append(h.from, source)
			}
		}
		if len(h.from) > 0 {
			diff.held = append(diff.held, h)
		}
	}
}

func (rs *RuleSet) heldDecisions() (all []decisionIndex) {
	for i := range rs.decisions {
		if rs.decisions[i].inner != "" {
			all = append(all, decisionIndex(i))
		}
	}
	return all
}

// heldSource reports whether a new held condition may inherit the start of an old one.
func (diff *ruleDiff) heldSource(from, to decisionIndex) (source heldSource, ok bool) {
	source.decision = from
	old, now := &diff.from.decisions[from], &diff.to.decisions[to]
	if old.inner == now.inner {
		return source, true
	}
	ok = diff.to.evaluation >= widenEvaluation && diff.widensTree(&old.root, &now.root, false, &source)
	return source, ok
}

// widensTree reports whether a tree differs from an old one only by added event names, and notes the doubtful leaves.
func (diff *ruleDiff) widensTree(old, now *node, negated bool, source *heldSource) bool {
	if old.kind != now.kind || old.need != now.need || len(old.kids) != len(now.kids) {
		return false
	}
	if now.kind == leafNode {
		return diff.widensLeaf(editedLeaf{old.cond, now.cond}, negated, source)
	}
	for i := range now.kids {
		if !diff.widensTree(&old.kids[i], &now.kids[i], negated != (now.kind == notNode), source) {
			return false
		}
	}
	return true
}

func (diff *ruleDiff) widensLeaf(leaf editedLeaf, negated bool, source *heldSource) bool {
	old, now := &diff.from.conds[leaf.from], &diff.to.conds[leaf.to]
	if old.id == now.id {
		return true
	}
	oldHeld, wasHeld := old.leaf.(*heldLeaf)
	if held, isHeld := now.leaf.(*heldLeaf); wasHeld && isHeld {
		a, b := &diff.from.decisions[oldHeld.decision], &diff.to.decisions[held.decision]
		return a.held == b.held && diff.widensTree(&a.root, &b.root, negated, source)
	}
	if now.eventKey == "" || old.family != now.family || !widens(now.parts, old.parts) {
		return false
	}
	if audience.CanonicalCondition(withoutNames(old.source)) != audience.CanonicalCondition(withoutNames(now.source)) {
		return false
	}
	count, isCount := now.leaf.(monotonicLeaf)
	sameSince := len(now.parts) == 1 || old.parts[1].names.covers(now.parts[1].names)
	if isCount && sameSince && count.monotonic() && now.emptyResult == negated {
		return true // more events only help
	}
	source.doubtful = append(source.doubtful, leaf)
	_, kept := diff.from.condition(now.id)
	return !kept // otherwise it has no backfill that could tell
}

// collectHeld returns the starts that new held conditions inherit. It runs under the old rule set. b may be nil.
func (e *Evaluator) collectHeld(diff *ruleDiff, b *Backfill) (held []membershipState) {
	found := func(leaf editedLeaf) bool { return b != nil && b.retains(leaf.to) }
	for _, h := range diff.held {
		rec := membershipState{decision: h.to, wake: membership.Never}
		for _, from := range h.from {
			old := e.record(from.decision)
			if old.raw && (!rec.raw || old.since < rec.since) && !slices.ContainsFunc(from.doubtful, found) {
				rec.raw = true
				rec.since = old.since
				rec.bySchedule = old.bySchedule
			}
		}
		if rec.raw {
			held = append(held, rec)
		}
	}
	return held
}

// retains reports whether the backfill has found an event for a condition.
func (b *Backfill) retains(c condIndex) bool {
	for i := range b.spans {
		if b.spans[i].summands(c) > 0 {
			return true
		}
	}
	return false
}
