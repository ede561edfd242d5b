package partition

import (
	"encoding/binary"
	"iter"

	"github.com/klauspost/compress/s2"

	"github.com/usher-audiences/usher/rules/membership"
)

// listOf returns the list that holds e while it is active.
func (uc *userCache) listOf(e *entry) *entryList {
	if e.visitor {
		return &uc.visitors
	}
	return &uc.transient
}

// listed returns the entries of both lists.
func (uc *userCache) listed() iter.Seq[*entry] {
	return func(yield func(*entry) bool) {
		for _, first := range [...]*entry{uc.visitors.first, uc.transient.first} {
			for e := first; e != nil; e = e.next {
				if !yield(e) {
					return
				}
			}
		}
	}
}

// markVisitor admits a transient user to the cache.
func (uc *userCache) markVisitor(e *entry) {
	if e.visitor = true; e.inLRU {
		uc.transient.remove(e)
		uc.visitors.push(e)
	}
}

// transientMax bounds a partition's transient users. They stay for a while, so that consecutive messages of a
// user cost one load and one save, and a new visitor's traits need neither before their first event.
const transientMax = 1024

// transientBatches is the number of batches in which a full list of transient users is evicted. The saves of a
// batch of new users share a read of the checkpoint (see writeGuarded).
const transientBatches = 32

// transientRoom returns the number of transient users allowed, which is in addition to SessionsMax.
func (uc *userCache) transientRoom() int { return min(max(uc.m.cfg.SessionsMax/8, 1), transientMax) }

// packedRoom returns the number of packed snapshots allowed.
func (uc *userCache) packedRoom() int { return uc.m.cfg.SessionsMax - uc.visitors.len }

// excess counts the users that wait for their turn to be evicted.
func (uc *userCache) excess() int {
	return max(0, -uc.packedRoom()) + max(0, uc.transient.len-uc.transientRoom())
}

// evict keeps the visitors within SessionsMax, and the transient users within their room. It drops packed
// snapshots first, then the least recently used actors.
func (uc *userCache) evict() {
	uc.packed.fit(uc.packedRoom())
	uc.packed.ageDaily(uc.m.now)
	uc.evictBeyond(&uc.visitors, uc.m.cfg.SessionsMax)
	if room := uc.transientRoom(); uc.transient.len > room {
		uc.evictBeyond(&uc.transient, room-room/transientBatches)
	}
	if uc.m.cfg.RestAfter > 0 && uc.m.phase == running && uc.m.drainer.roundsLeft == 0 {
		uc.evictIdle(&uc.visitors, uc.m.cfg.RestMin)
		uc.evictIdle(&uc.transient, 0)
	}
}

func (uc *userCache) evictBeyond(l *entryList, keep int) {
	for l.len > keep && uc.evicting < uc.m.cfg.SavesMax {
		uc.startEviction(l.first)
	}
}

// idleEvictionsMax bounds concurrent evictions of idle users, so that events do not wait for them.
const idleEvictionsMax = 8

// keptIdleMax is how long, in milliseconds, RestMin keeps an idle visitor active. Every rule change rewrites the
// active users' snapshots, even those that have been purged.
const keptIdleMax = 60 * 60 * 1000

// evictIdle passivates a list's saved users that have been idle for RestAfter, except for keep recent ones.
func (uc *userCache) evictIdle(l *entryList, keep int) {
	for l.len > 0 && (l.len > keep || uc.m.now-l.first.used >= keptIdleMax) && uc.evicting < idleEvictionsMax {
		e := l.first
		if e.dirty || e.save != notSaving || !e.idle() || len(e.behind) > 0 || uc.m.now-e.used < int64(uc.m.cfg.RestAfter) {
			return
		}
		uc.startEviction(e)
	}
}

// startEviction takes a user off their list, to be saved and passivated.
func (uc *userCache) startEviction(e *entry) {
	uc.m.sweeper.catchUp(e)
	uc.listOf(e).remove(e)
	e.evicting = true
	uc.evicting++
	uc.passivate(e)
}

// cancelEviction keeps a user active, unless the actor is already being stopped.
func (uc *userCache) cancelEviction(e *entry) {
	if e.phase == active {
		e.evicting = false
		uc.evicting--
		uc.listOf(e).push(e)
	}
}

