package partition

import (
	"cmp"
	"maps"
	"slices"
	"strings"

	"github.com/usher-audiences/usher/rules"
	"github.com/usher-audiences/usher/rules/membership"
)

// userCache keeps users in memory. It loads a user's snapshot, starts the user's actor and feeds it
// inputs in log order. cache_save.go saves users, and cache_evict.go evicts them.
//
// A user is in one of three places: in an [entry], compressed in packed, or only in the stored
// snapshot. Every input goes through deliver, which creates the entry on demand and holds the input
// while the actor cannot take it, so one slow user delays no other.
//
// Only visitors are cached. Any other user, loaded for a trait update, an import, a deadline or a rule change,
// waits in the short list transient until it is saved and dropped. So bulk work evicts no visitor.
//
// Invariants: a key with an entry is in packed only while it is passivating. The two lists hold the active
// entries that are being neither evicted nor erased.
type userCache struct {
	m *Machine

	entries   map[membership.UserKey]*entry
	visitors  entryList
	transient entryList
	packed    packedSnapshots

	held     int // inputs and queries held by all entries
	loading  int // entries that are not yet active
	evicting int // entries being saved or stopped for eviction

	fresh   []*entry   // loading entries that need no read; activated later in the same Step
	guarded [][]*entry // saves that wait for the stored checkpoint, grouped by the read they share
}

// entry returns the key's entry, after delivering any rule changes that it is behind on. If there is none, it
// creates one and starts to load it.
func (uc *userCache) entry(key membership.UserKey) *entry {
	if e := uc.entries[key]; e != nil {
		uc.m.sweeper.catchUp(e)
		return e
	}
	e := &entry{key: uc.intern(key), createdUnder: uc.m.editor.active.Revision()}
	uc.entries[e.key] = e
	uc.m.timers.attach(e)
	uc.load(e)
	uc.m.eraser.resumeInherited(e)
	return e
}

// intern returns a copy of key that does not keep a message's payload alive.
func (uc *userCache) intern(key membership.UserKey) membership.UserKey {
	if e := uc.entries[key]; e != nil {
		return e.key
	}
	return membership.UserKey(strings.Clone(string(key)))
}

// sorted returns all entries in the order of their keys.
func (uc *userCache) sorted() []*entry {
	return slices.SortedFunc(maps.Values(uc.entries), func(a, b *entry) int { return cmp.Compare(a.key, b.key) })
}

// addErasing adds the entry of a key whose stored data is being deleted. Nothing is loaded.
func (uc *userCache) addErasing(x *erasure) {
	uc.entries[x.key] = &entry{key: x.key, phase: erasing, erasure: x}
}

func (uc *userCache) load(e *entry) {
	e.phase = loading
	uc.loading++
	uc.m.upgrader.onLoading(e)
	uc.m.sweeper.onRead(e)
	if uc.unpack(e) || uc.m.scanner.saved.lacks(e.key) {
		uc.fresh = append(uc.fresh, e)
		return
	}
	uc.m.emit(ReadSnapshot{Key: e.key})
}

// activateFresh activates the users that have no snapshot, or a packed one. It runs after the code that
// created their entries, so that their first inputs are already held.
func (uc *userCache) activateFresh() {
	for i := 0; i < len(uc.fresh); i++ {
		e := uc.fresh[i]
		uc.fresh[i] = nil
		if s := e.loaded; s != nil {
			e.loaded = nil
			uc.activate(e, s)
			continue
		}
		uc.onSnapshotRead(SnapshotRead{Key: e.key})
	}
	uc.fresh = uc.fresh[:0]
}

