package traitsync

import (
	"bufio"
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"

	"github.com/cespare/xxhash/v2"

	"github.com/usher-audiences/usher/internal/base/filelock"
	"github.com/usher-audiences/usher/internal/source/extsort"
)

// hash summarizes all values that a user was sent. The two values below are reserved.
type hash uint64

const (
	hashInDoubt hash = 0 // an update was in flight
	hashUnset   hash = 1 // the traits were unset
)

// ledgerEntry records the values last sent for one user.
type ledgerEntry struct {
	hash  hash
	cells cellDigests
}

// The files of a ledger.
const (
	sentFile    = "sent"    // an entry for each key, sorted by key
	journalFile = "journal" // entries written since then
	shapeFile   = "shape.json"
	lockFile    = "lock"
)

// ledger records, in a directory, the values last sent for each key. It closes a file before it replaces or
// truncates it, as Windows requires.
type ledger struct {
	dir    string
	lock   *filelock.File
	buffer []byte
}

// openLedger locks the directory, and merges the journal into the sorted file.
func openLedger(dir string) (*ledger, error) {
	if err := os.MkdirAll(dir, 0o750); err != nil {
		return nil, err
	}
	lock, err := filelock.Open(filepath.Join(dir, lockFile), ErrInUse)
	if err != nil {
		return nil, err
	}
	l := &ledger{dir: dir, lock: lock}
	if err := l.compact(); err != nil {
		return nil, errors.Join(fmt.Errorf("sync state in %s: %w", dir, err), lock.Close())
	}
	return l, nil
}

func (l *ledger) path(name string) string { return filepath.Join(l.dir, name) }

// markInDoubt records that changes are about to be sent, and returns once that is on disk.
func (l *ledger) markInDoubt(changes []change) error {
	return l.note(changes, true, func(c change) ledgerEntry { return ledgerEntry{hashInDoubt, c.pending} })
}

// settle records that the log has stored the changes. It does not sync: if a power cut loses the record, they
// are in doubt again.
func (l *ledger) settle(changes []change) error {
	return l.note(changes, false, func(c change) ledgerEntry { return c.settled })
}

func (l *ledger) note(changes []change, durable bool, as func(change) ledgerEntry) error {
	l.buffer = l.buffer[:0]
	for _, c := range changes {
		l.buffer = extsort.AppendRecord(l.buffer, []byte(c.key), encodeEntry([]byte(c.key), as(c)))
	}
	journal, err := os.OpenFile(l.path(journalFile), os.O_WRONLY|os.O_APPEND, 0)
	if err != nil {
		return err
	}
	if _, err = journal.Write(l.buffer); err == nil && durable {
		err = journal.Sync()
	}
	return errors.Join(err, journal.Close())
}

// encodeEntry returns a record's value: the hash, the cells, and a checksum that also covers the key.
func encodeEntry(key []byte, s ledgerEntry) []byte {
	value := binary.BigEndian.AppendUint64(make([]byte, 0, 16+len(s.cells)), uint64(s.hash))
	value = append(value, s.cells...)
	return binary.BigEndian.AppendUint64(value, xxhash.Sum64(key)^xxhash.Sum64(value))
}

func decodeEntry(key, value []byte) (ledgerEntry, error) {
	end := len(value) - 8
	if end < 8 || binary.BigEndian.Uint64(value[end:]) != xxhash.Sum64(key)^xxhash.Sum64(value[:end]) {
		return ledgerEntry{}, extsort.ErrRecord
	}
	return ledgerEntry{hash(binary.BigEndian.Uint64(value)), value[8:end]}, nil
}

// compact merges the journal into the sorted file. A crash leaves the journal, which is then merged again.
func (l *ledger) compact() error {
	journal, err := os.OpenFile(l.path(journalFile), os.O_RDWR|os.O_CREATE, 0o640)
	if err != nil {
		return err
	}
	defer func() { _ = journal.Close() }() // it was only read
	if info, err := journal.Stat(); err != nil || info.Size() == 0 {
		return err
	}
	s := extsort.New(l.dir, extsort.Memory)
	defer s.Close()
	for r := extsort.NewReader(journal); ; {
		err := r.Next()
		if unreadable := new(os.PathError); errors.As(err, &unreadable) {
			return err
		}
		if err == nil {
			_, err = decodeEntry(r.Key, r.Value)
		}
		if err != nil {
			break // the end, or a write that a crash cut short
		}
		if err := s.Add(r.Key, r.Value); err != nil {
			return err
		}
	}
	news, err := s.Sorted()
	if err := errors.Join(err, journal.Close()); err != nil {
		return err
	}
	return l.merge(news)
}

