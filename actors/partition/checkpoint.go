package partition

// checkpointer advances the checkpoint, from which the next owner replays (rule 6).
//
// It works in rounds. A round notes the log's floor, saves every user that is dirty at that moment, and
// then stores the noted floor. Saves are spread over time, so that events do not queue behind them.
//
// Invariants: at most one round runs. Every dirty entry is in dirty or in the running round.
type checkpointer struct {
	m *Machine

	stored  Checkpoint // last one known to be stored
	written Checkpoint // last one sent, which may or may not be stored

	dirty   []*entry // stepped since the last round began
	evicted *entry   // placeholder in dirty for dropped entries

	round      *round // nil between rounds
	roundAt    int64  // when the last round began, by the wall clock
	firstBegun bool   // firstRound has run

	readers []readPurpose // waiting for a read of the stored checkpoint, in order
}

// start requests the checkpoint that the takeover begins with.
func (cp *checkpointer) start() {
	cp.roundAt = cp.m.now
	cp.m.emit(ReadCheckpoint{})
}

func (cp *checkpointer) restore(c Checkpoint) { cp.stored = c }

// round is one checkpoint being made: every key that was dirty when it began
// is saved, then the floor of that time is.
type round struct {
	at     logPos
	began  int64      // wall clock
	spread int64      // over how long its saves are
	count  int        // of keys
	keys   []*entry   // not yet begun
	left   int        // begun and not saved
	saving bool       // the checkpoint is being written
	record Checkpoint // it
	final  bool       // begun by a drain, after everything was done
}

// messagesPerLoad is how many messages a replay steps in the time in which it loads a session.
const messagesPerLoad = 16

// repeatsMin is the number of messages per dirty key from which a round waits for a replay of
// twice the length. Most messages then go to keys that are dirty already, so an early round
// would rewrite the same snapshots, and the next owner would load those keys in any case.
const repeatsMin = 2

// onDue begins a round if it is worth it. A checkpoint is there to spare whoever
// takes over a replay, so it goes by how long that would take: a round costs a write
// for each session that was touched, and most of those touched lately are touched again.
func (cp *checkpointer) onDue() {
	above := int64(cp.m.log.floor().seq - cp.stored.Seq)
	keys, worth := int64(len(cp.dirty)), int64(cp.m.cfg.RoundWorth)
	if above >= repeatsMin*keys {
		worth *= 2
	}
	if keys+above/messagesPerLoad >= worth || cp.m.now-cp.roundAt >= int64(cp.m.cfg.RoundWait) || cp.m.eraser.dropped.first > 0 {
		cp.startRound()
	}
}

// spread is over how long a round spreads its saves: half of the time between two rounds,
// so that it is never in a hurry. The first of a log has hardly anything to save.
func (cp *checkpointer) spread() int64 {
	least := int64(cp.m.cfg.RoundTime)
	if least == 0 || cp.stored.Seq == 0 {
		return 0
	}
	return max(least, min(cp.m.now-cp.roundAt, int64(cp.m.cfg.RoundWait))/2)
}

// firstRound makes the first checkpoint of a log as soon as a message is done, when there is
// next to nothing to save: it says by which evaluation the log is decided. Who finds none
// cannot tell what was lost from what another build decided, and raises no alarm. Rounds
// that do not wait until they are worth it come soon enough.
func (cp *checkpointer) firstRound() {
	if !cp.firstBegun && cp.m.cfg.RoundWorth > 0 && cp.stored.Seq == 0 && cp.m.log.floor().seq > 0 {
		cp.firstBegun = true
		cp.startRound()
	}
}

// startRound begins a checkpoint round, unless one is under way or there is
// nothing to save.
func (cp *checkpointer) startRound() {
	if cp.round != nil || (cp.m.phase != running && cp.m.phase != draining) {
		return
	}
	at := cp.m.log.floor()
	if cp.m.without(RuleDone) {
		at = cp.m.log.read
	}
	if len(cp.dirty) == 0 && !cp.wanted(at) {
		return
	}
	cp.round = &round{at: at, began: cp.m.now, spread: cp.spread(), count: len(cp.dirty), keys: cp.dirty}
	cp.roundAt = cp.m.now
	cp.dirty = nil
	for _, e := range cp.round.keys {
		e.queued = false
	}
}

// wanted reports whether a checkpoint at a place would say more than the
// stored one: it lies after it, or differs in what is being erased.
func (cp *checkpointer) wanted(at logPos) bool {
	if cp.recordAt(at).Later(cp.stored) || cp.m.eraser.checkpointStale() || at.evaluation != cp.stored.Evaluation || cp.m.reconciler.uncompared != cp.stored.Uncompared {
		return true
	}
	for _, x := range cp.m.eraser.byKey { // the order does not matter
		if cp.m.eraser.ready(x, at) {
			return true
		}
	}
	return false
}

// recordAt is the checkpoint at a place of the log, but for what is being erased.
func (cp *checkpointer) recordAt(at logPos) Checkpoint {
	return Checkpoint{Seq: at.seq, Time: at.timestamp, LogTime: at.logTime, Revision: at.revision, Evaluation: at.evaluation, Uncompared: cp.m.reconciler.uncompared, Transition: cp.m.publisher.last, Losses: cp.m.publisher.losses, Taken: at.accepted, Nobody: cp.m.eraser.unlisted, Dropped: cp.m.eraser.dropped.from(at.seq)}
}

