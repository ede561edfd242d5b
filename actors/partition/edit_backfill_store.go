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
//
// Live messages may wait while the next owner reads the indexes, and NATS loads a whole file for each. So the
// first save at the log's end joins them in one record.
type backfillStore struct {
	m        *Machine
	revision uint64
	head     string            // the head's name
	damaged  func(name string) // is called if a record is missing or undecodable

	byHash map[uint64]stateRef
	pages  []*storedPage
	wanted int // keys for which the backfill has found something

	indexes [][]byte // all so far, until they are joined
	joined  bool

	cached      []*storedPage // saved pages that are in memory, oldest first
	cachedBytes int
	savedPages  int // those after them are being saved, and stay in memory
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
	keys, wanted int      // whose newest state it holds
	readers      []func() // waiting for its data
}

const (
	// pageBytes is the size from which a page is full. A user who needs one state waits for its whole page.
	pageBytes = 16 << 10
	// stateBytesMin is the size of a small state.
	stateBytesMin = 64
	// indexEntryBytes is the size of a key's hash in an index.
	indexEntryBytes = 9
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

// open reads the indexes of a stored backfill, and then calls then.
func (st *backfillStore) open(names []string, then func()) {
	arrived, next := make(map[int][]byte), 0
	for i, name := range names {
		st.read(name, func(data []byte) {
			if recordName(indexRecord, st.head, data) != name {
				st.damaged(name)
				return
			}
			if len(st.byHash) == 0 {
				st.byHash = make(map[uint64]stateRef, len(data)/indexEntryBytes)
			}
			for arrived[i] = data; arrived[next] != nil; next++ {
				for r := rules.NewSnapshotReader(arrived[next]); r.More(); {
					st.addIndex(r.Binary())
				}
				delete(arrived, next)
			}
			if next == len(names) {
				st.savedPages = len(st.pages)
				then()
			}
		})
	}
}

// addIndex adds the pages of an index, and returns the deletions of those that they make obsolete.
func (st *backfillStore) addIndex(index []byte) (deletions []BackfillRecord) {
	if !st.joined {
		st.indexes = append(st.indexes, index)
	}
	r := rules.NewSnapshotReader(index)
	at := readPosition(r)
	for r.More() {
		p := &storedPage{page: page{seq: at.Seq}, name: r.Text(), logTime: at.At}
		st.pages = append(st.pages, p)
		for range r.List() {
			hash := r.Uint()
			ref := stateRef{page: int32(len(st.pages) - 1), wanted: hash&wantedBit != 0}
			st.count(ref, 1)
			if old, known := st.byHash[hash&^wantedBit]; known {
				st.count(old, -1)
				if st.pages[old.page].keys == 0 {
					deletions = append(deletions, BackfillRecord{Name: st.pages[old.page].name})
				}
			}
			st.byHash[hash&^wantedBit] = ref
		}
	}
	return deletions
}

func (st *backfillStore) count(ref stateRef, n int) {
	p := st.pages[ref.page]
	p.keys += n
	if ref.wanted {
		p.wanted += n
		st.wanted += n
	}
}

// packedState is a state to store.
type packedState struct {
	storedState
	wanted bool
}

// add takes over the states of some keys at the head's position. It returns the records to write, after which
// the caller must call onSaved.
func (st *backfillStore) add(states []packedState, head *backfillHead, atEnd bool) []BackfillRecord {
	var pages []BackfillRecord
	index := rules.NewSnapshotWriter(nil)
	writePosition(index, head.position())
	size := min(pageBytes, st.m.cfg.ReplaysMax*stateBytesMin)
	for len(states) > 0 {
		w, n := newPageWriter(head.Seq), 0
		for ; n < len(states) && len(w.Bytes()) < size; n++ {
			states[n].write(w)
		}
		name := recordName(pageRecord, st.head, w.Bytes())
		pages = append(pages, BackfillRecord{name, w.Bytes()})
		index.Text(name)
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
	deletions := st.addIndex(index.Bytes())
	for i, p := range st.pages[st.savedPages:] {
		p.data = pages[i].Data
	}
	indexes := [][]byte{index.Bytes()}
	if atEnd && !st.joined {
		indexes = st.indexes
		st.indexes, st.joined = nil, true
		head.Indexes = nil // their records stay, because another owner may be reading them
	}
	record := rules.NewSnapshotWriter(nil)
	for _, one := range indexes {
		record.Binary(one)
	}
	name := recordName(indexRecord, st.head, record.Bytes())
	head.Indexes = append(head.Indexes, name)
	return slices.Concat(pages, []BackfillRecord{{name, record.Bytes()}, {st.head, head.encode()}}, deletions)
}

func (st *backfillStore) onSaved() {
	for _, p := range st.pages[st.savedPages:] {
		st.cache(p)
	}
	st.savedPages = len(st.pages)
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

// locate returns the page with a key's newest state, or nil.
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

// fetch reads a page that is not in memory, and calls then while it is.
func (st *backfillStore) fetch(p *storedPage, then func()) {
	p.readers = append(p.readers, then)
	if len(p.readers) > 1 {
		return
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
