package partition

import (
	"encoding/binary"

	"github.com/klauspost/compress/s2"

	"github.com/usher-audiences/usher/rules/membership"
)

// evict passivates the least recently used sessions beyond SessionsMax. Packed ones go
// before.
func (uc *userCache) evict() {
	uc.packed.fit(uc.m.cfg.SessionsMax - uc.lru.len)
	for uc.lru.len > uc.m.cfg.SessionsMax && uc.evicting < uc.m.cfg.SavesMax {
		uc.startEviction(uc.lru.first)
	}
	uc.evictIdle()
}

// idleEvictionsMax is how many sessions that nothing comes to are passivated at a time, so that
// events need not wait for it.
const idleEvictionsMax = 8

// evictIdle passivates saved sessions that nothing has come to for a while. Their snapshots
// stay in memory.
func (uc *userCache) evictIdle() {
	if uc.m.cfg.RestAfter == 0 || uc.m.phase != running || uc.m.drainer.roundsLeft > 0 {
		return
	}
	for uc.lru.len > uc.m.cfg.RestMin && uc.evicting < idleEvictionsMax {
		e := uc.lru.first
		if e.dirty || e.save != notSaving || !e.idle() || len(e.behind) > 0 || uc.m.now-e.used < int64(uc.m.cfg.RestAfter) {
			return
		}
		uc.startEviction(e)
	}
}

// startEviction takes a session out of use, to be saved and passivated.
func (uc *userCache) startEviction(e *entry) {
	uc.m.sweeper.catchUp(e)
	uc.lru.remove(e)
	e.evicting = true
	uc.evicting++
	uc.passivate(e)
}

// cancelEviction calls off a passivation that has not begun.
func (uc *userCache) cancelEviction(e *entry) {
	if e.phase == active {
		e.evicting = false
		uc.evicting--
		uc.lru.push(e)
	}
}

// pin keeps an active session from being passivated.
func (uc *userCache) pin(e *entry) {
	if e.evicting {
		e.evicting = false
		uc.evicting--
	}
	uc.lru.remove(e)
}

// passivate ends an evicted session as soon as it is saved and quiet.
func (uc *userCache) passivate(e *entry) {
	switch {
	case !e.evicting || e.phase != active || e.save != notSaving:
	case e.dirty || !e.idle() || e.reconcile != notReconciling:
		uc.requestSave(e)
	default:
		// What comes now is held, changes of rules too, and is for the entry
		// that follows: its snapshot may be gone by then.
		e.phase, e.createdUnder = passivating, uc.m.editor.revisionFor(e.key)
		uc.pack(e)
		uc.m.emit(Passivate{Key: e.key})
	}
}

// onPassivated drops the entry, or loads it again for what came meanwhile.
func (uc *userCache) onPassivated(in Passivated) {
	e := uc.entries[in.Key]
	if e == nil {
		return
	}
	switch e.phase {
	case stopping:
		e.phase, e.encoded = erasing, nil // whoever comes next has none of it
		uc.m.emit(e.erasure.erase())
	case passivating:
		if e.evicting {
			e.evicting = false
			uc.evicting--
		}
		e.records = nil
		switch {
		case len(e.held) > 0 || e.erasure != nil:
			uc.load(e)
		default:
			uc.drop(e)
		}
	}
}

func (uc *userCache) drop(e *entry) {
	uc.lru.remove(e)
	uc.m.checkpoints.leaveRound(e)
	e.phase = gone
	delete(uc.entries, e.key)
	uc.m.timers.detach(e)
	uc.m.checkpoints.onEntryDropped(e)
}

// pack keeps the snapshot of a key that is being passivated, if there is room.
func (uc *userCache) pack(e *entry) {
	if room := uc.m.cfg.SessionsMax - uc.lru.len; e.encoded != nil && room > 0 {
		uc.packed.add(e.key, e.encoded, e.storedRevision, room)
	}
	e.encoded = nil
}

// unpack loads a key from the snapshot that was kept of it, and reports whether there is
// one. It is of no use if a change of rules has been brought to every key meanwhile, but
// not to this: another owner had brought it to the stored one, or that is gone.
func (uc *userCache) unpack(e *entry) bool {
	data, revision := uc.packed.take(e.key)
	if data == nil {
		return false
	}
	s, err := DecodeSnapshot(data)
	if err != nil || s.Revision < uc.m.sweeper.revision {
		return false
	}
	e.loaded, e.encoded, e.storedRevision = s, data, revision
	return true
}

// packedSnapshots is the snapshots of passivated keys that stay in memory: none need be read when
// something comes to them again, and a session takes several times as much.
//
// Each is the one that this machine has saved last, or read. If another owner has saved a
// later one since, it is as if the session had gone on here: that shows when it is saved
// (rule 5).
//
// They are in generations, the youngest first. When that has its part of the room, the
// oldest goes: so those that nothing came to for long go first, and no order is kept.
type packedSnapshots struct {
	generations [4]generation
	len         int
	scratch     []byte
}

// generation is what was packed at about one time.
type generation struct {
	records map[membership.UserKey]string
	// dict is the first of the snapshots. Those of one partition have most of their bytes
	// in common: names of audiences, conditions, the beginnings of instants.
	dict *s2.Dict
	seen []byte // what dict is made of, while there is none
}

// dictSize is how many bytes of snapshots are seen before there is a dictionary.
const dictSize = 16 << 10

// add keeps a snapshot that is stored under a revision, where there is room for so many.
func (p *packedSnapshots) add(key membership.UserKey, data []byte, revision uint64, room int) {
	if len(p.generations[0].records) >= max(1, room/len(p.generations)) {
		p.age()
	}
	g := &p.generations[0]
	if g.records == nil {
		g.records = make(map[membership.UserKey]string)
	}
	head := revision << 1 // the last bit says whether the dictionary is needed
	if g.dict != nil {
		head++
		p.scratch = g.dict.Encode(p.scratch, data)
		data = p.scratch
	} else if g.seen = append(g.seen, data...); len(g.seen) >= dictSize {
		g.dict, g.seen = s2.MakeDict(g.seen, nil), nil
	}
	record := make([]byte, 0, binary.MaxVarintLen64+len(data))
	g.records[key] = string(append(binary.AppendUvarint(record, head), data...))
	p.len++
}

// take returns a key's snapshot with its revision and keeps it no longer; nil if there is
// none.
func (p *packedSnapshots) take(key membership.UserKey) (data []byte, revision uint64) {
	for i := range p.generations {
		g := &p.generations[i]
		record, ok := g.records[key]
		if !ok {
			continue
		}
		delete(g.records, key)
		p.len--
		data = []byte(record)
		head, n := binary.Uvarint(data)
		data = data[n:]
		if head&1 != 0 {
			data, _ = g.dict.Decode(nil, data) // nil is as good as none
		}
		return data, head >> 1
	}
	return nil, 0
}

// fit lets the oldest go until there is room for the rest.
func (p *packedSnapshots) fit(room int) {
	for p.len > 0 && p.len > room {
		p.age()
	}
}

func (p *packedSnapshots) age() {
	last := len(p.generations) - 1
	p.len -= len(p.generations[last].records)
	copy(p.generations[1:], p.generations[:last])
	p.generations[0] = generation{}
}
