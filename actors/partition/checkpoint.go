package partition

// round is one checkpoint being made: every key that was dirty when it began
// is saved, then the floor of that time is.
type round struct {
	at     mark
	began  int64      // wall clock
	spread int64      // over how long its saves are
	count  int        // of keys
	keys   []*entry   // not yet begun
	left   int        // begun and not saved
	saving bool       // the checkpoint is being written
	record Checkpoint // it
	final  bool       // begun by a drain, after everything was done
}

// loadWorth is how many messages a replay steps in the time in which it loads a session.
const loadWorth = 16

// repeatsMin is the number of messages per dirty key from which a round waits for a replay of
// twice the length. Most messages then go to keys that are dirty already, so an early round
// would rewrite the same snapshots, and the next owner would load those keys in any case.
const repeatsMin = 2

// roundDue begins a round if it is worth it. A checkpoint is there to spare whoever
// takes over a replay, so it goes by how long that would take: a round costs a write
// for each session that was touched, and most of those touched lately are touched again.
func (m *Machine) roundDue() {
	above := int64(m.floor().seq - m.checkpoint.Seq)
	keys, worth := int64(len(m.dirty)), int64(m.cfg.RoundWorth)
	if above >= repeatsMin*keys {
		worth *= 2
	}
	if keys+above/loadWorth >= worth || m.now-m.roundAt >= int64(m.cfg.RoundWait) || m.dropped.first > 0 {
		m.startRound()
	}
}

// spread is over how long a round spreads its saves: half of the time between two rounds,
// so that it is never in a hurry. The first of a log has hardly anything to save.
func (m *Machine) spread() int64 {
	least := int64(m.cfg.RoundTime)
	if least == 0 || m.checkpoint.Seq == 0 {
		return 0
	}
	return max(least, min(m.now-m.roundAt, int64(m.cfg.RoundWait))/2)
}

// firstRound makes the first checkpoint of a log as soon as a message is done, when there is
// next to nothing to save: it says by which evaluation the log is decided. Who finds none
// cannot tell what was lost from what another build decided, and raises no alarm. Rounds
// that do not wait until they are worth it come soon enough.
func (m *Machine) firstRound() {
	if !m.firstBegun && m.cfg.RoundWorth > 0 && m.checkpoint.Seq == 0 && m.floor().seq > 0 {
		m.firstBegun = true
		m.startRound()
	}
}

// startRound begins a checkpoint round, unless one is under way or there is
// nothing to save.
func (m *Machine) startRound() {
	if m.round != nil || (m.phase != running && m.phase != draining) {
		return
	}
	at := m.floor()
	if m.cfg.Without&RuleDone != 0 {
		at = m.read
	}
	if len(m.dirty) == 0 && !m.wanted(at) {
		return
	}
	m.round = &round{at: at, began: m.now, spread: m.spread(), count: len(m.dirty), keys: m.dirty}
	m.roundAt = m.now
	m.dirty = nil
	for _, e := range m.round.keys {
		e.queued = false
	}
}

// wanted reports whether a checkpoint at a place would say more than the
// stored one: it lies after it, or differs in what is being erased.
func (m *Machine) wanted(at mark) bool {
	if m.mark(at).Later(m.checkpoint) || m.stale() || at.evaluation != m.checkpoint.Evaluation || m.uncompared != m.checkpoint.Uncompared {
		return true
	}
	for _, x := range m.erasures { // the order does not matter
		if m.ready(x, at) {
			return true
		}
	}
	return false
}

// mark is the checkpoint at a place of the log, but for what is being erased.
func (m *Machine) mark(at mark) Checkpoint {
	return Checkpoint{Seq: at.seq, Time: at.raw, LogTime: at.logTime, Revision: at.revision, Evaluation: at.evaluation, Uncompared: m.uncompared, Transition: m.last, Losses: m.losses, Taken: at.taken, Nobody: m.nobody, Dropped: m.dropped.from(at.seq)}
}

// markDirty notes that the key's session differs from its snapshot.
func (m *Machine) markDirty(e *entry) {
	e.dirty, e.record = true, nil
	if !e.queued {
		e.queued, e.queuedAt = true, int32(len(m.dirty))
		m.dirty = append(m.dirty, e)
	}
}

