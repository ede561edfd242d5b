package partition

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/usher-audiences/usher/rules"
	"github.com/usher-audiences/usher/rules/membership"
)

// reconciliation compares the registers with the sessions (rule 25). After a
// loss of power the log may have lost messages whose transitions are stored,
// and the transitions stream some that no session decides again. Nobody's next
// message need ever touch such a register.
//
// What only sessions in memory know is saved first: who is in neither snapshots nor
// registers would not be found. Then the bus finds the keys of which these two tell
// different memberships; that may be because somebody is just saving them. So each
// of them is given a place in the log, a tick, up to which its session has stepped
// all there is. What the session holds when nothing of it is unacknowledged is then
// what its registers have to say, unless another owner is ahead. A register that
// says otherwise gets one transition, at the session's place.
type reconciliation struct {
	ids    []uint64 // requests that it answers
	scan   int      // of the CompareRegisters under way
	found  []Disagreement
	place  uint64  // the first Place that may be its own; 0 until all is found
	f      *flight // at the place
	left   int     // keys begun and not ended
	ended  int     // differences
	losses bool    // that registers hold less than was stored was noted
}

// reconcilePhase is how far an entry has come.
type reconcilePhase uint8

const (
	notReconciling reconcilePhase = iota
	recalling                     // until the session tells what it holds
	mending                       // until that is in the registers
)

// onReconcile begins, or has the one answer that has not begun to look.
func (m *Machine) onReconcile(in Reconcile) {
	if m.phase != running || !m.caught || m.leaving > 0 {
		m.emit(Reconciled{ID: in.ID, Unavailable: true})
		return
	}
	m.reconcileIDs = append(m.reconcileIDs, in.ID)
	m.unreconciled, m.saveFirst = true, true
}

// savedFirst reports whether the snapshots have all that sessions held when a
// reconciliation was asked for, and has them saved.
func (m *Machine) savedFirst() bool {
	if m.saveFirst && m.round == nil { // one that is under way began before
		m.startRound()
		m.saveFirst, m.savingFirst = false, m.round
	}
	return !m.saveFirst && (m.round == nil || m.round != m.savingFirst)
}

// pumpReconciliation goes on with it as far as it can.
func (m *Machine) pumpReconciliation() {
	if m.phase != running || !m.caught || m.leaving > 0 || m.cfg.Without&RuleReconcile != 0 {
		return
	}
	r := m.reconciliation
	if r == nil {
		if !m.unreconciled || !m.savedFirst() {
			return
		}
		m.scans++
		m.reconciliation = &reconciliation{ids: m.reconcileIDs, scan: m.scans}
		m.reconcileIDs, m.unreconciled = nil, false
		m.emit(CompareRegisters{Scan: m.scans})
		return
	}
	for r.f != nil && len(r.found) > 0 && m.loading < m.cfg.LoadsMax && r.left < m.cfg.SavesMax {
		m.recall(r, &r.found[0])
		r.found = r.found[1:]
	}
	if r.place > 0 && len(r.found) == 0 && r.left == 0 {
		m.endReconciliation(false)
	}
}

func (m *Machine) endReconciliation(unavailable bool) {
	r := m.reconciliation
	m.reconciliation = nil
	m.uncompared = m.uncompared && unavailable
	for _, id := range r.ids {
		m.emit(Reconciled{ID: id, Ended: r.ended, Unavailable: unavailable})
	}
}

// leaveUnreconciled tells who asked that this owner does not go on. What it has
// begun it ends.
func (m *Machine) leaveUnreconciled() {
	for _, id := range m.reconcileIDs {
		m.emit(Reconciled{ID: id, Unavailable: true})
	}
	m.reconcileIDs, m.unreconciled = nil, false
	if m.reconciliation != nil {
		m.endReconciliation(true)
	}
}