// onSnapshotRead activates the user, or resolves a refused save. A read that overlapped the end of a sweep is
// repeated (rule 7). The sweep skips a user whom another owner has saved with the change, and only that newer
// snapshot has the user's backfill.
func (uc *userCache) onSnapshotRead(in SnapshotRead) {
	e := uc.entries[in.Key]
	switch {
	case e == nil:
	case e.save == comparing:
		uc.compare(e, in)
	case e.phase == loading && e.loaded == nil && e.sweepsAtRead < uc.m.sweeper.finished:
		uc.m.sweeper.onRead(e)
		uc.m.emit(ReadSnapshot{Key: e.key})
	case e.phase == loading && e.loaded == nil:
		e.storedRevision = in.Revision
		if in.Data == nil {
			if !uc.m.editor.awaitIndexes(in) {
				uc.activate(e, &Snapshot{Revision: uc.m.editor.blankRevision(e), Next: membership.Never})
			}
			return
		}
		uc.m.scanner.saved.add(e.key)
		s, err := DecodeSnapshot(in.Data)
		if err != nil {
			if h, headErr := DecodeSnapshotHead(in.Data); headErr == nil { // perhaps an erased snapshot whose parts are deleted
				head := &Snapshot{AppliedAt: h.Applied.At, AppliedSeq: h.Applied.Seq}
				if s := uc.m.eraser.unlessErased(e, head); s != head {
					uc.activate(e, s)
					return
				}
			}
			uc.setAside(e.key, in.Data, err)
			uc.m.rebuilder.enqueue(e)
			return
		}
		uc.keepEncoded(e, in.Data)
		uc.activate(e, s)
	}
}

// setAside raises an alarm for an undecodable snapshot and stores it with the rejected messages.
func (uc *userCache) setAside(key membership.UserKey, data []byte, err error) {
	if uc.m.without(RuleBounds) {
		return
	}
	uc.m.emit(Alarm{Kind: SnapshotUnusable, Key: key, Detail: err.Error()})
	uc.m.emit(Reject{Kind: snapshotKind, Reason: string(SnapshotUnusable), Detail: string(key) + ": " + err.Error(), Payload: data})
}

// snapshotKind is the kind of a rejected snapshot.
const snapshotKind MessageKind = "snapshot"

// activate starts the user's actor from s, or waits for the rule set of s.
func (uc *userCache) activate(e *entry, s *Snapshot) {
	s = uc.m.eraser.unlessErased(e, s)
	uc.m.sweeper.onLoading(e, e.revisionOf(s))
	set := uc.m.ruleSets.decoderOf(e, s)
	if set == nil {
		e.loaded = s
		return
	}
	uc.m.emit(Activate{Key: e.key, State: s.State, Trail: s.Trail, Rules: set, Transient: !e.visitor})
	e.phase, e.loaded = activating, s
	if s.State == nil { // Activate has no response then
		uc.onActivated(Activated{Key: e.key})
	}
}

// resumeLoads activates the entries that waited for a rule set.
func (uc *userCache) resumeLoads(entries []*entry) {
	for _, e := range entries {
		if e.phase == loading && e.loaded != nil {
			uc.activate(e, e.loaded)
		}
	}
}

// onActivated finishes a load, or starts a rebuild if the state was undecodable.
func (uc *userCache) onActivated(in Activated) {
	e := uc.entries[in.Key]
	if e == nil || e.phase != activating {
		return
	}
	s := e.loaded
	missed := e.missedChange
	e.missedChange = in.Err != nil && !missed && s.Revision < e.sweptTo
	if e.missedChange {
		e.phase = loading
		uc.activate(e, s)
		return
	}
	if in.Err != nil {
		uc.setAside(e.key, s.State, in.Err)
		uc.m.rebuilder.enqueue(e)
		return
	}
	e.loaded = nil
	uc.m.publisher.restoreRecords(e, s)
	uc.m.scanner.onLoaded(e.key, s.Registers)
	uc.begin(e, e.revisionOf(s), s.Next)
}

