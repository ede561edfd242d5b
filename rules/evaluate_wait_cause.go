package rules

import (
	"slices"

	"github.com/usher-audiences/usher/rules/audience"
	"github.com/usher-audiences/usher/rules/membership"
)

// WaitCause is the input that began the wait for an entry that hold_for, held, cooldown, max_entries, a cap, a
// schedule, enter_during, a time condition or another audience's lifecycle delays. Snapshots store its values.
type WaitCause uint8

// The causes of a wait.
const (
	// OwnWait was begun by the user's own message, or by time.
	OwnWait WaitCause = iota
	// RuleChangeWait was begun by a change of definitions.
	RuleChangeWait
	// ImportWait was begun by imported events or traits.
	ImportWait
	// OldEventWait was begun by an event or identity merge that was long past when it was ingested.
	OldEventWait
)

// outlook is the result of a condition in which every unfinished wait is unknown.
type outlook uint8

const (
	outlookFalse outlook = iota
	outlookUnknown
	outlookTrue
)

// outlookKey is a decision and the result of it that favors the current entry.
type outlookKey struct {
	decision decisionIndex
	wanted   bool
}

// waiting is an audience that the key may enter without a further message.
type waiting struct {
	decision decisionIndex
	outlook  outlook
}

// waitTracker is the scratch memory for finding the waits that an input begins.
type waitTracker struct {
	cause  WaitCause // of the current input
	direct bool      // see [Evaluator.MarkOwnMessage]
	bulk   bool      // see [Evaluator.SetBulk]
	before []waiting // sorted by decision; valid unless cause is OwnWait
	// restoring holds, for interrupted memberships, the result of restoresAt before the current message.
	restoring map[decisionIndex]int64

	expected []decisionIndex // see [Change.Expected]
	near     bool            // during [Evaluator.nearOutlook]

	scheduled   []decisionIndex // those that a schedule has changed in this evaluation
	unscheduled bool            // during [Evaluator.unscheduledOutlook]

	outlooks map[outlookKey]outlook
	visited  map[decisionIndex]bool
}

// SetWaitCause names the cause of the waits that the next input starts. For example, if an import starts a
// hold_for, the entry at its end reports the import, and no trigger sends it. Call it before the input is applied.
func (e *Evaluator) SetWaitCause(cause WaitCause) {
	e.waits.cause, e.waits.before = cause, e.appendWaiting(e.waits.before[:0])
	if e.sparesWaitsForHours() {
		e.expectOpenings()
	}
}

// MarkOwnMessage says that the next evaluation is for the user's own, current message. If that message
// makes a condition true, the entry is not attributed to an earlier edit or import. Call it before the message is applied.
func (e *Evaluator) MarkOwnMessage() {
	e.waits.direct = true
	e.noteInterrupted()
	e.EndLapsedWaits()
}

// EndLapsedWaits drops the cause of each wait that time has ended without an evaluation. For example, a trait's date
// that leaves its window is no deadline while a time condition is false anyway. Call it before a merge is applied.
func (e *Evaluator) EndLapsedWaits() {
	if e.set.level.EndsLapsedWaits() {
		e.dropEndedWaits()
	}
}

// restoresAt returns the earliest instant at which time alone makes an audience's rule true.
func (e *Evaluator) restoresAt(d decisionIndex) int64 {
	if holds, next := e.set.decisions[d].root.turns(e); !holds {
		return next
	}
	return e.now
}

// noteInterrupted prepares endInterruptions before a message is applied.
func (e *Evaluator) noteInterrupted() {
	for _, rec := range e.state.members {
		if !rec.interrupted {
			continue
		}
		if e.waits.restoring == nil {
			e.waits.restoring = make(map[decisionIndex]int64)
		}
		e.waits.restoring[rec.decision] = e.restoresAt(rec.decision)
	}
}

// endInterruptions forgets an edit's exit once the membership is restored, time cannot restore it, or a message has
// postponed that.
func (e *Evaluator) endInterruptions() {
	for i := len(e.state.members) - 1; i >= 0; i-- { // a record may be deleted
		rec := e.state.members[i]
		if !rec.interrupted {
			continue
		}
		at := e.restoresAt(rec.decision)
		before, noted := e.waits.restoring[rec.decision]
		restored := rec.member && rec.raw
		postponed := noted && at > before
		if restored || at == membership.Never || postponed {
			rec.interrupted = false
			e.storeRecord(rec)
		}
	}
	clear(e.waits.restoring)
}

