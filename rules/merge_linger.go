package rules

import (
	"slices"

	"github.com/usher-audiences/usher/rules/membership"
)

// A merged id's running linger passes to the user, unless the user's own data affects the rule: then the rule
// may never have been true of that person. Until the next decision, such a linger is stored as flippedAt of
// an audience of which the key is not a member.

// joinLingers takes over the lingers of a history, and drops those of an earlier history that this one
// affects. The traits are already merged, and before holds the key's own; sessions and conditions are not
// merged yet.
func (e *Evaluator) joinLingers(history *State, before Traits) {
	st := e.state
	for i := range st.lifecycles {
		life := &st.lifecycles[i]
		if !e.awaitsLinger(life.decision) {
			continue
		}
		j, ok := searchMember(history.members, life.decision)
		check := lingerCheck{e: e, holder: st, other: history, traits: before, until: life.flippedAt}
		trueOfHistory := ok && history.members[j].raw
		if !e.record(life.decision).grant || trueOfHistory || check.affects(life.decision) {
			life.flippedAt = membership.Never
		}
	}
	for _, life := range history.lifecycles {
		j, ok := searchMember(history.members, life.decision)
		if !ok || life.flippedAt == membership.Never {
			continue
		}
		theirs := history.members[j]
		lingers := !theirs.raw && (theirs.member || theirs.grant)
		if !lingers {
			continue
		}
		check := lingerCheck{e: e, holder: history, other: st, traits: history.Traits, until: min(life.flippedAt, e.now)}
		if own := e.record(life.decision); own.member || own.raw || check.affects(life.decision) {
			continue
		}
		if own := st.lifecycleOf(life.decision); own.flippedAt == membership.Never || own.flippedAt < check.until {
			own.flippedAt = check.until
		}
	}
}

// awaitsLinger reports whether a merged id's linger waits for an audience's next decision.
func (e *Evaluator) awaitsLinger(d decisionIndex) bool {
	i, ok := searchLifecycle(e.state.lifecycles, d)
	rec := e.record(d)
	return ok && e.state.lifecycles[i].flippedAt != membership.Never && !rec.raw && !rec.member
}

// lingerCheck determines whether one history affects a rule that was true of another.
type lingerCheck struct {
	e             *Evaluator
	holder, other *State          // the holder lingers
	traits        Traits          // the holder's
	until         int64           // when the rule turned false
	followed      []decisionIndex // references to audiences
}

// unknownPolarity is the polarity of a condition behind a reference.
const unknownPolarity polarity = 0

// distantPast is before every event, and far from overflowing.
const distantPast = firstInstant / 2

func (k *lingerCheck) affects(d decisionIndex) bool {
	return k.tree(&k.e.set.decisions[d].root, k.until, positive)
}

// tree reports whether the other history affects a tree, as evaluated at an instant or later.
func (k *lingerCheck) tree(n *node, at int64, p polarity) bool {
	switch n.kind {
	case leafNode:
		return k.leaf(n.cond, at, p)
	case notNode:
		p = -p
	}
	return slices.ContainsFunc(n.kids, func(kid node) bool { return k.tree(&kid, at, p) })
}

func (k *lingerCheck) leaf(c condIndex, at int64, p polarity) bool {
	l := k.e.set.conds[c].leaf
	return slices.ContainsFunc(zoneTraits(l), k.changes) || l.affectedBy(k, c, at, p)
}

// helps reports whether a leaf's result after the merge favors the rule.
func (k *lingerCheck) helps(l onDemandLeaf, c condIndex, p polarity) bool {
	return p != unknownPolarity && l.holds(k.e, c) == (p == positive)
}

// changes reports whether the joined traits differ from the holder's at a path.
func (k *lingerCheck) changes(l *traitLeaf) bool {
	own, joined := l.value(k.traits), l.value(k.e.state.Traits)
	return !own.equal(&joined)
}

// sessionBefore returns the start of the holder's latest session that began before an instant,
// or the instant if none did.
func (k *lingerCheck) sessionBefore(at int64) int64 {
	if v := k.holder.sessionAt(at - 1); v != nil {
		return v.begin
	}
	if k.holder.sessionsBefore > 0 {
		return distantPast
	}
	return at
}

// hasEvents reports whether a condition retains an event of the other history from an instant on.
func (k *lingerCheck) hasEvents(c condIndex, from int64) bool {
	if _, ok := searchSum(k.other.sums, c); ok || k.other.slicesOf(c).reaches(from) {
		return true
	}
	i, ok := k.other.search(c)
	return ok && k.other.before(k.other.referencesOf(i), from) < int(k.other.records[i].n)
}

// hasSession reports whether the other history had a session open after an instant and before
// the rule turned false. One that is only counted may have been.
func (k *lingerCheck) hasSession(from int64) bool {
	if v := k.other.sessionAt(k.until - 1); v != nil {
		return later(v.last, k.e.idle) > from
	}
	return k.other.sessionsBefore > 0
}

// hasActivity reports whether the other history has a condition's event or a session from an instant on.
func (k *lingerCheck) hasActivity(c condIndex, from int64) bool {
	return k.hasEvents(c, from) || k.hasSession(from)
}
