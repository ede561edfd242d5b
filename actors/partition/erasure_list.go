package partition

import (
	"cmp"
	"crypto/hmac"
	"crypto/sha256"
	"encoding/hex"
	"hash"
	"maps"
	"math"
	"slices"

	"github.com/usher-audiences/usher/rules"
	"github.com/usher-audiences/usher/rules/membership"
)

// Tombstone is the state of one erased key from one log sequence on. An erasure adds
// one, and so does the end of its block on trait updates. It never changes, so a replay
// may know of tombstones that lie ahead and still decide the same.
type Tombstone struct {
	Hash    string `json:"hash"`    // keyed hash of the key
	Seq     uint64 `json:"seq"`     // first log message that it applies to
	Time    int64  `json:"time"`    // when the log stored the erasure, Unix milliseconds
	LogTime int64  `json:"logTime"` // ingestion time of the erasure
	// Open reports that trait updates are accepted again, after new activity or a lift.
	Open bool `json:"open,omitempty"`
	// Request identifies the erasure, whose record may be in the log more than once.
	Request Place `json:"request,omitzero"`
}

// ErasureList holds the tombstones of one partition and decides which messages they
// drop. A nil list drops nothing. It is not safe for concurrent use.
type ErasureList struct {
	macs   []hash.Hash            // one for each secret; the first hashes new erasures
	byHash map[string][]Tombstone // by sequence
	plain  *rules.RuleSet         // decodes events
}

// hashSize is how many bytes of a key's HMAC-SHA-256 are kept.
const hashSize = 16

// NewErasureList returns a list of tombstones whose hashes were made with any of the
// secrets.
func NewErasureList(secrets [][]byte, tombstones []Tombstone) *ErasureList {
	l := &ErasureList{byHash: make(map[string][]Tombstone, len(tombstones))}
	for _, secret := range secrets {
		l.macs = append(l.macs, hmac.New(sha256.New, secret))
	}
	for _, t := range tombstones {
		l.add(t)
	}
	return l
}

func (l *ErasureList) empty() bool { return l == nil || len(l.byHash) == 0 }

func keyedHash(mac hash.Hash, key membership.UserKey) string {
	var sum [sha256.Size]byte
	mac.Reset()
	_, _ = mac.Write([]byte(key)) // does not fail
	return hex.EncodeToString(mac.Sum(sum[:0])[:hashSize])
}

// hash returns the hash under which a key is erased now.
func (l *ErasureList) hash(key membership.UserKey) string { return keyedHash(l.macs[0], key) }

// Hashes returns a key's hash under each secret.
func (l *ErasureList) Hashes(key membership.UserKey) []string {
	out := make([]string, len(l.macs))
	for i, mac := range l.macs {
		out[i] = keyedHash(mac, key)
	}
	return out
}

// search returns how many tombstones of a hash apply at a sequence.
func (l *ErasureList) search(hash string, seq uint64) (n int, exact bool) {
	n, exact = slices.BinarySearchFunc(l.byHash[hash], seq, func(t Tombstone, seq uint64) int { return cmp.Compare(t.Seq, seq) })
	if exact {
		n++
	}
	return n, exact
}

// add reports whether the tombstone is new. It replaces another of its hash and sequence.
func (l *ErasureList) add(t Tombstone) bool {
	n, exact := l.search(t.Hash, t.Seq)
	all := l.byHash[t.Hash]
	if !exact {
		l.byHash[t.Hash] = slices.Insert(all, n, t)
		return true
	}
	old := all[n-1]
	all[n-1] = t
	return old != t
}

// ByHash returns the tombstone of a hash that applies at a log sequence.
func (l *ErasureList) ByHash(hash string, seq uint64) (Tombstone, bool) {
	n, _ := l.search(hash, seq)
	if n == 0 {
		return Tombstone{}, false
	}
	return l.byHash[hash][n-1], true
}

// Find returns the tombstone of a key that applies at a log sequence.
func (l *ErasureList) Find(key membership.UserKey, seq uint64) (latest Tombstone, found bool) {
	if l.empty() {
		return latest, false
	}
	for _, mac := range l.macs {
		t, ok := l.ByHash(keyedHash(mac, key), seq)
		if ok && (!found || cmp.Or(cmp.Compare(t.Time, latest.Time), cmp.Compare(t.Seq, latest.Seq)) > 0) {
			latest, found = t, true
		}
	}
	return latest, found
}

