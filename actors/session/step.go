package session

import (
	"cmp"
	"fmt"
	"runtime"
	"slices"
	"strings"

	"github.com/usher-audiences/usher/rules"
	"github.com/usher-audiences/usher/rules/membership"
)

// Step fires the deadlines at or before the input's ingestion time, and then applies the input. A deadline's
// transitions carry the exact deadline and sequence 0; the input's carry its ingestion time and sequence.
//
// The error is a *membership.Rejection, for an invalid input or a panic. The state is then exactly as before
// the call, including its deadlines.
func (s *Session) Step(ev *rules.Evaluator, in rules.Input) (Output, error) {
	return s.StepIn(&Scratch{}, ev, in)
}

// Scratch is reusable memory for a step's transitions, for callers that do not retain them. The zero value is
// ready to use.
type Scratch struct {
	transitions []membership.Transition
	reasons     []membership.Reason
}

// StepIn is like [Session.Step], but allocates the transitions in m. They are valid until m's next use.
func (s *Session) StepIn(m *Scratch, ev *rules.Evaluator, in rules.Input) (out Output, err error) {
	out, err = s.attempt(m, ev, in)
	if err == nil {
		return out, nil
	}
	if withdrawals, ok := s.afterOverflow(&in, err); ok {
		return s.attempt(m, ev, withdrawals)
	}
	return out, err
}

// attempt applies an input whole, or not at all.
func (s *Session) attempt(m *Scratch, ev *rules.Evaluator, in rules.Input) (out Output, err error) {
	if in.Kind == rules.RulesInput && in.Follows && (in.At < s.at || in.At == s.at && in.Seq < s.seq) {
		in.At, in.Seq = s.at, s.seq
	}
	if in.At < s.at || in.At == s.at && in.Seq <= s.seq && !in.Follows {
		return Output{Next: s.next, Skipped: true}, nil
	}
	if rejection := s.reduceOversized(&in); rejection != nil {
		return Output{Next: s.next}, rejection
	}
	if rejection := s.set.Admit(&in); rejection != nil {
		return Output{Next: s.next}, rejection
	}
	dropSharedID(&in)
	revised := s.firstRevised(ev, &in)
	before := s.header
	oldest := before.messageIDs.oldest()
	s.begin(ev)
	ev.WholeOnly = !s.keepsWithdrawals(&in)
	defer func() {
		if cause := recover(); cause != nil {
			err = &membership.Rejection{Reason: membership.ReasonPanic, Detail: fmt.Sprintf("%v at %s", cause, panicLocation())}
		}
		if err != nil {
			ev.Restore()
			s.header = before
			s.messageIDs.undo(before.messageIDs, oldest)
			out = Output{Next: s.next}
		}
	}()
	st := step{s: s, ev: ev, in: in, out: m.transitions[:0], reasons: m.reasons[:0], order: in.Order, revised: revised}
	st.fireDeadlines()
	st.expireIfSilent()
	traits, hadMerges := s.state.Traits, s.hasMerges()
	if rejection := st.applyWatching(); rejection != nil {
		return Output{}, rejection
	}
	st.forwardOwned()
	if st.passedSlots != nil {
		st.send(st.passedSlots)
	}
	st.updateAddresses(traits, hadMerges)
	s.at, s.seq, s.imported, s.lags = in.At, in.Seq, ev.Ledger(), false
	s.next = s.withOwnDeadlines(st.deadline())
	m.transitions, m.reasons = st.out, st.reasons
	return Output{
		Transitions: st.out, HeldOut: st.heldOut, Transfers: st.transfers, Left: cmp.Or(st.rejected, st.refused), Order: st.order, Next: s.next,
		Duplicate: st.duplicate, Anew: st.wasReset, Expired: st.expired, Uncopied: st.uncopied, Erase: s.erasing(), Ignored: ev.Ignored(),
	}, nil
}