// onRegistersCompared takes what was found. A session in hand may know better
// than its snapshot that a register is ahead of it.
func (m *Machine) onRegistersCompared(in RegistersCompared) {
	r := m.reconciliation
	if r == nil || r.scan != in.Scan || r.place > 0 {
		return
	}
	r.found = append(r.found, in.Found...)
	if !in.Done {
		return
	}
	for _, e := range m.entries() {
		if slices.ContainsFunc(e.registers, func(r register) bool { return r.ahead() }) {
			r.found = append(r.found, Disagreement{Key: e.key})
		}
	}
	r.place = m.places + 1
}

// placeWanted reports whether a reconciliation waits for its place.
func (r *reconciliation) placeWanted() bool {
	return r != nil && r.place > 0 && r.f == nil && len(r.found) > 0
}

// recall has a key's session step up to the place, and then tell what it holds. One
// that is being erased takes nothing from there any more, and its registers go as well.
func (m *Machine) recall(r *reconciliation, d *Disagreement) {
	if e := m.keys[d.Key]; e != nil && e.erasure != nil {
		return
	}
	if t, erased := m.list.Find(d.Key, m.read.seq); erased && !t.Open && m.keys[d.Key] == nil && m.stored.lacks(d.Key) {
		return // a tick would give the erased key a snapshot
	}
	m.deliver(d.Key, rules.Input{Kind: rules.TickInput, At: r.f.at.logTime, Seq: r.f.at.seq}, r.f)
	e := m.keys[d.Key]
	if e.reconcile != notReconciling {
		return // found twice
	}
	e.reconcile, e.open = recalling, d.Registers
	r.left++
}

// reconcileNext takes an entry's next step once something under way has ended.
func (m *Machine) reconcileNext(e *entry) {
	switch {
	case e.reconcile == recalling:
		m.requestSave(e)
	case e.reconcile == mending && e.unacked == 0:
		e.reconcile = notReconciling
		if m.reconciliation != nil {
			m.reconciliation.left--
		}
	}
}

// recalled has each register of a key read, and say what the session holds. The
// session is quiet, and has stepped all up to its place: whatever it decided is
// at or before that in its registers, and whatever comes is after.
func (m *Machine) recalled(e *entry, in *Captured) {
	if e.reconcile != recalling || in.Memberships == nil {
		return
	}
	e.reconcile = mending
	for _, key := range e.open {
		e.register(key.Audience, key.Shadow)
	}
	e.open = nil
	for i := range in.Memberships {
		e.register(in.Memberships[i].Audience, in.Memberships[i].Shadow)
	}
	for i := range e.registers {
		r := &e.registers[i]
		t := &membership.Transition{Kind: membership.Exited, Audience: r.Audience, Shadow: r.Shadow, Key: e.key, ExpiresAt: membership.Never}
		if held, ok := slices.BinarySearchFunc(in.Memberships, r.Register, compareMembership); ok {
			t = &in.Memberships[held]
		}
		t.Position = membership.Position{At: in.AppliedAt, Seq: in.AppliedSeq}
		if t.Cause = membership.CauseReconciled; m.uncompared {
			t.Cause = membership.CauseRuleChanged
		}
		r.mustRead = true
		e.unacked++
		m.unacked++
		r.queue(&publication{transition: t, mends: true})
		m.publishNext(e, r)
	}
	m.markDirty(e)
}

func compareMembership(t membership.Transition, r Register) int {
	if c := cmp.Compare(t.Audience, r.Audience); c != 0 || t.Shadow == r.Shadow {
		return c
	}
	if t.Shadow {
		return 1
	}
	return -1
}

// Disagreement is a key whose snapshot and registers tell of different
// memberships, with the registers that say it is a member.
type Disagreement struct {
	Key       membership.UserKey
	Registers []RegisterKey
}

// noteDifference counts a register that is given what it lacks.
func (m *Machine) noteDifference(e *entry, r *register) {
	if m.reconciliation != nil {
		m.reconciliation.ended++
	}
	if m.uncompared { // owners of another evaluation went on from its checkpoint
		return
	}
	m.emit(Alarm{
		Kind: RegisterDiffered, Key: e.key, Seq: r.Sequence,
		Detail: fmt.Sprintf("audience %s: after data loss the stored membership was %s, but the user state was %s", r.Audience, r.last(), r.decided),
	})
}
