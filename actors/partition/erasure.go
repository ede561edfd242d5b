package partition

import (
	"cmp"
	"slices"

	"github.com/usher-audiences/usher/rules/membership"
)

// erasure is one key on its way out (rule 11). It has a place in the log, a
// tick that this machine appended after it was asked for: what lies before the
// place goes, what comes after it the key begins anew with, and is held until
// then. Nothing goes before a checkpoint at or after the place is stored which
// names the erasure. So no owner ever begins at a message that was erased or
// before one, and misses it for lost; and who takes over in the midst of it
// ends it.
type erasure struct {
	key    membership.UserKey
	ids    []uint64 // requests that it answers
	later  []uint64 // requests that came when its place was asked for: they need another
	number uint64   // the first Place that may be its
	at     mark     // zero until its place is read
	phase  erasurePhase
	passed bool // the stored checkpoint lies beyond its place, so none has to name it
}

type erasurePhase uint8

const (
	unnamed erasurePhase = iota
	named                // by a checkpoint that was sent
	ending               // that one is stored: the session ends, then all is erased
)

// erase is what goes.
func (x *erasure) erase() Erase {
	return Erase{Key: x.key, Before: membership.Position{At: x.at.logTime, Seq: x.at.seq}}
}

// onForget erases a key once nothing is under way for it.
func (m *Machine) onForget(in Forget) {
	if m.phase != running {
		m.emit(Forgotten{ID: in.ID, Unavailable: true})
		return
	}
	switch x := m.erasures[in.Key]; {
	case x == nil:
		m.erasures[in.Key] = &erasure{key: in.Key, ids: []uint64{in.ID}, number: m.places + 1}
	case x.number > m.places:
		x.ids = append(x.ids, in.ID)
	default:
		x.later = append(x.later, in.ID)
	}
}

// pumpErasures goes on with the erasures as far as it can.
func (m *Machine) pumpErasures() {
	m.askPlace()
	if m.round != nil || len(m.erasures) == 0 && !m.stale() {
		return
	}
	if m.erasureAfter > m.now {
		m.arm(m.erasureAfter)
		return
	}
	for _, x := range m.sortedErasures() {
		if !m.ready(x, m.floor()) {
			continue
		}
		if m.cfg.Without&RuleForget == 0 {
			m.startRound()
			return
		}
		m.end(x)
	}
	if m.stale() {
		m.startRound()
	}
}

func (m *Machine) sortedErasures() []*erasure {
	if len(m.erasures) == 0 {
		return nil
	}
	out := make([]*erasure, 0, len(m.erasures))
	for _, x := range m.erasures { // sorted below
		out = append(out, x)
	}
	slices.SortFunc(out, func(a, b *erasure) int { return cmp.Compare(a.key, b.key) })
	return out
}

// askPlace appends a tick that gives erasures their place, one at a time.
func (m *Machine) askPlace() {
	if m.phase != running || !m.opened || m.blocked != nil || m.suspicion != nil || m.paused {
		return
	}
	waiting := false
	for _, x := range m.erasures { // the order does not matter
		waiting = waiting || x.at.seq == 0
	}
	waiting = waiting || m.reconciliation.placeWanted()
	if !waiting {
		return
	}
	if m.placeAfter <= m.now {
		m.places++
		m.placeAfter = m.now + tickLost
		m.emit(AppendTick{Place: Place{Life: m.life, Number: m.places}, Erasures: m.record()})
	}
	m.arm(m.placeAfter)
}

// placeRead gives those erasures their place that waited for it.
func (m *Machine) placeRead(p Place, f *flight) {
	if p.Life != m.life {
		return // another owner's
	}
	m.placeAfter = 0
	if r := m.reconciliation; r.placeWanted() && r.place <= p.Number {
		r.f = f
	}
	for _, x := range m.sortedErasures() {
		if x.at.seq > 0 || x.number > p.Number {
			continue
		}
		x.at = f.at
		m.place(m.entry(x.key), x)
	}
}

// place holds the entry's inputs from the erasure's place on.
func (m *Machine) place(e *entry, x *erasure) {
	m.replay.erasedAhead(m, x)
	e.erasure = x
	if e.phase == active {
		m.claim(e)
	}
}

// claim keeps an active session from being passivated.
func (m *Machine) claim(e *entry) {
	if e.evicting {
		e.evicting = false
		m.evicting--
	}
	m.recent.remove(e)
}