// pumpRound saves some of the round's keys at a time and, when all are, the
// checkpoint.
func (m *Machine) pumpRound() {
	r := m.round
	if r == nil || r.saving {
		return
	}
	for len(r.keys) > 0 && r.left < m.roundMax() && !m.paced(r) {
		e := r.keys[0]
		r.keys[0] = nil
		r.keys = r.keys[1:]
		if e.phase == gone || !e.dirty && e.save == notSaving {
			continue
		}
		e.inRound = true
		e.again = e.save >= giving // what is being saved was captured before
		r.left++
		m.requestSave(e)
	}
	if len(r.keys) > 0 || r.left > 0 {
		return
	}
	// After a lost tail the place in the log has no sequence until a message
	// was read. A checkpoint of it would send the next owner to the beginning.
	if r.at.seq == 0 || !m.wanted(r.at) {
		m.endRound()
		return
	}
	r.saving, r.record = true, m.mark(r.at)
	m.name(&r.record, r.at)
	m.written = r.record
	m.emit(SaveCheckpoint{Checkpoint: r.record})
}

// roundStep is the least time between two saves of a round that is spread over time,
// but for those that are due at once: together they take less than each by itself.
const roundStep = 200

// paced reports whether the round is to wait before its next save, and has itself woken
// then. One that somebody waits for does not.
func (m *Machine) paced(r *round) bool {
	if m.phase != running || m.leaving > 0 || len(m.erasures) > 0 || r == m.savingFirst {
		return false
	}
	due := r.began + r.spread*int64(r.count-len(r.keys))/int64(r.count)
	if due <= m.now {
		return false
	}
	m.arm(max(due, m.now+roundStep))
	return true
}

// lateStep is after how many milliseconds more a late round has RoundMax more saves under way.
const lateStep = 250

// roundMax is how many sessions may be saved at once: few while events are
// served, all there is room for while none are. A round that has not ended when it was to
// takes more and more: so much is new that events wait anyway, and what is not saved has
// to be decided again after a crash.
func (m *Machine) roundMax() int {
	switch {
	case m.phase == draining:
		return m.cfg.SavesMax
	case m.leaving > 0:
		return m.cfg.LeaveMax
	default:
		late := max(0, m.now-m.round.began-m.round.spread)
		return int(min(int64(m.cfg.SavesMax), int64(m.cfg.RoundMax)*(1+late/lateStep)))
	}
}

// leaveRound tells the round that a key it waited for is saved.
func (m *Machine) leaveRound(e *entry) {
	if e.inRound {
		e.inRound = false
		m.round.left--
	}
}

// onCheckpointSaved ends the round. A refusal means that another owner is
// further on, who knows nothing of erasures of this one; a doubt is settled by
// the next round, which comes soon if an erasure waits for it.
func (m *Machine) onCheckpointSaved(in CheckpointSaved) {
	r := m.round
	if r == nil || !r.saving {
		return
	}
	switch in.Outcome {
	case Stored:
		m.checkpoint = r.record
		m.forgetRules()
		m.endNamed()
	case Refused:
		if len(r.record.Erasing) > 0 {
			m.giveUp()
			return
		}
		m.checkpoint.Erasing = nil // what is stored is the other's, and so is what that names
	case Doubt:
		r.final, m.erasureAfter = false, m.now+appendRetry
	}
	m.endRound()
}

func (m *Machine) endRound() {
	m.drainSaved = m.round.final
	m.round = nil
}

// forgetRules drops the rule sets and changes that every snapshot is past.
func (m *Machine) forgetRules() {
	n := 0
	for n < len(m.changes) && m.changes[n].revision <= m.checkpoint.Revision && m.loading == 0 {
		n++
	}
	if n == 0 {
		return
	}
	m.changes = m.changes[n:]
	for rev := range m.ruleSets {
		if rev < m.checkpoint.Revision {
			delete(m.ruleSets, rev)
			delete(m.defined, rev)
		}
	}
}
