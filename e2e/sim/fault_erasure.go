package sim

import (
	"cmp"
	"fmt"
	"maps"
	"slices"

	"github.com/usher-audiences/usher/actors/partition"
	"github.com/usher-audiences/usher/e2e/audit"
	"github.com/usher-audiences/usher/rules"
	"github.com/usher-audiences/usher/rules/membership"
)

// Erasures and damaged snapshots weaken the checks.
//
// An erased key starts again: its transitions are those of the log without its earlier messages, and none of
// its earlier data is left. That also holds if the owner changes during the erasure, and no owner may then
// report the erased data as lost. Only a second live owner, or a dead one's delayed write, can bring data
// back. Such a key is unverifiable: only the invariants of its membership records are checked. The other
// owner's checkpoint may also name an erased transition, which raises a harmless loss alarm. Erased messages
// still give the auditor their log time.
//
// A key whose snapshot was damaged is rebuilt from the log, and must have all its transitions. It is
// unverifiable only if the log was purged, or a key was erased from it.

// someKey draws an owner that has caught up and a key of its partition, or returns nil.
func (w *world) someKey() (*owner, membership.UserKey) {
	if len(w.owners) == 0 || w.cfg.Loss != LoseNothing {
		return nil, ""
	}
	o := w.owners[w.source.IntN(len(w.owners))]
	users := w.keys()
	key := users[w.source.IntN(len(users))]
	if !o.caughtUp || w.frozen(o.node) || partitionOf(key) != o.p {
		return nil, ""
	}
	return o, membership.UserKey(key)
}

// requestErasure erases a random key, or the key of the message at or after the checkpoint, where a missing
// message could be mistaken for a loss.
func (w *world) requestErasure() {
	if w.audited() {
		return
	}
	o, key := w.someKey()
	for n := 0; w.cfg.SignIns && o == nil && n < 2; n++ {
		o, key = w.someKey()
	}
	if o == nil {
		return
	}
	if at := w.keyAtCheckpoint(o.p); at != "" && w.chance(50) {
		key = at
	}
	o.forget(key)
}

// forget asks the owner to erase a key.
func (o *owner) forget(key membership.UserKey) {
	w := o.w
	w.queryID++
	o.toErase, w.requested = append(o.toErase, key), append(w.requested, key)
	o.step(partition.Forget{Key: key, ID: w.queryID})
}

// keyAtCheckpoint returns the key of the message at a partition's checkpoint, or of the next one.
func (w *world) keyAtCheckpoint(p int) (key membership.UserKey) {
	w.bus.ReadCheckpoint(p, func(in partition.CheckpointRead) {
		if c := in.Checkpoint; c != nil {
			key = w.keyAt[logPlace{p, c.Seq + uint64(w.source.IntN(2))}]
		}
	})
	if key != "" && partitionOf(string(key)) != p {
		return "" // misrouted
	}
	return key
}

// query asks for a key's membership records.
func (w *world) query() {
	if o, key := w.someKey(); o != nil {
		w.queryID++
		o.step(partition.Query{Key: key, ID: w.queryID})
	}
}

// damage makes a stored snapshot unreadable.
func (w *world) damage() {
	if w.audited() {
		return
	}
	o, key := w.someKey()
	if o == nil {
		return
	}
	w.bus.ReadSnapshot(o.p, partition.ReadSnapshot{Key: key}, func(in partition.SnapshotRead) {
		if in.Data == nil {
			return
		}
		w.fault("snapshot damaged")
		if s, err := partition.DecodeSnapshot(in.Data); err == nil {
			w.beforeDamage[key] = s
		}
		w.bus.Damage(o.p, key)
		w.damaged[key] = true
	})
}

// overwritten marks the keys whose snapshot is older than a stored checkpoint promises. One of two owners
// saved the key before its snapshot was damaged, and the other, which was behind, rebuilt it.
// docs/internals/architecture.md makes no guarantee for that case.
func (w *world) overwritten(p int) {
	for key, before := range w.beforeDamage { // marks only; their order does not matter
		if partitionOf(string(key)) != p {
			continue
		}
		w.bus.ReadSnapshot(p, partition.ReadSnapshot{Key: key}, func(in partition.SnapshotRead) {
			switch s, err := partition.DecodeSnapshot(in.Data); {
			case in.Data == nil || err != nil:
			case before.Later(s):
				w.unverifiable[key] = true
			default:
				delete(w.beforeDamage, key)
			}
		})
	}
}

