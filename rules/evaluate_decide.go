package rules

import (
	"cmp"
	"slices"

	"github.com/usher-audiences/usher/rules/audience"
	"github.com/usher-audiences/usher/rules/membership"
)

// decision is an audience, a held condition or a cap. It is made at most once per evaluation and key. Decisions
// are numbered so that each follows those that it refers to.
type decision struct {
	name        string             // unique: the audience key, or the held condition's id
	fingerprint string             // equal fingerprints give the same result from the same state
	audience    audience.Versioned // Definition is nil unless it is an audience
	held        audience.Millis    // of a held condition
	inner       string             // of a held condition: its inner condition, canonical
	scope       scopeIndex
	root        node
	leaves      []condIndex     // of root, without duplicates, in source order
	guards      []condIndex     // one of them must be true; nil if there are none (see node.guards)
	timed       bool            // time can change root's result without a condition's deadline
	targets     []decisionIndex // the decisions that refer to it
	// maxKey is the greatest audience key up to this decision. Exits from deleted audiences with a smaller
	// key are emitted before it.
	maxKey membership.AudienceKey

	limit *audience.MaxEntries // of an audience or a cap; nil if there is none
	day   *zoneRule            // of a limit per day
	caps  []decisionIndex      // those that list the audience

	start, end int64 // see [audience.Schedule.Bounds]
	announces  bool
	during     *clockLeaf // of enter_during; nil without it

	measurement *measurement // nil without a holdout and a goal

	follows   membership.AudienceKey // see [audience.Definition.Followed]
	suspended bool                   // the followed audience is paused, a shadow, or itself suspended
}

func (d *decision) paused() bool {
	return d.suspended || (d.audience.Definition != nil && d.audience.Status == audience.Paused)
}

func (d *decision) exitsWithSession() bool {
	return d.audience.Definition != nil && d.audience.OnSessionEnd == audience.ExitOnSessionEnd
}

// lacksSession reports whether on_session_end allows no entry now.
func (e *Evaluator) lacksSession(dec *decision) bool {
	return dec.exitsWithSession() && e.openSession() == nil
}

// waitsForSession reports whether the next session may let a blocked entry
// through.
func (d *decision) waitsForSession() bool {
	a := d.audience.Definition
	if a == nil {
		return false
	}
	limitedPerSession := a.MaxEntries != nil && a.MaxEntries.Per == audience.PerSession
	return a.OnSessionEnd == audience.ExitOnSessionEnd || limitedPerSession
}

// Change is one membership that an evaluation changed.
type Change struct {
	Audience audience.Versioned
	Kind     membership.TransitionKind
	Shadow   bool
	// HeldOut says that the user is in the control group: the change must not be stored or delivered.
	HeldOut bool
	// RawChanged says that the result of when changed, and not only a lifecycle rule.
	RawChanged bool
	// WaitCause is the cause of the wait that an entry ends. An exit that a schedule causes has RuleChangeWait.
	WaitCause WaitCause
	// Expected says that the input is not the entry's cause: a change of level or an imported time zone has only
	// brought it forward, or it is an announcement's.
	Expected bool
	decision decisionIndex
	gone     bool // the audience was deleted
	expired  bool // see ExitAll
}

// finish ends an evaluation and returns its changes.
func (e *Evaluator) finish() []Change {
	e.emitDeletedExits(func(membership.AudienceKey) bool { return true })
	e.trackWaits()
	e.noteLosses()
	e.replaced, e.sessionEnded = nil, false
	e.beforeCut = e.beforeCut[:0]
	return e.changes
}

// record returns the decision's record, a new one if it has none.
func (e *Evaluator) record(d decisionIndex) membershipState {
	if i, ok := searchMember(e.state.members, d); ok {
		return e.state.members[i]
	}
	return membershipState{decision: d, since: e.now}
}

// storeRecord stores a record, or removes it if it equals the default.
func (e *Evaluator) storeRecord(rec membershipState) {
	st := e.state
	i, ok := searchMember(st.members, rec.decision)
	idle := !rec.raw && !rec.member && rec.wake == membership.Never && rec.waitCause == OwnWait && !rec.interrupted
	switch {
	case ok && idle:
		st.members = slices.Delete(st.members, i, i+1)
	case ok:
		st.members[i] = rec
	case !idle:
		st.members = slices.Insert(st.members, i, rec)
	}
}