// begin starts a step of the evaluator over the state.
func (s *Session) begin(ev *rules.Evaluator) {
	ev.Begin(&s.state, s.key, s.set, s.idle)
	if since := s.links().droppedUntil; since > 0 {
		ev.Owned(since + 1)
	}
	ev.Imported(s.imported)
	ev.At(s.at)
}

// panicLocation returns the file and line that panicked. It must be called during recovery, when the panicking
// frame is the first after the runtime's own.
func panicLocation() string {
	var pcs [32]uintptr
	frames := runtime.CallersFrames(pcs[:runtime.Callers(2, pcs[:])])
	panicking := false
	for {
		f, more := frames.Next()
		if strings.HasPrefix(f.Function, "runtime.") {
			panicking = panicking || f.Function == "runtime.gopanic"
		} else if panicking {
			return fmt.Sprintf("%s:%d", f.File[strings.LastIndexByte(f.File, '/')+1:], f.Line)
		}
		if !more {
			return "an unknown place"
		}
	}
}

// step holds the working state of one call of Step.
type step struct {
	s         *Session
	ev        *rules.Evaluator
	in        rules.Input
	out       []membership.Transition
	heldOut   []membership.Transition
	reasons   []membership.Reason // backing array of all the transitions' reasons
	order     int                 // of the next transition at the message's position
	transfers []rules.EncodedTransfer
	rejected  *membership.Rejection // see Output
	refused   *membership.Rejection // the same for what concerns entities
	uncopied  int                   // see Output
	wasReset  bool                  // the state was reset before the input
	expired   int64                 // see Output
	duplicate bool                  // the event is a duplicate
	importing bool                  // the input is an import, or a transfer that one caused
	trial     bool                  // the step will be undone, so it builds no transitions
	changed   bool                  // a trial has changed a membership
	revised   int64                 // see [Session.firstRevised]

	passedSlots *rules.Transfer // see passSlots
}

// fireDeadlines advances time to the input's ingestion time, with one evaluation at each deadline.
func (st *step) fireDeadlines() {
	next := st.s.next
	for fired := st.s.at; ; next = st.deadline() {
		// A deadline is after the last applied input, unless Config.Idle was shortened since. It is then due
		// at once.
		at := max(next, st.s.at+1)
		if expiry := st.s.anonymousExpiry(fired, min(at, st.in.At)); expiry != membership.Never {
			st.expire(expiry)
			return
		}
		if at > st.in.At {
			return
		}
		if at <= fired {
			panic(fmt.Sprintf("session %q: the deadline %d did not pass at %d", st.s.key, at, fired))
		}
		fired = at
		st.ev.At(at)
		e := evaluation{at: at}
		if st.ev.Expire() {
			e.cause, e.sessionID = membership.CauseSessionEnd, st.s.state.LatestVisit()
		}
		switch w := st.s.wait; {
		case st.revised != 0 && at >= st.revised:
			st.emit(&e, st.ev.Defer(st.in.At+1))
		case w != nil && w.until <= at:
			st.resume(e)
		default:
			st.evaluate(e)
		}
	}
}

// applyWatching applies the input. If that changes a carried field with on_change and the key
// stays a member, the key exits with the old value and enters with the new one. Only the
// membership record sees this: the state, and so every other audience, is as without it.
func (st *step) applyWatching() *membership.Rejection {
	st.ev.At(st.in.At)
	if st.in.Kind == rules.TickInput || st.in.Kind == rules.RulesInput {
		return st.apply()
	}
	watched, before := st.ev.Watch(), len(st.out)
	if rejection := st.apply(); rejection != nil {
		return rejection
	}
	for i := range watched {
		w := &watched[i]
		moved := slices.ContainsFunc(st.out[before:], func(t membership.Transition) bool { return t.Audience == w.Exit.Audience.Audience })
		if moved || !st.ev.Changed(w) {
			continue
		}
		entry, on := w.Exit, st.onMessage(membership.CauseChanged)
		entry.Kind = membership.Entered
		st.emit(&on, []rules.Change{w.Exit, entry})
		st.ev.CarryWatched(&st.out[len(st.out)-2], w)
	}
	return nil
}

