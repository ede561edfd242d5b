package sim

import (
	"cmp"
	"encoding/json"
	"fmt"
	"maps"
	"slices"

	"github.com/usher-audiences/usher/actors/partition"
	"github.com/usher-audiences/usher/e2e/audit"
	"github.com/usher-audiences/usher/rules"
	"github.com/usher-audiences/usher/rules/membership"
)

// A model checks the erasure list. It reads each log once, with every message that the log ever held. The
// other checks see a message that the model drops as a tick, so an owner that applies such a message, or
// drops another, stores wrong transitions. Exactly those messages must also have left the log.

// erasedKey is the model's state of a key on the list.
type erasedKey struct {
	time, logTime int64
	seq           uint64
	blocked       bool
	requests      []partition.Place
}

// listModel is the erasure list of one partition.
type listModel struct {
	w       *world
	plain   *rules.RuleSet
	keys    map[string]membership.UserKey // by hash
	erased  map[membership.UserKey]*erasedKey
	logTime int64
	// accepted is the position of the last transfer from each partition.
	accepted [partitions]membership.Position
}

// hashOf is a key's hash in the erasure list.
func (w *world) hashOf(key membership.UserKey) (hash string) {
	w.bus.ReadErasures(0, func(in partition.ErasuresRead) { hash = partition.NewErasureList(in.Secrets, nil).Hashes(key)[0] })
	return hash
}

// afterErasure resends an old message of a key whose erasure was requested or, less often, lifts its block.
func (w *world) afterErasure() {
	if len(w.requested) == 0 {
		return
	}
	key := w.requested[w.source.IntN(len(w.requested))]
	p := partitionOf(string(key))
	if w.chance(30) {
		w.bus.AppendTick(p, partition.AppendTick{Erasures: &partition.ErasureRecord{Lift: []string{w.hashOf(key)}}}, func(partition.TickAppended) {})
		return
	}
	old := slices.DeleteFunc(w.allMessages(p), func(m partition.Message) bool { return w.keyAt[logPlace{p, m.Seq}] != key })
	if len(old) > 0 {
		m := old[w.source.IntN(len(old))]
		seq := w.resend(p, key, &m)
		w.trace.line(w.turn, "p%d %d resends %d", p, seq, m.Seq)
	}
}

// allMessages returns every message that a log has ever held.
func (w *world) allMessages(p int) []partition.Message {
	all := w.fullLog(p)
	for at, m := range w.removed { // sorted below
		if at.p == p {
			all = append(all, m)
		}
	}
	all = slices.Clone(all)
	slices.SortFunc(all, func(a, b partition.Message) int { return cmp.Compare(a.Seq, b.Seq) })
	return slices.CompactFunc(all, func(a, b partition.Message) bool { return a.Seq == b.Seq })
}

// deleteDropped deletes dropped messages on the bus, and records which.
func (w *world) deleteDropped(p int, e partition.DeleteDropped, done func(partition.DroppedDeleted)) {
	before := w.bus.Log(p)
	w.bus.DeleteDropped(p, e, done)
	after := w.bus.Log(p)
	for _, m := range before {
		if len(after) > 0 && after[0].Seq == m.Seq {
			after = after[1:]
			continue
		}
		w.faults["dropped message deleted"]++
		w.deleted[logPlace{p, m.Seq}] = true
		w.blank(p, m)
	}
}

// blank makes the checks see a tick in place of a message.
func (w *world) blank(p int, m partition.Message) {
	w.removed[logPlace{p, m.Seq}] = m
	w.erased[p] = append(w.erased[p], partition.Message{Seq: m.Seq, Time: m.Time, Kind: partition.TickMessage, Payload: []byte("{}")})
}

// checkDropped checks that a log has lost the messages that the model drops, and no others.
func (w *world) checkDropped(p int) (out []audit.Difference) {
	if len(w.requested) == 0 {
		return nil
	}
	plain, _ := rules.Compile(0, nil) // cannot fail: no definitions
	l := listModel{w: w, plain: plain, keys: make(map[string]membership.UserKey), erased: make(map[membership.UserKey]*erasedKey)}
	for _, key := range w.requested {
		l.keys[w.hashOf(key)] = key
	}
	for _, key := range w.keys() { // an owner's erasure adds entities
		l.keys[w.hashOf(membership.UserKey(key))] = membership.UserKey(key)
	}
	dropped := make(map[uint64]bool)
	for _, m := range w.allMessages(p) {
		if dropped[m.Seq] = l.drops(&m); dropped[m.Seq] {
			w.dropped[logPlace{p, m.Seq}] = true
			w.faults["dropped after an erasure: "+string(m.Kind)]++
		} else if w.deleted[logPlace{p, m.Seq}] {
			out = append(out, audit.Difference{Kind: audit.Lost, Detail: fmt.Sprintf("message %d of partition %d was deleted, but counts", m.Seq, p)})
		}
	}
	for _, m := range w.bus.Log(p) {
		if dropped[m.Seq] {
			out = append(out, audit.Difference{Kind: audit.Unexpected, Detail: fmt.Sprintf("message %d of partition %d is dropped, but still in the log", m.Seq, p)})
		}
	}
	w.purged[p] = slices.DeleteFunc(slices.Clone(w.purged[p]), func(m partition.Message) bool {
		if dropped[m.Seq] {
			w.blank(p, m)
		}
		return dropped[m.Seq]
	})
	w.listed = append(w.listed, slices.Sorted(maps.Keys(l.erased))...)
	for _, key := range slices.Sorted(maps.Keys(l.erased)) {
		out = append(out, w.unfinished(p, key, l.erased[key])...)
		w.dailyPass(p, partition.Erase{Key: key, Before: membership.Position{At: l.erased[key].logTime, Seq: l.erased[key].seq}})
	}
	return out
}

