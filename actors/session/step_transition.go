package session

import (
	"slices"

	"github.com/usher-audiences/usher/rules"
	"github.com/usher-audiences/usher/rules/membership"
)

// evaluation is the position and cause of one evaluation.
type evaluation struct {
	at        int64
	seq       uint64 // of the message; 0 for a deadline
	sessionID string // id of the session that just ended, which the transitions report
	imported  bool   // the event is older than importedAfter
	// keepsCause is set for a change of level and for a load. Neither becomes the cause of deferred transitions.
	keepsCause bool
	trigger
}

// trigger is the cause that the transitions of an evaluation report.
type trigger struct {
	cause                membership.Cause   // empty at a deadline that ends no session
	other                membership.UserKey // the other key of an identity merge
	messageID, eventName string
}

// onMessage returns an evaluation at the position of the input.
func (st *step) onMessage(cause membership.Cause) evaluation {
	return evaluation{at: st.in.At, seq: st.in.Seq, trigger: trigger{cause: cause}}
}

// onEvent returns the evaluation that follows an event.
func (st *step) onEvent(e *rules.Event, eventTime int64) evaluation {
	return evaluation{
		at:       st.in.At,
		seq:      st.in.Seq,
		imported: st.imported(eventTime),
		trigger:  trigger{cause: membership.CauseEvent, messageID: e.MessageID, eventName: e.Name},
	}
}

// importedAfter is the age, in milliseconds, beyond which an event is imported history.
const importedAfter = 24 * 60 * 60 * 1000

// imported reports whether an event time is that of imported history.
func (st *step) imported(eventTime int64) bool { return st.in.At-eventTime > importedAfter }

// emit appends the transitions of an evaluation.
func (st *step) emit(e *evaluation, changes []rules.Change) {
	if len(changes) == 0 {
		return
	}
	if st.trial {
		st.changed = true
		return
	}
	// A deadline has one evaluation. A message may have several, which share one numbering.
	ofMessage := e.seq != 0
	order := 0
	if ofMessage {
		order = st.order
	}
	st.out = slices.Grow(st.out, len(changes))
	for i := range changes {
		c := &changes[i]
		t := st.appendTransition(c.HeldOut)
		st.describe(t, e, c)
		t.Position.Order = order
		if !c.HeldOut {
			order++
		}
	}
	if ofMessage {
		st.order = order
	}
}

// appendTransition adds an empty transition to the result, and returns it.
func (st *step) appendTransition(heldOut bool) *membership.Transition {
	list := &st.out
	if heldOut {
		list = &st.heldOut
	}
	*list = append(*list, membership.Transition{})
	return &(*list)[len(*list)-1]
}

// describe fills in the transition of a change, except for its order.
func (st *step) describe(t *membership.Transition, e *evaluation, c *rules.Change) {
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
	fromHistory := (e.imported && !c.Expected) || t.Cause == membership.CauseImport || c.WaitCause == rules.OldEventWait
	t.Imported = c.Kind == membership.Entered && fromHistory
	if !c.HeldOut {
		st.ev.Carry(t, c)
	}
	t.SessionID = e.sessionID
	if t.SessionID == "" {
		t.SessionID = st.ev.SessionID()
	}
	if w := st.s.wait; w != nil {
		t.ExpiresAt = min(t.ExpiresAt, w.until)
	}
}

// causeOf returns the cause of a change. A delayed entry keeps that of the operator's action
// which began its wait.
func (e *evaluation) causeOf(c *rules.Change) membership.Cause {
	byOperator := e.cause == membership.CauseRuleChanged || e.cause == membership.CauseImport
	switch {
	case byOperator && !c.Expected:
		return e.cause
	case c.WaitCause == rules.RuleChangeWait:
		return membership.CauseRuleChanged
	case c.WaitCause == rules.ImportWait:
		return membership.CauseImport
	case e.cause != "" && !c.Expected:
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

// reenterIfChanged handles a carried field with on_change. If the input has changed it and the key stays a
// member, the key exits with the old value and enters with the new one. Only the membership record sees this:
// the state, and so every other audience, is as without it. first is the index of the input's first transition.
func (st *step) reenterIfChanged(w *rules.Watched, first int) {
	sameAudience := func(t membership.Transition) bool { return t.Audience == w.Exit.Audience.Audience }
	if slices.ContainsFunc(st.out[first:], sameAudience) || !st.ev.Changed(w) {
		return
	}
	entry := w.Exit
	entry.Kind = membership.Entered
	on := st.onMessage(membership.CauseChanged)
	st.emit(&on, []rules.Change{w.Exit, entry})
	exit := &st.out[len(st.out)-2]
	st.ev.CarryWatched(exit, w)
}
