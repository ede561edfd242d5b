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
// Invariants: no key is in both entries and packed. lru lists the active entries that are being
// neither evicted nor erased.
type userCache struct {
	m *Machine

	entries map[membership.UserKey]*entry
	lru     entryList
	packed  packedSnapshots

	held     int // inputs and queries held by all entries
	loading  int // entries that are not yet active
	evicting int // entries being saved or stopped for eviction

	fresh   []*entry   // loading entries that need no read; activated later in the same Step
	guarded [][]*entry // saves that wait for the stored checkpoint, grouped by the read they share
}

// entry returns key's entry; it makes one and begins to load it if there is
// none.
func (uc *userCache) entry(key membership.UserKey) *entry {
	if e := uc.entries[key]; e != nil {
		uc.m.sweeper.catchUp(e)
		return e
	}
	e := &entry{key: uc.intern(key), createdUnder: uc.m.editor.revisionFor(key)}
	uc.entries[e.key] = e
	uc.m.timers.attach(e)
	uc.load(e)
	uc.m.eraser.resumeInherited(e)
	return e
}

// intern returns a key that keeps nothing else alive, as one does that was read from a
// message.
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
	e.sweepsAtRead = uc.m.sweeper.finished
	if uc.unpack(e) || uc.m.scanner.saved.lacks(e.key) {
		uc.fresh = append(uc.fresh, e)
		return
	}
	uc.m.emit(ReadSnapshot{Key: e.key})
}

// activateFresh begins the sessions of keys that have no snapshot, or whose snapshot was in
// memory. Whoever made their entries has given them by now what they begin with.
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