// begin makes the entry active. In log order, it sends a pending upgrade, the rule changes since the given
// revision, and the held inputs.
func (uc *userCache) begin(e *entry, revision uint64, next int64) {
	uc.loading--
	e.phase = active
	e.evicting, e.used = false, uc.m.now
	uc.listOf(e).push(e)
	uc.m.upgrader.reevaluate(e, next)
	uc.m.upgrader.onActive(e)
	uc.m.editor.sendMissed(e, revision)
	uc.sendHeld(e)
	uc.m.sweeper.onActive(e)
	if e.idle() { // otherwise a step will report a newer deadline
		uc.m.timers.set(e, next)
	}
	switch {
	case e.erasure != nil:
		uc.pin(e)
		if e.erasure.passed { // no round has to name it, and one may be waiting for the held inputs
			uc.m.eraser.startDeletion(e.erasure)
		}
	case e.idle(): // it has no work, as after a load for a query
		uc.startEviction(e)
	}
}

// deliver sends an input to a user's actor, or holds it until the actor can take it. The input holds f until
// it is stepped.
func (uc *userCache) deliver(key membership.UserKey, in rules.Input, f *flight) {
	in.WholeOnly = f.message.WholeOnly
	f.hold()
	if mayTransfer(in.Kind) {
		f.mayTransfer++
	}
	e := uc.entry(key)
	if !e.visitor && isLiveEvent(&in) {
		uc.markVisitor(e)
	}
	if e.evicting && e.erasure == nil {
		uc.cancelEviction(e)
	}
	if e.accepts() && e.erasure == nil {
		uc.send(e, in, f)
		return
	}
	e.held = append(e.held, heldInput{input: in, f: f})
	uc.held++
	if e.erasure != nil && mayTransfer(in.Kind) {
		uc.m.eraser.blockLog(e)
	}
}

// isLiveEvent reports whether an input is an event, or the copy of one, that makes its key a visitor.
func isLiveEvent(in *rules.Input) bool {
	ev := in.Event
	if in.Transfer != nil {
		ev = in.Transfer.Event
	}
	return ev != nil && ev.Import == nil && !ev.Inactive()
}

func (uc *userCache) send(e *entry, in rules.Input, f *flight) {
	if e.inLRU && in.Kind != rules.RulesInput {
		uc.listOf(e).touch(e)
		e.used = uc.m.now
	}
	e.delivered = append(e.delivered, delivery{f, in.Kind, in.Event})
	uc.m.editor.deliver(e, in, f)
}

// sendHeld sends the held inputs if the actor accepts input. For a user being erased, it stops at the
// erasure's position.
func (uc *userCache) sendHeld(e *entry) {
	if !e.accepts() {
		return
	}
	for len(e.held) > 0 {
		h := e.held[0]
		if !h.isQuery && e.erasure != nil && h.input.Seq >= e.erasure.at.seq {
			return
		}
		if h.isQuery {
			uc.inspect(e, h.query)
		} else {
			uc.send(e, h.input, h.f)
		}
		e.held[0] = heldInput{}
		e.held = e.held[1:]
		uc.held--
	}
	e.held = nil
}

// dropHeldTransfers discards the entry's held transfers for which drop returns true.
func (uc *userCache) dropHeldTransfers(e *entry, drop func(t *rules.Transfer, at int64) bool) {
	e.held = slices.DeleteFunc(e.held, func(h heldInput) bool {
		if h.isQuery || h.input.Kind != rules.TransferInput || !drop(h.input.Transfer, h.input.At) {
			return false
		}
		uc.held--
		h.f.mayTransfer--
		uc.m.log.release(h.f)
		return true
	})
}

