package partition

// Rounds run every 5 to 30 s, early once a replay would load 1,536 users (16 messages count as one). With
// two or more messages per dirty user the threshold doubles, because early checkpoints would rewrite the
// same snapshots. At most 64 saves are in flight.

// messagesPerLoad is the number of messages that a replay steps in the time of one snapshot load.
const messagesPerLoad = 16

// repeatsMin is the number of messages per dirty key from which a round waits for a replay of
// twice the length. Most messages then go to keys that are dirty already, so an early round
// would rewrite the same snapshots, and the next owner would load those keys in any case.
const repeatsMin = 2

// onDue starts a round if the next owner's replay would be expensive enough, RoundWait has passed, or dropped
// messages await their deletion. A round costs a write per dirty user, and most recently active users become dirty
// again.
func (cp *checkpointer) onDue() {
	overdue := cp.m.now-cp.roundAt >= int64(cp.m.cfg.RoundWait)
	hasDropped := cp.m.eraser.dropped.first > 0
	if cp.replayIsExpensive() || overdue || hasDropped {
		cp.startRound()
	}
}

// replayIsExpensive reports whether a round would save the next owner the work of RoundWorth snapshot loads.
func (cp *checkpointer) replayIsExpensive() bool {
	messages := cp.unsavedMessages()
	users := int64(len(cp.dirty))
	worth := int64(cp.m.cfg.RoundWorth)
	if messages >= repeatsMin*users {
		worth *= 2
	}
	return users+messages/messagesPerLoad >= worth
}

// unsavedMessages counts the messages that are done, but that the next owner would replay.
func (cp *checkpointer) unsavedMessages() int64 {
	if served := cp.m.log.served().Seq; served > 0 {
		return int64(served - max(cp.stored.Seq, cp.stored.Beyond.Seq))
	}
	return int64(cp.m.log.floor().seq - cp.stored.Seq)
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
	needsFirst := !cp.firstBegun && cp.stored.Seq == 0 && at.seq > 0
	rulesChanged := at.revision > max(cp.revision, cp.stored.Revision)
	if needsFirst || rulesChanged {
		cp.firstBegun = true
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

// roundStep is the minimum interval, in milliseconds, between a paced round's batches of saves. Saves are
// cheaper in batches.
const roundStep = 200

// paced reports whether the round must wait before its next save, and arms the timer if so. A round that a
// drain, erasure or reconciliation waits for is not paced.
func (cp *checkpointer) paced(r *round) bool {
	urgent := !cp.m.serving() || len(cp.m.eraser.byKey) > 0 || r == cp.m.reconciler.saveRound
	if urgent {
		return false
	}
	begun := r.users - len(r.waiting)
	due := r.began + r.spread*int64(begun)/int64(r.users)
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
	case cp.m.drainer.savingAhead():
		return cp.m.cfg.LeaveMax
	default:
		late := max(0, cp.m.now-cp.round.began-cp.round.spread)
		allowed := int64(cp.m.cfg.RoundMax) * (1 + late/lateStep)
		return int(min(allowed, int64(cp.m.cfg.SavesMax)))
	}
}

// rewindClock keeps the pace of rounds when the wall clock has gone back.
func (cp *checkpointer) rewindClock(back int64) {
	cp.roundAt -= back
	if cp.round != nil {
		cp.round.began -= back
	}
}