// apply applies the input at its ingestion time.
func (st *step) apply() *membership.Rejection {
	if rejection := st.admitScoped(); rejection != nil {
		return rejection
	}
	switch st.in.Kind {
	case rules.EventInput:
		if st.in.Event.Withdrawal {
			return st.applyWithdrawal(st.in.Event)
		}
		st.s.lastMessageAt = st.in.At
		if st.in.Event.Import != nil {
			st.claimImported(st.in.Event.Import.Owner)
			return st.importEvents(st.in.Event)
		}
		return st.applyEvent(st.in.Event)
	case rules.TraitsInput:
		if o := st.in.Traits.Oversize; o != nil && !st.admitsOversized(o) {
			return nil
		}
		st.s.lastMessageAt = st.in.At
		if owner := st.in.Traits.Owner; owner != "" {
			st.claimImported(&rules.Owner{UserID: owner, At: st.in.At})
		}
		return st.applyTraits(st.in.Traits)
	case rules.RulesInput:
		st.applyRules(st.in.Rules, st.in.Backfill)
	case rules.TransferInput:
		if t := st.in.Transfer; !t.Recalled && t.Kind != rules.ErasureTransfer && t.Kind != rules.SlotTransfer && t.Kind != rules.CopyTransfer { // see applyCopy
			st.s.lastMessageAt = st.in.At
		}
		if st.in.Transfer.Imported {
			st.beginImport()
		}
		return st.routeTransfer(st.in.Transfer)
	}
	return nil
}

// applyWithdrawal applies a [rules.Event.Withdrawal]. It creates no user, since its sender refuses to be tracked.
func (st *step) applyWithdrawal(e *rules.Event) *membership.Rejection {
	if !st.s.isStored() {
		return nil
	}
	st.s.lastMessageAt = st.in.At
	return st.applyTraits(&rules.TraitUpdate{UserID: e.UserID, AnonymousID: e.AnonymousID, Timestamp: e.Timestamp, Traits: e.Traits, Public: e.Public})
}

func (st *step) applyTraits(u *rules.TraitUpdate) *membership.Rejection {
	eventTime, signedIn := min(u.Timestamp, st.in.At), st.s.lastLink()
	if u.UserID != "" {
		st.s.dropPublicLinks()
		st.forwardRenamed(eventTime, st.in.At)
	} else {
		st.noteGuestTraits(u.Traits, u.Public, false)
	}
	if u.Imported {
		st.beginImport()
	} else {
		st.ev.Direct()
	}
	var refused *membership.Rejection
	if st.forwardLate(eventTime, "", nil, func() { refused = st.mergeTraits(u, eventTime) }) {
		return refused
	}
	st.ev.Greet()
	st.s.recordIDs(u.UserID, u.AnonymousID)
	if rejection := st.mergeTraits(u, eventTime); rejection != nil {
		return rejection
	}
	st.evaluate(st.onMessage(membership.CauseTraits))
	st.forwardWithdrawals(signedIn, u.Traits, u.Public)
	return nil
}

