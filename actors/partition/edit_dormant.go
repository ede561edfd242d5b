package partition

import (
	"hash/fnv"
	"slices"

	"github.com/usher-audiences/usher/rules"
	"github.com/usher-audiences/usher/rules/membership"
)

// dormantKeys holds the keys of which a sparse backfill has read only trait updates and unrelated events. That is
// nearly every customer after a bulk load, and most visitors, so they get no temporary state. Two facts still matter
// if another message follows: a public key cannot merge a known user away, and a repeated messageId does not count.
// Keys are hashed, so the garbage collector skips them.
type dormantKeys struct {
	byHash map[uint64]dormantKey
	ids    []dormantID
	weight int // memory that events have taken, in units of a dormantID
}

// dormantKey summarizes a key's messages.
type dormantKey struct {
	first  uint64 // sequence of the first
	ids    int32  // the number of its messageIds
	lastID int32  // 1 + the index in dormantKeys.ids; 0 if there is none

	// These describe the messages that name the key as a user id. last is 0 without one.
	last      uint64 // sequence
	at        int64  // ingestion time of the last
	eventTime int64  // the latest
}

// dormantID is a node in the list of a key's messageIds.
type dormantID struct {
	hash     uint64
	previous int32 // like dormantKey.lastID
}

const (
	// dormantKeyWeight and stateWeight are the memory of a dormant key and of a temporary state, in units of a
	// [dormantID]. Once unrelated events take as much as ReplaysMax states, they are stepped like others.
	dormantKeyWeight, stateWeight = 5, 50
	// dormantIDsMax is the number of messageIds from which a key gets a state, which bounds their memory.
	dormantIDsMax = 128
)

// dormantHash is 64-bit FNV-1a.
func dormantHash[T ~string](text T) uint64 {
	hash := fnv.New64a()
	_, _ = hash.Write([]byte(text)) // cannot fail
	return hash.Sum64()
}

// absorb records an input of a key without temporary states, and reports whether the key still needs none.
func (bf *backfiller) absorb(key membership.UserKey, in *rules.Input) bool {
	switch r := bf.current; {
	case !r.sparse:
		return false
	case in.Kind == rules.TraitsInput && in.Traits.UserID != "" && !in.Traits.Public:
		hash, d := r.dormant.get(key, in)
		r.dormant.byHash[hash] = d.named(in, in.Traits.Timestamp)
		return true
	default:
		return in.Kind == rules.EventInput && r.dormant.weight < stateWeight*bf.m.cfg.ReplaysMax && r.plan.Ignores(in.Event) &&
			r.dormant.addEvent(key, in)
	}
}

// get returns a key's hash and its summary, which begins at the input if there is none.
func (ks *dormantKeys) get(key membership.UserKey, in *rules.Input) (uint64, dormantKey) {
	if ks.byHash == nil {
		ks.byHash = make(map[uint64]dormantKey)
	}
	hash := dormantHash(key)
	d, known := ks.byHash[hash]
	if !known {
		d.first = in.Seq
	}
	return hash, d
}

// addEvent records an event, and reports whether it could. One that would turn an anonymous id into a user id needs
// a state, because it may be a duplicate.
func (ks *dormantKeys) addEvent(key membership.UserKey, in *rules.Input) bool {
	hash, d := ks.get(key, in)
	if d.ids == dormantIDsMax || d.ids > 0 && d.last == 0 && in.Event.UserID != "" {
		return false
	}
	if d.first == in.Seq {
		ks.weight += dormantKeyWeight
	}
	if id := in.Event.MessageID; id != "" && in.Event.Import == nil {
		ks.ids, ks.weight = append(ks.ids, dormantID{dormantHash(id), d.lastID}), ks.weight+1
		d.ids, d.lastID = d.ids+1, int32(len(ks.ids))
	}
	if in.Event.UserID != "" {
		d = d.named(in, in.Event.Timestamp)
	}
	ks.byHash[hash] = d
	return true
}

// named returns the summary after a message that names the key as a user id.
func (d dormantKey) named(in *rules.Input, timestamp int64) dormantKey {
	if eventTime := min(timestamp, in.At); d.last == 0 || eventTime > d.eventTime {
		d.eventTime = eventTime
	}
	d.last, d.at = in.Seq, in.At
	return d
}

// take removes a key, and reports whether it was dormant.
func (ks *dormantKeys) take(key membership.UserKey) (dormantKey, bool) {
	hash := dormantHash(key)
	d, known := ks.byHash[hash]
	delete(ks.byHash, hash)
	return d, known
}

// erase removes a key if it has messages before a sequence.
func (ks *dormantKeys) erase(key membership.UserKey, before uint64) {
	if hash := dormantHash(key); ks.byHash[hash].first < before {
		delete(ks.byHash, hash)
	}
}

// wake starts a key's temporary states with the effect of its absorbed messages.
func (bf *backfiller) wake(key membership.UserKey, d dormantKey) {
	r := bf.current
	if d.last > 0 {
		update := &rules.TraitUpdate{Key: key, UserID: string(key), Timestamp: d.eventTime}
		bf.m.emit(ReplayStep{Key: key, Input: rules.Input{Kind: rules.TraitsInput, At: d.at, Seq: d.last, Partition: bf.m.cfg.Partition, Traits: update}})
	}
	var ids []uint64
	for i := d.lastID; i > 0; i = r.dormant.ids[i-1].previous {
		ids = append(ids, r.dormant.ids[i-1].hash)
	}
	if slices.Reverse(ids); ids != nil {
		bf.m.emit(ReplaySkipped{Key: key, At: r.logTime, MessageIDs: ids})
	}
}
