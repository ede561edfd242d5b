package partition

import (
	"slices"
	"time"

	"github.com/usher-audiences/usher/internal/wire/activity"
	"github.com/usher-audiences/usher/rules"
	"github.com/usher-audiences/usher/rules/membership"
)

// An erasure is recorded in the log: its marker carries the keyed hash of its key (rule 11). Every owner that
// reads the record derives the same [Tombstone], and stores it before the message is done. So the stored
// tombstones are complete up to the checkpoint, and outlive the log.

// ErasureRecord is the part of a tick that changes the erasure list.
type ErasureRecord struct {
	Erase []RecordedErasure `json:"erase,omitempty"`
	Lift  []string          `json:"lift,omitempty"` // hashes whose trait updates are accepted again
}

// RecordedErasure is one erased key in an [ErasureRecord].
type RecordedErasure struct {
	Hash    string `json:"hash"`
	Request Place  `json:"request"` // the same in each repetition of the record
}

// ErasureBus is a [Bus] that stores erasure lists. A machine needs one if
// [Config.ErasureList] is set.
type ErasureBus interface {
	ReadErasures(p int, done func(ErasuresRead))
	StoreTombstones(p int, s StoreTombstones, done func(TombstonesStored))
	DeleteDropped(p int, d DeleteDropped, done func(DroppedDeleted))
}

// ReadErasures asks for the partition's erasure list: [ErasuresRead].
type ReadErasures struct{}

// ErasuresRead answers [ReadErasures].
type ErasuresRead struct {
	Secrets    [][]byte // at least one; the first hashes new erasures
	Tombstones []Tombstone
	// Edited is the log's last sequence when an import deleted messages from it. Messages
	// that are missing up to there are not lost.
	Edited uint64
}

// StoreTombstones stores the tombstones that the log message at Seq adds: [TombstonesStored]. It is
// idempotent.
type StoreTombstones struct {
	Seq        uint64
	Tombstones []Tombstone
}

// TombstonesStored answers [StoreTombstones].
type TombstonesStored struct{ Seq uint64 }

func (ReadErasures) isEffect()    {}
func (StoreTombstones) isEffect() {}
func (ErasuresRead) isInput()     {}
func (TombstonesStored) isInput() {}

func (er *eraser) restoreList(in ErasuresRead) {
	er.list, er.edited = NewErasureList(in.Secrets, in.Tombstones), in.Edited
}

// record returns the record of the erasures that wait for a marker, or nil.
func (er *eraser) record() *ErasureRecord {
	if er.list == nil {
		return nil
	}
	var r ErasureRecord
	for _, x := range er.sorted() {
		if unplaced(x) {
			r.Erase = append(r.Erase, RecordedErasure{er.list.hash(x.key), Place{er.m.life, x.firstMarker}})
		}
	}
	if len(r.Erase) == 0 {
		return nil
	}
	return &r
}

// onRecord applies a record, whichever owner appended it.
func (er *eraser) onRecord(r *ErasureRecord, f *flight) {
	if r == nil || er.list == nil {
		return
	}
	er.m.editor.mustReplayAfter(f.before)
	var added []Tombstone
	for _, e := range r.Erase {
		repeated := func(t Tombstone) bool { return t.Request == e.Request && t.Seq < f.at.seq }
		if !slices.ContainsFunc(er.list.byHash[e.Hash], repeated) {
			added = append(added, Tombstone{Hash: e.Hash, Seq: f.at.seq, Time: f.at.timestamp / int64(time.Millisecond), LogTime: f.at.logTime, Request: e.Request})
		}
	}
	for _, hash := range r.Lift {
		if t, erased := er.list.ByHash(hash, f.at.seq); erased && !t.Open {
			t.Seq, t.Open = f.at.seq, true
			added = append(added, t)
		}
	}
	er.inherit(added, f)
	er.addTombstones(added, f)
}

// admits reports whether an event counts.
func (er *eraser) admits(ev *rules.Event, f *flight) bool {
	t, erased := er.list.Find(ev.Key, f.at.seq)
	if !erased {
		return true
	}
	blockedWithdrawal := ev.Withdrawal && !t.Open
	if t.drops(EventMessage, ev.Timestamp) || blockedWithdrawal {
		return false
	}
	er.unblock(ev.Key, ev.Name, f)
	return true
}

// unblock ends the block on an erased key's trait updates at its first activity: an event, or the copy of one.
func (er *eraser) unblock(key membership.UserKey, event string, f *flight) {
	lists := activity.Lists{Earlier: er.m.cfg.NoActivityBefore, Current: er.m.cfg.NoActivity}
	if t, erased := er.list.Find(key, f.at.seq); erased && !t.Open && !lists.Excludes(event, f.at.logTime) {
		t.Seq, t.Open = f.at.seq, true
		er.addTombstones([]Tombstone{t}, f)
	}
}

// addTombstones applies tombstones at once; the flight waits until they are stored.
func (er *eraser) addTombstones(all []Tombstone, f *flight) {
	all = slices.DeleteFunc(all, func(t Tombstone) bool { return !er.list.add(t) })
	if len(all) == 0 || er.m.without(RuleTombstones) {
		return
	}
	f.hold()
	er.storing = append(er.storing, f)
	er.m.emit(StoreTombstones{Seq: f.at.seq, Tombstones: all})
}

func (er *eraser) onTombstonesStored(in TombstonesStored) {
	if i := slices.IndexFunc(er.storing, func(f *flight) bool { return f.at.seq == in.Seq }); i >= 0 {
		er.m.log.release(er.storing[i])
		er.storing = slices.Delete(er.storing, i, i+1)
	}
}
