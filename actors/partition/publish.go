package partition

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/usher-audiences/usher/rules/membership"
)

// register is one of an active key's registers: what is known of its last
// message, and the publications waiting for their turn. At most one is under
// way, so that a session waits only before a second transition of the same
// register. There is one for each user and audience, so it is kept small.
type register struct {
	Register
	mustRead bool                      // read before the first publish (rule 10)
	decided  membership.TransitionKind // by the session last, as far as this owner saw
	first    *publication              // nil if none waits
}

// publication is a decided transition on its way into its register.
type publication struct {
	transition *membership.Transition
	f          *flight
	attempt    uint64       // of its publish, or of the read before it, that is under way; 0 if none
	next       *publication // of the same register
	mends      bool         // a register that differs from its session; noted once it is published
}

// restored is a register as a snapshot has it. Of one that was ahead of its session that says
// what the session held (see onCaptured); n tells the register's own kind.
func restored(r Register) register {
	known := register{Register: r}
	switch {
	case r.N == 0:
	case r.N%2 == 1:
		known.Kind = membership.Entered
	default:
		known.Kind = membership.Exited
	}
	if known.Kind != r.Kind {
		known.decided = r.Kind
	}
	return known
}

// queue has a publication wait for those before it.
func (r *register) queue(p *publication) {
	last := &r.first
	for *last != nil {
		last = &(*last).next
	}
	*last = p
}

// busy reports whether something is under way for the register.
func (r *register) busy() bool { return r.first != nil && r.first.attempt != 0 }

// effect completes an effect by what is known of the message behind it. The
// message that only made a deadline noticed is not the one.
func (p *publication) effect(e Publish) Publish {
	if p.f != nil && p.f.message.Seq == p.transition.Position.Seq {
		e.Stored, e.Trace = p.f.message.Time, p.f.message.Trace
	}
	return e
}

// publish queues a transition for its register.
func (m *Machine) publish(e *entry, f *flight, t *membership.Transition) {
	if m.cfg.Without&RulePosition != 0 && f != nil {
		t.Position.At, t.Position.Seq = f.at.logTime, f.at.seq
	}
	f.hold()
	e.unacked++
	m.unacked++
	r := e.register(t.Audience, t.Shadow)
	if e.phase == rebuilding && r.Kind == membership.NoTransition && r.first == nil {
		r.mustRead = true // most of it is there
	}
	r.queue(&publication{transition: t, f: f})
	if !r.busy() {
		m.publishNext(e, r)
	}
}

// register returns the entry's register, adding an unknown one. The pointer
// is valid until the next call.
func (e *entry) register(audience membership.AudienceKey, shadow bool) *register {
	i, ok := slices.BinarySearchFunc(e.registers, Register{Audience: audience, Shadow: shadow}, compareRegister)
	if !ok {
		if n := len(e.registers); n == cap(e.registers) { // few more will come
			e.registers = append(make([]register, 0, n+1+n/8), e.registers...)
		}
		e.registers = slices.Insert(e.registers, i, register{Register: Register{Audience: audience, Shadow: shadow}})
	}
	return &e.registers[i]
}

func compareRegister(r register, q Register) int {
	if c := cmp.Compare(r.Audience, q.Audience); c != 0 || r.Shadow == q.Shadow {
		return c
	}
	if r.Shadow {
		return 1
	}
	return -1
}

// publishNext settles the head of the queue by what is known of the register
// (rule 2): at or before the register's position it is already published; of
// the register's own kind it is no change; else it is published as n + 1.
func (m *Machine) publishNext(e *entry, r *register) {
	for r.first != nil {
		p := r.first
		t := p.transition
		if r.mustRead {
			m.readRegister(e, r)
			return
		}
		r.decided = t.Kind
		if r.published(t.Position) || t.Kind == r.last() {
			m.settled(e, r)
			continue
		}
		if p.mends {
			p.mends = false
			m.noteDifference(e, r)
		}
		m.attempts++
		p.attempt = m.attempts
		m.emit(p.effect(Publish{
			Register: r.key(e), Attempt: p.attempt,
			Expected: r.Sequence, N: r.N + 1, Transition: t,
		}))
		return
	}
}

func (r *register) key(e *entry) RegisterKey {
	return RegisterKey{Audience: r.Audience, Key: e.key, Shadow: r.Shadow}
}

// published reports whether a transition at p is in the register already.
func (r *register) published(p membership.Position) bool {
	return r.Kind != membership.NoTransition && p.Compare(r.Position) <= 0
}

// last is the kind of the register's last message. An empty one stands like
// one that was exited.
func (r *register) last() membership.TransitionKind {
	if r.Kind == membership.NoTransition {
		return membership.Exited
	}
	return r.Kind
}

// ahead reports whether the register's last message is not what the session
// decided last: it was published by an owner that is ahead, or by one whose log
// has lost its tail since.
func (r *register) ahead() bool { return r.decided != membership.NoTransition && r.decided != r.last() }

// settled takes the head of the queue out: it is stored, or need not be.
func (m *Machine) settled(e *entry, r *register) {
	p := r.first
	r.first = p.next
	e.unacked--
	m.unacked--
	m.release(p.f)
}

// readRegister reads a register before its first publication goes on.
func (m *Machine) readRegister(e *entry, r *register) {
	m.attempts++
	r.first.attempt = m.attempts
	m.emit(ReadRegister{Register: r.key(e), Attempt: m.attempts})
}

