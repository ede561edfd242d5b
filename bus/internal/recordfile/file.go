// Package recordfile keeps the latest value of each key in one append-only file, with an index in memory.
//
// It is meant for data that can be fetched again. Commits are not synced to disk, and any failure deletes the
// file. Values are in no other file, so deleting it removes all of their versions. [File.Erase] removes those of one key.
package recordfile

import (
	"crypto/hmac"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"hash"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"sync"
)

const (
	// bufferMax is how many bytes are collected for one write.
	bufferMax = 64 << 10
	// readAhead is the buffer size for reading the whole file, and readOne that for one record.
	readAhead, readOne = 256 << 10, 2 << 10
	// garbageMin is how many bytes of replaced records are not worth a compaction.
	garbageMin = 4 << 20
	// unsyncedMax bounds a compaction's output in the page cache. The kernel would write whole files at once, and an
	// embedded server's syncs, and so live events, would wait for that.
	unsyncedMax = 4 << 20
	// compacting is the suffix of the file that a compaction writes.
	compacting = ".new"
)

// ErrClosed is the error of a file that was closed.
var ErrClosed = errors.New("the file is closed")

// Commit is a point that [Open] returns to. Its fields are the caller's.
type Commit struct {
	Seq   uint64
	Token string
}

// File is safe for concurrent use. After its first failure it is deleted and holds nothing: see [File.Err].
type File struct {
	path   string
	secret []byte

	mu      sync.Mutex
	file    *os.File
	err     error
	index   map[digest]place
	written int64  // bytes in the file
	buffer  []byte // records that follow those
	garbage int64  // estimated bytes of replaced records
	last    Commit
	erased  int // counts the records that were overwritten

	mac     hash.Hash
	scratch []byte // for mac
}

// digest begins a key's HMAC-SHA-256. With 96 bits and a random secret, a collision among a billion keys has a probability
// below one in 10¹¹. It has no pointer, so the garbage collector does not scan the index.
type digest [12]byte

// place packs a record's offset and sequence, 48 bits each.
type place [12]byte

func placeOf(at int64, seq uint64) (p place) {
	binary.LittleEndian.PutUint64(p[:], uint64(at)|seq<<48)
	binary.LittleEndian.PutUint32(p[8:], uint32(seq>>16))
	return p
}

func (p place) at() int64   { return int64(binary.LittleEndian.Uint64(p[:]) << 16 >> 16) }
func (p place) seq() uint64 { return binary.LittleEndian.Uint64(p[4:]) >> 16 }

// digestOf needs the lock.
func (f *File) digestOf(key string) digest {
	f.mac.Reset()
	f.scratch = append(f.scratch[:0], key...)
	_, _ = f.mac.Write(f.scratch) // does not fail
	f.scratch = f.mac.Sum(f.scratch[:0])
	return digest(f.scratch)
}

// slotOf returns a record's key in the index. A withheld record has one of its own.
func (f *File) slotOf(r *Record) digest {
	if r.Kind != Withheld {
		return f.digestOf(r.Key)
	}
	d := f.digestOf(strconv.FormatUint(r.Seq, 10))
	d[0]++
	return d
}

// Open opens or creates a file, and cuts off all that follows its last commit before any damage. The secret
// is that of the hashes which [File.Erase] takes, and is not stored.
func Open(path string, secret []byte) (*File, error) {
	f, err := open(path, secret, 0)
	if err != nil {
		return nil, err
	}
	info, err := f.file.Stat()
	if err == nil {
		f.load(info.Size())
		err = f.file.Truncate(f.written)
	}
	if err != nil {
		return nil, f.abort(err)
	}
	return f, nil
}

// open uses an [os.Root], as view does, because Windows can rename or delete only those open files that came from one.
func open(path string, secret []byte, flags int) (*File, error) {
	dir, err := os.OpenRoot(filepath.Dir(path))
	if err != nil {
		return nil, err
	}
	defer func() { _ = dir.Close() }() // the file stays open
	file, err := dir.OpenFile(filepath.Base(path), os.O_RDWR|os.O_CREATE|flags, 0o600)
	if err != nil {
		return nil, err
	}
	return &File{path: path, secret: secret, mac: hmac.New(sha256.New, secret), file: file, index: make(map[digest]place)}, nil
}