// checkDamageReported finds damaged snapshots that were replaced without an alarm.
func (w *world) checkDamageReported(p int) []audit.Difference {
	var out []audit.Difference
	for _, user := range w.keys() {
		key := membership.UserKey(user)
		if !w.damaged[key] || partitionOf(user) != p {
			continue
		}
		w.bus.ReadSnapshot(p, partition.ReadSnapshot{Key: key}, func(in partition.SnapshotRead) {
			if _, err := partition.DecodeSnapshot(in.Data); in.Data != nil && err == nil {
				out = append(out, audit.Difference{Kind: audit.Lost, Detail: fmt.Sprintf("the damaged snapshot of %q was replaced, and nobody was told", key)})
			}
		})
	}
	return out
}

// rebuilt marks a key as unverifiable if its damaged snapshot was rebuilt from an incomplete log.
func (o *owner) rebuilt(key membership.UserKey) {
	switch {
	case !o.rebuilding[key]:
	case len(o.w.purged[o.p])+len(o.w.erased[o.p]) > 0 || o.w.evaluation != 0: // the later version evaluates the whole log
		o.w.unverifiable[key] = true
	default:
		o.w.faults["rebuilt from a whole log"]++
	}
	delete(o.rebuilding, key)
}

// countResponse counts a machine's responses to queries and erasures.
func (o *owner) countResponse(e partition.Effect) {
	switch e := e.(type) {
	case partition.Inspect:
		if !e.Unavailable {
			o.w.faults["key queried"]++
		}
		if !e.Unavailable && o.w.cfg.Pages {
			o.checkPage(e.Key)
		}
	case partition.Forgotten:
		if !e.Unavailable {
			o.w.faults["key erased"]++
		}
	}
}

// erase records an erasure, and marks the key as unverifiable if its data could come back.
func (w *world) erase(p int, e partition.Erase) {
	delete(w.damaged, e.Key)
	delete(w.firstSeen, e.Key)
	if len(w.ownersOf(p)) > 1 || w.hasUnawareOwner(p, e) {
		w.unverifiable[e.Key], w.erasedFrom[p] = true, true
	}
	if w.hasDelayedWrite(e.Key) {
		w.unverifiable[e.Key] = true
	}
	if !w.unverifiable[e.Key] {
		w.faults["key erased for good"]++
	}
	w.bus.ReadSnapshot(p, partition.ReadSnapshot{Key: e.Key}, func(in partition.SnapshotRead) {
		if _, err := partition.DecodeSnapshot(in.Data); err == nil && e.Takes(in.Data) {
			w.purgedSnapshots[e.Key] = in.Data
			w.eraseOwned(e, in.Data)
		} else if in.Data == nil && !slices.Contains(w.erasures[e.Key], e) {
			w.resets[e.Key] = append(w.resets[e.Key], e.Before.At)
		} else if in.Data != nil && err != nil && slices.Contains(w.erasures[e.Key], e) {
			w.unverifiable[e.Key] = true // a damaged snapshot has no position, so a repeated erasure also takes a later one
		}
	})
	w.noteErased(e)
}

func (w *world) noteErased(e partition.Erase) {
	if !slices.Contains(w.erasures[e.Key], e) {
		w.erasures[e.Key] = append(w.erasures[e.Key], e)
		if !slices.Contains(w.requested, e.Key) {
			w.faults["entity erased with its owner"]++
		}
	}
}

// eraseLog deletes the messages of erasures whose keys have restarted.
func (w *world) eraseLog(p int, search partition.EraseLog, done func(partition.LogErased)) {
	for _, e := range search.Erasures {
		w.blankErased(p, e)
		w.bus.EraseLog(p, partition.EraseLog{Erasures: []partition.Erase{e}}, func(partition.LogErased) {})
	}
	done(partition.LogErased{})
}

// blankErased makes the checks see ticks in place of an erasure's messages.
func (w *world) blankErased(p int, e partition.Erase) {
	goes := func(m partition.Message) bool {
		if m.Kind == partition.TransferMessage {
			return m.Seq < e.Before.Seq && partition.GivenTo(m.Payload) == e.Key
		}
		unreadable := false // it may belong to any key
		if m.Kind == partition.EventMessage || m.Kind == partition.TraitsMessage {
			_, err := rules.KeyOf(m.Payload, m.Encoding)
			unreadable = err != nil
		}
		return m.Seq < e.Before.Seq && (unreadable || w.keyAt[logPlace{p, m.Seq}] == e.Key)
	}
	for _, m := range w.fullLog(p) {
		if goes(m) {
			w.blank(p, m)
		}
	}
	w.purged[p] = slices.DeleteFunc(slices.Clone(w.purged[p]), goes)
}