// applyRules activates a rule set, unless a later one is already active. If it is the active one, no
// condition is new, and the backfill is ignored.
func (st *step) applyRules(rs *rules.RuleSet, b *rules.Backfill) {
	switch {
	case rs.Revision() < st.s.set.Revision():
		return
	case rs.Revision() == st.s.set.Revision() && rs.Evaluation() == st.s.set.Evaluation():
		b = nil
	}
	if rs.Evaluation() != st.s.set.Evaluation() {
		st.s.unlinkShared()
	}
	if b != nil && (st.s.retiredUnder(rs) || st.s.hasOtherOwner(rs, b)) {
		b = nil
	}
	if b != nil {
		st.s.observeRank(b.Rank)
		b = b.Beside(st.s.links().known)
	}
	st.ev.Heirless = st.s.without&RuleHeirs != 0
	known := st.s.state.Known()
	st.ev.Attribute(rules.RuleChangeWait)
	st.ev.Replace(rs, b)
	if !known && st.s.state.Known() && expiresVisitors(rs) {
		st.s.lastMessageAt = st.in.At // the backfill revived the key, and its retention starts here
	}
	rescoped := rs.ScopeOf(st.s.key) != st.s.set.ScopeOf(st.s.key)
	upgraded := st.s.set.Evaluation() < grantsSince
	st.s.set = rs
	if upgraded {
		st.upgradeGrants()
	}
	if rescoped {
		st.changeScope()
		return
	}
	if st.revised != 0 {
		st.ev.Resume()
	}
	st.evaluate(st.onMessage(membership.CauseRuleChanged))
}

// applyEvent applies an event and copies it to its entities, unless it is a duplicate.
func (st *step) applyEvent(e *rules.Event) *membership.Rejection {
	if !st.s.addMessageID(e.RetryID()) || st.ev.Deduplicate(e, st.in.Seq, st.in.Partition) {
		st.duplicate = true
		return nil
	}
	rejection := st.applyNewEvent(e)
	if rejection == nil {
		st.sendCopies(e)
	}
	return rejection
}

// applyNewEvent applies an event that is no duplicate.
func (st *step) applyNewEvent(e *rules.Event) *membership.Rejection {
	s, eventTime := st.s, min(e.Timestamp, st.in.At)
	signedIn := s.lastLink()
	others := st.awaitMerges(e, eventTime)
	if e.UserID != "" {
		s.dropPublicLinks()
		s.noteAlias(e, others, eventTime)
		st.forwardRenamed(eventTime, st.in.At)
	} else if e.SetsTraits() {
		st.noteGuestTraits(e.Traits, e.Public, e.Verified)
	}
	active := st.in.At-eventTime < int64(s.idle) && (s.noActivity == nil || !s.noActivity.Excludes(e.Name, st.in.At))
	countsAt, original, refused := st.recognize(e)
	if refused != nil {
		return refused
	}
	if st.forwardLate(countsAt, e.RetryID(), original, func() { _, refused = st.countEvent(e, eventTime, active) }) {
		st.sendLinks(e, others, eventTime) // the other id's history is forwarded along the same link
		return refused
	}
	s.recordIDs(e.UserID, e.AnonymousID)
	st.ev.Hold(string(s.key), s.userID, s.anonymousID)
	if st.imported(eventTime) {
		st.ev.Attribute(rules.OldEventWait)
	} else {
		st.ev.Direct()
	}
	st.ev.Greet()
	on := st.onMessage(membership.CauseEvent)
	on.messageID, on.eventName, on.imported = e.MessageID, e.Name, st.imported(eventTime)
	began, rejection := st.countEvent(e, eventTime, active)
	if rejection != nil {
		return rejection
	}
	if began {
		on.cause = membership.CauseSessionStart
	}
	st.evaluate(on)
	st.confirmSignIns(e, eventTime)
	st.forwardWithdrawals(signedIn, e.Traits, e.Public)
	st.sendLinks(e, others, eventTime)
	return nil
}

// countEvent counts an event and merges its traits. It reports whether the event started a session.
func (st *step) countEvent(e *rules.Event, eventTime int64, active bool) (began bool, rejection *membership.Rejection) {
	began = st.ev.Count(e, st.in.Seq, st.in.Partition, active)
	if e.SetsTraits() {
		rejection = st.ev.Identify(e, eventTime, st.in.Seq, st.in.Partition)
	}
	return began, rejection
}

func (st *step) mergeTraits(u *rules.TraitUpdate, eventTime int64) *membership.Rejection {
	return st.ev.Update(u, eventTime, st.in.Seq, st.in.Partition)
}

// evaluation is the position and cause of one evaluation.
type evaluation struct {
	at        int64
	seq       uint64 // of the message; 0 for a deadline
	sessionID string // id of the session that just ended, which the transitions report
	imported  bool
	trigger
}