// onStepped handles the result of the user's oldest delivered input.
func (uc *userCache) onStepped(in *Stepped) {
	e := uc.entries[in.Key]
	if e == nil || len(e.delivered) == 0 {
		return
	}
	d := e.delivered[0]
	if e.delivered = e.delivered[1:]; len(e.delivered) == 0 {
		e.delivered = nil
	}
	if mayTransfer(d.kind) {
		d.f.mayTransfer--
	}
	uc.m.log.spareEvent(d.event)
	if in.Rejection != nil {
		uc.stepFailed(e, d, in.Rejection, in.Next)
	} else {
		if in.Left != nil && e.phase != rebuilding {
			uc.m.log.rejectStepped(e, d.f, in.Left)
		}
		uc.m.checkpoints.sessions.Note(e.key, &in.Extent, uc.m.cfg.Partitions)
		uc.m.merger.enqueue(e, d.f, in.Transfers)
		for i := range in.Transitions {
			uc.m.publisher.publish(e, d.f, &in.Transitions[i])
		}
		switch {
		case e.phase == rebuilding:
			uc.m.rebuilder.setDeadline(in.Next)
		case !in.Skipped:
			uc.m.checkpoints.markDirty(e)
		}
		uc.m.timers.set(e, in.Next)
		if in.Erase {
			uc.m.eraser.onOwnerErased(e.key)
		}
	}
	uc.m.log.release(d.f)
	uc.proceed(e)
}

// stepFailed rejects the message whose step panicked or exceeded a limit. The user's deadline is unchanged,
// but is set anyway because the user may just have been loaded. A failed deadline rejects nothing, since the
// message that fired it is another user's; it is retried at this user's next message.
func (uc *userCache) stepFailed(e *entry, d delivery, r *membership.Rejection, next int64) {
	if e.phase == rebuilding {
		return // the original step already rejected it
	}
	if r.Reason == membership.ReasonPanic {
		alarm := Alarm{Kind: StepPanicked, Key: e.key, Detail: r.Detail}
		if d.f != nil { // a late upgrade has no message
			alarm.Seq = d.f.at.seq
		}
		uc.m.emit(alarm)
	}
	if d.kind != rules.TickInput {
		uc.m.timers.set(e, next)
	}
	if mayTransfer(d.kind) {
		uc.m.log.rejectStepped(e, d.f, r)
	}
}

// proceed continues the entry's save, erasure or reconciliation after a step or write has finished.
func (uc *userCache) proceed(e *entry) {
	switch {
	case e.save == awaitingAcks:
		uc.capture(e)
	case e.save == awaitingTransfers && e.capturedTransfers == 0:
		uc.writeCaptured(e)
	}
	if e.phase == stopping && e.save == notSaving {
		uc.m.emit(Passivate{Key: e.key})
	}
	uc.m.reconciler.proceed(e)
}

// hasSpareCapacity reports whether background work may load one more user. That user's transitions and
// snapshot would precede those of live events in the server's queues.
func (uc *userCache) hasSpareCapacity() bool {
	most := 4 * uc.m.cfg.LoadsMax
	return uc.loading < uc.m.cfg.LoadsMax && uc.evicting < most && uc.m.unacknowledged() < most
}

// onQuery inspects a user after the messages read so far. It refuses until the log is caught up, because the
// state would be stale.
func (uc *userCache) onQuery(in Query) {
	if !uc.m.answersQueries() {
		uc.m.emit(Inspect{ID: in.ID, Unavailable: true})
		return
	}
	e := uc.entry(in.Key)
	if !e.visitor && !in.Background {
		uc.markVisitor(e)
	}
	if e.accepts() && e.erasure == nil {
		uc.inspect(e, in.ID)
		return
	}
	e.held = append(e.held, heldInput{isQuery: true, query: in.ID})
	uc.held++
}

func (uc *userCache) inspect(e *entry, id uint64) {
	in := Inspect{Key: e.key, ID: id, Erased: ErasedAt(uc.m.eraser.unlisted, e.key), Erasing: uc.m.eraser.log.byKey[e.key] != nil}
	if t, erased := uc.m.eraser.list.Find(e.key, uc.m.log.read.seq); erased {
		in.Erased, in.Blocked = max(in.Erased, t.LogTime), !t.Open
	}
	for i := range e.records {
		in.Registers = append(in.Registers, e.records[i].Register)
	}
	uc.m.editor.enqueue(e, queuedEffect{effect: in})
}
