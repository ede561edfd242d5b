package partition

import (
	"fmt"
	"slices"

	"github.com/usher-audiences/usher/rules"
	"github.com/usher-audiences/usher/rules/membership"
)

// backfillStore holds the temporary states that a backfill has moved out of memory (rule 20). It keeps only an
// index and some recent pages, and reads any other page when one of its keys is needed.
//
// A save writes new pages, their index and then the head, and finally deletes the pages whose keys all have a
// newer state. A crash at any point leaves a head whose records are complete.
type backfillStore struct {
	m        *Machine
	revision uint64
	head     string            // the head's name
	damaged  func(name string) // is called if a record is missing or undecodable

	byHash map[uint64]stateRef
	pages  []*storedPage
	wanted int // keys for which the backfill has found something

	indexes []*lazyRecord // one for each save, oldest first
	unread  int           // of those; byHash lacks their keys
	covered int           // the number of indexes in the directory
	buckets []*lazyRecord // of the directory, if an earlier owner wrote it

	cached      []*storedPage // saved pages that are in memory, oldest first
	cachedBytes int
	saving      []*storedPage // they stay in memory meanwhile
}

// stateRef locates a key's newest state.
type stateRef struct {
	page   int32
	wanted bool
}

// storedPage is what the store knows of a page.
type storedPage struct {
	page // its data is nil unless it is in memory

	name         string
	logTime      int64
	index        int      // the number of its save
	keys, wanted int      // whose newest state it holds
	promising    bool     // its keys are probable members: see edit_order.go
	readers      []func() // waiting for its data
}

const (
	// pageBytes is the size from which a page is full. A user who needs one state waits for its whole page.
	pageBytes = 16 << 10
	// stateBytesMin is the size of a small state.
	stateBytesMin = 64
	// cacheBytesPerUser is the memory for pages, per user of SessionsMax.
	cacheBytesPerUser = 256
)

func newBackfillStore(m *Machine, revision uint64, reach rules.Reach, damaged func(string)) *backfillStore {
	head := recordName(headRecord, fmt.Sprintf("%d %v", m.cfg.Evaluation, reach), nil)
	return &backfillStore{m: m, revision: revision, head: head, damaged: damaged, byHash: make(map[uint64]stateRef)}
}

func (st *backfillStore) read(name string, then func([]byte)) {
	st.m.emit(ReadBackfill{ID: st.m.backfiller.expect(then), Revision: st.revision, Name: name})
}

func (st *backfillStore) write(records []BackfillRecord, then func()) {
	id := st.m.backfiller.expect(func([]byte) { then() })
	st.m.emit(SaveBackfill{ID: id, Revision: st.revision, Records: records})
}

// count adds n keys to a page, and returns how many it has.
func (st *backfillStore) count(ref stateRef, n int) int {
	p := st.pages[ref.page]
	p.keys += n
	if ref.wanted {
		p.wanted += n
		st.wanted += n
	}
	return p.keys
}

func (st *backfillStore) pageSize() int { return min(pageBytes, st.m.cfg.ReplaysMax*stateBytesMin) }

// packedState is a state to store.
type packedState struct {
	storedState
	wanted, promising bool
}

// add takes over the states of some keys at the head's position. It returns the records to write, after which
// the caller must call onSaved.
func (st *backfillStore) add(states []packedState, head *backfillHead, atEnd bool) []BackfillRecord {
	var buckets, pages []BackfillRecord
	if atEnd && st.lacksDirectory() {
		buckets = st.addDirectory(head)
	}
	index := rules.NewSnapshotWriter(nil)
	writePosition(index, head.position())
	for states = promisingFirst(states); len(states) > 0; {
		w := newPageWriter(head.Seq)
		n := 0
		promising := states[0].promising
		for ; n < len(states) && len(w.Bytes()) < st.pageSize() && states[n].promising == promising; n++ {
			states[n].write(w)
		}
		name := recordName(pageRecord, st.head, w.Bytes())
		pages = append(pages, BackfillRecord{name, w.Bytes()})
		index.Text(name)
		index.Bool(promising)
		index.List(n)
		for _, s := range states[:n] {
			hash := indexHash(membership.UserKey(s.key))
			if s.wanted {
				hash |= wantedBit
			}
			index.Uint(hash)
		}
		states = states[n:]
	}
	name := recordName(indexRecord, st.head, index.Bytes())
	head.Indexes = append(head.Indexes, name)
	st.indexes = append(st.indexes, &lazyRecord{name: name})
	deletions := st.addIndex(len(st.indexes)-1, index.Bytes())
	st.saving = st.pages[len(st.pages)-len(pages):]
	for i, p := range st.saving {
		p.data = pages[i].Data
	}
	return slices.Concat(buckets, pages, []BackfillRecord{{name, index.Bytes()}, {st.head, head.encode()}}, deletions)
}

// promisingFirst returns the promising states and then the others, each in their order.
func promisingFirst(states []packedState) []packedState {
	ordered := make([]packedState, 0, len(states))
	for _, promising := range [...]bool{true, false} {
		for _, s := range states {
			if s.promising == promising {
				ordered = append(ordered, s)
			}
		}
	}
	return ordered
}

func (st *backfillStore) onSaved() {
	for _, p := range st.saving {
		st.cache(p)
	}
}

// cache keeps a saved page in memory, at the expense of the oldest others.
func (st *backfillStore) cache(p *storedPage) {
	st.cachedBytes += len(p.data)
	for len(st.cached) > 0 && st.cachedBytes > st.m.cfg.SessionsMax*cacheBytesPerUser {
		st.cachedBytes -= len(st.cached[0].data)
		st.cached[0].data = nil
		st.cached = st.cached[1:]
	}
	st.cached = append(st.cached, p)
}

// locate returns the page with a key's newest state, or nil. [backfillStore.awaitIndex] must precede it.
func (st *backfillStore) locate(key membership.UserKey) (p *storedPage, wanted bool) {
	if len(st.byHash) == 0 {
		return nil, false
	}
	ref, known := st.byHash[indexHash(key)]
	if !known {
		return nil, false
	}
	return st.pages[ref.page], ref.wanted
}

// supersede notes that a stored key is in memory again. Its page may then be deleted by any owner that saves it.
func (st *backfillStore) supersede(key membership.UserKey) {
	hash := indexHash(key)
	ref := st.byHash[hash]
	st.count(ref, -1)
	ref.wanted = false
	st.count(ref, 1)
	st.byHash[hash] = ref
}

// awaitPage reports whether a page, which may be nil, must be read. If so, it calls then while that is in memory.
func (st *backfillStore) awaitPage(p *storedPage, then func()) bool {
	if p == nil || p.data != nil {
		return false
	}
	p.readers = append(p.readers, then)
	if len(p.readers) > 1 {
		return true
	}
	st.read(p.name, func(data []byte) {
		if _, ok := decodePage(data); !ok {
			st.damaged(p.name)
			return
		}
		readers := p.readers
		p.data, p.readers = data, nil
		st.cache(p)
		for _, then := range readers {
			then()
		}
	})
	return true
}

// find returns a key's state from a page in memory. An erasure may have removed it.
func (p *storedPage) find(key membership.UserKey) (storedState, bool) {
	for s := range p.states() {
		if string(s.key) == string(key) {
			return s, true
		}
	}
	return storedState{}, false
}