// markDirty notes that the key's session differs from its snapshot.
func (cp *checkpointer) markDirty(e *entry) {
	e.dirty, e.encoded = true, nil
	if !e.queued {
		e.queued, e.queuedAt = true, int32(len(cp.dirty))
		cp.dirty = append(cp.dirty, e)
	}
}

// pump saves some of the round's keys at a time and, when all are, the
// checkpoint.
func (cp *checkpointer) pump() {
	r := cp.round
	if r == nil || r.saving {
		return
	}
	for len(r.keys) > 0 && r.left < cp.roundMax() && !cp.paced(r) {
		e := r.keys[0]
		r.keys[0] = nil
		r.keys = r.keys[1:]
		if e.phase == gone || !e.dirty && e.save == notSaving {
			continue
		}
		e.inRound = true
		e.saveAgain = e.save >= awaitingTransfers // what is being saved was captured before
		r.left++
		cp.m.cache.requestSave(e)
	}
	if len(r.keys) > 0 || r.left > 0 {
		return
	}
	// After a lost tail the place in the log has no sequence until a message
	// was read. A checkpoint of it would send the next owner to the beginning.
	if r.at.seq == 0 || !cp.wanted(r.at) {
		cp.endRound()
		return
	}
	r.saving, r.record = true, cp.recordAt(r.at)
	cp.m.eraser.addTo(&r.record, r.at)
	cp.written = r.record
	cp.m.emit(SaveCheckpoint{Checkpoint: r.record})
}

// roundStep is the least time between two saves of a round that is spread over time,
// but for those that are due at once: together they take less than each by itself.
const roundStep = 200

// paced reports whether the round is to wait before its next save, and has itself woken
// then. One that somebody waits for does not.
func (cp *checkpointer) paced(r *round) bool {
	if cp.m.phase != running || cp.m.drainer.roundsLeft > 0 || len(cp.m.eraser.byKey) > 0 || r == cp.m.reconciler.saveRound {
		return false
	}
	due := r.began + r.spread*int64(r.count-len(r.keys))/int64(r.count)
	if due <= cp.m.now {
		return false
	}
	cp.m.timers.arm(max(due, cp.m.now+roundStep))
	return true
}

// lateStep is after how many milliseconds more a late round has RoundMax more saves under way.
const lateStep = 250

// roundMax is how many sessions may be saved at once: few while events are
// served, all there is room for while none are. A round that has not ended when it was to
// takes more and more: so much is new that events wait anyway, and what is not saved has
// to be decided again after a crash.
func (cp *checkpointer) roundMax() int {
	switch {
	case cp.m.phase == draining:
		return cp.m.cfg.SavesMax
	case cp.m.drainer.roundsLeft > 0:
		return cp.m.cfg.LeaveMax
	default:
		late := max(0, cp.m.now-cp.round.began-cp.round.spread)
		return int(min(int64(cp.m.cfg.SavesMax), int64(cp.m.cfg.RoundMax)*(1+late/lateStep)))
	}
}

// leaveRound tells the round that a key it waited for is saved.
func (cp *checkpointer) leaveRound(e *entry) {
	if e.inRound {
		e.inRound = false
		cp.round.left--
	}
}

// onSaved ends the round. A refusal means that another owner is
// further on, who knows nothing of erasures of this one; a doubt is settled by
// the next round, which comes soon if an erasure waits for it.
func (cp *checkpointer) onSaved(in CheckpointSaved) {
	r := cp.round
	if r == nil || !r.saving {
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
		cp.stored.Erasing = nil // what is stored is the other's, and so is what that names
	case Doubt:
		r.final = false
		cp.m.eraser.delayRound()
	}
	cp.endRound()
}

func (cp *checkpointer) endRound() {
	cp.m.drainer.onRoundEnded(cp.round.final)
	cp.round = nil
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

func (cp *checkpointer) rewindClock(back int64) {
	cp.roundAt -= back
	if cp.round != nil {
		cp.round.began -= back
	}
}

// readPurpose is what the stored checkpoint is read for.
type readPurpose uint8

const (
	forBackfill readPurpose = iota
	forLoss
	forRebuild
	forSave
)

// read reads the stored checkpoint. Whoever asks gets one that was
// read after that.
func (cp *checkpointer) read(who readPurpose) {
	cp.readers = append(cp.readers, who)
	if len(cp.readers) == 1 {
		cp.m.emit(ReadCheckpoint{})
	}
}

// onRead gives the first who asked what is stored, and reads it again
// for the next.
func (cp *checkpointer) onRead(stored *Checkpoint) {
	if len(cp.readers) == 0 {
		return
	}
	who := cp.readers[0]
	if cp.readers = cp.readers[1:]; len(cp.readers) > 0 {
		cp.m.emit(ReadCheckpoint{})
	}
	switch {
	case who == forRebuild:
		cp.m.rebuilder.onCheckpointRead(stored)
	case who == forSave:
		cp.m.cache.onCheckpointRead(stored)
	case cp.m.phase != running:
	case who == forBackfill:
		cp.m.backfiller.onCheckpointRead(stored)
	case who == forLoss:
		cp.m.log.confirmLoss(stored)
	}
}