func (e *Evaluator) decideHeld(d decisionIndex) {
	dec := &e.set.decisions[d]
	was := e.record(d)
	rec := was
	rec.raw, rec.wake = false, membership.Never
	if e.state.known {
		rec.raw, rec.wake = e.evaluateRoot(dec)
	}
	if rec.raw && !was.raw {
		rec.since = e.now
	}
	complete := later(rec.since, dec.held)
	rec.member = rec.raw && complete <= e.now
	if rec.raw && !rec.member {
		rec.wake = min(rec.wake, complete)
	}
	e.markScheduled(dec, was, &rec)
	e.passScheduled(dec, was, &rec)
	e.storeRecord(rec)
	if rec.member != was.member || rec.member != e.published(d, was).member {
		e.markAll(dec.targets)
	}
}

// evaluateRoot evaluates a decision's root. For a timed decision it also returns the next deadline.
func (e *Evaluator) evaluateRoot(dec *decision) (raw bool, wake int64) {
	if dec.timed {
		return dec.root.turns(e)
	}
	return dec.root.holds(e), membership.Never
}

func (e *Evaluator) markAll(ds []decisionIndex) {
	for _, d := range ds {
		e.mark(d)
	}
}

// decideAudience decides whether the key is a member of an audience now. It stores the result, emits any change,
// and queues the decisions that depend on it.
func (e *Evaluator) decideAudience(d decisionIndex) {
	dec := &e.set.decisions[d]
	was := e.record(d)
	published := e.published(d, was)

	rec := was
	rec.raw, rec.wake = e.evaluateWhen(dec)
	e.updateWaitCause(dec, was, &rec)
	e.markScheduled(dec, was, &rec)
	if e.awaitsAnnouncement(rec) {
		e.waits.setExpected(d, true)
	}

	life := e.lifecycle(d, rec.raw != was.raw)
	e.applyLifecycle(dec, was, &rec, &life)
	e.passScheduled(dec, was, &rec)
	exits := was.member && !rec.member
	if exits && published.member { // only an exit that is emitted starts a cooldown
		life.exited, life.exitAt = true, e.now
	}

	e.storeRecord(rec)
	e.storeLifecycle(dec, rec, life)
	e.emitChange(d, published, rec)
	if rec.visible() != was.visible() || rec.visible() != published.visible() {
		e.markAll(dec.targets)
	}
}

// evaluateWhen returns the result of an audience's when, and its next deadline. The result is false while the
// audience is paused, and for a key without a history.
func (e *Evaluator) evaluateWhen(dec *decision) (raw bool, wake int64) {
	if dec.paused() || !e.state.known {
		return false, membership.Never
	}
	return e.evaluateRoot(dec)
}

// updateWaitCause records what has changed the result of when, which decides whether the next entry fires a trigger.
func (e *Evaluator) updateWaitCause(dec *decision, was membershipState, rec *membershipState) {
	turnedTrue := rec.raw && !was.raw
	if turnedTrue && e.waits.direct {
		rec.waitCause, rec.interrupted = OwnWait, false
	}
	if dec.announces { // it inherits no silence, and its limit prevents a repetition
		rec.interrupted = false
		if turnedTrue && e.sparesWaitsForHours() {
			e.followExpected(dec, rec.decision)
		}
		return
	}
	if turnedTrue && dec.follows != "" {
		e.followEntry(dec, rec)
	}

	turnedFalse := was.raw && !rec.raw
	byEdit := e.replaced != nil && !e.replaced.to.IsNewsAfter(e.replaced.from)
	if turnedFalse && byEdit && was.member && (dec.paused() || e.interrupts(rec.decision)) {
		rec.interrupted = true
	}
}

// applyLifecycle derives the membership and its holdout group from the result of when.
func (e *Evaluator) applyLifecycle(dec *decision, was membershipState, rec *membershipState, life *lifecycleRecord) {
	silenced := rec.bySchedule && !dec.announces
	newEntry := e.isNewEntry(*rec) && !silenced
	// A merged id's membership goes on without a new admission. Its grant lasts for one decision.
	granted := rec.grant && (rec.raw || e.awaitsLinger(rec.decision))
	rec.grant = false

	due := membership.Never
	switch {
	case was.member || granted:
		rec.awaitsSlot = false
		rec.member, due = e.stay(dec, *rec, *life)
	case rec.raw:
		rec.member, due = e.admit(dec, rec, life, newEntry)
	default:
		rec.awaitsSlot = false
	}
	rec.wake = min(rec.wake, due)
	rec.heldOut = rec.member && e.holdsOut(dec, newEntry)

	flipped := rec.member != was.member && !granted
	changedGroup := was.member && rec.heldOut != was.heldOut
	if flipped || changedGroup {
		rec.since = e.now
	}
}