// remap renumbers the waits for another rule set. One in a shadow audience does not count for
// the active audience.
func (w *waitTracker) remap(diff *ruleDiff) {
	w.before = remap(w.before, func(x *waiting) bool { return renumber(&x.decision, diff.decisions) && !diff.shadowed[x.decision] })
	slices.SortFunc(w.before, compareWaiting)
}

func compareWaiting(a, b waiting) int { return int(a.decision) - int(b.decision) }

// entryCause returns the cause of an entry that is decided from a record.
func (w *waitTracker) entryCause(rec membershipState) WaitCause {
	if rec.waitCause != OwnWait {
		return rec.waitCause
	}
	if w.cause != OwnWait && !w.expects(rec.decision) {
		return w.cause
	}
	if rec.interrupted {
		return RuleChangeWait
	}
	return OwnWait
}

// dropEndedWaits drops the cause of each wait whose outlook is false.
func (e *Evaluator) dropEndedWaits() {
	clear(e.waits.outlooks)
	for i := len(e.state.members) - 1; i >= 0; i-- { // a record may be deleted
		if rec := e.state.members[i]; rec.waitCause != OwnWait && e.entryOutlook(rec.decision) == outlookFalse {
			e.setWaitCause(rec.decision, OwnWait)
		}
	}
}

// trackWaits ends an evaluation. It drops the causes of waits that are over, and records the
// input's cause for each audience that it brought closer to an entry.
func (e *Evaluator) trackWaits() {
	w := &e.waits
	e.dropEndedWaits()
	if w.cause != OwnWait {
		known := len(w.before)
		w.before = e.appendWaiting(w.before)
		for _, now := range w.before[known:] {
			if w.expects(now.decision) || e.awaitsAnnouncement(e.record(now.decision)) {
				continue
			}
			if i, ok := slices.BinarySearchFunc(w.before[:known], now, compareWaiting); !ok || w.before[i].outlook < now.outlook {
				e.setWaitCause(now.decision, w.cause)
			}
		}
	}
	e.beginClockWaits()
	e.endClockWaits()
	e.endInterruptions()
	w.cause, w.direct = OwnWait, false
	w.expected = w.expected[:0]
	w.scheduled = w.scheduled[:0]
}

// endClockWaits drops the cause of each audience just entered that depends on a time condition.
// Its outlook may never be false again, and the entries of later days are not the operator's.
func (e *Evaluator) endClockWaits() {
	for i := range e.changes {
		c := &e.changes[i]
		if c.Kind == membership.Entered && e.record(c.decision).waitCause != OwnWait && e.set.readsClock(c.decision, map[decisionIndex]bool{}) {
			e.setWaitCause(c.decision, OwnWait)
		}
	}
}

// readsClock reports whether a decision that is not yet seen, or one that it refers to, has a time condition.
func (rs *RuleSet) readsClock(d decisionIndex, seen map[decisionIndex]bool) bool {
	if seen[d] {
		return false
	}
	seen[d] = true
	return slices.ContainsFunc(rs.decisions[d].leaves, func(c condIndex) bool {
		l, refers := rs.conds[c].leaf.(referenceLeaf)
		return rs.conds[c].readsClock || (refers && rs.readsClock(l.target(), seen))
	})
}

func (e *Evaluator) setWaitCause(d decisionIndex, cause WaitCause) {
	rec := e.record(d)
	if _, stored := searchMember(e.state.members, d); !stored {
		rec.wake = membership.Never
	}
	rec.waitCause = cause
	e.storeRecord(rec)
}

