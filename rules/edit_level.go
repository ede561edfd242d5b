package rules

import (
	"slices"

	"github.com/usher-audiences/usher/rules/audience"
	"github.com/usher-audiences/usher/rules/membership"
)

// `usher finalize` activates the same definitions at a higher level. That is a change of rule set like any other, so
// its entries fire no trigger. But a corrected time zone can also bring forward what was about to happen anyway.
//
// For example, Ann's reminder waits for 09:00 in Vancouver, and the correction moves her clock from 08:30 to 09:30.
// Her entry was expected, so it is decided as if the time had passed, and she is reminded. Bob was reminded in
// Casablanca today, and left at 21:00. His clock goes back from 21:30 to 20:30. That entry was not expected, and is
// the change's.

// zoneShiftMax is the most by which a correction moves a zone's clock.
const zoneShiftMax audience.Millis = 60 * 60 * 1000

// findCorrected adds the conditions and decisions whose stored results may differ at the new level. Only the gates
// that open between the two levels count: a change from 23 to 24 does not correct level 23's zones again. A gate that
// only changes how messages are applied needs nothing here.
func (diff *ruleDiff) findCorrected() {
	from, to := diff.from, diff.to
	movesZones := from.level.HasCurrentZones() != to.level.HasCurrentZones()
	readsConstants := from.level.ReadsConstantAttributes() != to.level.ReadsConstantAttributes()
	if !movesZones && !readsConstants {
		return
	}
	corrected := make([]bool, len(to.conds))
	for i := range to.conds {
		cond := &to.conds[i]
		byZone := movesZones && cond.hasZone()
		byConstant := readsConstants && slices.Contains(to.constantDates, condIndex(i))
		if !byZone && !byConstant {
			continue
		}
		corrected[i] = true
		if !cond.onDemand {
			diff.added = append(diff.added, condIndex(i))
		}
		if cond.value != nil {
			for _, reader := range cond.value.readers {
				corrected[reader] = true
			}
		}
	}
	isCorrected := func(c condIndex) bool { return corrected[c] }
	hasMovedDay := func(d decisionIndex) bool { return movesZones && to.decisions[d].day != nil }
	for i := range to.decisions {
		d, dec := decisionIndex(i), &to.decisions[i]
		if slices.ContainsFunc(dec.leaves, isCorrected) || hasMovedDay(d) || slices.ContainsFunc(dec.caps, hasMovedDay) {
			diff.reevaluate = append(diff.reevaluate, d)
		}
	}
	diff.findExpectable()
}

// findExpectable lists the audiences of both rule sets that the change decides again, also through references.
func (diff *ruleDiff) findExpectable() {
	reached := make([]bool, len(diff.to.decisions))
	for _, d := range diff.reevaluate {
		reached[d] = true
	}
	for d := range reached { // targets follow their decision
		for _, target := range diff.to.decisions[d].targets {
			reached[target] = reached[target] || reached[d]
		}
	}
	for old, d := range diff.decisions {
		if d >= 0 && reached[d] && diff.from.decisions[old].audience.Definition != nil && !diff.shadowed[decisionIndex(d)] {
			diff.expectable = append(diff.expectable, decisionIndex(old))
		}
	}
}

// hasZone reports whether the condition reads the clock or the calendar of a time zone.
func (c *condition) hasZone() bool {
	zoned, ok := c.leaf.(zonedLeaf)
	return c.readsClock || (ok && slices.ContainsFunc(zoned.zoneRules(), func(z *zoneRule) bool { return z != nil }))
}

// noteExpected finds the audiences in which the key expects a transition, while the old rule set is still active.
func (e *Evaluator) noteExpected(diff *ruleDiff) {
	for _, d := range diff.expectable {
		if e.set.decisions[d].scope == e.scope && e.expectsTransition(d) {
			e.waits.expected = append(e.waits.expected, decisionIndex(diff.decisions[d]))
		}
	}
}

func (e *Evaluator) expectsTransition(d decisionIndex) bool {
	dec, rec := &e.set.decisions[d], e.record(d)
	if rec.member {
		return e.nearOutlook(d) == outlookUnknown
	}
	// A timed decision evaluates its conditions itself. So it may wait with a constant date that the outlook lacks.
	isConstant := func(c condIndex) bool { return slices.Contains(e.set.constantDates, c) }
	hasDeadline := e.now < rec.wake && rec.wake != membership.Never
	if dec.timed && hasDeadline && slices.ContainsFunc(dec.leaves, isConstant) {
		return true
	}
	if e.nearOutlook(d) != outlookFalse {
		return true
	}
	// A limit prevents a repetition by itself, and a silent entry would use it up.
	limited := dec.limit != nil || dec.audience.Cooldown > 0
	return limited && e.outlookOf(d, true) != outlookFalse
}

// nearOutlook is a decision's outlook, in which a condition with a zone is unknown exactly if time changes it
// within zoneShiftMax.
func (e *Evaluator) nearOutlook(d decisionIndex) outlook {
	w := &e.waits
	clear(w.outlooks)
	w.near = true
	o := e.outlookOf(d, true)
	w.near = false
	clear(w.outlooks)
	return o
}

func (e *Evaluator) nearLeafOutlook(c condIndex) outlook {
	holds, next := e.set.conds[c].leaf.evaluate(e, c)
	current := holds == e.holds(c) // otherwise it is a constant date that was never read
	if current && next <= later(e.now, zoneShiftMax) {
		return outlookUnknown
	}
	return certain(e.holds(c))
}

// interrupts reports whether a change that has made a member's rule false silences their next entry. It does not if
// a correction has only moved the clock past the closing hour: tomorrow's entry is the user's own.
func (e *Evaluator) interrupts(d decisionIndex) bool {
	w := &e.waits
	if w.expects(d) && e.nearOutlook(d) == outlookFalse {
		return false
	}
	w.setExpected(d, false)
	return true
}

// expects reports whether the current input leaves the cause of an audience's wait alone: see [Change.Expected].
func (w *waitTracker) expects(d decisionIndex) bool { return slices.Contains(w.expected, d) }

func (w *waitTracker) setExpected(d decisionIndex, expected bool) {
	w.expected = slices.DeleteFunc(w.expected, func(other decisionIndex) bool { return other == d })
	if expected {
		w.expected = append(w.expected, d)
	}
}
