package partition

// checkpointer advances the checkpoint, from which the next owner replays (rule 6).
//
// It works in rounds. A round notes the log's floor, up to which every message is done. It saves every user
// that is dirty at that moment, and then stores the noted floor. Saves are spread over time, so that events do
// not queue behind them.
//
// checkpoint_pace.go decides when a round starts, and how fast it saves.
//
// Invariants: at most one round runs. Every dirty entry is in dirty or in the running round.
type checkpointer struct {
	m *Machine

	stored  Checkpoint // last one known to be stored
	written Checkpoint // last one sent, which may or may not be stored

	sessions LongSessions // of all steps so far

	dirty   []*entry // stepped since the last round began
	evicted *entry   // placeholder in dirty for dropped entries

	round      *round // nil between rounds
	roundAt    int64  // when the last round began, by the wall clock
	firstBegun bool   // earlyRound has requested a round
	revision   uint64 // of the last round's position

	readers []readPurpose // waiting for a read of the stored checkpoint, in order
}

// round is one checkpoint in progress.
type round struct {
	at     logPos // the floor when the round began, which its checkpoint stores
	beyond Served // the checkpoint's Beyond
	final  bool   // the last round of a drain

	began  int64 // by the wall clock
	spread int64 // duration over which its saves are spread

	users   int      // how many were dirty when it began
	waiting []*entry // those whose save has not begun
	saving  int      // saves in progress: the entries with inRound set

	writing bool       // every user is saved, and record is being written
	record  Checkpoint // valid once writing is set
}

// markDirty notes that the user's state differs from their snapshot.
func (cp *checkpointer) markDirty(e *entry) {
	e.dirty = true
	e.encoded = nil
	if !e.queued {
		e.queued = true
		e.queuedAt = int32(len(cp.dirty))
		cp.dirty = append(cp.dirty, e)
	}
}

// startRound starts a checkpoint round, unless one is running or there is nothing to save.
func (cp *checkpointer) startRound() {
	if cp.round != nil || !cp.m.working() {
		return
	}
	at := cp.m.log.floor()
	if cp.m.without(RuleDone) {
		at = cp.m.log.read
	}
	if len(cp.dirty) == 0 && !cp.wanted(at) {
		return
	}
	cp.round = &round{
		at: at, beyond: cp.m.log.served(),
		began: cp.m.now, spread: cp.spread(),
		users: len(cp.dirty), waiting: cp.dirty,
	}
	cp.roundAt = cp.m.now
	cp.revision = at.revision
	cp.dirty = nil
	for _, e := range cp.round.waiting {
		e.queued = false
	}
}

// pump continues the round: it saves the changed users, and then the position in the log.
func (cp *checkpointer) pump() {
	r := cp.round
	if r == nil || r.writing {
		return
	}
	cp.saveUsers(r)
	if len(r.waiting) > 0 || r.saving > 0 {
		return
	}
	if !cp.worthWriting(r) {
		cp.endRound()
		return
	}
	cp.write(r)
}

// saveUsers starts as many of the round's saves as its pace allows.
func (cp *checkpointer) saveUsers(r *round) {
	for len(r.waiting) > 0 && r.saving < cp.roundMax() && !cp.paced(r) {
		e := r.waiting[0]
		r.waiting[0] = nil
		r.waiting = r.waiting[1:]
		alreadySaved := !e.dirty && e.save == notSaving
		if e.phase == gone || alreadySaved {
			continue
		}
		e.inRound = true
		e.saveAgain = e.save >= awaitingTransfers // the current save has an older state
		r.saving++
		cp.m.cache.requestSave(e)
	}
}

// leaveRound ends the round's wait for a user.
func (cp *checkpointer) leaveRound(e *entry) {
	if e.inRound {
		e.inRound = false
		cp.round.saving--
	}
}

// worthWriting reports whether the round's checkpoint should replace the stored one.
func (cp *checkpointer) worthWriting(r *round) bool {
	// After a lost tail, the position has no sequence until a message is read. Such a checkpoint would send
	// the next owner to the start of the log.
	if r.at.seq == 0 {
		return false
	}
	servedMore := r.beyond.Seq > cp.stored.Beyond.Seq
	return cp.wanted(r.at) || servedMore
}

// write stores the checkpoint of a round whose users are all saved.
func (cp *checkpointer) write(r *round) {
	cp.sessions = cp.sessions.at(r.at.logTime)
	r.writing = true
	r.record = cp.recordAt(r.at)
	r.record.Beyond = r.beyond
	cp.m.eraser.addTo(&r.record, r.at)
	cp.written = r.record
	cp.m.emit(SaveCheckpoint{Checkpoint: r.record})
}

// onSaved ends the round. A refusal means that another owner is ahead, which does not know of this owner's
// erasures. A write in doubt is resolved by the next round, which comes early if an erasure waits.
func (cp *checkpointer) onSaved(in CheckpointSaved) {
	r := cp.round
	if r == nil || !r.writing {
		return
	}
	switch in.Outcome {
	case Stored:
		cp.stored = r.record
		cp.m.editor.dropCheckpointed()
		cp.m.eraser.onCheckpointStored()
	case Refused:
		if len(r.record.Erasing) > 0 {
			cp.m.giveUp()
			return
		}
		cp.stored.Erasing = nil // the stored checkpoint and its erasures are now the other owner's
	case Doubt:
		r.final = false
		cp.m.eraser.delayRound()
	}
	cp.endRound()
}

// endRound ends the running round, which a drain may wait for.
func (cp *checkpointer) endRound() {
	cp.m.drainer.onRoundEnded(cp.round.final)
	cp.round = nil
}

// wanted reports whether a checkpoint at a position would add to the stored one: it is later, or differs in
// its erasures or evaluation status.
func (cp *checkpointer) wanted(at logPos) bool {
	if cp.recordAt(at).Later(cp.stored) || cp.m.eraser.checkpointStale() {
		return true
	}
	if at.evaluation != cp.stored.Evaluation || cp.m.reconciler.owedBySuccessor() != cp.stored.Uncompared {
		return true
	}
	for _, x := range cp.m.eraser.byKey { // the order does not matter
		if cp.m.eraser.ready(x, at) {
			return true
		}
	}
	return false
}

// recordAt returns the checkpoint for a position, without Erasing.
func (cp *checkpointer) recordAt(at logPos) Checkpoint {
	return Checkpoint{
		Seq:        at.seq,
		Time:       at.timestamp,
		LogTime:    at.logTime,
		Revision:   at.revision,
		Taken:      at.accepted.set(),
		Evaluation: at.evaluation,
		Uncompared: cp.m.reconciler.owedBySuccessor(),
		Transition: cp.m.publisher.last,
		Losses:     cp.m.publisher.losses,
		Nobody:     cp.m.eraser.unlisted,
		Dropped:    cp.m.eraser.dropped.from(at.seq),
		Sessions:   cp.sessions.at(at.logTime),
	}
}

// startFinalRound starts the round that ends a drain. The caller has checked that there is
// something to save.
func (cp *checkpointer) startFinalRound() {
	cp.startRound()
	cp.round.final = true
	cp.pump()
}

// onEntryDropped frees a dropped entry's memory. It still counts toward the next round.
func (cp *checkpointer) onEntryDropped(e *entry) {
	if e.queued {
		cp.dirty[e.queuedAt] = cp.evicted
	}
}