// unfinished reports the snapshot of a key whose erasure was recorded and never carried out.
func (w *world) unfinished(p int, key membership.UserKey, e *erasedKey) (out []audit.Difference) {
	w.bus.ReadSnapshot(p, partition.ReadSnapshot{Key: key}, func(in partition.SnapshotRead) {
		if s, err := partition.DecodeSnapshot(in.Data); err == nil && s.AppliedAt < e.logTime && len(w.erasures[key]) == 0 {
			out = append(out, audit.Difference{Kind: audit.Unexpected, Detail: fmt.Sprintf("%q is on the erasure list, but was not erased", key)})
		}
	})
	return out
}

// drops reads the next message, and reports whether the erasure list drops it.
func (l *listModel) drops(m *partition.Message) bool {
	l.logTime = partition.LogTime(l.logTime, m)
	switch m.Kind {
	case partition.TickMessage:
		l.record(m)
	case partition.TransferMessage:
		return l.dropsTransfer(transferOf(m))
	case partition.EventMessage, partition.TraitsMessage:
		if key, timestamp := rules.SenderOf(m.Payload); l.erased[key] != nil {
			return timestamp <= l.erased[key].time || l.dropsOwn(m, l.erased[key])
		}
	default:
	}
	return false
}

func (l *listModel) dropsTransfer(x *partition.Transfer) bool {
	given := headOf(x.Payload)
	repeated := x.Position.At >= 0 && x.Position.Compare(l.accepted[x.Sender]) <= 0
	if x.Position.At >= 0 && !repeated {
		l.accepted[x.Sender] = x.Position
	}
	switch e := l.erased[given.To]; {
	case e == nil:
	case given.Link.At <= e.logTime:
		return true
	case given.Kind == rules.CopyTransfer && !repeated: // it is activity, like an event
		whole, err := l.plain.DecodeTransfer(x.Payload)
		e.blocked = e.blocked && (err != nil || whole.Sender.Key() != "" && len(whole.Counted) == 0 || rules.Names(l.w.userConfig().NoActivity).Has(whole.Event.Name))
	case given.Kind == rules.HistoryTransfer, given.Kind == rules.ResponseTransfer, given.Kind == rules.OwnedTransfer && given.From == "":
		return e.blocked
	}
	return false
}

func (l *listModel) dropsOwn(m *partition.Message, e *erasedKey) bool {
	if m.Kind == partition.TraitsMessage {
		u, err := rules.DecodeTraits(m.Payload, m.Encoding)
		return e.blocked || err == nil && u.Timestamp <= e.time
	}
	ev, err := l.plain.DecodeEvent(m.Payload, m.Encoding)
	if err != nil {
		return e.blocked
	}
	if e.blocked && ev.Timestamp > e.time && !rules.Names(l.w.userConfig().NoActivity).Has(ev.Name) {
		e.blocked = false
		l.w.faults["erased key came back"]++
	}
	return ev.Timestamp <= e.time
}

func (l *listModel) record(m *partition.Message) {
	var tick struct {
		Erasures partition.ErasureRecord `json:"erasures"`
	}
	_ = json.Unmarshal(m.Payload, &tick) // else it records nothing
	for _, r := range tick.Erasures.Erase {
		e := cmp.Or(l.erased[l.keys[r.Hash]], &erasedKey{})
		if !slices.Contains(e.requests, r.Request) {
			l.erased[l.keys[r.Hash]] = &erasedKey{m.Time / millisecond, l.logTime, m.Seq, true, append(e.requests, r.Request)}
		}
	}
	for _, hash := range tick.Erasures.Lift {
		if e := l.erased[l.keys[hash]]; e != nil && e.blocked {
			e.blocked = false
			l.w.faults["block lifted"]++
		}
	}
}
