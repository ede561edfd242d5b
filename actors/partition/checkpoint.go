package partition

// checkpointer advances the checkpoint, from which the next owner replays (rule 6).
//
// It works in rounds. A round notes the log's floor, saves every user that is dirty at that moment, and
// then stores the noted floor. Saves are spread over time, so that events do not queue behind them.
//
// Rounds run every 5 to 30 s, early once a replay would load 1,536 users (16 messages count as one). With
// two or more messages per dirty user the threshold doubles, because early checkpoints would rewrite the
// same snapshots. At most 64 saves are in flight.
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

// start requests the checkpoint that the takeover begins with.
func (cp *checkpointer) start() {
	cp.roundAt = cp.m.now
	cp.m.emit(ReadCheckpoint{})
}

func (cp *checkpointer) restore(c Checkpoint) {
	cp.stored, cp.sessions = c, c.Sessions.at(c.LogTime)
	if c.Evaluation != cp.m.cfg.Evaluation {
		cp.sessions.Upgraded = c.LogTime
	}
}

// round is one checkpoint in progress.
type round struct {
	at     logPos
	beyond Served
	began  int64      // wall clock
	spread int64      // duration over which its saves are spread
	count  int        // initial length of keys
	keys   []*entry   // not yet begun
	left   int        // saves in progress
	saving bool       // the checkpoint is being written
	record Checkpoint // the checkpoint being written
	final  bool       // the last round of a drain
}

// messagesPerLoad is the number of messages that a replay steps in the time of one snapshot load.
const messagesPerLoad = 16

// repeatsMin is the number of messages per dirty key from which a round waits for a replay of
// twice the length. Most messages then go to keys that are dirty already, so an early round
// would rewrite the same snapshots, and the next owner would load those keys in any case.
const repeatsMin = 2

// onDue starts a round if the next owner's replay would be expensive enough, or RoundWait has passed. A round
// costs a write per dirty user, and most recently active users become dirty again.
func (cp *checkpointer) onDue() {
	above := int64(cp.m.log.floor().seq - cp.stored.Seq)
	if served := cp.m.log.served().Seq; served > 0 {
		above = int64(served - max(cp.stored.Seq, cp.stored.Beyond.Seq))
	}
	keys, worth := int64(len(cp.dirty)), int64(cp.m.cfg.RoundWorth)
	if above >= repeatsMin*keys {
		worth *= 2
	}
	if keys+above/messagesPerLoad >= worth || cp.m.now-cp.roundAt >= int64(cp.m.cfg.RoundWait) || cp.m.eraser.dropped.first > 0 {
		cp.startRound()
	}
}

// spread returns the duration of a round's saves: half the time since the last round, so that it need not
// hurry. A log's first round has little to save and is not spread.
func (cp *checkpointer) spread() int64 {
	least := int64(cp.m.cfg.RoundTime)
	if least == 0 || cp.stored.Seq == 0 {
		return 0
	}
	return max(least, min(cp.m.now-cp.roundAt, int64(cp.m.cfg.RoundWait))/2)
}

// earlyRound starts a round that should not wait until it is due. If RoundWorth is 0, regular rounds come soon
// enough.
//
// A log's first checkpoint records the evaluation version. Without one, the next owner cannot tell data loss from
// another version's results, and raises no alarm. And until a checkpoint passes a rule change, the next owner and
// every preview repeat its backfill.
func (cp *checkpointer) earlyRound() {
	if cp.m.cfg.RoundWorth == 0 {
		return
	}
	at := cp.m.log.floor()
	if !cp.firstBegun && cp.stored.Seq == 0 && at.seq > 0 || at.revision > max(cp.revision, cp.stored.Revision) {
		cp.firstBegun = true
		cp.startRound()
	}
}

// startRound starts a checkpoint round, unless one is running or there is nothing to save.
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
	cp.round = &round{at: at, beyond: cp.m.log.served(), began: cp.m.now, spread: cp.spread(), count: len(cp.dirty), keys: cp.dirty}
	cp.roundAt, cp.revision = cp.m.now, at.revision
	cp.dirty = nil
	for _, e := range cp.round.keys {
		e.queued = false
	}
}