// published returns the record that subscribers and dependent decisions last saw. It differs from was if the
// key's history was cut in this step.
func (e *Evaluator) published(d decisionIndex, was membershipState) membershipState {
	if i, ok := searchMember(e.beforeCut, d); ok {
		return e.beforeCut[i]
	}
	return was
}

// stay decides whether a member remains one, and returns the next deadline.
func (e *Evaluator) stay(dec *decision, rec membershipState, life lifecycleRecord) (member bool, due int64) {
	if dec.paused() || (e.sessionEnded && dec.exitsWithSession()) {
		return false, membership.Never
	}
	if rec.raw && e.now < dec.start { // an edit has postponed the start
		return false, dec.start
	}
	if !dec.runsAt(e.now) {
		return false, membership.Never
	}
	if rec.raw {
		return true, dec.end
	}
	if end := later(life.flippedAt, dec.audience.Linger); e.now < end {
		return true, min(end, dec.end)
	}
	return false, membership.Never
}

// admit decides whether a user for whom when is true enters. If not, due is when the last blocking rule ends. In
// either case it is no later than the end of the schedule.
func (e *Evaluator) admit(dec *decision, rec *membershipState, life *lifecycleRecord, newEntry bool) (member bool, due int64) {
	if e.now >= dec.end || e.lacksSession(dec) {
		return false, membership.Never
	}
	due = e.nextOpening(dec, e.earliestEntry(dec, life))
	if due > e.now {
		return false, min(due, dec.end)
	}
	member, due = e.takeSlots(dec, rec, newEntry)
	if member && dec.countsEntry(newEntry) {
		life.addEntry(dec.limit, e.now)
	}
	return member, min(due, dec.end)
}

// earliestEntry returns the first instant from now on that the start, hold_for, cooldown and max_entries allow.
func (e *Evaluator) earliestEntry(dec *decision, life *lifecycleRecord) int64 {
	a := dec.audience.Definition
	at := max(e.now, dec.start, later(life.flippedAt, a.HoldFor), e.limitEnd(dec, life.entries))
	if life.exited {
		at = max(at, later(life.exitAt, a.Cooldown))
	}
	return at
}

// lifecycle returns a decision's lifecycle record. turned says that the result of when has just changed.
func (e *Evaluator) lifecycle(d decisionIndex, turned bool) lifecycleRecord {
	i, ok := searchLifecycle(e.state.lifecycles, d)
	if !ok {
		return lifecycleRecord{decision: d, flippedAt: e.now}
	}
	life := e.state.lifecycles[i]
	if turned || life.flippedAt == membership.Never { // Never: it was not needed until now
		life.flippedAt = e.now
	}
	return life
}

// storeLifecycle stores the parts of a lifecycle record that are still needed, or removes it.
func (e *Evaluator) storeLifecycle(dec *decision, rec membershipState, life lifecycleRecord) {
	a := dec.audience.Definition
	usesHoldFor := rec.raw && a.HoldFor > 0
	lingers := rec.member && !rec.raw
	waits := usesHoldFor || lingers
	cools := life.exited && later(life.exitAt, a.Cooldown) > e.now
	counts := len(life.entries) > 0 && a.MaxEntries != nil
	life.exited = cools
	if !cools {
		life.exitAt = 0
	}
	if !waits {
		life.flippedAt = membership.Never
	}
	st := e.state
	i, ok := searchLifecycle(st.lifecycles, rec.decision)
	needed := waits || cools || counts
	switch {
	case ok && needed:
		st.lifecycles[i] = life
	case ok:
		st.lifecycles = slices.Delete(st.lifecycles, i, i+1)
	case needed:
		st.lifecycles = slices.Insert(st.lifecycles, i, life)
	}
}

