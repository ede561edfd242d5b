package partition

import (
	"cmp"
	"maps"
	"slices"

	"github.com/usher-audiences/usher/rules"
	"github.com/usher-audiences/usher/rules/membership"
)

// backfillKey is a key that a backfill has in memory.
type backfillKey struct {
	key     membership.UserKey
	loaded  uint64 // sequence of the message that brought it into memory
	first   uint64 // an erasure after this sequence covers its state
	awake   bool   // the driver has its temporary states
	dormant dormantKey
}

// load brings a key into memory for the message at seq. It returns nil while a record is being read.
func (bf *backfiller) load(r *backfill, key membership.UserKey, seq uint64) *backfillKey {
	if k := r.keys[key]; k != nil {
		return k
	}
	p, waiting := bf.awaitState(r, key, func() {
		r.waiting = false
		bf.advance(r)
	})
	if waiting {
		r.waiting = true
		bf.prefetch(r)
		return nil
	}
	k := &backfillKey{key: bf.m.cache.intern(key), loaded: seq, first: seq}
	r.keys[k.key] = k
	if p == nil {
		return k
	}
	r.store.supersede(key)
	state, found := p.find(key)
	if !found {
		return k
	}
	k.first, k.awake = p.seq-1, !state.dormant
	if k.awake {
		bf.m.emit(ReplayUnpack{Key: k.key, State: state.data})
	} else {
		k.dormant = decodeDormant(state.data)
	}
	return k
}

// awaitState returns the page with a key's state, or nil. If a record must be read first, it calls retry afterwards.
func (bf *backfiller) awaitState(r *backfill, key membership.UserKey, retry func()) (p *storedPage, waiting bool) {
	if r.store.awaitIndex(key, retry) {
		return nil, true
	}
	p, _ = bf.locate(r, key)
	return p, r.store.awaitPage(p, retry)
}

// prefetchMax is the number of waiting messages whose pages are read together.
const prefetchMax = 64

// prefetch requests the pages that the next messages need, so that each does not cost a round trip.
func (bf *backfiller) prefetch(r *backfill) {
	queue := r.source.batch
	if len(queue) == 0 {
		queue = r.source.live
	}
	for i := range min(len(queue), prefetchMax, bf.m.cfg.ReplaysMax) {
		msg := &queue[i]
		if msg.Seq <= r.source.prefetched {
			continue
		}
		r.source.prefetched = msg.Seq
		key, _ := rules.KeyOf(msg.Payload, msg.Encoding) // empty unless it is a valid event or trait update
		if msg.Kind == TransferMessage {
			key = GivenTo(msg.Payload)
		}
		bf.prefetchKey(r, key)
	}
}

func (bf *backfiller) prefetchKey(r *backfill, key membership.UserKey) {
	if key != "" && r.keys[key] == nil && !r.store.awaitIndex(key, func() { bf.prefetchKey(r, key) }) {
		bf.awaitState(r, key, func() {})
	}
}

// locate is [backfillStore.locate], but ignores a state that was stored up to its key's erasure.
func (bf *backfiller) locate(r *backfill, key membership.UserKey) (p *storedPage, wanted bool) {
	p, wanted = r.store.locate(key)
	if p == nil || bf.isErased(r, key, &rules.Input{At: p.logTime, Seq: p.seq - 1}) {
		return nil, false
	}
	return p, wanted
}

// backfillSave is a save in progress.
type backfillSave struct {
	id      int              // of its ReplayPack
	seq     uint64           // of the last message that it covers
	atEnd   bool             // it began at the log's end
	keys    []*backfillKey   // until they are packed
	records []BackfillRecord // from then until they are sent
}

// The messages between two saves, relative to ReplaysMax. A crash while the log is being read only repeats
// background work. At the log's end, live messages may have to wait for the repetition.
const (
	unsavedRangeFactor = 64
	unsavedLiveDivisor = 4
)

// full reports whether the keys in memory must be saved before another is added. Live messages do not
// wait for a slow save.
func (bf *backfiller) full(r *backfill) bool {
	return bf.m.cfg.StoreBackfills && len(r.keys) >= bf.m.cfg.ReplaysMax && (r.f == nil || r.save == nil)
}

