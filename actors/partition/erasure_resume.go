package partition

import (
	"maps"
	"slices"

	"github.com/usher-audiences/usher/rules/membership"
)

// A tombstone is the only lasting evidence of an erasure (rule 11). The owner that appended
// its record may have died before it deleted anything. And a deletion may be undone: NATS does
// not record that a message was replaced, so when it rebuilds a stream after a crash, the
// predecessor of a deleted snapshot or transition is current again.
//
// A tombstone does not name its key, so the machine resumes the erasure when it meets the key.

// inherit takes over the erasures that another owner recorded at the flight. Keys without an entry wait in
// eraser.inherited for their next message or a scan.
func (er *eraser) inherit(added []Tombstone, f *flight) {
	before := len(er.inherited)
	for _, t := range added {
		if !t.Open && t.Request.Life != er.m.life && !er.m.without(RuleResume) {
			er.inherited[t.Hash] = f.at
		}
	}
	if len(er.inherited) == before {
		return
	}
	if er.m.backfiller.current != nil {
		for _, key := range slices.Sorted(maps.Keys(er.m.backfiller.current.keys)) {
			if at, ok := er.inherited[er.list.hash(key)]; ok {
				er.m.backfiller.onErasure(&erasure{key: key, at: at})
			}
		}
	}
	for _, e := range er.m.cache.sorted() {
		er.resumeInherited(e)
	}
}

// resumeInherited starts the entry's inherited erasure, if it has one.
func (er *eraser) resumeInherited(e *entry) {
	if len(er.inherited) == 0 {
		return
	}
	hash := er.list.hash(e.key)
	if at, ok := er.inherited[hash]; ok {
		delete(er.inherited, hash)
		at.revision = max(at.revision, e.createdUnder) // a new entry holds no earlier rule change
		er.resume(e, &erasure{key: e.key, at: at})
	}
}

// resume starts an erasure that already has a position, unless the key has another in progress.
func (er *eraser) resume(e *entry, x *erasure) {
	if er.byKey[e.key] == nil {
		er.byKey[e.key] = x
		er.attach(e, x)
	}
}

// loadIfErased loads the key of a scanned snapshot that an erasure covers, which resumes the
// erasure. It reports whether it did.
func (er *eraser) loadIfErased(h *SnapshotHead) bool {
	if er.list.empty() || er.m.cache.entries[h.Key] != nil || er.m.phase != running || h.Unusable {
		return false
	}
	_, erased := er.erasedSince(h.Key, h.Applied, er.m.log.read.seq)
	if !erased && len(er.inherited) > 0 {
		_, erased = er.inherited[er.list.hash(h.Key)]
	}
	if erased {
		er.m.cache.entry(h.Key)
	}
	return erased
}

func (er *eraser) erasedSince(key membership.UserKey, at membership.Position, seq uint64) (Erase, bool) {
	if er.m.without(RuleResume) {
		return Erase{}, false
	}
	return er.list.ErasedSince(key, at, seq)
}

// unlessErased returns the snapshot that an entry starts from: an empty one if the stored one
// is older than an erasure that precedes the entry's next input.
func (er *eraser) unlessErased(e *entry, s *Snapshot) *Snapshot {
	seq := er.m.log.read.seq
	if i := slices.IndexFunc(e.held, func(h heldInput) bool { return !h.isQuery }); i >= 0 {
		seq = e.held[i].input.Seq
	}
	erase, erased := er.erasedSince(e.key, s.applied(), seq)
	if !erased || s.AppliedAt == 0 {
		return s
	}
	for _, r := range s.Registers {
		r.Kind = membership.NoTransition
		er.m.publisher.reportMove(e.key, &r, false)
	}
	e.encoded = nil
	if at := (logPos{seq: erase.Before.Seq, logTime: erase.Before.At, revision: e.createdUnder}); er.m.checkpoints.stored.reaches(at) {
		er.resume(e, &erasure{key: e.key, at: at, passed: true})
	}
	return &Snapshot{Revision: e.createdUnder, Next: membership.Never}
}

// erasedRecord reports whether the last message of a membership record is older than an erasure
// that the entry's state has seen.
func (er *eraser) erasedRecord(e *entry, r *memberRecord, last Register) bool {
	if last.Sequence == 0 {
		return false
	}
	erase, erased := er.erasedSince(e.key, last.Position, er.m.log.read.seq)
	oldest := r.first.transition.Position
	if r.Kind != membership.NoTransition {
		oldest = r.Position
	}
	return erased && oldest.Compare(erase.Before) >= 0
}

// dropInherited drops the inherited erasures up to a sequence. A complete scan has found no
// snapshot of their keys.
func (er *eraser) dropInherited(seq uint64) {
	maps.DeleteFunc(er.inherited, func(_ string, at logPos) bool { return at.seq <= seq })
}
