package partition

import (
	"github.com/usher-audiences/usher/rules"
	"github.com/usher-audiences/usher/rules/membership"
)

// To check an old membership record, NATS reads a whole file, and stores no transition meanwhile. So the bus may
// let such requests take turns if nobody is waiting for their result. The machine marks those as deferrable: the
// ones that an import or a rule change causes, and those of a trait update or a deadline unless the user is a visitor.
//
// A deferred request is only a slow one, so rules 4 and 6 hold as ever. It keeps its user in memory and its message
// in flight, and therefore the jobs that cause such requests wait while there are many: see [publisher.crowded].
// Deadlines count only their own requests, because nothing makes a producer of trait updates wait.

// DeferringBus is a [Bus] that may delay a [Publish] or [ReadRegister] that is deferrable. A machine needs one if
// [Config.Defer] is set.
type DeferringBus interface {
	Bus
	Expedite(e Expedite)
}

// Expedite asks the bus to send a key's deferred requests now. It has no response.
type Expedite struct{ Key membership.UserKey }

func (Expedite) isEffect() {}

// isUrgent reports whether somebody may be waiting for the transitions of an input.
func isUrgent(e *entry, in *rules.Input) bool {
	switch in.Kind {
	case rules.EventInput:
		return in.Event != nil && in.Event.Import == nil
	case rules.TransferInput: // destinations pair the halves of a merge within seconds
		return true
	case rules.TraitsInput:
		return e.promoted // a passivated visitor is recognized by their deadline
	default: // timers.fireDue knows which deadlines are visitors'
		return false
	}
}

// markDeferrable reports whether the next request for the record's first transition may wait, and counts it if so.
// None waits during a takeover or a drain, and an empty record costs no read.
func (pb *publisher) markDeferrable(e *entry, r *memberRecord) bool {
	p := r.first
	urgent := p.f == nil || p.f.at.seq <= e.urgentUpTo
	if urgent || r.Sequence == 0 || !pb.m.cfg.Defer || !pb.m.steady() {
		return false
	}
	p.deferrable = true
	pb.deferrable++
	if p.cause() == nil {
		pb.deadlines++
	}
	return true
}

// unmarkDeferrable follows a response to the publication's request, or its release. It reports whether that
// request was deferrable.
func (pb *publisher) unmarkDeferrable(p *publication) bool {
	if p == nil || !p.deferrable {
		return false
	}
	p.deferrable = false
	pb.deferrable--
	if p.cause() == nil {
		pb.deadlines--
	}
	return true
}

// expedite releases a user's deferred requests, and defers none for the messages that are read so far. A later
// transition, save or query of the user may have to wait for any of them.
func (pb *publisher) expedite(e *entry) {
	e.urgentUpTo = pb.m.log.read.seq
	if pb.deferrable == 0 {
		return
	}
	released := false
	for i := range e.records {
		if pb.unmarkDeferrable(e.records[i].first) {
			released = true
		}
	}
	if released {
		pb.m.emit(Expedite{Key: e.key})
	}
}

// expediteAll releases every deferred request, so that a drain need not wait for their turns.
func (pb *publisher) expediteAll() {
	if pb.deferrable == 0 {
		return
	}
	for _, e := range pb.m.cache.sorted() {
		pb.expedite(e)
	}
}

// crowded reports whether so many requests may be waiting that a sweep should add none.
func (pb *publisher) crowded() bool { return pb.deferrable >= pb.m.timers.share() }
