package partition

import (
	"cmp"
	"slices"

	"github.com/usher-audiences/usher/rules/membership"
)

// memberRecord is an active user's membership record for one audience: its last known message and the
// transitions that wait for it. One is in progress at a time, so a transition waits only for earlier ones of
// the same record. There is one per user and audience, so the struct is kept small.
type memberRecord struct {
	Register
	mustRead bool                      // read before the first publish (rule 10)
	decided  membership.TransitionKind // the state's last transition, as far as this owner has seen
	first    *publication              // nil if none waits
}

// publication is a transition in a record's queue.
type publication struct {
	transition *membership.Transition
	f          *flight
	attempt    uint64       // ID of its unanswered Publish or ReadRegister; 0 if none
	next       *publication // in the same record's queue
	turn       Turn         // of that attempt
	live       bool         // it counts in publisher.live
	repairs    bool         // if published, it counts as a repair
	// skipped is its predecessor, if a record that had lost it was already of that kind. It is tried again after a
	// refusal, because an owner that is behind may have refilled the record with an older transition of the other kind.
	skipped *membership.Transition
}

// cause returns the message that caused the transition, or nil. One that merely fired a deadline is not the cause.
func (p *publication) cause() *Message {
	if p.f == nil || p.f.message.Seq != p.transition.Position.Seq {
		return nil
	}
	return &p.f.message
}

// restoredRecord converts a snapshot's record. If the record was ahead of the state, the snapshot has the
// state's kind (see [userCache.onCaptured]), and the parity of N gives the record's own.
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

// queue appends a publication to the record's queue.
func (r *memberRecord) queue(p *publication) {
	last := &r.first
	for *last != nil {
		last = &(*last).next
	}
	*last = p
}

// busy reports whether a publish or read of the record is unanswered.
func (r *memberRecord) busy() bool { return r.first != nil && r.first.attempt != 0 }

// awaits reports whether the unanswered publish or read is the given attempt.
func (r *memberRecord) awaits(attempt uint64) bool { return r.busy() && r.first.attempt == attempt }

// unused reports whether the record has neither a known message nor a queued transition.
func (r *memberRecord) unused() bool { return r.Kind == membership.NoTransition && r.first == nil }

// recordFor returns the entry's record for an audience, adding it if necessary. The pointer is valid until
// the next call.
func (e *entry) recordFor(audience membership.AudienceKey, shadow bool) *memberRecord {
	i, ok := slices.BinarySearchFunc(e.records, Register{Audience: audience, Shadow: shadow}, compareRecord)
	if !ok {
		if n := len(e.records); n == cap(e.records) { // grow slowly: a user gains few records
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

// covers reports whether t need not be stored: the record has reached its position, or is already of its kind.
func (r *memberRecord) covers(t *membership.Transition) bool {
	return r.published(t.Position) || t.Kind == r.last()
}

// published reports whether the record already covers position p.
func (r *memberRecord) published(p membership.Position) bool {
	return r.Kind != membership.NoTransition && p.Compare(r.Position) <= 0
}

// last returns the kind of the record's last message. An empty record counts as exited.
func (r *memberRecord) last() membership.TransitionKind {
	if r.Kind == membership.NoTransition {
		return membership.Exited
	}
	return r.Kind
}

// ahead reports whether the record's last message differs from the state's last transition. It was then
// published by an owner that is ahead, or by one whose log has since lost its tail.
func (r *memberRecord) ahead() bool {
	return r.decided != membership.NoTransition && r.decided != r.last()
}

// adopt takes over the record's stored last message. An empty record has expired after an exit, and keeps its
// N.
func (r *memberRecord) adopt(last Register) {
	if last.Sequence == 0 {
		r.Sequence = 0
		return
	}
	last.Audience, last.Shadow = r.Audience, r.Shadow
	r.Register = last
}