// emitChange appends the changes of one membership. If the audience moved to or from shadow status, a member
// exits the old membership record and enters the new one. The same applies to a member who changes holdout
// groups.
func (e *Evaluator) emitChange(d decisionIndex, was, rec membershipState) {
	dec := &e.set.decisions[d]
	shadow := dec.audience.Status == audience.Shadow
	before := shadow
	if e.replaced != nil && was.member {
		if old, ok := e.replaced.shadowed[d]; ok {
			before = old
		}
	}
	c := Change{Audience: dec.audience, RawChanged: rec.raw != was.raw, decision: d}
	if slices.Contains(e.waits.scheduled, d) {
		c.WaitCause = RuleChangeWait
	}
	moves := before != shadow || was.heldOut != rec.heldOut
	if was.member && (!rec.member || moves) {
		c.Kind = membership.Exited
		c.Shadow = before
		c.HeldOut = was.heldOut
		e.append(dec.maxKey, c)
	}
	if rec.member && (!was.member || moves) {
		c.Kind = membership.Entered
		c.Shadow = shadow
		c.HeldOut = rec.heldOut
		if !was.member && !was.grant {
			c.WaitCause = cmp.Or(e.waits.entryCause(rec), c.WaitCause)
			c.Expected = e.waits.expects(d)
		}
		e.append(dec.maxKey, c)
	}
}

// append adds a change, after the exits from deleted audiences that sort before it.
func (e *Evaluator) append(maxKey membership.AudienceKey, c Change) {
	e.emitDeletedExits(func(key membership.AudienceKey) bool { return key < maxKey })
	e.changes = append(e.changes, c)
}

// isMember reports the result of the last decision.
func (e *Evaluator) isMember(d decisionIndex) bool {
	i, ok := searchMember(e.state.members, d)
	return ok && e.state.members[i].visible()
}

// membershipChanges returns a lower bound of the next instant at which time alone changes a decision.
func (e *Evaluator) membershipChanges(d decisionIndex) int64 {
	dec, next := &e.set.decisions[d], e.lifecycleChanges(d)
	switch {
	case !dec.hasSchedule():
		return next
	case e.record(d).member:
		return min(next, max(dec.end, e.now)) // a deferred exit is overdue
	case next >= dec.end:
		return membership.Never
	}
	return max(next, dec.start)
}

// lifecycleChanges is membershipChanges without the bounds of a schedule.
func (e *Evaluator) lifecycleChanges(d decisionIndex) int64 {
	dec := &e.set.decisions[d]
	if dec.paused() {
		return membership.Never
	}
	rec := e.record(d)
	_, next := dec.root.turns(e)
	if dec.audience.Definition == nil {
		if rec.raw && !rec.member {
			return later(rec.since, dec.held)
		}
		if !rec.raw {
			return later(next, dec.held)
		}
		return next
	}
	switch {
	case rec.member && rec.raw:
		next = later(next, dec.audience.Linger)
	case rec.member:
		next = rec.wake
	case rec.raw:
		return rec.wake // when the blocking rule ends
	default:
		return later(next, dec.audience.HoldFor)
	}
	if dec.exitsWithSession() {
		next = min(next, e.sessionEnd())
	}
	return next
}

// Defer is [Evaluator.Evaluate] for a key whose history is incomplete. Conditions are brought up to date, but
// decisions are postponed until [Evaluator.Resume], which the caller must call no later than until.
//
// It returns the changes that do not depend on the missing history: exits from deleted or paused audiences,
// exits of a key whose history was cut, and moves to or from shadow status.
func (e *Evaluator) Defer(until int64) []Change {
	e.changes = e.changes[:0]
	e.settle()
	for len(e.queue) > 0 {
		if d := e.next(); e.set.decisions[d].paused() {
			e.decideAudience(d)
		} else {
			e.postpone(d, until)
		}
	}
	return e.finish()
}

// postpone keeps a record of the decision, so that snapshots and rule changes carry it
// to the evaluation that resumes.
func (e *Evaluator) postpone(d decisionIndex, until int64) {
	dec, rec := &e.set.decisions[d], e.record(d)
	published := e.published(d, rec)
	rec.wake = until
	if e.replaced != nil && e.replaced.shadowed[d] { // no longer a shadow: a held-out user must not enter
		rec.heldOut = rec.member && e.holdsOut(dec, false)
	}
	e.storeRecord(rec)
	if dec.audience.Definition != nil {
		e.emitChange(d, published, rec)
	}
	if published.visible() != rec.visible() {
		e.markAll(dec.targets)
	}
}

// Resume queues all postponed decisions for the next [Evaluator.Evaluate].
func (e *Evaluator) Resume() {
	for i := range e.state.members {
		e.mark(e.state.members[i].decision)
	}
	e.sessionEnded = e.openSession() == nil
}