// noteScan records which of the keys to erase a scan of the snapshots cannot find.
func (w *world) noteScan(p int) {
	for _, key := range w.requested {
		w.bus.ReadSnapshot(p, partition.ReadSnapshot{Key: key}, func(in partition.SnapshotRead) {
			if log := w.bus.Log(p); in.Data == nil && partitionOf(string(key)) == p && len(log) > 0 {
				w.unscanned[key] = append(w.unscanned[key], log[len(log)-1].Seq)
			}
		})
	}
}

// dailyPass finishes an erasure whose owner died before deleting anything, and whose key had no snapshot by
// which a successor could find it. Owners already ignore the earlier data, and the daily pass of package bus
// deletes its transitions (rule 11).
func (w *world) dailyPass(p int, e partition.Erase) {
	finished := slices.ContainsFunc(w.erasures[e.Key], func(done partition.Erase) bool { return done.Before.Seq >= e.Before.Seq })
	if !finished && slices.ContainsFunc(w.unscanned[e.Key], func(end uint64) bool { return end >= e.Before.Seq }) {
		w.faults["erasure left to the daily pass"]++
		w.noteErased(e)
		w.blankErased(p, e)
		w.bus.Erase(p, e, func(partition.Erased) {})
	}
}

// losePurges brings back the snapshots that erasures deleted, as a NATS server does after a
// crash, unless a later one replaces them.
func (w *world) losePurges() {
	for _, key := range slices.Sorted(maps.Keys(w.purgedSnapshots)) {
		w.bus.SaveSnapshot(partitionOf(string(key)), partition.SaveSnapshot{Key: key, Data: w.purgedSnapshots[key]}, func(in partition.SnapshotSaved) {
			if in.Outcome == partition.Stored {
				w.faults["purge of an erased snapshot lost"]++
			}
		})
	}
}

// withErasedTicks returns a log with a tick in place of every erased message.
func (w *world) withErasedTicks(p int, log []partition.Message) []partition.Message {
	out := slices.Concat(log, w.erased[p])
	slices.SortStableFunc(out, func(a, b partition.Message) int { return cmp.Compare(a.Seq, b.Seq) })
	return out
}

// hasUnawareOwner reports whether an owner that does not know of an erasure has passed its position, or may
// still pass it. That owner can store the key's data at later positions.
func (w *world) hasUnawareOwner(p int, e partition.Erase) bool {
	for _, o := range w.ended[p] {
		if !o.erasing[e] && o.machine.Status().Seq >= e.Before.Seq {
			return true
		}
	}
	for _, o := range w.ownersOf(p) {
		if !o.erasing[e] {
			return true
		}
	}
	return false
}

// hasDelayedWrite reports whether a transition or a snapshot of the key is still in flight.
func (w *world) hasDelayedWrite(key membership.UserKey) bool {
	for _, r := range w.delayed {
		switch e := r.effect.(type) {
		case partition.Publish:
			if e.Register.Key == key {
				return true
			}
		case partition.SaveSnapshot:
			if e.Key == key {
				return true
			}
		}
	}
	return false
}

// excludeUnverifiable removes unverifiable keys and erased messages from a comparison, and checks the
// invariants that still hold for them.
func (w *world) excludeUnverifiable(p int, log []partition.Message, verdict *audit.Verdict, stored []membership.Published, rejected []audit.Rejected) ([]membership.Published, []audit.Rejected, []audit.Difference) {
	var loose []membership.Published
	for _, t := range stored {
		// A stale owner's transitions from before an erasure are not part of the record.
		erased := slices.ContainsFunc(w.erasures[t.Key], func(e partition.Erase) bool { return t.Position.Compare(e.Before) < 0 })
		if w.unverifiable[t.Key] && !erased {
			loose = append(loose, t)
		}
	}
	verdict.Transitions, stored = leaveOut(verdict.Transitions, stored, func(t *membership.Transition) bool { return w.unverifiable[t.Key] })
	there := make(map[uint64]*partition.Message)
	for i := range log {
		there[log[i].Seq] = &log[i]
	}
	// Whether a public merge is rejected depends on whether the key was known as a user.
	uncertain := func(r audit.Rejected) bool {
		m := there[r.Seq]
		return r.Reason == membership.ReasonSignIn && (m == nil || w.unverifiable[partition.GivenTo(m.Payload)])
	}
	verdict.Rejected = slices.DeleteFunc(verdict.Rejected, uncertain)
	rejected = slices.DeleteFunc(slices.Clone(rejected), func(r audit.Rejected) bool {
		erased := there[r.Seq] == nil && w.keyAt[logPlace{p, r.Seq}] != ""
		return r.Reason == string(partition.SnapshotUnusable) || erased || uncertain(r)
	})
	return stored, rejected, append(audit.CheckRegisters(loose), w.checkDamageReported(p)...)
}