// onSnapshotRead begins the key's session, or compares after a refused save. What was asked
// for before a change had come to every key is read again: another owner may have saved the
// key since, so that the sweep passed over it, and nobody else has what its new conditions
// begin with.
func (uc *userCache) onSnapshotRead(in SnapshotRead) {
	e := uc.entries[in.Key]
	switch {
	case e == nil:
	case e.save == comparing:
		uc.compare(e, in)
	case e.phase == loading && e.loaded == nil && e.sweepsAtRead < uc.m.sweeper.finished:
		e.sweepsAtRead = uc.m.sweeper.finished
		uc.m.emit(ReadSnapshot{Key: e.key})
	case e.phase == loading && e.loaded == nil:
		e.storedRevision = in.Revision
		if in.Data == nil {
			uc.activate(e, &Snapshot{Revision: uc.m.editor.blankRevision(e), Next: membership.Never})
			return
		}
		uc.m.scanner.saved.add(e.key)
		s, err := DecodeSnapshot(in.Data)
		if err != nil {
			if h, unusable := DecodeSnapshotHead(in.Data); unusable == nil { // an erased one that lacks its parts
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

// setAside keeps a snapshot that cannot be used among the rejected messages.
func (uc *userCache) setAside(key membership.UserKey, data []byte, err error) {
	if uc.m.without(RuleBounds) {
		return
	}
	uc.m.emit(Alarm{Kind: SnapshotUnusable, Key: key, Detail: err.Error()})
	uc.m.emit(Reject{Kind: snapshotKind, Reason: string(SnapshotUnusable), Detail: string(key) + ": " + err.Error(), Payload: data})
}

// snapshotKind is the kind of a rejected snapshot.
const snapshotKind MessageKind = "snapshot"

// activate starts the session from s, once its rule set is there. A sweep waits for it if it
// is behind, also where the stored snapshot is not, since another owner has saved that.
func (uc *userCache) activate(e *entry, s *Snapshot) {
	s = uc.m.eraser.unlessErased(e, s)
	uc.m.sweeper.onLoading(e, s.Revision)
	set := uc.m.ruleSets.need(s.Revision)
	if set == nil {
		e.loaded = s
		uc.m.ruleSets.await(e, s.Revision)
		return
	}
	if s.State != nil && s.Evaluation != uc.m.cfg.Evaluation {
		e.upgradeTo = set
		if set = uc.m.ruleSets.needFormer(e, s); set == nil {
			return
		}
	}
	uc.m.emit(Activate{Key: e.key, State: s.State, Trail: s.Trail, Rules: set})
	e.phase, e.loaded = activating, s
	if s.State == nil { // no answer comes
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

// onActivated goes on with a session, or rebuilds it if its state could not be
// decoded.
func (uc *userCache) onActivated(in Activated) {
	e := uc.entries[in.Key]
	if e == nil || e.phase != activating {
		return
	}
	s := e.loaded
	if in.Err != nil {
		uc.setAside(e.key, s.State, in.Err)
		uc.m.rebuilder.enqueue(e)
		return
	}
	e.loaded = nil
	uc.m.publisher.restoreRecords(e, s)
	uc.m.scanner.onLoaded(e.key, s.Registers)
	uc.begin(e, s.Revision, s.Next)
}

// begin brings a session up to the revision in force when the entry was made,
// and delivers what was held.
func (uc *userCache) begin(e *entry, revision uint64, next int64) {
	uc.loading--
	e.phase = active
	e.evicting, e.used = false, uc.m.now
	uc.lru.push(e)
	uc.m.upgrader.reevaluate(e)
	uc.m.upgrader.onActive(e)
	uc.m.editor.sendMissed(e, revision)
	uc.sendHeld(e)
	uc.afterActivation(e, next)
}

// afterActivation settles what waited for the session to be there. One that was
// only asked about goes again. Its next deadline is the snapshot's, unless a
// step under way is about to tell it.
func (uc *userCache) afterActivation(e *entry, next int64) {
	uc.m.sweeper.onActive(e)
	if e.idle() {
		uc.m.timers.set(e, next)
	}
	switch {
	case e.erasure != nil:
		uc.pin(e)
		if e.erasure.passed { // a round may be waiting for what the entry holds
			uc.m.eraser.startDeletion(e.erasure)
		}
	case e.idle():
		uc.startEviction(e)
	}
}

// deliver gives one input to a key, now or when it can take it.
func (uc *userCache) deliver(key membership.UserKey, in rules.Input, f *flight) {
	f.hold()
	if mayTransfer(in.Kind) {
		f.mayTransfer++
	}
	e := uc.entry(key)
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

func (uc *userCache) send(e *entry, in rules.Input, f *flight) {
	if e.inLRU {
		uc.lru.touch(e)
		e.used = uc.m.now
	}
	e.delivered = append(e.delivered, delivery{f, in.Kind, in.Event})
	uc.m.emitDeliver(e.key, in)
}

// sendHeld delivers what was held, as far as the session takes it: to a key that
// is to be erased, what comes before its place.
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
			uc.m.emit(uc.inspect(e, h.query))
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

// onStepped takes what the oldest delivered input of a key decided.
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
	}
	uc.m.log.release(d.f)
	uc.proceed(e)
}

// stepFailed rejects the message whose step panicked, or found no room for it. The key's
// next deadline is as before, which nobody may have told yet: the session may just have
// been loaded. A deadline's panic rejects nothing: the message that noticed it is
// another's. It is tried again with the key's next message.
func (uc *userCache) stepFailed(e *entry, d delivery, r *membership.Rejection, next int64) {
	if e.phase == rebuilding {
		return // it was rejected when it was stepped first
	}
	if r.Reason == membership.ReasonPanic {
		uc.m.emit(Alarm{Kind: StepPanicked, Key: e.key, Seq: d.f.at.seq, Detail: r.Detail})
	}
	if d.kind != rules.TickInput {
		uc.m.timers.set(e, next)
	}
	if mayTransfer(d.kind) {
		uc.m.log.rejectStepped(e, d.f, r)
	}
}

// proceed takes the entry's next step once something under way has ended.
func (uc *userCache) proceed(e *entry) {
	switch {
	case e.save == awaitingAcks:
		uc.capture(e)
	case e.save == awaitingTransfers && e.transfers == 0:
		uc.writeCaptured(e)
	}
	if e.phase == stopping && e.save == notSaving {
		uc.m.emit(Passivate{Key: e.key})
	}
	uc.m.reconciler.proceed(e)
}

// hasSpareCapacity reports whether one more key may be loaded that nobody waits for. What it comes to,
// transitions and a snapshot, stands before the next events' in the server's queues.
func (uc *userCache) hasSpareCapacity() bool {
	most := 4 * uc.m.cfg.LoadsMax
	return uc.loading < uc.m.cfg.LoadsMax && uc.evicting < most && uc.m.unacknowledged() < most
}

// onQuery has the key's session asked, after what was read before. Until the log
// has been caught up with, the session is as it was at some earlier time.
func (uc *userCache) onQuery(in Query) {
	if uc.m.phase != running || !uc.m.log.caughtUp {
		uc.m.emit(Inspect{ID: in.ID, Unavailable: true})
		return
	}
	e := uc.entry(in.Key)
	if e.accepts() && e.erasure == nil {
		uc.m.emit(uc.inspect(e, in.ID))
		return
	}
	e.held = append(e.held, heldInput{isQuery: true, query: in.ID})
	uc.held++
}

func (uc *userCache) inspect(e *entry, id uint64) Inspect {
	in := Inspect{Key: e.key, ID: id, Erased: ErasedAt(uc.m.eraser.unlisted, e.key)}
	if t, erased := uc.m.eraser.list.Find(e.key, uc.m.log.read.seq); erased {
		in.Erased, in.Blocked = max(in.Erased, t.LogTime), !t.Open
	}
	for i := range e.records {
		in.Registers = append(in.Registers, e.records[i].Register)
	}
	return in
}
