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

// inherit takes over the erasures that another owner recorded at the flight. Keys without an
// entry wait in Machine.inherited for their next message or a scan.
func (m *Machine) inherit(added []Tombstone, f *flight) {
	before := len(m.inherited)
	for _, t := range added {
		if !t.Open && t.Request.Life != m.life && m.cfg.Without&RuleResume == 0 {
			m.inherited[t.Hash] = f.at
		}
	}
	if len(m.inherited) == before {
		return
	}
	if m.replay != nil {
		for _, key := range slices.Sorted(maps.Keys(m.replay.keys)) {
			if at, ok := m.inherited[m.list.hash(key)]; ok {
				m.replay.erasedAhead(m, &erasure{key: key, at: at})
			}
		}
	}
	for _, e := range m.entries() {
		m.resumeInherited(e)
	}
}

// resumeInherited starts the entry's inherited erasure, if it has one.
func (m *Machine) resumeInherited(e *entry) {
	if len(m.inherited) == 0 {
		return
	}
	hash := m.list.hash(e.key)
	if at, ok := m.inherited[hash]; ok {
		delete(m.inherited, hash)
		at.revision = max(at.revision, e.createdUnder) // a new entry holds no earlier change of rules
		m.resume(e, &erasure{key: e.key, at: at})
	}
}

// resume starts an erasure that already has its place, unless another one of the key is under way.
func (m *Machine) resume(e *entry, x *erasure) {
	if m.erasures[e.key] == nil {
		m.erasures[e.key] = x
		m.place(e, x)
	}
}

// loadIfErased loads the key of a scanned snapshot that an erasure covers, which resumes the
// erasure. It reports whether it did.
func (m *Machine) loadIfErased(h *SnapshotHead) bool {
	if m.list.empty() || m.keys[h.Key] != nil || m.phase != running {
		return false
	}
	_, erased := m.erasedSince(h.Key, h.Applied, m.read.seq)
	if !erased && len(m.inherited) > 0 {
		_, erased = m.inherited[m.list.hash(h.Key)]
	}
	if erased && !h.Unusable {
		m.entry(h.Key)
	}
	return erased && !h.Unusable
}

func (m *Machine) erasedSince(key membership.UserKey, at membership.Position, seq uint64) (Erase, bool) {
	if m.cfg.Without&RuleResume != 0 {
		return Erase{}, false
	}
	return m.list.ErasedSince(key, at, seq)
}

// unlessErased returns the snapshot that an entry starts from: an empty one if the stored one
// is older than an erasure that precedes the entry's next input.
func (m *Machine) unlessErased(e *entry, s *Snapshot) *Snapshot {
	seq := m.read.seq
	if i := slices.IndexFunc(e.held, func(h held) bool { return !h.ask }); i >= 0 {
		seq = e.held[i].input.Seq
	}
	erase, erased := m.erasedSince(e.key, s.applied(), seq)
	if !erased || s.AppliedAt == 0 {
		return s
	}
	for _, r := range s.Registers {
		r.Kind = membership.NoTransition
		m.moved(e.key, &r, false)
	}
	e.record = nil
	if at := (mark{seq: erase.Before.Seq, logTime: erase.Before.At, revision: e.createdUnder}); m.checkpoint.reaches(at) {
		m.resume(e, &erasure{key: e.key, at: at, passed: true})
	}
	return &Snapshot{Revision: e.createdUnder, Next: membership.Never}
}

// erasedRecord reports whether the last message of a membership record is older than an erasure
// that the entry's state has seen.
func (m *Machine) erasedRecord(e *entry, r *register, last Register) bool {
	if last.Sequence == 0 {
		return false
	}
	erase, erased := m.erasedSince(e.key, last.Position, m.read.seq)
	oldest := r.first.transition.Position
	if r.Kind != membership.NoTransition {
		oldest = r.Position
	}
	return erased && oldest.Compare(erase.Before) >= 0
}