// saveIfDue begins to move all keys from memory to the store, if there are too many of them, of unsaved messages
// or of indexes.
func (bf *backfiller) saveIfDue(r *backfill) {
	most := bf.m.cfg.ReplaysMax * unsavedRangeFactor
	if r.phase == readAhead {
		most = bf.m.cfg.ReplaysMax / unsavedLiveDivisor
	}
	needsDirectory := r.phase == readAhead && r.store.lacksDirectory()
	tooManyUnsaved := bf.m.cfg.StoreBackfills && r.unsaved > most
	due := needsDirectory || bf.full(r) || tooManyUnsaved
	if !due || r.waiting || r.save != nil {
		return
	}
	// The log's order is roughly that of the snapshots, in which NATS replaces them fastest.
	keys := slices.SortedFunc(maps.Values(r.keys), func(a, b *backfillKey) int { return cmp.Compare(a.loaded, b.loaded) })
	pack := ReplayPack{ID: bf.m.newRangeID()}
	for _, k := range keys {
		if k.awake {
			pack.Keys = append(pack.Keys, k.key)
		}
	}
	clear(r.keys)
	r.save = &backfillSave{id: pack.ID, seq: r.head.Seq, atEnd: r.caughtUp(), keys: keys}
	r.unsaved, r.waiting = 0, true
	bf.m.emit(pack)
}

// onPacked gives the store the states of a save, and continues reading while that is written.
func (bf *backfiller) onPacked(in ReplayPacked) {
	r := bf.current
	if r == nil || r.save == nil || r.save.id != in.ID {
		return
	}
	states, next := make([]packedState, len(r.save.keys)), 0
	for i, k := range r.save.keys {
		s := &states[i]
		s.key, s.dormant = []byte(k.key), !k.awake
		if s.dormant {
			s.data = k.dormant.encode()
			continue
		}
		s.data, s.wanted = in.States[next], in.Found[next]
		s.promising = s.wanted && next < len(in.Promising) && in.Promising[next]
		next++
	}
	r.save.records = r.store.add(states, &r.head, r.phase == readAhead)
	r.save.keys, r.waiting = nil, false
	bf.advance(r)
}

func (bf *backfiller) writeSave(r *backfill) {
	r.store.write(r.save.records, func() {
		r.savedEnd = r.save.atEnd
		r.save = nil
		r.store.onSaved()
		bf.advance(r)
	})
	r.save.records = nil
}

// savesUpTo reports whether a save is in progress that an erasure at a sequence would have to edit.
func (bf *backfiller) savesUpTo(seq uint64) bool {
	return bf.current != nil && bf.current.save != nil && bf.current.save.seq <= seq
}

// onErasure drops a key from memory if it has messages before its erasure. A resumed erasure may find a key that
// has only later messages, which stay.
func (bf *backfiller) onErasure(x *erasure) {
	r := bf.current
	if r == nil {
		return
	}
	r.erased[x.key] = x.at
	if k := r.keys[x.key]; k != nil && k.first < x.at.seq {
		delete(r.keys, x.key)
		if k.awake {
			bf.m.emit(ReplayDrop{Key: x.key})
		}
	}
}

// isErased reports whether a recorded input precedes its key's erasure, which may still be in progress, or
// follows a link from before it (rule 19). An erasure after the rules message does not count.
func (bf *backfiller) isErased(r *backfill, key membership.UserKey, in *rules.Input) bool {
	upTo := bf.m.log.read.seq
	if r.f != nil {
		upTo = r.f.at.seq
	}
	place, erasing := r.erased[key]
	_, listed := bf.m.eraser.erasedSince(key, membership.Position{At: in.At, Seq: in.Seq}, upTo)
	if listed || in.Seq < place.seq {
		return true
	}
	if in.Kind != rules.TransferInput {
		return false
	}
	linkedBeforeErasure := erasing && in.Transfer.Link.At <= place.logTime
	return linkedBeforeErasure || bf.m.eraser.followsErasedLink(in.Transfer, in.At)
}
