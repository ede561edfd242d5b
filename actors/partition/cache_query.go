package partition

import "github.com/usher-audiences/usher/rules/membership"

// onQuery inspects a user after the messages read so far. It refuses until the log is caught up, because the
// state would be stale.
//
// A query evicts no visitor. A packed user returns to their generation, and a stored one takes only spare room.
func (uc *userCache) onQuery(in Query) {
	if !uc.m.answersQueries() {
		uc.m.emit(Inspect{ID: in.ID, Unavailable: true})
		return
	}
	e := uc.entry(in.Key)
	if e.packedIn == 0 && !in.Background {
		e.packedIn = spareID
	}
	isLookup := !in.Background || in.AwaitsUpTo > 0
	if isLookup || e.save == awaitingAcks { // the save holds any query until the user's transitions are stored
		uc.m.publisher.expedite(e, FirstTurn)
	}
	uc.m.timers.hasten(e, in.AwaitsUpTo)
	if e.takesNewInput() {
		uc.inspect(e, in.ID)
		return
	}
	uc.hold(e, heldInput{isQuery: true, query: in.ID})
}

// inspect passes a query to the user's actor, with the user's erasures and membership records.
func (uc *userCache) inspect(e *entry, id uint64) {
	in := Inspect{
		Key:     e.key,
		ID:      id,
		Erased:  ErasedAt(uc.m.eraser.unlisted, e.key),
		Erasing: uc.m.eraser.log.byKey[e.key] != nil,
	}
	if t, erased := uc.m.eraser.list.Find(e.key, uc.m.log.read.seq); erased {
		in.Erased = max(in.Erased, t.LogTime)
		in.Blocked = !t.Open
	}
	for i := range e.records {
		in.Registers = append(in.Registers, e.records[i].Register)
	}
	uc.m.editor.enqueue(e, queuedEffect{effect: in})
}

// Certainty says whether a user's membership records, as their owner knows them, are those of the stream.
type Certainty uint8

// The degrees of certainty.
const (
	Certain  Certainty = iota
	InFlight           // a transition may be stored at any moment, or was stored by an earlier owner
	InDoubt            // a record must be read first, or a reconciliation is unfinished
)

// Records returns the non-empty membership records of the user of an [Inspect], if they are certain (rule 41).
// An entry that the stream may have lost has no details.
func (m *Machine) Records(key membership.UserKey) ([]Register, Certainty) {
	if m.reconciler.owed || m.reconciler.uncompared {
		return nil, InDoubt
	}
	e := m.cache.entries[key]
	if e == nil || !e.acked() || e.holdsInput() || e.timer.At() <= m.log.caughtUpAt {
		return nil, InFlight
	}
	var stored []Register
	for _, r := range e.records {
		unread := r.Sequence == 0 && r.Kind == membership.Entered
		if unread || r.ahead() {
			return nil, InDoubt
		}
		if r.mustRead && r.Sequence > m.publisher.verified && !m.reconciler.compared {
			r.Details = ""
		}
		if r.Sequence > 0 && r.Kind != membership.NoTransition {
			stored = append(stored, r.Register)
		}
	}
	return stored, Certain
}