// ready reports whether a checkpoint at a place may name the erasure: all that
// lies before its own place is done.
func (m *Machine) ready(x *erasure, at mark) bool {
	e := m.keys[x.key]
	if x.at.seq == 0 || x.phase == ending || e.phase != active || e.save != notSaving {
		return false
	}
	if m.cfg.Without&RuleForget != 0 {
		return len(e.delivered) == 0
	}
	c := m.mark(at)
	return e.quiet() && c.reaches(x.at)
}

// name adds to a checkpoint which erasures are under way. It may not name a
// transition that one of them erases.
func (m *Machine) name(c *Checkpoint, at mark) {
	c.Erasing = nil
	for _, x := range m.sortedErasures() {
		if m.ready(x, at) {
			x.phase = named
		}
		if x.phase == unnamed {
			continue
		}
		if m.last.Register.Key == x.key {
			m.last = StoredTransition{}
		}
		c.Erasing = append(c.Erasing, x.erase())
	}
	c.Transition = m.last
}

// endNamed ends the sessions of those keys that a checkpoint just stored
// names.
func (m *Machine) endNamed() {
	for _, x := range m.sortedErasures() {
		if x.phase == named {
			m.end(x)
		}
	}
}

// end ends the key's session without saving it. What is erased next is erased
// as well.
func (m *Machine) end(x *erasure) {
	x.phase = ending
	e := m.keys[x.key]
	e.phase, e.dirty = forgetting, false
	m.proceed(e)
}

// stale reports whether the stored checkpoint names an erasure that is over.
func (m *Machine) stale() bool {
	for _, e := range m.checkpoint.Erasing {
		if x := m.erasures[e.Key]; x == nil || x.phase == unnamed {
			return true
		}
	}
	return false
}

// goOnErasing takes the erasures over that the checkpoint names. All there was
// of their keys' sessions goes.
func (m *Machine) goOnErasing() {
	for _, e := range m.checkpoint.Erasing {
		x := &erasure{key: e.Key, phase: ending}
		x.at = mark{seq: e.Before.Seq, logTime: e.Before.At, revision: m.checkpoint.Revision}
		m.erasures[e.Key] = x
		m.keys[e.Key] = &entry{key: e.Key, phase: erasing, erasure: x}
		m.emit(e)
	}
}

// onErased lets the key begin anew with what came after its place.
func (m *Machine) onErased(in Erased) {
	e := m.keys[in.Key]
	if e == nil || e.phase != erasing {
		return
	}
	x := e.erasure
	delete(m.erasures, e.key)
	if len(x.later) > 0 {
		m.erasures[e.key] = &erasure{key: e.key, ids: x.later, number: m.places + 1}
		if m.phase == draining { // it gets no place any more, and the drain would wait for it
			m.dropErasures(unplaced)
		}
	}
	m.timers.set(e, membership.Never)
	if m.forgotten != nil {
		m.forgotten[e.key] = struct{}{}
	}
	m.left(e)
	e.erasure, e.registers, e.stored, e.createdUnder = nil, nil, 0, x.at.revision
	m.leadToNobody(e, x)
	if len(e.held) > 0 {
		m.load(e)
	} else {
		m.drop(e)
	}
	for _, id := range x.ids {
		m.emit(Forgotten{ID: id, Found: in.Found})
	}
	if e.bars {
		e.bars = false
		m.barring--
		m.readBacklog()
	}
}

// dropErasures tells who asked for erasures that have come to nothing here.
// The next owner goes on with those that a checkpoint names.
func (m *Machine) dropErasures(which func(*erasure) bool) {
	for _, x := range m.sortedErasures() {
		if !which(x) {
			continue
		}
		delete(m.erasures, x.key)
		for _, id := range append(x.ids, x.later...) {
			m.emit(Forgotten{ID: id, Unavailable: true})
		}
	}
}

func unplaced(x *erasure) bool { return x.at.seq == 0 }

func every(*erasure) bool { return true }

// giveUp ends a machine that cannot go on from where it is: another owner is ahead, or the
// log has lost what reading waits for.
func (m *Machine) giveUp() {
	m.dropErasures(every)
	m.leaveUnreconciled()
	ended := m.leaving > 0 || m.phase == draining
	m.phase = drained
	if ended {
		m.emit(Drained{})
		return
	}
	m.emit(Superseded{})
}