// underWay returns the register that attempt is under way for.
func (m *Machine) underWay(key RegisterKey, attempt uint64) (*entry, *register) {
	e := m.keys[key.Key]
	if e == nil || attempt == 0 {
		return nil, nil
	}
	i, ok := slices.BinarySearchFunc(e.registers, Register{Audience: key.Audience, Shadow: key.Shadow}, compareRegister)
	if !ok || !e.registers[i].busy() || e.registers[i].first.attempt != attempt {
		return nil, nil
	}
	return e, &e.registers[i]
}

// onPublished takes an acknowledgement. A refusal or a doubt is settled by
// reading the register and deciding again (rule 3).
func (m *Machine) onPublished(in Published) {
	e, r := m.underWay(in.Register, in.Attempt)
	if r == nil {
		return
	}
	outcome := in.Outcome
	if outcome == Doubt && m.cfg.Without&RuleReread != 0 {
		outcome = Stored
	}
	if outcome != Stored {
		m.readRegister(e, r)
		return
	}
	t := r.first.transition
	r.Register = Register{
		Audience: r.Audience, Shadow: r.Shadow, Sequence: in.Seq,
		N: r.N + 1, Kind: t.Kind, Position: t.Position, Cause: t.Cause,
	}
	m.moved(e.key, &r.Register, true)
	if in.Seq > m.last.Sequence {
		m.last = StoredTransition{Sequence: in.Seq, Register: in.Register, Position: t.Position}
	}
	m.settled(e, r)
	m.publishNext(e, r)
	m.proceed(e)
}

// onRegisterRead adopts what the register holds and decides again.
func (m *Machine) onRegisterRead(in RegisterRead) {
	e, r := m.underWay(in.Register, in.Attempt)
	if r == nil {
		return
	}
	r.first.attempt = 0
	sequence := in.Last.Sequence
	if m.erasedRecord(e, r, in.Last) {
		in.Last = Register{}
	}
	if lost := m.lostBehind(e, r, in.Last); lost || r.mustRead {
		r.mustRead = false
		m.bringUp(e, r, in.Last)
	} else {
		r.adopt(in.Last)
		if m.cfg.Without&RuleRegister != 0 {
			m.settled(e, r)
		}
	}
	r.Sequence = sequence // which a publish must expect, even of an erased message
	m.moved(e.key, &r.Register, false)
	m.publishNext(e, r)
	m.proceed(e)
}

// lostBehind reports whether the register holds less than is known to have
// been stored in it. An owner that took over after the loss was noticed, and
// after a checkpoint that no longer shows it, finds out here (rule 10).
func (m *Machine) lostBehind(e *entry, r *register, last Register) bool {
	behind := last.Position.Compare(r.Position) < 0
	if last.Sequence == 0 {
		behind = r.Kind == membership.Entered // exits are forgotten, entries never
	}
	if !behind || r.Kind == membership.NoTransition || m.cfg.Without&RuleTransitionsTail != 0 {
		return false
	}
	if c := m.reconciliation; c != nil { // it finds all of one loss
		if c.losses {
			return true
		}
		c.losses = true
	}
	m.noteLoss()
	m.emit(Alarm{
		Kind: TransitionsLost, Key: e.key, Seq: r.Sequence,
		Detail: fmt.Sprintf("the membership record of %s lost stored data", r.Audience),
	})
	if m.caught && m.reconciliation == nil {
		m.emit(LossNoticed{})
	}
	return true
}

// mayBeLost reports whether the stream may hold something else at a sequence
// that a snapshot names: the snapshot is older than the last loss that was
// noticed, or an earlier life took it after the last checkpoint, so that what
// it saw acknowledged may be lost unnoticed.
func (m *Machine) mayBeLost(s *Snapshot, sequence uint64) bool {
	if m.cfg.Without&RuleTransitionsTail != 0 {
		return false
	}
	return s.Losses < m.losses || s.Life != m.life && sequence > m.verified
}

// noteLoss has every register read again before its next publish: the sequence
// it is known by may hold another transition now. What is still to be replayed is
// decided again in any case.
func (m *Machine) noteLoss() {
	m.losses++
	m.unreconciled, m.saveFirst = true, m.saveFirst || m.caught
	for _, e := range m.keys { // marks only; their order does not matter
		for i := range e.registers {
			if r := &e.registers[i]; !r.busy() {
				r.mustRead = true
			}
		}
	}
}

// adopt takes over what the register holds. An empty one was purged after an
// exit: it goes on with its n.
func (r *register) adopt(last Register) {
	if last.Sequence == 0 {
		r.Sequence = 0
		return
	}
	last.Audience, last.Shadow = r.Audience, r.Shadow
	r.Register = last
}

// bringUp adopts a register of a stream that lost its tail (rule 10). If its
// kind is not the one the session last published, that transition is
// published again, once.
func (m *Machine) bringUp(e *entry, r *register, last Register) {
	known := r.Register
	if last.Sequence == 0 && known.N > 0 {
		last.N = known.N - 1
		last.Kind = membership.NoTransition
	}
	last.Audience, last.Shadow = r.Audience, r.Shadow
	r.Register = last
	if known.Kind == membership.NoTransition || known.Kind == r.last() || r.published(known.Position) {
		if last.Sequence == 0 {
			r.N, r.Kind, r.Position = known.N, known.Kind, known.Position
		}
		return
	}
	again := &membership.Transition{
		Kind: known.Kind, Audience: known.Audience, Shadow: known.Shadow, Key: e.key,
		Position: known.Position, Cause: known.Cause, ExpiresAt: membership.Never,
	}
	e.unacked++
	m.unacked++
	r.first = &publication{transition: again, mends: true, next: r.first}
}
