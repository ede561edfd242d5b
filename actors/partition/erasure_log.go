package partition

import (
	"maps"
	"slices"

	"github.com/usher-audiences/usher/rules/membership"
)

// Finding a key's messages takes a search of the whole log, and reading is blocked while a key being erased
// holds an event. So with [Config.StagedErasure], a key restarts as soon as its state is deleted, and the log is
// searched afterwards, once for many keys. Meanwhile tombstones hide the messages from backfills and rebuilds,
// checkpoints still name the erasures, and their requests stay unanswered (rule 11).

// StagedErasureBus is an [ErasureBus] that can carry out an [Erase] in two stages. Both are idempotent.
type StagedErasureBus interface {
	ErasureBus
	EraseState(p int, e EraseState, done func(Erased))
	EraseLog(p int, e EraseLog, done func(LogErased))
}

// EraseState deletes a key's snapshot and membership records before a position: [Erased].
type EraseState struct{ Erase }

// EraseLog deletes everything that [EraseState] has left of some erasures: [LogErased].
type EraseLog struct{ Erasures []Erase }

// LogErased answers [EraseLog]. Found lists the keys of which something was stored.
type LogErased struct{ Found []membership.UserKey }

func (EraseLog) isEffect() {}
func (LogErased) isInput() {}

// logErasures holds the erasures whose state is deleted and whose log messages are not.
type logErasures struct {
	byKey   map[membership.UserKey]*erasure
	running bool // an EraseLog is unanswered
	// lastMarker is the last marker whose erasures the next search waits for, so that a list of keys costs one
	// search and a stream of requests cannot postpone it. It is 0 if no search is due.
	lastMarker uint64
}

func (l *logErasures) keys() []membership.UserKey { return slices.Sorted(maps.Keys(l.byKey)) }

// deleteStored has the driver delete the data that the key's restart waits for.
func (er *eraser) deleteStored(x *erasure) {
	if er.m.cfg.StagedErasure {
		er.m.emit(EraseState{x.erase()})
		return
	}
	er.m.emit(x.erase())
}

// queueSearch adds an erasure to the next search, which also covers any unfinished one of the same key.
func (er *eraser) queueSearch(x *erasure) {
	if other := er.log.byKey[x.key]; other != nil {
		x.ids = slices.Concat(other.ids, x.ids)
		x.found = x.found || other.found
		if other.at.seq > x.at.seq {
			x.at = other.at
		}
	}
	er.log.byKey[x.key] = x
	if er.log.lastMarker == 0 {
		er.log.lastMarker = er.markers + 1
	}
}

// pumpSearch starts the next search. A drain leaves it to the next owner.
func (er *eraser) pumpSearch() {
	if er.log.lastMarker == 0 || er.log.running || er.m.phase != running {
		return
	}
	for _, x := range er.byKey { // the order does not matter
		if x.firstMarker <= er.log.lastMarker {
			return
		}
	}
	var search EraseLog
	for _, key := range er.log.keys() {
		x := er.log.byKey[key]
		x.phase = searching
		search.Erasures = append(search.Erasures, x.erase())
	}
	er.log.running = true
	er.log.lastMarker = 0
	er.m.emit(search)
}

func (er *eraser) onLogErased(in LogErased) {
	er.log.running = false
	for _, key := range er.log.keys() {
		x := er.log.byKey[key]
		x.found = x.found || slices.Contains(in.Found, key)
		if x.phase == searching {
			delete(er.log.byKey, key)
			er.answer(x)
		}
	}
}
