package partition

import (
	"bytes"
	"encoding/binary"
	"iter"

	"github.com/klauspost/compress/s2"

	"github.com/usher-audiences/usher/rules/membership"
)

// pack keeps the snapshot of a visitor who is being passivated, if there is room. A transient user who was
// packed before returns to the same generation, so bulk work does not change which users are cached.
func (uc *userCache) pack(e *entry) {
	room := uc.packedRoom()
	switch {
	case e.encoded == nil || room <= 0:
	case e.visitor:
		uc.packed.add(e.key, e.encoded, e.storedRevision, room)
	case e.packedIn != 0:
		uc.packed.addTo(e.packedIn, e.key, e.encoded, e.storedRevision)
	}
	e.encoded = nil
}

// unpack loads a user from a packed snapshot, and reports whether it did. One that the last sweep did not
// find stored is discarded: another owner has replaced it, or it has expired.
func (uc *userCache) unpack(e *entry) bool {
	data, revision, id := uc.packed.take(e.key)
	if data == nil {
		return false
	}
	e.packedIn = id
	s, err := DecodeSnapshot(data)
	if err != nil || !uc.m.sweeper.swept.current(e.key, s) {
		return false
	}
	e.loaded = s
	e.encoded = data
	e.storedRevision = revision
	return true
}

// packedSnapshots holds the compressed snapshots of passivated users. They need no read when the user
// returns, and take a fraction of an actor's memory.
//
// Each is the snapshot that this machine last saved or read. If another owner has saved a later one, the
// effect is the same as if the actor had stayed active: the next save detects it (rule 5).
//
// Snapshots are kept in generations, youngest first. When the youngest has filled its share, and once a day, the
// oldest is dropped. That approximates LRU without a list.
type packedSnapshots struct {
	generations [4]generation
	aged        int    // generations dropped so far
	day         int64  // of the last call of ageDaily
	len         int    // snapshots in all generations
	scratch     []byte // for a compressed snapshot
	joined      []byte // for a key and its record

	// spare has the users who were only looked up. It is dropped before any other generation.
	spare generation

	// taken is the last snapshot that was removed. After a look-up it returns unchanged, and is not compressed again.
	taken takenSnapshot
}

// spareID is the ID of the generation [packedSnapshots.spare].
const spareID = -1

// takenSnapshot is a snapshot with the record that it had in a generation.
type takenSnapshot struct {
	id       int // of the generation
	data     []byte
	revision uint64
	record   string
}

func (t *takenSnapshot) equals(id int, data []byte, revision uint64) bool {
	return t.id == id && t.revision == revision && bytes.Equal(t.data, data)
}

// generation holds the snapshots that were packed at about the same time.
type generation struct {
	records map[membership.UserKey]string
	// dict is built from the generation's first snapshots. A partition's snapshots share most of their bytes:
	// audience names, conditions and the high bytes of times.
	dict *s2.Dict
	seen []byte // input for dict, until it is built
}

// dictSize is the number of snapshot bytes from which a dictionary is built.
const dictSize = 16 << 10

// learn collects a snapshot for the dictionary, and builds that once there is enough.
func (g *generation) learn(data []byte) {
	g.seen = append(g.seen, data...)
	if len(g.seen) >= dictSize {
		g.dict = s2.MakeDict(g.seen, nil)
		g.seen = nil
	}
}

// add packs a snapshot with its storage revision. room is the total number of snapshots allowed.
func (p *packedSnapshots) add(key membership.UserKey, data []byte, revision uint64, room int) {
	if len(p.generations[0].records) >= max(1, room/len(p.generations)) {
		p.age()
	}
	p.addTo(p.youngest(), key, data, revision)
}

// youngest returns the ID of the youngest generation. IDs count up from 1.
func (p *packedSnapshots) youngest() int { return p.aged + len(p.generations) }

// all returns the generations with their IDs.
func (p *packedSnapshots) all() iter.Seq2[int, *generation] {
	return func(yield func(int, *generation) bool) {
		for i := range p.generations {
			if !yield(p.youngest()-i, &p.generations[i]) {
				return
			}
		}
		yield(spareID, &p.spare)
	}
}

// find returns the generation with an ID, or nil if that was dropped.
func (p *packedSnapshots) find(wanted int) *generation {
	for id, g := range p.all() {
		if id == wanted {
			return g
		}
	}
	return nil
}

// addTo packs a snapshot in the generation with an ID, unless that was dropped.
func (p *packedSnapshots) addTo(id int, key membership.UserKey, data []byte, revision uint64) {
	g := p.find(id)
	if g == nil {
		return
	}
	if g.records == nil {
		g.records = make(map[membership.UserKey]string)
	}
	p.joined = append(p.joined[:0], key...)
	if p.taken.equals(id, data, revision) {
		p.joined = append(p.joined, p.taken.record...)
	} else {
		p.joined = p.appendRecord(p.joined, g, data, revision)
	}
	joined := string(p.joined) // one object for the collector to mark, rather than two
	g.records[membership.UserKey(joined[:len(key)])] = joined[len(key):]
	p.len++
}

// appendRecord appends a snapshot's record for a generation: its storage revision, and its data.
func (p *packedSnapshots) appendRecord(record []byte, g *generation, data []byte, revision uint64) []byte {
	head := revision << 1 // the last bit says whether the dictionary is needed
	if g.dict != nil {
		head++
		p.scratch = g.dict.Encode(p.scratch, data)
		data = p.scratch
	} else {
		g.learn(data)
	}
	return append(binary.AppendUvarint(record, head), data...)
}

// has reports whether a key has a packed snapshot.
func (p *packedSnapshots) has(key membership.UserKey) bool {
	for _, g := range p.all() {
		if _, ok := g.records[key]; ok {
			return true
		}
	}
	return false
}

// take removes and returns a key's snapshot, its storage revision and its generation's ID, or nil.
func (p *packedSnapshots) take(key membership.UserKey) (data []byte, revision uint64, id int) {
	for id, g := range p.all() {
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
			data, _ = g.dict.Decode(nil, data) // on failure, the snapshot is read from storage
		}
		p.taken = takenSnapshot{id: id, data: data, revision: head >> 1, record: record}
		return data, p.taken.revision, p.taken.id
	}
	return nil, 0, 0
}

// fit drops the spare generation, and then the oldest ones, until at most room snapshots remain.
func (p *packedSnapshots) fit(room int) {
	if p.len > room {
		p.dropSpare()
	}
	for p.len > 0 && p.len > room {
		p.age()
	}
}

// ageDaily keeps a quiet site's cache from filling with visitors who never return, or have expired.
func (p *packedSnapshots) ageDaily(now int64) {
	const day = 24 * 60 * 60 * 1000
	if now/day != p.day {
		p.day = now / day
		p.dropSpare()
		p.age()
	}
}

// dropSpare empties the spare generation.
func (p *packedSnapshots) dropSpare() {
	p.len -= len(p.spare.records)
	p.spare = generation{}
	p.taken = takenSnapshot{} // its record may need the dropped dictionary
}

// age drops the oldest generation, and starts an empty one.
func (p *packedSnapshots) age() {
	last := len(p.generations) - 1
	p.len -= len(p.generations[last].records)
	copy(p.generations[1:], p.generations[:last])
	p.generations[0] = generation{}
	p.aged++
}
