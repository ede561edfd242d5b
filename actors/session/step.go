package session

import (
	"github.com/usher-audiences/usher/rules"
	"github.com/usher-audiences/usher/rules/membership"
)

// Step fires the deadlines at or before the input's ingestion time, and then applies the input. A deadline's
// transitions carry the exact deadline and sequence 0; the input's carry its ingestion time and sequence.
//
// An event can arrive twice in two ways, and counts once in both. If the same message of the log is delivered
// again, its position shows that, and the result is [Output.Skipped]. If a producer has sent it again, it has a
// new position but a known id, and the result is [Output.Duplicate].
//
// The error is a *membership.Rejection, for an invalid input or a panic. The state is then exactly as before
// the call, including its deadlines.
func (s *Session) Step(ev *rules.Evaluator, in rules.Input) (Output, error) {
	return s.StepIn(&Scratch{}, ev, in)
}

// StepIn is like [Session.Step], but allocates the transitions in m. They are valid until m's next use.
func (s *Session) StepIn(m *Scratch, ev *rules.Evaluator, in rules.Input) (out Output, err error) {
	out, err = s.attempt(m, ev, in)
	if err == nil {
		return out, nil
	}
	// A message that does not fit into the user's traits still withdraws its consents.
	if withdrawals, ok := s.afterOverflow(&in, err); ok {
		return s.attempt(m, ev, withdrawals)
	}
	return out, err
}

// attempt applies an input whole, or not at all.
func (s *Session) attempt(m *Scratch, ev *rules.Evaluator, in rules.Input) (out Output, err error) {
	s.placeUpgrade(&in)
	if s.hasApplied(&in) {
		return Output{Next: s.next, Skipped: true}, nil
	}
	if rejection := s.admit(&in); rejection != nil {
		return Output{Next: s.next}, rejection
	}

	st := step{s: s, ev: ev, in: in, out: m.transitions[:0], reasons: m.reasons[:0], order: in.Order}
	st.revised = s.firstRevised(ev, &in)
	saved := savepoint{header: s.header, oldestID: s.messageIDs.oldest()}
	s.begin(ev)
	ev.WholeOnly = !s.keepsWithdrawals(&in)
	defer func() {
		if cause := recover(); cause != nil {
			err = panicRejection(cause)
		}
		if err != nil {
			s.rollBack(ev, &saved)
			out = Output{Next: s.next}
		}
	}()

	if rejection := st.run(); rejection != nil {
		return Output{}, rejection
	}
	m.transitions, m.reasons = st.out, st.reasons // keeps the memory, which may have grown
	st.report(&out)
	return out, nil
}

// step holds the working state of one call of Step.
type step struct {
	s  *Session
	ev *rules.Evaluator
	in rules.Input

	// The result so far: see [Output].
	out       []membership.Transition
	heldOut   []membership.Transition
	reasons   []membership.Reason // backing array of all the transitions' reasons
	order     int                 // of the next transition at the message's position
	transfers []rules.EncodedTransfer
	rejected  *membership.Rejection // the part of the input that was not applied
	refused   *membership.Rejection // the same for what concerns entities
	uncopied  int                   // entities that got no copy of the event
	wasReset  bool                  // the state was reset before the input
	expired   int64                 // when an anonymous visitor expired before the input, or 0
	duplicate bool                  // the event is a duplicate

	// These are zero for an ordinary event.
	importing   bool            // the input is an import, or a transfer that one caused
	trial       bool            // the step will be undone, so it builds no transitions
	changed     bool            // a trial has changed a membership
	revised     int64           // see [Session.firstRevised]
	passedSlots *rules.Transfer // see passSlots
}

// run lets time pass up to the input, applies it, and moves the state to its position.
func (st *step) run() *membership.Rejection {
	s := st.s
	st.fireDeadlines()
	st.expireIfSilent()

	traits, hadMerges := s.state.Traits, s.hasMerges()
	if rejection := st.applyWatching(); rejection != nil {
		return rejection
	}
	st.sendClosingTransfers(traits, hadMerges)

	s.at, s.seq = st.in.At, st.in.Seq
	s.imported = st.ev.Ledger()
	s.lags = false
	s.next = s.withOwnDeadlines(st.deadline())
	return nil
}

// applyWatching applies the input, and watches the carried fields that have on_change meanwhile.
func (st *step) applyWatching() *membership.Rejection {
	st.ev.At(st.in.At)
	if st.in.Kind == rules.TickInput || st.in.Kind == rules.RulesInput {
		return st.apply()
	}
	watched := st.ev.Watch()
	first := len(st.out) // the earlier transitions are those of deadlines
	if rejection := st.apply(); rejection != nil {
		return rejection
	}
	for i := range watched {
		st.reenterIfChanged(&watched[i], first)
	}
	return nil
}