// ErasedSince returns the key's last erasure up to a log sequence, if it lies after a position. The key's
// data from that position must then not be used.
func (l *ErasureList) ErasedSince(key membership.UserKey, at membership.Position, seq uint64) (Erase, bool) {
	t, erased := l.Find(key, seq)
	if !erased {
		return Erase{}, false
	}
	all := l.byHash[t.Hash] // t may only have ended the block
	t = all[slices.IndexFunc(all, func(first Tombstone) bool { return first.Time == t.Time && first.Request == t.Request })]
	if imported := t.Request == (Place{}); imported && at.Seq >= t.Seq { // its time is another clock's
		return Erase{}, false
	}
	e := Erase{Key: key, Before: membership.Position{At: t.LogTime, Seq: t.Seq}}
	return e, at.Compare(e.Before) < 0
}

// Covers is [ErasureList.ErasedSince] for a stored snapshot, or the main record of one in parts.
func (l *ErasureList) Covers(key membership.UserKey, snapshot []byte) (Erase, bool) {
	if _, erased := l.Find(key, math.MaxUint64); !erased {
		return Erase{}, false
	}
	h, err := DecodeSnapshotHead(snapshot)
	if err != nil {
		return Erase{}, false
	}
	return l.ErasedSince(key, h.Applied, math.MaxUint64)
}

// Latest returns the last tombstone of each hash, in the order of hashes.
func (l *ErasureList) Latest() []Tombstone {
	out := make([]Tombstone, 0, len(l.byHash))
	for _, hash := range slices.Sorted(maps.Keys(l.byHash)) {
		all := l.byHash[hash]
		out = append(out, all[len(all)-1])
	}
	return out
}

// drops reports whether the tombstone drops an event or trait update with a timestamp,
// which is [membership.Never] if there is none.
func (t Tombstone) drops(kind MessageKind, timestamp int64) bool {
	blocked := kind == TraitsMessage && !t.Open
	return timestamp <= t.Time || blocked
}

// dropsDated is [ErasureList.Drops] for an event or trait update that is already decoded.
func (l *ErasureList) dropsDated(msg *Message, key membership.UserKey, timestamp int64) bool {
	t, erased := l.Find(key, msg.Seq)
	return erased && t.drops(msg.Kind, timestamp)
}

// DropsTransfer reports whether a transfer at a log sequence follows a link from before its recipient was
// erased, or brings a history or a synced entity to a blocked one. A new identity merge ends the block first; history forwarded
// by a renamed id does not.
func (l *ErasureList) DropsTransfer(given *rules.Transfer, seq uint64) bool {
	t, erased := l.Find(given.To, seq)
	history := given.Kind == rules.HistoryTransfer || given.Kind == rules.ResponseTransfer // the latter is an empty one
	synced := given.Kind == rules.OwnedTransfer && given.From == ""
	blocked := (history || synced) && !t.Open
	return erased && (given.Link.At <= t.LogTime || blocked)
}

// Drops reports whether a log message belongs to an erased key and must not count: an
// event or trait update dated before the erasure, any trait update while the key is
// blocked, or a transfer that [ErasureList.DropsTransfer] drops. An invalid message that
// names the key is dropped if it is dated before the erasure, or while the key is blocked.
func (l *ErasureList) Drops(msg *Message) bool {
	if l.empty() {
		return false
	}
	switch msg.Kind {
	case TransferMessage:
		t, err := DecodeTransfer(msg.Payload)
		if err != nil {
			return false
		}
		given, err := rules.DecodeHead(t.Payload)
		return err == nil && l.DropsTransfer(given, msg.Seq)
	case EventMessage, TraitsMessage:
		key, timestamp := rules.SenderOf(msg.Payload)
		t, erased := l.Find(key, msg.Seq)
		if !erased {
			return false
		}
		if t.drops(msg.Kind, timestamp) {
			return true
		}
		return !t.Open && !l.validEvent(msg)
	default:
		return false
	}
}

func (l *ErasureList) validEvent(msg *Message) bool {
	if l.plain == nil {
		l.plain, _ = rules.Compile(0, nil) // cannot fail: no definitions
	}
	ev, err := l.plain.DecodeEvent(msg.Payload, msg.Encoding)
	return err == nil && !ev.Withdrawal // which counts as a trait update
}
