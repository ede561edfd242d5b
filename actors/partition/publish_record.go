package partition

import (
	"cmp"
	"slices"

	"github.com/usher-audiences/usher/rules/membership"
)

// memberRecord is one of an active key's registers: what is known of its last
// message, and the publications waiting for their turn. At most one is under
// way, so that a session waits only before a second transition of the same
// register. There is one for each user and audience, so it is kept small.
type memberRecord struct {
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
	repairs    bool         // a register that differs from its session; noted once it is published
}

// restoredRecord is a register as a snapshot has it. Of one that was ahead of its session that says
// what the session held (see onCaptured); n tells the register's own kind.
func restoredRecord(r Register) memberRecord {
	known := memberRecord{Register: r}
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
func (r *memberRecord) queue(p *publication) {
	last := &r.first
	for *last != nil {
		last = &(*last).next
	}
	*last = p
}

// busy reports whether something is under way for the register.
func (r *memberRecord) busy() bool { return r.first != nil && r.first.attempt != 0 }

// effect completes an effect by what is known of the message behind it. The
// message that only made a deadline noticed is not the one.
func (p *publication) effect(e Publish) Publish {
	if p.f != nil && p.f.message.Seq == p.transition.Position.Seq {
		e.Stored, e.Trace = p.f.message.Time, p.f.message.Trace
	}
	return e
}

// recordFor returns the entry's register, adding an unknown one. The pointer
// is valid until the next call.
func (e *entry) recordFor(audience membership.AudienceKey, shadow bool) *memberRecord {
	i, ok := slices.BinarySearchFunc(e.records, Register{Audience: audience, Shadow: shadow}, compareRecord)
	if !ok {
		if n := len(e.records); n == cap(e.records) { // few more will come
			e.records = append(make([]memberRecord, 0, n+1+n/8), e.records...)
		}
		e.records = slices.Insert(e.records, i, memberRecord{Register: Register{Audience: audience, Shadow: shadow}})
	}
	return &e.records[i]
}

func compareRecord(r memberRecord, q Register) int {
	if c := cmp.Compare(r.Audience, q.Audience); c != 0 || r.Shadow == q.Shadow {
		return c
	}
	if r.Shadow {
		return 1
	}
	return -1
}

func (r *memberRecord) key(e *entry) RegisterKey {
	return RegisterKey{Audience: r.Audience, Key: e.key, Shadow: r.Shadow}
}

// published reports whether a transition at p is in the register already.
func (r *memberRecord) published(p membership.Position) bool {
	return r.Kind != membership.NoTransition && p.Compare(r.Position) <= 0
}

// last is the kind of the register's last message. An empty one stands like
// one that was exited.
func (r *memberRecord) last() membership.TransitionKind {
	if r.Kind == membership.NoTransition {
		return membership.Exited
	}
	return r.Kind
}

// ahead reports whether the register's last message is not what the session
// decided last: it was published by an owner that is ahead, or by one whose log
// has lost its tail since.
func (r *memberRecord) ahead() bool {
	return r.decided != membership.NoTransition && r.decided != r.last()
}

// adopt takes over what the register holds. An empty one was purged after an
// exit: it goes on with its n.
func (r *memberRecord) adopt(last Register) {
	if last.Sequence == 0 {
		r.Sequence = 0
		return
	}
	last.Audience, last.Shadow = r.Audience, r.Shadow
	r.Register = last
}
