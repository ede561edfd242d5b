package partition

import (
	"encoding/binary"

	"github.com/klauspost/compress/s2"

	"github.com/usher-audiences/usher/rules/membership"
)

// packed is the snapshots of passivated keys that stay in memory: none need be read when
// something comes to them again, and a session takes several times as much.
//
// Each is the one that this machine has saved last, or read. If another owner has saved a
// later one since, it is as if the session had gone on here: that shows when it is saved
// (rule 5).
//
// They are in generations, the youngest first. When that has its part of the room, the
// oldest goes: so those that nothing came to for long go first, and no order is kept.
type packed struct {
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
func (p *packed) add(key membership.UserKey, data []byte, revision uint64, room int) {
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
func (p *packed) take(key membership.UserKey) (data []byte, revision uint64) {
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
func (p *packed) fit(room int) {
	for p.len > 0 && p.len > room {
		p.age()
	}
}

func (p *packed) age() {
	last := len(p.generations) - 1
	p.len -= len(p.generations[last].records)
	copy(p.generations[1:], p.generations[:last])
	p.generations[0] = generation{}
}

// restsMax is how many sessions that nothing comes to are passivated at a time, so that
// events need not wait for it.
const restsMax = 8

// rest passivates saved sessions that nothing has come to for a while. Their snapshots
// stay in memory.
func (m *Machine) rest() {
	if m.cfg.RestAfter == 0 || m.phase != running || m.leaving > 0 {
		return
	}
	for m.recent.len > m.cfg.RestMin && m.evicting < restsMax {
		e := m.recent.first
		if e.dirty || e.save != notSaving || !e.quiet() || len(e.behind) > 0 || m.now-e.used < int64(m.cfg.RestAfter) {
			return
		}
		m.retire(e)
	}
}

// pack keeps the snapshot of a key that is being passivated, if there is room.
func (m *Machine) pack(e *entry) {
	if room := m.cfg.SessionsMax - m.recent.len; e.record != nil && room > 0 {
		m.packed.add(e.key, e.record, e.stored, room)
	}
	e.record = nil
}

// unpack loads a key from the snapshot that was kept of it, and reports whether there is
// one. It is of no use if a change of rules has been brought to every key meanwhile, but
// not to this: another owner had brought it to the stored one, or that is gone.
func (m *Machine) unpack(e *entry) bool {
	data, revision := m.packed.take(e.key)
	if data == nil {
		return false
	}
	s, err := DecodeSnapshot(data)
	if err != nil || s.Revision < m.swept {
		return false
	}
	e.loaded, e.record, e.stored = s, data, revision
	return true
}
