package session

import (
	"errors"

	"github.com/usher-audiences/usher/rules"
	"github.com/usher-audiences/usher/rules/membership"
)

// withdrawalsSince is the first evaluation version in which a message that is too large keeps its withdrawals.
const withdrawalsSince = 21

// keepsWithdrawals reports whether the size limits spare an input's withdrawals.
func (s *Session) keepsWithdrawals(in *rules.Input) bool {
	return !in.WholeOnly && s.set.Evaluation() >= withdrawalsSince
}

// reduceOversized replaces an update that is too large by its withdrawals, or rejects it if it has none.
func (s *Session) reduceOversized(in *rules.Input) *membership.Rejection {
	if in.Kind != rules.TraitsInput || in.Traits == nil || in.Traits.Oversize == nil {
		return nil
	}
	if in.WholeOnly { // its tooLarge had no meaning yet
		plain := *in.Traits
		plain.Oversize = nil
		in.Traits = &plain
		return nil
	}
	reduced := s.set.Withdrawals(in.Traits)
	if reduced == nil || s.inBackfill || !s.keepsWithdrawals(in) { // a backfill does not know the declarations of that time
		return in.Traits.Oversize.Why
	}
	in.Traits = reduced
	return nil
}

// afterOverflow returns the input to apply in place of one that failed because the key's traits are full.
func (s *Session) afterOverflow(in *rules.Input, err error) (next rules.Input, ok bool) {
	why, rejected := errors.AsType[*membership.Rejection](err)
	if !rejected || why.Reason != membership.ReasonTooLarge || !s.keepsWithdrawals(in) {
		return next, false
	}
	if in.Kind == rules.TraitsInput && in.Traits.Oversize != nil {
		return next, false
	}
	next = *in
	next.Kind = rules.TraitsInput
	next.Event = nil
	next.Traits = in.AsOversized(why)
	return next, next.Traits != nil
}

// admitsOversized records that most of a message was rejected, and reports whether its withdrawals apply.
func (st *step) admitsOversized(o *rules.Oversize) bool {
	st.rejected = o.Why
	if o.IfStored && !st.s.isStored() {
		return false
	}
	st.duplicate = !st.s.addMessageID(o.RetryID)
	return !st.duplicate
}

// isStored reports whether the key has a history, or was merged.
func (s *Session) isStored() bool { return s.state.Known() || s.SignedInAs() != "" }