// apply applies the input at its ingestion time. A tick needs nothing more: its deadlines have fired.
func (st *step) apply() *membership.Rejection {
	if rejection := st.admitScoped(); rejection != nil {
		return rejection
	}
	switch st.in.Kind {
	case rules.EventInput:
		return st.receiveEvent(st.in.Event)
	case rules.TraitsInput:
		return st.receiveTraits(st.in.Traits)
	case rules.TransferInput:
		return st.receiveTransfer(st.in.Transfer)
	case rules.RulesInput:
		st.applyRules(st.in.Rules, st.in.Backfill)
	}
	return nil
}

// receiveEvent applies a message of the kind [rules.EventInput].
func (st *step) receiveEvent(e *rules.Event) *membership.Rejection {
	if e.Withdrawal {
		return st.applyWithdrawal(e)
	}
	st.s.lastMessageAt = st.in.At
	if e.Import != nil {
		st.claimImported(e.Import.Owner)
		return st.importEvents(e)
	}
	return st.applyEvent(e)
}

// applyEvent applies an event and copies it to its entities, unless it is a duplicate.
func (st *step) applyEvent(e *rules.Event) *membership.Rejection {
	if !st.rememberEvent(e) {
		st.duplicate = true // it counts for nothing, but time has passed and the position advances
		return nil
	}
	if rejection := st.applyNewEvent(e); rejection != nil {
		return rejection
	}
	st.sendCopies(e)
	return nil
}

// rememberEvent records an event's messageId and dedupId, and reports whether both are new.
func (st *step) rememberEvent(e *rules.Event) (isNew bool) {
	if !st.s.addMessageID(e.RetryID()) {
		return false
	}
	repeated := st.ev.Deduplicate(e, st.in.Seq, st.in.Partition)
	return !repeated
}

// applyNewEvent applies an event that is no duplicate. Without identity merges, all that it does is in
// countAndDecide.
func (st *step) applyNewEvent(e *rules.Event) *membership.Rejection {
	eventTime := min(e.Timestamp, st.in.At) // a producer's clock may be ahead
	link := st.s.lastLink()
	others := st.prepareMerges(e, eventTime)
	forwarded, rejection := st.forwardLateEvent(e, others, eventTime)
	if forwarded || rejection != nil {
		return rejection
	}

	if rejection := st.countAndDecide(e, eventTime); rejection != nil {
		return rejection
	}

	st.confirmMerges(e, eventTime)
	st.forwardWithdrawals(link, e.Traits, e.Public)
	st.sendLinks(e, others, eventTime)
	return nil
}

// countAndDecide counts an event in the conditions that it matches, and decides the audiences that use them.
func (st *step) countAndDecide(e *rules.Event, eventTime int64) *membership.Rejection {
	s := st.s
	s.recordIDs(e.UserID, e.AnonymousID)
	st.ev.Intern(string(s.key), s.userID, s.anonymousID) // the state shares these strings
	on := st.onEvent(e, eventTime)
	if on.imported {
		st.ev.SetWaitCause(rules.OldEventWait) // a wait that begins now is caused by old data
	} else {
		st.ev.MarkOwnMessage() // the user has just done this
	}

	st.ev.InitKey() // at a user's first event, this queues the audiences that need no history
	beganSession, rejection := st.countEvent(e, eventTime)
	if rejection != nil {
		return rejection
	}
	if beganSession {
		on.cause = membership.CauseSessionStart
	}
	st.evaluate(on)
	return nil
}

// countEvent counts an event and merges its traits. It reports whether the event started a session.
func (st *step) countEvent(e *rules.Event, eventTime int64) (began bool, rejection *membership.Rejection) {
	began = st.ev.Count(e, st.in.Seq, st.in.Partition, st.isActivity(e, eventTime))
	if e.SetsTraits() {
		rejection = st.ev.Identify(e, eventTime, st.in.Seq, st.in.Partition)
	}
	return began, rejection
}

// isActivity reports whether an event may start or extend a session.
func (st *step) isActivity(e *rules.Event, eventTime int64) bool {
	s := st.s
	if delay := st.in.At - eventTime; delay >= int64(s.idle) {
		return false
	}
	return s.noActivity == nil || !s.noActivity.Excludes(e.Name, st.in.At)
}

// evaluate decides the memberships, and appends the transitions.
func (st *step) evaluate(e evaluation) {
	if st.importing {
		e.cause = membership.CauseImport
	}
	changes := st.decide(&e)
	st.emit(&e, changes)
}
