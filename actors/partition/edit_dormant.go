package partition

import (
	"hash/fnv"

	"github.com/usher-audiences/usher/rules"
	"github.com/usher-audiences/usher/rules/membership"
)

// dormantKey summarizes a key of which a sparse backfill has read only trait updates and unrelated events. That is
// nearly every customer after a bulk load, and most visitors, so they get no temporary state. Two facts still matter
// if another message follows: a public key cannot merge a known user away, and a repeated messageId does not count.
type dormantKey struct {
	ids []uint64 // 64-bit FNV-1a hashes of its messageIds, oldest first

	// These describe the messages that name the key as a user id. last is 0 without one.
	last      uint64 // sequence
	at        int64  // ingestion time of the last
	eventTime int64  // the latest
}

// dormantIDsMax is the number of messageIds from which a key gets a state, which bounds their memory.
const dormantIDsMax = 128

// absorb records an input, and reports whether the key still needs no state.
func (d *dormantKey) absorb(plan *rules.Replay, in *rules.Input) bool {
	if in.Kind == rules.TraitsInput && in.Traits.UserID != "" && !in.Traits.Public {
		d.markUser(in, in.Traits.Timestamp)
		return true
	}
	return in.Kind == rules.EventInput && plan.Ignores(in.Event) && d.addEvent(in)
}

// addEvent records an event, and reports whether it could. One that would turn an anonymous id into a user id needs
// a state, because it may be a duplicate.
func (d *dormantKey) addEvent(in *rules.Input) bool {
	if len(d.ids) == dormantIDsMax {
		return false
	}
	becomesUser := len(d.ids) > 0 && d.last == 0 && in.Event.UserID != ""
	if becomesUser {
		return false
	}
	if id := in.Event.RetryID(); id != "" && in.Event.Import == nil {
		hash := fnv.New64a()
		_, _ = hash.Write([]byte(id)) // cannot fail
		d.ids = append(d.ids, hash.Sum64())
	}
	if in.Event.UserID != "" {
		d.markUser(in, in.Event.Timestamp)
	}
	return true
}

// markUser records a message that names the key as a user id.
func (d *dormantKey) markUser(in *rules.Input, timestamp int64) {
	if eventTime := min(timestamp, in.At); d.last == 0 || eventTime > d.eventTime {
		d.eventTime = eventTime
	}
	d.last, d.at = in.Seq, in.At
}

// wake starts a key's temporary states with the effect of its absorbed messages, up to an ingestion time.
func (d *dormantKey) wake(m *Machine, key membership.UserKey, at int64) {
	if d.last > 0 {
		update := &rules.TraitUpdate{Key: key, UserID: string(key), Timestamp: d.eventTime}
		m.emit(ReplayStep{Key: key, Input: rules.Input{Kind: rules.TraitsInput, At: d.at, Seq: d.last, Partition: m.cfg.Partition, Traits: update}})
	}
	if d.ids != nil {
		m.emit(ReplaySkipped{Key: key, At: at, MessageIDs: d.ids})
	}
}

func (d *dormantKey) encode() []byte {
	w := rules.NewSnapshotWriter(make([]byte, 0, stateBytesMin))
	w.Uint(d.last)
	w.Int(d.at)
	w.Int(d.eventTime)
	for _, id := range d.ids {
		w.Uint(id)
	}
	return w.Bytes()
}

func decodeDormant(data []byte) dormantKey {
	r := rules.NewSnapshotReader(data)
	d := dormantKey{last: r.Uint(), at: r.Int(), eventTime: r.Int()}
	for r.More() {
		d.ids = append(d.ids, r.Uint())
	}
	return d
}
