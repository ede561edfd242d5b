package partition

import (
	"encoding/binary"
	"slices"

	"github.com/usher-audiences/usher/rules"
	"github.com/usher-audiences/usher/rules/membership"
)

// The indexes of a backfill grow with the number of users, so live messages must not wait until a new owner has
// read them all. The first save at the log's end therefore adds a directory, which names the newest index of each
// key, in buckets of about a page's size. A new owner reads only the later indexes at once. A key that those lack
// waits for one bucket and at most one index, and the sweep reads the rest.

// lazyRecord is an index or a bucket, which is read when it is first needed.
type lazyRecord struct {
	name    string
	take    func(data []byte) // nil once it has been read
	readers []func()
	entries []byte // a bucket's; or an index's, until there is a directory
}

// A directory entry is a key's hash, followed by the number of an index.
const (
	hashBytes  = 8
	entryBytes = hashBytes + 4
)

// open reads the indexes of a stored backfill that its directory does not cover, and then calls then.
func (st *backfillStore) open(head *backfillHead, then func()) {
	st.covered, st.unread = head.Covered, len(head.Indexes)
	for _, name := range head.Buckets {
		bucket := &lazyRecord{name: name}
		bucket.take = func(data []byte) { bucket.entries = data }
		st.buckets = append(st.buckets, bucket)
	}
	for number, name := range head.Indexes {
		st.indexes = append(st.indexes, &lazyRecord{name: name, take: func(data []byte) {
			st.addIndex(number, data)
			st.unread--
		}})
	}
	for _, index := range st.indexes[st.covered:] {
		st.load(index, func() {
			if st.unread == st.covered {
				then()
			}
		})
	}
}

// load reads an unread record, and then calls then.
func (st *backfillStore) load(r *lazyRecord, then func()) {
	r.readers = append(r.readers, then)
	if len(r.readers) > 1 {
		return
	}
	st.read(r.name, func(data []byte) {
		if recordName(indexRecord, st.head, data) != r.name {
			st.damaged(r.name)
			return
		}
		r.take(data)
		readers := r.readers
		r.take, r.readers = nil, nil
		for _, then := range readers {
			then()
		}
	})
}

// awaitIndex reports whether a record must be read before a key can be located. If so, it calls retry afterwards.
func (st *backfillStore) awaitIndex(key membership.UserKey, retry func()) bool {
	if st.unread == 0 {
		return false
	}
	hash := indexHash(key)
	if ref, known := st.byHash[hash]; known && st.pages[ref.page].index >= st.covered {
		return false
	}
	needed := st.buckets[bucketOf(hash, len(st.buckets))]
	for entry := range slices.Chunk(needed.entries, entryBytes) { // the last match is the newest
		if binary.BigEndian.Uint64(entry) == hash {
			needed = st.indexes[binary.BigEndian.Uint32(entry[hashBytes:])]
		}
	}
	if needed.take != nil {
		st.load(needed, retry)
	}
	return needed.take != nil
}

func bucketOf(hash uint64, buckets int) uint64 { return (hash >> 1) % uint64(buckets) }

// loadNextIndex reads the oldest unread index, of which there must be one.
func (st *backfillStore) loadNextIndex(then func()) {
	st.load(st.indexes[slices.IndexFunc(st.indexes, func(r *lazyRecord) bool { return r.take != nil })], then)
}

// addIndex adds the pages of an index, in any order of indexes. It returns the deletions of the pages that they
// make obsolete.
func (st *backfillStore) addIndex(number int, data []byte) (deletions []BackfillRecord) {
	r := rules.NewSnapshotReader(data)
	at, index := readPosition(r), st.indexes[number]
	for r.More() {
		name, promising := r.Text(), r.Bool()
		st.pages = append(st.pages, &storedPage{page: page{seq: at.Seq}, name: name, logTime: at.At, index: number, promising: promising})
		for range r.List() {
			hash := r.Uint()
			ref := stateRef{page: int32(len(st.pages) - 1), wanted: hash&wantedBit != 0}
			hash &^= wantedBit
			if st.covered == 0 {
				index.entries = binary.BigEndian.AppendUint64(index.entries, hash)
				index.entries = binary.BigEndian.AppendUint32(index.entries, uint32(number))
			}
			old, known := st.byHash[hash]
			if known && st.pages[old.page].index > number {
				continue
			}
			st.byHash[hash] = ref
			st.count(ref, 1)
			if known && st.count(old, -1) == 0 {
				deletions = append(deletions, BackfillRecord{Name: st.pages[old.page].name})
			}
		}
	}
	return deletions
}

// lacksDirectory reports whether a new owner would have to read several indexes.
func (st *backfillStore) lacksDirectory() bool { return st.covered == 0 && len(st.indexes) > 1 }

// addDirectory returns the buckets for all indexes so far, and names them in the head.
func (st *backfillStore) addDirectory(head *backfillHead) []BackfillRecord {
	size := 0
	for _, index := range st.indexes {
		size += len(index.entries)
	}
	buckets := make([]BackfillRecord, size/st.pageSize()+1)
	for _, index := range st.indexes {
		for entry := range slices.Chunk(index.entries, entryBytes) {
			b := &buckets[bucketOf(binary.BigEndian.Uint64(entry), len(buckets))]
			b.Data = append(b.Data, entry...)
		}
		index.entries = nil
	}
	for i := range buckets {
		buckets[i].Name = recordName(indexRecord, st.head, buckets[i].Data)
		head.Buckets = append(head.Buckets, buckets[i].Name)
	}
	st.covered, head.Covered = len(st.indexes), len(st.indexes)
	return buckets
}