// appendWaiting appends the audiences with an entry outlook, in order. Each of them has an
// unfinished record, or refers to a decision that has.
func (e *Evaluator) appendWaiting(dst []waiting) []waiting {
	w, from := &e.waits, len(dst)
	clear(w.outlooks)
	clear(w.visited)
	var visit func(d decisionIndex)
	visit = func(d decisionIndex) {
		if w.visited[d] {
			return
		}
		if w.visited == nil {
			w.visited = make(map[decisionIndex]bool)
		}
		w.visited[d] = true
		dec := &e.set.decisions[d]
		if dec.audience.Definition != nil {
			if o := e.entryOutlook(d); o != outlookFalse {
				dst = append(dst, waiting{d, o})
			}
		}
		for _, target := range dec.targets {
			visit(target)
		}
	}
	for _, rec := range e.state.members {
		if rec.raw != rec.member || rec.wake != membership.Never {
			visit(rec.decision)
		}
	}
	slices.SortFunc(dst[from:], compareWaiting)
	return dst
}

// entryOutlook is an audience's outlook, but false for a member whom no wait can remove.
func (e *Evaluator) entryOutlook(d decisionIndex) outlook {
	if o := e.outlookOf(d, true); o != outlookTrue || !e.record(d).member {
		return o
	}
	return outlookFalse
}

// outlookOf returns the outlook of a decision's root, or false if no wait leads to an entry.
// A time condition is a wait while it counts against the wanted result.
func (e *Evaluator) outlookOf(d decisionIndex, wanted bool) outlook {
	key := outlookKey{d, wanted}
	o, known := e.waits.outlooks[key]
	if known {
		return o
	}
	if dec := &e.set.decisions[d]; e.state.known && !dec.paused() && !e.barred(d) {
		o = dec.root.outlook(e, wanted)
	}
	if e.waits.outlooks == nil {
		e.waits.outlooks = make(map[outlookKey]outlook)
	}
	e.waits.outlooks[key] = o
	return o
}

// barred reports whether a non-member has used all entries of a lifetime, must start a session first, or is too late
// for the schedule. An announcement also bars everybody until its start, so that no edit or import claims their wait.
func (e *Evaluator) barred(d decisionIndex) bool {
	dec := &e.set.decisions[d]
	a := dec.audience.Definition
	if a == nil || e.record(d).member {
		return false
	}
	if m := a.MaxEntries; m != nil && m.Per == audience.PerLifetime && len(e.lifecycle(d, false).entries) >= m.Count {
		return true
	}
	return e.lacksSession(dec) || e.now >= dec.end || (dec.announces && e.now < dec.start)
}

func (n *node) outlook(e *Evaluator, wanted bool) outlook {
	switch n.kind {
	case leafNode:
		return e.leafOutlook(n.cond, wanted)
	case notNode:
		return outlookTrue - n.kids[0].outlook(e, !wanted)
	}
	var kids [outlookTrue + 1]int
	for i := range n.kids {
		kids[n.kids[i].outlook(e, wanted)]++
	}
	switch {
	case kids[outlookTrue] >= n.need:
		return outlookTrue
	case kids[outlookTrue]+kids[outlookUnknown] >= n.need:
		return outlookUnknown
	}
	return outlookFalse
}

func (e *Evaluator) leafOutlook(c condIndex, wanted bool) outlook {
	if e.waits.near && e.set.conds[c].hasZone() {
		return e.nearLeafOutlook(c)
	}
	if e.waits.unscheduled && e.refersToScheduled(c) {
		return certain(!e.holds(c))
	}
	if l, ok := e.set.conds[c].leaf.(waitingLeaf); ok {
		return l.outlook(e, c, wanted)
	}
	return certain(e.holds(c))
}

// certain returns the outlook of a result that no wait will change.
func certain(holds bool) outlook {
	if holds {
		return outlookTrue
	}
	return outlookFalse
}

// joinWaitCauses keeps the causes of a merged id's waits, which the user continues.
func (e *Evaluator) joinWaitCauses(history *State) {
	for _, theirs := range history.members {
		if theirs.waitCause != OwnWait && e.record(theirs.decision).waitCause == OwnWait {
			e.setWaitCause(theirs.decision, theirs.waitCause)
		}
	}
}

// DelayedEntries returns the active audiences that the key is waiting to enter because definitions changed.
func DelayedEntries(st *State, rs *RuleSet) (keys []membership.AudienceKey) {
	for _, rec := range st.members {
		if a := &rs.decisions[rec.decision].audience; rec.waitCause == RuleChangeWait && !rec.member && a.Status != audience.Shadow {
			keys = append(keys, a.Audience)
		}
	}
	return keys
}
