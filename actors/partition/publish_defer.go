package partition

import (
	"github.com/usher-audiences/usher/rules"
	"github.com/usher-audiences/usher/rules/membership"
)

// To check an old membership record, NATS reads a whole file, and stores no transition meanwhile. So the bus lets
// such requests take turns (rule 44). Only the bus knows which records are old, and only the machine knows who waits
// for a result. So the machine gives each request a [Turn].
//
// Suppose that a sync ends Ann's membership of last year. Her exit gets the LastTurn, which is also called deferrable.
// If she then opens a newsletter, it moves up to the LiveTurn, and if her page looks her up, to the FirstTurn.
//
// A waiting request is only a slow one, so rules 4 and 6 hold as ever. It keeps its user in memory and its message
// in flight, and therefore the jobs that cause deferrable requests wait while there are many: see [publisher.crowded].
// Deadlines count only their own requests, because nothing makes a producer of events or trait updates wait.

// DeferringBus is a [Bus] that may delay a [Publish] or [ReadRegister] until its [Turn]. A machine needs one if
// [Config.Defer] is set.
type DeferringBus interface {
	Bus
	Expedite(e Expedite)
}

// Turn is the priority of a request for an old membership record. A lower one is served earlier.
type Turn uint8

// The priorities.
const (
	NoTurn    Turn = iota // the request is sent at once
	FirstTurn             // a look-up or a visitor's deadline waits for it
	LiveTurn              // a live event or a visitor's trait update caused it
	LastTurn              // nobody waits for it
)

// Expedite asks the bus to move a key's waiting requests up to a turn, which by default sends them now. It has no
// response.
type Expedite struct {
	Key  membership.UserKey
	Turn Turn
}

func (Expedite) isEffect() {}

// turnOfInput returns the turn of an input's transitions.
func turnOfInput(e *entry, in *rules.Input) Turn {
	isMerge := in.Kind == rules.TransferInput && (in.Transfer == nil || in.Transfer.Event == nil)
	switch {
	case !isUrgent(e, in):
		return LastTurn
	case isMerge: // destinations pair the halves of a merge within seconds
		return NoTurn
	case e.save == awaitingAcks: // the input will be held, and with it the transfers of all later messages
		return NoTurn
	default:
		return LiveTurn
	}
}

// isUrgent reports whether somebody may be waiting for the transitions of an input.
func isUrgent(e *entry, in *rules.Input) bool {
	switch in.Kind {
	case rules.EventInput:
		return in.Event != nil && in.Event.Import == nil
	case rules.TransferInput:
		return true
	case rules.TraitsInput:
		return e.promoted // a passivated visitor is recognized by their deadline
	default: // timers.fireDue knows which deadlines are visitors'
		return false
	}
}

// turnOf returns the turn of a queued transition. None waits during a takeover or a drain.
func (pb *publisher) turnOf(e *entry, p *publication) Turn {
	if p.f == nil || !pb.m.cfg.Defer || !pb.m.steady() {
		return NoTurn
	}
	for turn := range LastTurn {
		if p.f.at.seq <= e.turnUpTo[turn] {
			return turn
		}
	}
	return LastTurn
}

// assignTurn returns the turn of the next request for the record's first transition. An empty record costs no read.
func (pb *publisher) assignTurn(e *entry, r *memberRecord) Turn {
	if r.Sequence > 0 {
		pb.setTurn(r.first, pb.turnOf(e, r.first))
	}
	return r.first.turn
}

// setTurn changes the turn of a publication's request. After the response it has none.
func (pb *publisher) setTurn(p *publication, turn Turn) {
	pb.countDeferrable(p, -1)
	p.turn = turn
	pb.countDeferrable(p, 1)
}

func (pb *publisher) countDeferrable(p *publication, n int) {
	if p.turn != LastTurn {
		return
	}
	pb.deferrable += n
	if p.cause() == nil {
		pb.deadlines += n
	}
}

// countIfLive counts a transition that may wait among those of live events, itself or behind its user's. That of a
// visitor's deadline is left out, because it must hold back further deadlines.
func (pb *publisher) countIfLive(e *entry, p *publication) {
	turn := pb.turnOf(e, p)
	lookedUp := turn == FirstTurn && p.cause() != nil
	if !p.live && (turn == LiveTurn || lookedUp) {
		p.live = true
		pb.live++
	}
}

// expedite moves a user's requests up to a turn, also the future ones of the messages that are read so far. A later
// transition, save or query of the user may have to wait for any of them.
func (pb *publisher) expedite(e *entry, turn Turn) {
	if turn == LastTurn {
		return
	}
	e.turnUpTo[turn] = pb.m.log.read.seq
	if e.unacked == 0 {
		return
	}
	moved := false
	for i := range e.records {
		first := e.records[i].first
		if first == nil || first.turn <= turn {
			continue
		}
		moved = true
		pb.setTurn(first, turn)
		for p := first; p != nil; p = p.next {
			pb.countIfLive(e, p)
		}
	}
	if moved {
		pb.m.emit(Expedite{Key: e.key, Turn: turn})
	}
}

// expediteAll releases every waiting request, so that a drain need not wait for their turns.
func (pb *publisher) expediteAll() {
	if pb.unacked == 0 {
		return
	}
	for _, e := range pb.m.cache.sorted() {
		pb.expedite(e, NoTurn)
	}
}

// awaitsTurn reports whether a request of the user may be waiting, for a message up to a sequence.
func (e *entry) awaitsTurn(upTo uint64) bool {
	for i := range e.records {
		if p := e.records[i].first; p != nil && p.turn != NoTurn && p.f.at.seq <= upTo {
			return true
		}
	}
	return false
}

// crowded reports whether so many requests may be waiting that a sweep should add none.
func (pb *publisher) crowded() bool { return pb.deferrable >= pb.m.timers.share() }