// wanted reports whether a checkpoint at a position would add to the stored one: it is later, or differs in
// its erasures or evaluation status.
func (cp *checkpointer) wanted(at logPos) bool {
	if cp.recordAt(at).Later(cp.stored) || cp.m.eraser.checkpointStale() ||
		at.evaluation != cp.stored.Evaluation || cp.m.reconciler.uncompared != cp.stored.Uncompared {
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
		Seq: at.seq, Time: at.timestamp, LogTime: at.logTime, Revision: at.revision, Taken: at.accepted.set(),
		Evaluation: at.evaluation, Uncompared: cp.m.reconciler.uncompared,
		Transition: cp.m.publisher.last, Losses: cp.m.publisher.losses,
		Nobody: cp.m.eraser.unlisted, Dropped: cp.m.eraser.dropped.from(at.seq), Sessions: cp.sessions.at(at.logTime),
	}
}

// markDirty notes that the user's state differs from their snapshot.
func (cp *checkpointer) markDirty(e *entry) {
	e.dirty, e.encoded = true, nil
	if !e.queued {
		e.queued, e.queuedAt = true, int32(len(cp.dirty))
		cp.dirty = append(cp.dirty, e)
	}
}

// pump starts the round's next saves and, once all have finished, writes the checkpoint.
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
		e.saveAgain = e.save >= awaitingTransfers // the current save has an older state
		r.left++
		cp.m.cache.requestSave(e)
	}
	if len(r.keys) > 0 || r.left > 0 {
		return
	}
	// After a lost tail, the position has no sequence until a message is read. Such a checkpoint would send
	// the next owner to the start of the log.
	if r.at.seq == 0 || !cp.wanted(r.at) && r.beyond.Seq <= cp.stored.Beyond.Seq {
		cp.endRound()
		return
	}
	cp.sessions = cp.sessions.at(r.at.logTime)
	r.saving, r.record = true, cp.recordAt(r.at)
	r.record.Beyond = r.beyond
	cp.m.eraser.addTo(&r.record, r.at)
	cp.written = r.record
	cp.m.emit(SaveCheckpoint{Checkpoint: r.record})
}

// roundStep is the minimum interval, in milliseconds, between a paced round's batches of saves. Saves are
// cheaper in batches.
const roundStep = 200

// paced reports whether the round must wait before its next save, and arms the timer if so. A round that a
// drain, erasure or reconciliation waits for is not paced.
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

// lateStep is the delay, in milliseconds, that allows an overdue round another RoundMax concurrent saves.
const lateStep = 250

// roundMax returns the limit on concurrent saves: low while events are served, and SavesMax once reading has
// stopped. The limit of an overdue round grows, because under such load events wait anyway, and unsaved work
// must be replayed after a crash.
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

// leaveRound ends the round's wait for a user.
func (cp *checkpointer) leaveRound(e *entry) {
	if e.inRound {
		e.inRound = false
		cp.round.left--
	}
}

// onSaved ends the round. A refusal means that another owner is ahead, which does not know of this owner's
// erasures. A write in doubt is resolved by the next round, which comes early if an erasure waits.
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
		cp.stored.Erasing = nil // the stored checkpoint and its erasures are now the other owner's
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

// readPurpose identifies the job that waits for a read of the stored checkpoint.
type readPurpose uint8

const (
	forBackfill readPurpose = iota
	forLoss
	forRebuild
	forSave
)

// read queues a read of the stored checkpoint. Reads run one at a time, so each caller's result was read
// after its call.
func (cp *checkpointer) read(purpose readPurpose) {
	cp.readers = append(cp.readers, purpose)
	if len(cp.readers) == 1 {
		cp.m.emit(ReadCheckpoint{})
	}
}

// onRead passes the stored checkpoint to the first waiting job, and starts the next read.
func (cp *checkpointer) onRead(stored *Checkpoint) {
	if len(cp.readers) == 0 {
		return
	}
	purpose := cp.readers[0]
	if cp.readers = cp.readers[1:]; len(cp.readers) > 0 {
		cp.m.emit(ReadCheckpoint{})
	}
	switch {
	case purpose == forRebuild:
		cp.m.rebuilder.onCheckpointRead(stored)
	case purpose == forSave:
		cp.m.cache.onCheckpointRead(stored)
	case cp.m.phase != running:
	case purpose == forBackfill:
		cp.m.backfiller.onCheckpointRead(stored)
	case purpose == forLoss:
		cp.m.log.confirmLoss(stored)
	}
}
