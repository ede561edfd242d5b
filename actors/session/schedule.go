package session

import (
	"github.com/usher-audiences/usher/rules"
	"github.com/usher-audiences/usher/rules/membership"
)

// Most deadlines change a condition and no membership. Waking a stored user for one would cost a load and a save,
// so a snapshot's head and the timer index omit them. The state does not: any later input first fires every deadline
// before it, each at its own instant. So no result depends on which deadlines got a tick, or on when the user was saved.
//
// A stored or idle state may therefore have deadlines in the past. A reader that does not step it uses [Session.asOf].

// omittedMax bounds the deadlines that a save looks past. The next one gets a tick, whether or not it has an output.
const omittedMax = 8

// Schedule returns the instants that a snapshot's head stores. next is the first deadline that may have an output:
// a transition, also of a shadow or a holdout, an enrollment, or an update of a public attribute. silent is
// [Session.RetentionStart] after the deadlines before that.
//
// Both follow from the state and its rule set alone, and the state is left unchanged. The evaluator must not be in
// the middle of a step.
func (s *Session) Schedule(ev *rules.Evaluator) (next, silent int64) {
	next, silent = s.next, s.RetentionStart()
	if next == membership.Never || s.needsEveryDeadline() {
		return next, silent
	}
	before := s.header
	defer func() {
		_ = recover() // the deadline that panicked gets a tick, whose step reports it
		s.header = before
	}()
	s.begin(ev)
	ev.Try(func() {
		for omitted := 0; omitted < omittedMax && next != membership.Never && s.tryDeadline(ev); omitted++ {
			next = s.next
			silent = max(s.RetentionStart(), s.at-int64(s.retention)) // the snapshot outlives its omitted deadlines
		}
	})
	return next, silent
}

// needsEveryDeadline reports whether no deadline may be omitted. An entity's values must leave its snapshot with
// their windows, and a sweep finds the users whose decisions are deferred by their deadlines.
func (s *Session) needsEveryDeadline() bool {
	return s.Entity() != nil || s.erasing() || s.wait != nil
}

// tryDeadline fires the next deadline as a tick would, and reports whether it had no output.
func (s *Session) tryDeadline(ev *rules.Evaluator) (quiet bool) {
	st := step{s: s, ev: ev, in: s.nextTick(), trial: true}
	st.fireDeadlines()
	st.expireIfSilent()
	ev.At(st.in.At)
	s.at = st.in.At
	s.next = s.withOwnDeadlines(st.deadline())
	return !st.changed && !ev.PublicTouched() && !ev.MeasurementTouched()
}

// nextTick returns the input that fires only the next deadline.
func (s *Session) nextTick() rules.Input {
	return rules.Input{Kind: rules.TickInput, At: max(s.next, s.at+1), Seq: s.seq}
}

// firstRevised returns the first omitted deadline that has an output only under the evaluation version that the input
// brings, or 0. That deadline has passed under the earlier version. So the step defers its decisions from there on, and the
// difference is published like any other of the upgrade: at its position, with the cause that triggers skip.
func (s *Session) firstRevised(ev *rules.Evaluator, in *rules.Input) int64 {
	if s.next >= in.QuietBefore || s.next > in.At || s.needsEveryDeadline() {
		return 0
	}
	if first, _ := s.Schedule(ev); first < in.QuietBefore && first <= in.At {
		return first
	}
	return 0
}

// Overdue reports whether a deadline up to now may have an output that no step has produced yet. The evaluator must not
// be in the middle of a step.
func (s *Session) Overdue(ev *rules.Evaluator, now int64) bool {
	if s.next > now {
		return false
	}
	next, _ := s.Schedule(ev)
	return next <= now
}

// asOf returns the state after the deadlines up to now that [Session.Schedule] omits. That is a copy, or s if there
// are none. ev may be nil.
func (s *Session) asOf(ev *rules.Evaluator, now int64) *Session {
	if s.next > now {
		return s
	}
	if ev == nil {
		ev = rules.NewEvaluator()
	}
	stored, _ := s.Schedule(ev)
	if stored == s.next {
		return s
	}
	ahead, err := s.Copy()
	for err == nil && ahead.next <= now && ahead.next < stored {
		_, err = ahead.Step(ev, ahead.nextTick())
	}
	if err != nil {
		return s // as for a deadline whose tick has failed
	}
	return ahead
}