// pin protects an active user from eviction during an erasure.
func (uc *userCache) pin(e *entry) {
	if e.evicting {
		e.evicting = false
		uc.evicting--
	}
	uc.listOf(e).remove(e)
}

// passivate stops an evicted user's actor as soon as the user is saved and idle.
func (uc *userCache) passivate(e *entry) {
	switch {
	case !e.evicting || e.phase != active || e.save != notSaving:
	case e.dirty || !e.idle() || e.reconcile != notReconciling:
		uc.requestSave(e)
	default:
		// Inputs from here on, including rule changes, are held for the next load. The snapshot may have
		// expired by then, and the empty state must start at this revision.
		e.phase, e.createdUnder = passivating, uc.m.editor.active.Revision()
		uc.pack(e)
		uc.m.emit(Passivate{Key: e.key})
	}
}

// onPassivated continues an erasure, reloads the user if inputs arrived meanwhile, or drops the entry.
func (uc *userCache) onPassivated(in Passivated) {
	e := uc.entries[in.Key]
	if e == nil {
		return
	}
	switch e.phase {
	case stopping:
		e.phase, e.encoded = erasing, nil // the erased state must not be packed
		uc.m.eraser.deleteStored(e.erasure)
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
	uc.listOf(e).remove(e)
	uc.m.checkpoints.leaveRound(e)
	e.phase = gone
	delete(uc.entries, e.key)
	uc.m.timers.detach(e)
	uc.m.checkpoints.onEntryDropped(e)
}

// pack keeps the snapshot of a visitor who is being passivated, if there is room. A transient user who was
// packed before returns to the same generation, so bulk work does not change which users are cached.
func (uc *userCache) pack(e *entry) {
	switch room := uc.packedRoom(); {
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
	e.loaded, e.encoded, e.storedRevision = s, data, revision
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
	aged        int   // generations dropped so far
	day         int64 // of the last call of ageDaily
	len         int
	scratch     []byte // for a compressed snapshot
	joined      []byte // for a key and its record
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

// add packs a snapshot with its storage revision. room is the total number of snapshots allowed.
func (p *packedSnapshots) add(key membership.UserKey, data []byte, revision uint64, room int) {
	if len(p.generations[0].records) >= max(1, room/len(p.generations)) {
		p.age()
	}
	p.addTo(p.youngest(), key, data, revision)
}

// youngest returns the ID of the youngest generation. IDs count up from 1.
func (p *packedSnapshots) youngest() int { return p.aged + len(p.generations) }

// addTo packs a snapshot in the generation with an ID, unless that was dropped.
func (p *packedSnapshots) addTo(id int, key membership.UserKey, data []byte, revision uint64) {
	if id <= p.aged {
		return
	}
	g := &p.generations[p.youngest()-id]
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
	p.joined = append(p.joined[:0], key...)
	p.joined = binary.AppendUvarint(p.joined, head)
	p.joined = append(p.joined, data...)
	joined := string(p.joined) // one object for the collector to mark, rather than two
	g.records[membership.UserKey(joined[:len(key)])] = joined[len(key):]
	p.len++
}

func (p *packedSnapshots) has(key membership.UserKey) bool {
	for i := range p.generations {
		if _, ok := p.generations[i].records[key]; ok {
			return true
		}
	}
	return false
}

// take removes and returns a key's snapshot, its storage revision and its generation's ID, or nil.
func (p *packedSnapshots) take(key membership.UserKey) (data []byte, revision uint64, id int) {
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
			data, _ = g.dict.Decode(nil, data) // on failure, the snapshot is read from storage
		}
		return data, head >> 1, p.youngest() - i
	}
	return nil, 0, 0
}

// fit drops the oldest generations until at most room snapshots remain.
func (p *packedSnapshots) fit(room int) {
	for p.len > 0 && p.len > room {
		p.age()
	}
}

// ageDaily keeps a quiet site's cache from filling with visitors who never return, or have expired.
func (p *packedSnapshots) ageDaily(now int64) {
	const day = 24 * 60 * 60 * 1000
	if now/day != p.day {
		p.day = now / day
		p.age()
	}
}

func (p *packedSnapshots) age() {
	last := len(p.generations) - 1
	p.len -= len(p.generations[last].records)
	copy(p.generations[1:], p.generations[:last])
	p.generations[0] = generation{}
	p.aged++
}