func (l *ledger) merge(news *extsort.Iterator) error {
	old, err := l.openReader()
	if err != nil {
		return err
	}
	defer old.close()
	next, err := l.rewrite()
	if err != nil {
		return err
	}
	defer next.discard()
	key, value, err := news.Next()
	for err == nil {
		last, s := bytes.Clone(key), ledgerEntry{}
		for err == nil && bytes.Equal(key, last) {
			s, _ = decodeEntry(key, bytes.Clone(value)) // checked when it was sorted
			key, value, err = news.Next()
		}
		if err := old.upTo(last, next.add); err != nil {
			return err
		}
		if old.at(last) {
			old.advance()
		}
		if err := next.add(last, s); err != nil {
			return err
		}
	}
	if !errors.Is(err, io.EOF) {
		return err
	}
	if err := old.upTo(nil, next.add); err != nil {
		return err
	}
	return next.replace(old)
}

// ledgerReader reads the sorted file.
type ledgerReader struct {
	file *os.File
	*extsort.Reader
	entry ledgerEntry // valid until advance
	count uint64
	done  bool
	err   error
}

// openReader returns a reader at the first entry. A missing file is empty.
func (l *ledger) openReader() (*ledgerReader, error) {
	file, err := os.Open(l.path(sentFile))
	if errors.Is(err, os.ErrNotExist) {
		return &ledgerReader{done: true}, nil
	}
	if err != nil {
		return nil, err
	}
	e := &ledgerReader{file: file, Reader: extsort.NewReader(file)}
	e.advance()
	return e, nil
}

// advance moves to the next entry. The file ends with a record that has no key and holds the count of
// entries.
func (e *ledgerReader) advance() {
	e.err = e.Next()
	if e.err != nil {
		e.err = fmt.Errorf("%s: %w", e.file.Name(), e.err)
		return
	}
	e.entry, e.err = decodeEntry(e.Key, e.Value)
	if e.err != nil {
		return
	}
	if len(e.Key) > 0 {
		e.count++
		return
	}
	e.done = true
	if uint64(e.entry.hash) != e.count {
		e.err = fmt.Errorf("%s: %w: %d entries, not %d", e.file.Name(), extsort.ErrRecord, e.count, e.entry.hash)
	}
}

func (e *ledgerReader) at(key []byte) bool { return !e.done && e.err == nil && bytes.Equal(e.Key, key) }

// upTo calls each for the entries before a key, and stops at the first later or equal one. A nil key is the end.
func (e *ledgerReader) upTo(key []byte, each func([]byte, ledgerEntry) error) error {
	for !e.done && e.err == nil && (key == nil || bytes.Compare(e.Key, key) < 0) {
		if err := each(e.Key, e.entry); err != nil {
			return err
		}
		e.advance()
	}
	return e.err
}

func (e *ledgerReader) close() {
	if e.file != nil {
		_ = e.file.Close() // it was only read
	}
}

// ledgerWriter writes a new sorted file, which replaces the old one at commit.
type ledgerWriter struct {
	ledger *ledger
	file   *os.File
	out    *bufio.Writer
	buffer []byte
	count  uint64
}

func (l *ledger) rewrite() (*ledgerWriter, error) {
	file, err := os.Create(l.path(sentFile + ".new"))
	if err != nil {
		return nil, err
	}
	return &ledgerWriter{ledger: l, file: file, out: bufio.NewWriterSize(file, 1<<18)}, nil
}

// add appends an entry. Keys must come in order. A user whose traits were unset gets no entry.
func (w *ledgerWriter) add(key []byte, s ledgerEntry) error {
	if s.hash == hashUnset {
		return nil
	}
	w.count++
	return w.write(key, s)
}

func (w *ledgerWriter) write(key []byte, s ledgerEntry) error {
	w.buffer = extsort.AppendRecord(w.buffer[:0], key, encodeEntry(key, s))
	_, err := w.out.Write(w.buffer)
	return err
}

// replace commits a file that has the entries of the old one and of the journal, and then empties the journal.
func (w *ledgerWriter) replace(old *ledgerReader) error {
	old.close()
	if err := w.commit(); err != nil {
		return err
	}
	return os.Truncate(w.ledger.path(journalFile), 0)
}

func (w *ledgerWriter) commit() error {
	if err := w.write(nil, ledgerEntry{hash: hash(w.count)}); err != nil {
		return err
	}
	if err := errors.Join(w.out.Flush(), w.file.Sync(), w.file.Close()); err != nil {
		return err
	}
	if err := os.Rename(w.file.Name(), w.ledger.path(sentFile)); err != nil {
		return err
	}
	dir, err := os.Open(w.ledger.dir)
	if err != nil {
		return err
	}
	_ = dir.Sync() // not supported on every system
	return dir.Close()
}

// discard removes the file unless it was committed.
func (w *ledgerWriter) discard() {
	if w.file.Close() == nil { // otherwise commit has closed it
		_ = os.Remove(w.file.Name())
	}
}
