package partition

import (
	"slices"

	"github.com/usher-audiences/usher/rules/membership"
)

// requestSave begins to save a key, unless that is under way: its session is
// given nothing more until it is quiet and captured.
func (m *Machine) requestSave(e *entry) {
	if e.save != notSaving || e.phase != active {
		return
	}
	m.catchUp(e)
	e.save = quieting
	m.capture(e)
}

// capture asks for the session's state once none of its transitions is
// unacknowledged (rule 4). Nobody waits for another partition's log here.
func (m *Machine) capture(e *entry) {
	if !e.still() && (m.cfg.Without&RuleQuiet == 0 || len(e.delivered) > 0) {
		return
	}
	e.save = capturing
	m.emit(Capture{Key: e.key, Memberships: e.reconcile == recalling})
}

// onCaptured writes the snapshot and gives the session its inputs again.
func (m *Machine) onCaptured(in Captured) {
	e := m.keys[in.Key]
	if e == nil || e.save != capturing {
		return
	}
	s := &Snapshot{
		AppliedAt: in.AppliedAt, AppliedSeq: in.AppliedSeq,
		Next: in.Next, Silent: in.Silent, Revision: in.Revision, Evaluation: m.cfg.Evaluation, State: in.State, Trail: in.Trail, Losses: m.losses, Life: m.life,
	}
	if m.cfg.Without&RuleSilent != 0 && s.Next == membership.Never {
		s.Silent = min(s.Silent, s.AppliedAt)
	}
	for i := range e.registers {
		r := e.registers[i].Register
		if e.registers[i].ahead() { // a snapshot tells what the session holds
			r.Kind, r.Sequence = e.registers[i].decided, 0 // so that whoever loads it reads the register
		}
		s.Registers = append(s.Registers, r)
	}
	e.dirty, e.writing = false, s
	m.recalled(e, &in)
	if e.save = giving; e.gives == 0 {
		m.writeCaptured(e)
	}
	m.unhold(e)
}

// writeCaptured writes a snapshot when all that the session gave others is stored
// (rule 16).
func (m *Machine) writeCaptured(e *entry) {
	if e.stored == 0 { // nothing was there: the key is new, or was erased
		m.writeIfFirst(e, 0)
	} else {
		m.write(e, e.stored)
	}
}

func (m *Machine) onSnapshotSaved(in SnapshotSaved) {
	e := m.keys[in.Key]
	if e == nil || e.save != writing {
		return
	}
	if in.Outcome == Stored {
		e.stored = in.Revision
		m.saved(e)
		return
	}
	e.save = comparing
	m.emit(ReadSnapshot{Key: e.key})
}

// compare settles a save that was refused or is in doubt (rule 5): a stored
// record at or after ours counts as saved, and its revision is not adopted;
// an earlier one is replaced. One that cannot be used, or is gone, does not tell which
// it is.
func (m *Machine) compare(e *entry, in SnapshotRead) {
	if in.Data == nil { // it was there, and may have been erased
		m.writeIfFirst(e, in.Revision)
		return
	}
	switch stored, err := DecodeSnapshot(in.Data); {
	case err != nil:
		m.setAside(e.key, in.Data, err)
		m.writeIfFirst(e, in.Revision)
	case m.cfg.Without&RuleLater == 0 && !e.writing.Later(stored):
		m.timers.atLatest(e, stored.Next) // of another owner, who may not be there to notice it
		e.record = nil
		m.saved(e)
	default:
		m.write(e, in.Revision)
	}
}

func (m *Machine) write(e *entry, over uint64) {
	e.save = writing
	m.stored.add(e.key)
	data := EncodeSnapshot(e.writing)
	if !e.dirty {
		m.keepRecord(e, data)
	}
	m.emit(SaveSnapshot{Key: e.key, Data: data, Revision: over})
}

// keepRecord remembers a session's snapshot as it is stored, for as long as it is like it.
func (m *Machine) keepRecord(e *entry, data []byte) {
	if m.cfg.RestAfter > 0 {
		e.record = data
	}
}

// writeIfFirst has a save wait until it is known that no other owner is ahead. One
// reading of the checkpoint serves all that wait when it is asked for.
func (m *Machine) writeIfFirst(e *entry, over uint64) {
	e.save, e.stored = comparing, over
	if len(m.asking) > 1 && slices.Contains(m.asking[1:], forSave) {
		last := &m.unsure[len(m.unsure)-1]
		*last = append(*last, e)
		return
	}
	m.unsure = append(m.unsure, []*entry{e})
	m.askCheckpoint(forSave)
}

// firstOrNot writes over records that cannot be used, and where none are. If another
// owner has saved a checkpoint since this one did, a record may have held what that
// relies on, and ours lacks, or the key was erased: then this owner gives up, and
// whoever needs the key rebuilds it.
func (m *Machine) firstOrNot(stored *Checkpoint) {
	waited := m.unsure[0]
	m.unsure = m.unsure[1:]
	if stored != nil && stored.Later(m.checkpoint) && !stored.same(m.written) {
		m.giveUp()
		return
	}
	for _, e := range waited {
		m.write(e, e.stored)
	}
}

// saved ends a save.
func (m *Machine) saved(e *entry) {
	e.save, e.writing = notSaving, nil
	if e.phase == active && e.dirty && (e.again || e.evicting) {
		e.again = false
		m.requestSave(e)
		return
	}
	m.leaveRound(e)
	m.passivate(e)
	m.proceed(e)
}

// evict passivates the least recently used sessions beyond SessionsMax. Packed ones go
// before.
func (m *Machine) evict() {
	m.packed.fit(m.cfg.SessionsMax - m.recent.len)
	for m.recent.len > m.cfg.SessionsMax && m.evicting < m.cfg.SavesMax {
		m.retire(m.recent.first)
	}
	m.rest()
}

// retire takes a session out of use, to be saved and passivated.
func (m *Machine) retire(e *entry) {
	m.catchUp(e)
	m.recent.remove(e)
	e.evicting = true
	m.evicting++
	m.passivate(e)
}

// passivate ends an evicted session as soon as it is saved and quiet.
func (m *Machine) passivate(e *entry) {
	switch {
	case !e.evicting || e.phase != active || e.save != notSaving:
	case e.dirty || !e.quiet() || e.reconcile != notReconciling:
		m.requestSave(e)
	default:
		// What comes now is held, changes of rules too, and is for the entry
		// that follows: its snapshot may be gone by then.
		e.phase, e.createdUnder = passivating, m.revisionFor(e.key)
		m.pack(e)
		m.emit(Passivate{Key: e.key})
	}
}

// onPassivated drops the entry, or loads it again for what came meanwhile.
func (m *Machine) onPassivated(in Passivated) {
	e := m.keys[in.Key]
	if e == nil {
		return
	}
	switch e.phase {
	case forgetting:
		e.phase, e.record = erasing, nil // whoever comes next has none of it
		m.emit(e.erasure.erase())
	case passivating:
		if e.evicting {
			e.evicting = false
			m.evicting--
		}
		e.registers = nil
		switch {
		case len(e.held) > 0 || e.erasure != nil:
			m.load(e)
		default:
			m.drop(e)
		}
	}
}

func (m *Machine) drop(e *entry) {
	m.recent.remove(e)
	m.leaveRound(e)
	e.phase = gone
	delete(m.keys, e.key)
	m.timers.detach(e)
	if e.queued { // it still counts toward the next round, but its memory is freed
		m.dirty[e.queuedAt] = m.evicted
	}
}
