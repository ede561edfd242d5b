package partition

import (
	"slices"

	"github.com/usher-audiences/usher/rules/membership"
)

// requestSave begins to save a key, unless that is under way: its session is
// given nothing more until it is quiet and captured.
func (uc *userCache) requestSave(e *entry) {
	if e.save != notSaving || e.phase != active {
		return
	}
	uc.m.sweeper.catchUp(e)
	e.save = awaitingAcks
	uc.capture(e)
}

// capture asks for the session's state once none of its transitions is
// unacknowledged (rule 4). Nobody waits for another partition's log here.
func (uc *userCache) capture(e *entry) {
	if !e.acked() && (!uc.m.without(RuleQuiet) || len(e.delivered) > 0) {
		return
	}
	e.save = capturing
	uc.m.emit(Capture{Key: e.key, Memberships: e.reconcile == awaitingState})
}

// onCaptured writes the snapshot and gives the session its inputs again.
func (uc *userCache) onCaptured(in Captured) {
	e := uc.entries[in.Key]
	if e == nil || e.save != capturing {
		return
	}
	s := &Snapshot{
		AppliedAt: in.AppliedAt, AppliedSeq: in.AppliedSeq,
		Next: in.Next, Silent: in.Silent, Revision: in.Revision, Evaluation: uc.m.cfg.Evaluation, State: in.State, Trail: in.Trail, Losses: uc.m.publisher.losses, Life: uc.m.life,
	}
	if uc.m.without(RuleSilent) && s.Next == membership.Never {
		s.Silent = min(s.Silent, s.AppliedAt)
	}
	for i := range e.records {
		r := e.records[i].Register
		if e.records[i].ahead() { // a snapshot tells what the session holds
			r.Kind, r.Sequence = e.records[i].decided, 0 // so that whoever loads it reads the register
		}
		s.Registers = append(s.Registers, r)
	}
	e.dirty, e.writing = false, s
	uc.m.reconciler.onCaptured(e, &in)
	if e.save = awaitingTransfers; e.transfers == 0 {
		uc.writeCaptured(e)
	}
	uc.sendHeld(e)
}

// writeCaptured writes a snapshot when all that the session gave others is stored
// (rule 16).
func (uc *userCache) writeCaptured(e *entry) {
	if e.storedRevision == 0 { // nothing was there: the key is new, or was erased
		uc.writeGuarded(e, 0)
	} else {
		uc.write(e, e.storedRevision)
	}
}

func (uc *userCache) onSnapshotSaved(in SnapshotSaved) {
	e := uc.entries[in.Key]
	if e == nil || e.save != writing {
		return
	}
	if in.Outcome == Stored {
		e.storedRevision = in.Revision
		uc.saved(e)
		return
	}
	e.save = comparing
	uc.m.emit(ReadSnapshot{Key: e.key})
}

// compare settles a save that was refused or is in doubt (rule 5): a stored
// record at or after ours counts as saved, and its revision is not adopted;
// an earlier one is replaced. One that cannot be used, or is gone, does not tell which
// it is.
func (uc *userCache) compare(e *entry, in SnapshotRead) {
	if in.Data == nil { // it was there, and may have been erased
		uc.writeGuarded(e, in.Revision)
		return
	}
	switch stored, err := DecodeSnapshot(in.Data); {
	case err != nil:
		uc.setAside(e.key, in.Data, err)
		uc.writeGuarded(e, in.Revision)
	case !uc.m.without(RuleLater) && !e.writing.Later(stored):
		uc.m.timers.atLatest(e, stored.Next) // of another owner, who may not be there to notice it
		e.encoded = nil
		uc.saved(e)
	default:
		uc.write(e, in.Revision)
	}
}

func (uc *userCache) write(e *entry, over uint64) {
	e.save = writing
	uc.m.scanner.saved.add(e.key)
	data := EncodeSnapshot(e.writing)
	if !e.dirty {
		uc.keepEncoded(e, data)
	}
	uc.m.emit(SaveSnapshot{Key: e.key, Data: data, Revision: over})
}

// keepEncoded remembers a session's snapshot as it is stored, for as long as it is like it.
func (uc *userCache) keepEncoded(e *entry, data []byte) {
	if uc.m.cfg.RestAfter > 0 {
		e.encoded = data
	}
}

// writeGuarded has a save wait until it is known that no other owner is ahead. One
// reading of the checkpoint serves all that wait when it is asked for.
func (uc *userCache) writeGuarded(e *entry, over uint64) {
	e.save, e.storedRevision = comparing, over
	if len(uc.m.checkpoints.readers) > 1 && slices.Contains(uc.m.checkpoints.readers[1:], forSave) {
		last := &uc.guarded[len(uc.guarded)-1]
		*last = append(*last, e)
		return
	}
	uc.guarded = append(uc.guarded, []*entry{e})
	uc.m.checkpoints.read(forSave)
}

// onCheckpointRead writes over records that cannot be used, and where none are. If another
// owner has saved a checkpoint since this one did, a record may have held what that
// relies on, and ours lacks, or the key was erased: then this owner gives up, and
// whoever needs the key rebuilds it.
func (uc *userCache) onCheckpointRead(stored *Checkpoint) {
	waited := uc.guarded[0]
	uc.guarded = uc.guarded[1:]
	if stored != nil && stored.Later(uc.m.checkpoints.stored) && !stored.same(uc.m.checkpoints.written) {
		uc.m.giveUp()
		return
	}
	for _, e := range waited {
		uc.write(e, e.storedRevision)
	}
}

// saved ends a save.
func (uc *userCache) saved(e *entry) {
	e.save, e.writing = notSaving, nil
	if e.phase == active && e.dirty && (e.saveAgain || e.evicting) {
		e.saveAgain = false
		uc.requestSave(e)
		return
	}
	uc.m.checkpoints.leaveRound(e)
	uc.passivate(e)
	uc.proceed(e)
}
