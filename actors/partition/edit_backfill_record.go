package partition

import (
	"crypto/sha256"
	"encoding/binary"
	"encoding/json"
	"fmt"
	"iter"
	"strings"

	"github.com/usher-audiences/usher/rules"
	"github.com/usher-audiences/usher/rules/membership"
)

// A stored backfill has three kinds of record, which the first letter of a name tells apart. Pages and indexes
// are named by their content, so concurrent owners cannot damage each other's.
const (
	pageRecord  = "p" // the temporary states of some keys at one log position
	indexRecord = "i" // the pages of a save, with the hashes of their keys; or a bucket of the directory
	headRecord  = "h" // a backfillHead
)

// BackfillBus is a [Bus] that stores backfills. A machine needs one if [Config.StoreBackfills] is set. The bus
// deletes a revision's records once the checkpoint has reached that revision, and applies
// [BackfillRecord.Without] to all records for each [Erase].
type BackfillBus interface {
	ReadBackfill(p int, r ReadBackfill, done func(BackfillResponse))
	SaveBackfill(p int, s SaveBackfill, done func(BackfillResponse))
}

// ReadBackfill asks for a record of a revision's backfill: [BackfillResponse].
type ReadBackfill struct {
	ID       int
	Revision uint64
	Name     string
}

// SaveBackfill stores records in order, each only if it [BackfillRecord.Replaces] the stored one:
// [BackfillResponse].
type SaveBackfill struct {
	ID       int
	Revision uint64
	Records  []BackfillRecord
}

// BackfillResponse answers [ReadBackfill] and [SaveBackfill]. Data is the record that was read, and is empty if
// there is none.
type BackfillResponse struct {
	ID   int
	Data []byte
}

func (ReadBackfill) isEffect()    {}
func (SaveBackfill) isEffect()    {}
func (BackfillResponse) isInput() {}

// BackfillRecord is one record of a stored backfill. Empty Data deletes it.
type BackfillRecord struct {
	Name string // letters and digits
	Data []byte
}

// Replaces reports whether the record must be written over the stored data of its name. A head never goes back,
// and an existing page stays, because an erasure may have edited it.
func (r BackfillRecord) Replaces(stored []byte) bool {
	if !strings.HasPrefix(r.Name, headRecord) {
		return (len(r.Data) == 0) != (len(stored) == 0)
	}
	old, usable := decodeHead(stored)
	head, _ := decodeHead(r.Data)
	return !usable || head.position().Compare(old.position()) >= 0
}

// Without returns the record's data without the states for which erased reports true, and whether there were
// any. A state holds the key's messages up to seq.
func (r BackfillRecord) Without(erased func(key membership.UserKey, seq uint64) bool) (data []byte, changed bool) {
	p, ok := decodePage(r.Data)
	if !ok || !strings.HasPrefix(r.Name, pageRecord) {
		return r.Data, false
	}
	w := newPageWriter(p.seq)
	for s := range p.states() {
		if erased(membership.UserKey(s.key), p.seq) {
			changed = true
		} else {
			s.write(w)
		}
	}
	return w.Bytes(), changed
}

// recordName returns the name of a record of some kind, from what identifies it.
func recordName(kind, scope string, content []byte) string {
	hash := sha256.New()
	_, _ = hash.Write([]byte(scope)) // cannot fail
	_, _ = hash.Write(content)
	return fmt.Sprintf("%s%x", kind, hash.Sum(nil)[:10])
}

// backfillHead is how far a backfill has read, with everything but the keys' states that is needed to continue.
type backfillHead struct {
	From       uint64         `json:"from"`       // sequence of the first message read
	Seq        uint64         `json:"seq"`        // of the last
	Time       int64          `json:"time"`       // its raw timestamp, Unix nanoseconds
	LogTime    int64          `json:"logTime"`    // ingestion time at Seq; 0 before the span
	Accepted   acceptedSet    `json:"accepted"`   // transfers seen, to skip duplicates
	Changes    []ReplayChange `json:"changes"`    // rule changes seen
	Incomplete string         `json:"incomplete"` // why the log does not cover the span; empty if it does
	Indexes    []string       `json:"indexes"`    // oldest first
	Buckets    []string       `json:"buckets"`    // of the directory
	Covered    int            `json:"covered"`    // the number of indexes in the directory
	Damaged    bool           `json:"damaged"`    // a record is missing, so the next owner starts over
}

func (h *backfillHead) position() membership.Position {
	return membership.Position{At: h.LogTime, Seq: h.Seq}
}

func (h *backfillHead) encode() []byte {
	data, _ := json.Marshal(h) // cannot fail: numbers and strings
	return data
}

func decodeHead(data []byte) (head backfillHead, usable bool) {
	err := json.Unmarshal(data, &head)
	return head, err == nil && !head.Damaged
}

// page is a decoded page record: a log sequence, followed by states.
type page struct {
	seq  uint64
	data []byte
}

// storedState is one key's part of a page.
type storedState struct {
	key     []byte
	dormant bool // data is a dormantKey, and not from [ReplayPacked]
	data    []byte
}

func newPageWriter(seq uint64) *rules.SnapshotWriter {
	w := rules.NewSnapshotWriter(nil)
	w.Uint(seq)
	return w
}

func (s storedState) write(w *rules.SnapshotWriter) {
	w.Binary(s.key)
	w.Bool(s.dormant)
	w.Binary(s.data)
}

func readState(r *rules.SnapshotReader) storedState {
	return storedState{key: r.Binary(), dormant: r.Bool(), data: r.Binary()}
}

func decodePage(data []byte) (p page, ok bool) {
	r := rules.NewSnapshotReader(data)
	p = page{seq: r.Uint(), data: data}
	for r.More() {
		readState(r)
	}
	return p, r.Err() == nil
}

func (p page) states() iter.Seq[storedState] {
	return func(yield func(storedState) bool) {
		r := rules.NewSnapshotReader(p.data)
		r.Uint()
		for r.More() {
			if !yield(readState(r)) {
				return
			}
		}
	}
}

// wantedBit marks, in an index, the hash of a key for which the backfill has found something.
const wantedBit = 1

// indexHash identifies a key in an index. The hash is cryptographic because visitors choose their keys.
func indexHash(key membership.UserKey) uint64 {
	sum := sha256.Sum256([]byte(key))
	return binary.BigEndian.Uint64(sum[:]) &^ wantedBit
}
