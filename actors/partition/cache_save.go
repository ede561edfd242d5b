package partition

import "github.com/usher-audiences/usher/rules/membership"

// A save has four steps:
//
//  1. holdForSave holds the user's further inputs, once their requests have had their turns.
//  2. capture asks the actor for its state, once the user's transitions are acknowledged.
//  3. onCaptured builds the snapshot, and resumes the inputs. write stores it with compare-and-set.
//  4. onSnapshotSaved ends the save. After a refusal, compare decides whether to write again.

// requestSave starts to save an active user, unless a save is in progress.
func (uc *userCache) requestSave(e *entry) {
	if e.save != notSaving || e.phase != active {
		return
	}
	e.save = awaitingTurns
	e.saveAfter = uc.m.log.read.seq
	uc.holdForSave(e)
}

// holdForSave holds the user's inputs until the state is captured. It first lets earlier requests have their turns,
// which can take a minute, because a held event delays the identity merges of the whole partition (rule 44d).
func (uc *userCache) holdForSave(e *entry) {
	if e.awaitsTurn(e.saveAfter) {
		return
	}
	uc.m.sweeper.catchUp(e)
	e.save = awaitingAcks
	uc.capture(e)
}

// capture asks for the user's state once none of their transitions is unacknowledged (rule 4). It does not
// wait for transfers, so another partition's log cannot block the user.
func (uc *userCache) capture(e *entry) {
	ready := e.acked()
	if uc.m.without(RuleQuiet) {
		ready = len(e.delivered) == 0
	}
	if !ready {
		return
	}
	e.save = capturing
	uc.m.emit(Capture{Key: e.key, Memberships: e.reconcile == awaitingState})
}

// onCaptured builds the snapshot and resumes the user's inputs. The write waits for the transfers of the
// steps so far, and not for later ones, of which a busy user always has some.
func (uc *userCache) onCaptured(in Captured) {
	e := uc.entries[in.Key]
	if e == nil || e.save != capturing {
		return
	}
	e.writing = uc.snapshotOf(e, &in)
	e.dirty = false
	uc.m.timers.postpone(e, in.Next) // the deadlines before it have no output
	uc.m.reconciler.onCaptured(e, &in)

	e.captures++
	e.capturedTransfers = e.transfers
	e.save = awaitingTransfers
	if e.transfers == 0 {
		uc.writeCaptured(e)
	}
	uc.sendHeld(e)
}

// snapshotOf combines a captured state with the user's membership records.
func (uc *userCache) snapshotOf(e *entry, in *Captured) *Snapshot {
	s := &Snapshot{
		State: in.State, Trail: in.Trail,
		AppliedAt: in.AppliedAt, AppliedSeq: in.AppliedSeq,
		Next: in.Next, Silent: in.Silent,
		Revision: in.Revision, Evaluation: uc.m.cfg.Evaluation,
		Losses: uc.m.publisher.losses, Life: uc.m.life,
	}
	if uc.m.without(RuleSilent) && s.Next == membership.Never {
		s.Silent = min(s.Silent, s.AppliedAt)
	}
	for i := range e.records {
		r := e.records[i].Register
		if e.records[i].ahead() {
			r.Kind = e.records[i].decided // a snapshot must agree with the state
			r.Sequence = 0                // makes the next load read the record
		}
		s.Registers = append(s.Registers, r)
	}
	return s
}

// writeCaptured writes the captured snapshot. The transfers of its steps must be stored (rule 16).
func (uc *userCache) writeCaptured(e *entry) {
	if e.storedRevision == 0 { // the key is new, or was erased
		uc.writeGuarded(e, 0)
	} else {
		uc.write(e, e.storedRevision)
	}
}

// rewrite saves the snapshot from which a user is being activated, in place of a captured one.
func (uc *userCache) rewrite(e *entry, s *Snapshot) {
	e.writing = s
	uc.writeCaptured(e)
}

// write stores the captured snapshot, on the condition that the stored one has the storage revision over.
func (uc *userCache) write(e *entry, over uint64) {
	e.save = writing
	uc.m.scanner.saved.add(e.key)
	data := EncodeSnapshot(e.writing)
	if !e.dirty {
		uc.keepEncoded(e, data)
	}
	uc.m.emit(SaveSnapshot{Key: e.key, Data: data, Revision: over})
}

// onSnapshotSaved ends the save, or reads the stored snapshot if the write was refused or is in doubt.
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

// saved finishes a save. It saves again if the round or the eviction needs a newer state.
func (uc *userCache) saved(e *entry) {
	e.save = notSaving
	e.writing = nil
	needsLatest := e.saveAgain || e.evicting
	if e.phase == active && e.dirty && needsLatest {
		e.saveAgain = false
		uc.requestSave(e)
		return
	}
	uc.m.checkpoints.leaveRound(e)
	uc.passivate(e)
	uc.proceed(e)
}

// compare resolves a save that was refused or is in doubt (rule 5). A stored snapshot at or after ours counts
// as saved, without adopting its revision. An earlier one is replaced. If it is missing or undecodable, the
// stored checkpoint decides.
func (uc *userCache) compare(e *entry, in SnapshotRead) {
	if in.Data == nil { // it may have been erased
		uc.writeGuarded(e, in.Revision)
		return
	}
	stored, err := DecodeSnapshot(in.Data)
	switch {
	case err != nil:
		uc.setAside(e.key, in.Data, err)
		uc.writeGuarded(e, in.Revision)
	case !uc.m.without(RuleLater) && !e.writing.Later(stored):
		uc.m.timers.atLatest(e, stored.Next) // the owner that saved it may be gone before this deadline
		e.encoded = nil
		uc.saved(e)
	default:
		uc.write(e, in.Revision)
	}
}

// keepEncoded retains the stored snapshot for packing.
func (uc *userCache) keepEncoded(e *entry, data []byte) {
	if uc.m.cfg.RestAfter > 0 {
		e.encoded = data
	}
}

// writeGuarded delays a write until the stored checkpoint shows that no other owner is ahead. Writes share a
// read of the checkpoint that is queued but not yet sent.
func (uc *userCache) writeGuarded(e *entry, over uint64) {
	e.save = comparing
	e.storedRevision = over
	if uc.m.checkpoints.readQueued(forSave) {
		last := &uc.guarded[len(uc.guarded)-1]
		*last = append(*last, e)
		return
	}
	uc.guarded = append(uc.guarded, []*entry{e})
	uc.m.checkpoints.read(forSave)
}

// onCheckpointRead performs the oldest group of guarded writes. If another owner has saved a later
// checkpoint, this owner gives up instead: the key may have been erased, or that checkpoint may rely on a
// newer snapshot than ours. The owner that needs the key then rebuilds it.
func (uc *userCache) onCheckpointRead(stored *Checkpoint) {
	waited := uc.guarded[0]
	uc.guarded = uc.guarded[1:]
	if uc.m.checkpoints.overtakenBy(stored) {
		uc.m.giveUp()
		return
	}
	for _, e := range waited {
		uc.write(e, e.storedRevision)
	}
}
