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
		if !in.Removed { // else a register that holds less than it should tells of the loss
			pb.m.emit(Alarm{
				Kind: TransitionsLost, Seq: pb.last.Sequence,
				Detail: "TRANSITIONS no longer holds the last acknowledged transition; rereading membership records",
			})
		}
		pb.last = StoredTransition{}
	}
	pb.verified = pb.last.Sequence
}

// detectLoss reports whether the register holds less than is known to have
// been stored in it. An owner that took over after the loss was noticed, and
// after a checkpoint that no longer shows it, finds out here (rule 10).
func (pb *publisher) detectLoss(e *entry, r *memberRecord, last Register) bool {
	behind := last.Position.Compare(r.Position) < 0
	if last.Sequence == 0 {
		behind = r.Kind == membership.Entered // exits are forgotten, entries never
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

// mayBeLost reports whether the stream may hold something else at a sequence
// that a snapshot names: the snapshot is older than the last loss that was
// noticed, or an earlier life took it after the last checkpoint, so that what
// it saw acknowledged may be lost unnoticed.
func (pb *publisher) mayBeLost(s *Snapshot, sequence uint64) bool {
	if pb.m.without(RuleTransitionsTail) {
		return false
	}
	return s.Losses < pb.losses || s.Life != pb.m.life && sequence > pb.verified
}

// noteLoss has every register read again before its next publish: the sequence
// it is known by may hold another transition now. What is still to be replayed is
// decided again in any case.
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

// adoptAfterLoss adopts a register of a stream that lost its tail (rule 10). If its
// kind is not the one the session last published, that transition is
// published again, once.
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
			r.N, r.Kind, r.Position = known.N, known.Kind, known.Position
		}
		return
	}
	again := &membership.Transition{
		Kind: known.Kind, Audience: known.Audience, Shadow: known.Shadow, Key: e.key,
		Position: known.Position, Cause: known.Cause, ExpiresAt: membership.Never,
	}
	pb.expectAck(e)
	r.first = &publication{transition: again, repairs: true, next: r.first}
}
