package partition

import (
	"fmt"

	"github.com/usher-audiences/usher/rules/membership"
)

// onTailChecked handles the takeover's check that TRANSITIONS still holds the checkpoint's last
// transition (rule 10).
func (pb *publisher) onTailChecked(in TransitionChecked) {
	if !in.Intact {
		pb.noteLoss()
		if !in.Removed { // otherwise detectLoss raises the alarm, if a record does lack data
			pb.m.emit(Alarm{
				Kind: TransitionsLost, Seq: pb.last.Sequence,
				Detail: "TRANSITIONS no longer holds the last acknowledged transition; rereading membership records",
			})
		}
		pb.last = StoredTransition{}
	}
	pb.verified = pb.last.Sequence
}

// detectLoss reports whether a record holds less than is known to have been stored in it. This is how an
// owner finds a loss that its starting checkpoint no longer shows (rule 10).
func (pb *publisher) detectLoss(e *entry, r *memberRecord, last Register) bool {
	behind := last.Position.Compare(r.Position) < 0
	if last.Sequence == 0 {
		behind = r.Kind == membership.Entered // exits expire, entries never do
	}
	if !behind || r.Kind == membership.NoTransition || pb.m.without(RuleTransitionsTail) {
		return false
	}
	if pb.m.reconciler.repeatsLoss() {
		return true
	}
	pb.noteLoss()
	pb.m.emit(Alarm{
		Kind: TransitionsLost, Key: e.key, Seq: r.Sequence,
		Detail: fmt.Sprintf("the membership record of %s lost stored data", r.Audience),
	})
	if pb.m.log.caughtUp && pb.m.reconciler.current == nil {
		pb.m.emit(LossNoticed{})
	}
	return true
}

// mayBeLost reports whether a sequence that a snapshot names may have been lost or reused. That is so if the
// snapshot predates the last detected loss, or if an earlier owner saw the sequence acknowledged after its
// last checkpoint, which the takeover could not verify.
func (pb *publisher) mayBeLost(s *Snapshot, sequence uint64) bool {
	if pb.m.without(RuleTransitionsTail) {
		return false
	}
	predatesLoss := s.Losses < pb.losses
	unverified := s.Life != pb.m.life && sequence > pb.verified
	return predatesLoss || unverified
}

// noteLoss requests a reconciliation, and marks every record to be read before its next publish, because its
// sequence may have been reused. Messages still to be replayed derive their transitions again anyway.
func (pb *publisher) noteLoss() {
	pb.losses++
	pb.m.reconciler.request(pb.m.log.caughtUp)
	for _, e := range pb.m.cache.entries { // marks only; their order does not matter
		for i := range e.records {
			if r := &e.records[i]; !r.busy() {
				r.mustRead = true
			}
		}
	}
}

// adoptAfterLoss adopts a record from a stream that may have lost its tail (rule 10). If the record lacks the
// user's last published transition and is of the other kind, that transition is published again, once.
func (pb *publisher) adoptAfterLoss(e *entry, r *memberRecord, last Register) {
	known := r.Register
	if last.Sequence == 0 && known.N > 0 {
		last.N = known.N - 1
		last.Kind = membership.NoTransition
	}
	last.Audience, last.Shadow = r.Audience, r.Shadow
	r.Register = last
	if known.Kind == membership.NoTransition || known.Kind == r.last() || r.published(known.Position) {
		if last.Sequence == 0 {
			r.N = known.N
			r.Kind = known.Kind
			r.Position = known.Position
		}
		return
	}
	again := &membership.Transition{
		Kind: known.Kind, Audience: known.Audience, Shadow: known.Shadow, Key: e.key, Scope: pb.m.editor.active.ScopeOf(e.key),
		Position: known.Position, Cause: known.Cause, ExpiresAt: membership.Never,
	}
	pb.expectAck(e)
	r.first = &publication{transition: again, repairs: true, next: r.first}
}