// load indexes the committed records.
func (f *File) load(size int64) {
	type entry struct {
		slot  digest
		place place
		size  int32
	}
	var pending []entry
	for in := newReader(f.file, 0, size, readAhead); ; {
		at := in.at
		r, err := in.next()
		if err != nil {
			return
		}
		if r.Kind == filler {
			f.garbage += int64(r.size())
			continue
		}
		if r.Kind != commit {
			pending = append(pending, entry{f.slotOf(&r), placeOf(at, r.Seq), int32(r.size())})
			continue
		}
		if len(f.index) == 0 {
			f.index = make(map[digest]place, len(pending))
		}
		for _, e := range pending {
			f.set(e.slot, e.place, int(e.size))
		}
		f.garbage += int64(r.size())
		pending = pending[:0]
		f.written = in.at
		f.last = Commit{r.Seq, string(r.Data)}
	}
}

// set indexes a record. One that it replaces is assumed to have had the same size.
func (f *File) set(slot digest, p place, size int) {
	before := len(f.index)
	f.index[slot] = p
	if len(f.index) == before {
		f.garbage += int64(size)
	}
}

// Put stores a record unless the key has the same or a higher sequence. It returns the key's sequence.
func (f *File) Put(r Record) uint64 {
	f.mu.Lock()
	defer f.mu.Unlock()
	slot := f.slotOf(&r)
	have, found := f.index[slot]
	if have.seq() >= r.Seq || f.err != nil {
		return have.seq()
	}
	r.previous = 0
	if found {
		r.previous = have.at() + 1
	}
	f.set(slot, placeOf(f.written+int64(len(f.buffer)), r.Seq), r.size())
	f.buffer = r.appendTo(f.buffer)
	if len(f.buffer) >= bufferMax {
		f.flush()
	}
	return r.Seq
}

// flush writes the buffer, and reports whether the file is still usable.
func (f *File) flush() bool {
	if f.err == nil && len(f.buffer) > 0 {
		if _, err := f.file.WriteAt(f.buffer, f.written); err != nil {
			f.fail(err)
		}
		f.written, f.buffer = f.written+int64(len(f.buffer)), f.buffer[:0]
		if cap(f.buffer) > 2*bufferMax {
			f.buffer = nil
		}
	}
	return f.err == nil
}

// Commit makes the records so far survive a reopening.
func (f *File) Commit(c Commit) {
	f.mu.Lock()
	defer f.mu.Unlock()
	r := Record{Kind: commit, Seq: c.Seq, Data: []byte(c.Token)}
	f.buffer, f.last = r.appendTo(f.buffer), c
	f.garbage += int64(r.size())
	f.flush()
}

// Last returns the last commit, or the zero value.
func (f *File) Last() Commit {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.last
}

// Has reports whether a key has a record, without reading the file.
func (f *File) Has(key string) bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	_, found := f.index[f.digestOf(key)]
	return found
}

// Get reads a key's record. It may miss one during a compaction or an erasure.
func (f *File) Get(key string) (Record, bool) {
	f.mu.Lock()
	p, found := f.index[f.digestOf(key)]
	found = found && (p.at() < f.written || f.flush())
	file := f.file
	end := f.written
	erased := f.erased
	f.mu.Unlock()
	if !found {
		return Record{}, false
	}
	r, err := newReader(file, p.at(), end, readOne).next()
	if err == nil && (r.Key != key || r.Seq != p.seq()) {
		err = errDamaged
	}
	if err != nil && !errors.Is(err, os.ErrClosed) && f.erasedCount() == erased {
		_ = f.abort(err) // it returns err
	}
	return r, err == nil
}

// Each visits the records that are current when it is called, until visit returns an error. A record's data
// is valid only during its visit. It may fail, without harm to the file, if one of those records is erased meanwhile.
func (f *File) Each(visit func(Record) error) error {
	_, err := f.each(visit)
	return err
}

// each also returns the file's size at the call.
func (f *File) each(visit func(Record) error) (int64, error) {
	erased := f.erasedCount()
	file, offsets, end, err := f.view()
	if err != nil {
		return 0, err
	}
	defer func() { _ = file.Close() }() // it was only read
	slices.Sort(offsets)
	in := newReader(file, 0, end, readAhead)
	for _, at := range offsets {
		var r Record
		if err = in.skipTo(at); err == nil {
			r, err = in.next()
		}
		if (err != nil || r.Kind == filler) && f.erasedCount() != erased {
			return 0, errOverwritten
		}
		if err != nil {
			return 0, f.abort(err)
		}
		if err := visit(r); err != nil {
			return 0, err
		}
	}
	return end, nil
}