// importedAfter is the age, in milliseconds, beyond which an event is imported history.
const importedAfter = 24 * 60 * 60 * 1000

// imported reports whether an event time is that of imported history.
func (st *step) imported(eventTime int64) bool { return st.in.At-eventTime > importedAfter }

// trigger is the cause that the transitions of an evaluation report.
type trigger struct {
	cause                membership.Cause   // empty at a deadline that ends no session
	other                membership.UserKey // the other key of an identity merge
	messageID, eventName string
}

func (st *step) onMessage(cause membership.Cause) evaluation {
	return evaluation{at: st.in.At, seq: st.in.Seq, trigger: trigger{cause: cause}}
}

// evaluate decides the memberships, and appends the transitions.
func (st *step) evaluate(e evaluation) {
	if st.importing {
		e.cause = membership.CauseImport
	}
	changes := st.decide(&e)
	st.emit(&e, changes)
}

// emit appends the transitions of an evaluation.
func (st *step) emit(e *evaluation, changes []rules.Change) {
	if len(changes) == 0 {
		return
	}
	if st.trial {
		st.changed = true
		return
	}
	order := 0
	if e.seq != 0 {
		order = st.order
	}
	st.out = slices.Grow(st.out, len(changes))
	for i := range changes {
		to := &st.out
		if changes[i].HeldOut {
			to = &st.heldOut
		}
		*to = append(*to, membership.Transition{})
		t := &(*to)[len(*to)-1]
		st.transition(t, e, &changes[i])
		if t.Position.Order = order; !changes[i].HeldOut {
			order++
		}
	}
	if e.seq != 0 {
		st.order = order
	}
}

func (st *step) transition(t *membership.Transition, e *evaluation, c *rules.Change) {
	*t = membership.Transition{
		Kind:        c.Kind,
		Audience:    c.Audience.Audience,
		Version:     c.Audience.Version,
		Shadow:      c.Shadow,
		Key:         st.s.key,
		Scope:       c.Audience.Scope,
		UserID:      st.s.userID,
		AnonymousID: st.s.anonymousID,
		Position:    membership.Position{At: e.at, Seq: e.seq},
		Cause:       e.causeOf(c),
		MergedWith:  e.other,
		MessageID:   e.messageID,
		EventName:   e.eventName,
		ExpiresAt:   st.ev.ExpiresAt(c),
		Because:     st.because(c),
	}
	t.Imported = c.Kind == membership.Entered && (e.imported || t.Cause == membership.CauseImport || c.WaitCause == rules.OldEventWait)
	if !c.HeldOut {
		st.ev.Carry(t, c)
	}
	if t.SessionID = e.sessionID; e.sessionID == "" {
		t.SessionID = st.ev.SessionID()
	}
	if w := st.s.wait; w != nil {
		t.ExpiresAt = min(t.ExpiresAt, w.until)
	}
}

// causeOf returns the cause of a change. A delayed entry keeps that of the operator's action
// which began its wait.
func (e *evaluation) causeOf(c *rules.Change) membership.Cause {
	switch {
	case e.cause == membership.CauseRuleChanged, e.cause == membership.CauseImport:
		return e.cause
	case c.WaitCause == rules.RuleChangeWait:
		return membership.CauseRuleChanged
	case c.WaitCause == rules.ImportWait:
		return membership.CauseImport
	case e.cause != "":
		return e.cause
	case c.RawChanged:
		return membership.CauseWindow
	}
	return membership.CauseDeadline
}

// because returns the reasons of a change. They share the step's backing array, so that many changes cost one
// allocation.
func (st *step) because(c *rules.Change) []membership.Reason {
	from := len(st.reasons)
	st.reasons = st.ev.AppendBecause(st.reasons, c)
	if len(st.reasons) == from {
		return nil
	}
	return slices.Clip(st.reasons[from:])
}