// view returns the offsets of the current records, and a descriptor that outlives a compaction.
func (f *File) view() (file *os.File, offsets []int64, end int64, err error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if !f.flush() {
		return nil, nil, 0, f.err
	}
	if file, err = os.OpenInRoot(filepath.Dir(f.path), filepath.Base(f.path)); err != nil {
		f.fail(err)
		return nil, nil, 0, err
	}
	offsets = make([]int64, 0, len(f.index))
	for _, p := range f.index { // the caller sorts them
		offsets = append(offsets, p.at())
	}
	return file, offsets, f.written, nil
}

// Compact rewrites the file if more than half of it is replaced records. The new file has no commit until the
// caller adds one. Other methods may run meanwhile, but no second compaction.
func (f *File) Compact() {
	f.mu.Lock()
	due := f.garbage >= max(garbageMin, f.written/2)
	f.mu.Unlock()
	if due {
		f.rewrite(func(Record) bool { return false })
	}
}

// Delete removes the keys whose current record is unwanted, with all their versions. If there are any, it is a
// compaction.
func (f *File) Delete(unwanted func(Record) bool) {
	err := f.Each(func(r Record) error {
		if unwanted(r) {
			return errFound
		}
		return nil
	})
	if errors.Is(err, errFound) { // any other error has failed the file
		f.rewrite(unwanted)
	}
}

var errFound = errors.New("found")

// rewrite is a compaction that leaves out the unwanted records, among the current ones and those that are stored
// meanwhile. unwanted must not use f.
func (f *File) rewrite(unwanted func(Record) bool) {
	next := f.beginCompaction()
	if next == nil {
		return
	}
	keep := func(r Record) {
		if r.Kind == Withheld {
			r.Data = nil // the padding of an erased record
		}
		if !unwanted(r) {
			next.Put(r)
		}
	}
	var synced int64
	end, err := f.each(func(r Record) error {
		keep(r)
		if next.written-synced < unsyncedMax {
			return nil
		}
		synced = next.written
		return next.file.Sync()
	})
	f.mu.Lock()
	unused := f.file
	if err == nil && f.flush() {
		err = f.replaceWith(next, end, keep)
	}
	if err != nil || f.err != nil {
		f.fail(err)
		unused = next.file
	}
	f.mu.Unlock()
	_ = unused.Close() // without the lock, because freeing a large file takes long
}

func (f *File) beginCompaction() *File {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.err != nil {
		return nil
	}
	next, err := open(f.path+compacting, f.secret, os.O_TRUNC)
	if err != nil {
		f.fail(err)
	}
	return next
}

// replaceWith copies the records from an offset on to next, and continues with that file.
func (f *File) replaceWith(next *File, from int64, keep func(Record)) error {
	for in := newReader(f.file, from, f.written, readAhead); in.at < f.written; {
		r, err := in.next()
		if err != nil {
			return err
		}
		if r.Kind != commit {
			keep(r)
		}
	}
	if !next.flush() {
		return next.err
	}
	// Renaming over a file makes ext4 write the new one out at once, and an embedded server's syncs wait for that.
	if err := errors.Join(os.Remove(f.path), os.Rename(next.path, f.path)); err != nil {
		return err
	}
	f.file = next.file
	f.index = next.index
	f.written = next.written
	f.garbage = next.garbage
	return nil
}

// Rename moves the file. No compaction may be running.
func (f *File) Rename(path string) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.err != nil {
		return f.err
	}
	if err := os.Rename(f.path, path); err != nil {
		return err
	}
	f.path = path
	return nil
}

// Deleted reports whether another process has deleted the open file.
func (f *File) Deleted() bool {
	f.mu.Lock() // a compaction removes the name for a moment
	defer f.mu.Unlock()
	_, err := os.Stat(f.path)
	return f.err == nil && errors.Is(err, os.ErrNotExist)
}

// Err returns the file's failure, [ErrClosed], or nil.
func (f *File) Err() error {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.err
}

// abort is fail for a caller without the lock. It returns its argument.
func (f *File) abort(err error) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.fail(err)
	return err
}

// fail deletes the file, unless it is closed.
func (f *File) fail(err error) {
	if f.err == nil {
		f.close(errors.Join(err, Remove(f.path)))
	}
}

func (f *File) close(reason error) {
	if f.err == nil {
		f.err = reason
		f.index = nil
		f.buffer = nil
		_ = f.file.Close() // a lost write fails a checksum
	}
}

// Close leaves the file on disk.
func (f *File) Close() {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.close(ErrClosed)
}

// Remove deletes a file that is not open, and the output of an interrupted compaction.
func Remove(path string) (failed error) {
	for _, name := range []string{path, path + compacting} {
		if err := os.Remove(name); !errors.Is(err, fs.ErrNotExist) {
			failed = errors.Join(failed, err)
		}
	}
	return failed
}
