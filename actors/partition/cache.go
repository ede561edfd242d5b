package partition

import (
	"cmp"
	"maps"
	"slices"
	"strings"

	"github.com/usher-audiences/usher/rules"
	"github.com/usher-audiences/usher/rules/membership"
)

// userCache keeps users in memory, and feeds each user's actor its inputs in log order. cache_load.go loads
// a user and starts the actor, cache_save.go saves users, and cache_evict.go evicts them.
//
// A user is in one of three places: in an [entry], compressed in packed, or only in the stored
// snapshot. Every input goes through deliver, which creates the entry on demand and holds the input
// while the actor cannot take it, so one slow user delays no other.
//
// The cache is for visitors. Any other user, loaded for a trait update, an import, a deadline or a rule change,
// waits in the short list transient until it is saved and dropped. So bulk work evicts no visitor, and neither do
// queries, whose users stay packed only while visitors leave room.
//
// Invariants: a key with an entry is in packed only while it is passivating. The two lists hold the active
// entries that are being neither evicted nor erased.
type userCache struct {
	m *Machine

	entries   map[membership.UserKey]*entry
	visitors  entryList       // users who had a live event, least recently used first
	transient entryList       // all other users, in the same order
	packed    packedSnapshots // of passivated visitors, and of users who were looked up

	held     int // inputs and queries held by all entries
	loading  int // entries that are not yet active
	evicting int // entries being saved or stopped for eviction

	fresh   []*entry   // loading entries that need no read; activated later in the same Step
	guarded [][]*entry // saves that wait for the stored checkpoint, grouped by the read they share
}

// deliver sends an input to a user's actor. If the user has none, it starts to load them, and holds the input
// until the actor can take it. The input keeps its message f in flight until it is stepped.
func (uc *userCache) deliver(key membership.UserKey, in rules.Input, f *flight) {
	in.WholeOnly = f.message.WholeOnly
	f.holdForStep(in.Kind)
	e := uc.entry(key)
	uc.keepInMemory(e, &in)
	uc.m.publisher.expedite(e, turnOfInput(e, &in))
	if e.takesNewInput() {
		uc.send(e, in, f)
		return
	}
	uc.hold(e, heldInput{input: in, f: f})
	if e.erasure != nil && mayTransfer(in.Kind) {
		uc.m.eraser.blockLog(e)
	}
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

// keepInMemory cancels the eviction of a user who has a new input. A live event also makes them a visitor.
func (uc *userCache) keepInMemory(e *entry, in *rules.Input) {
	if !e.visitor && isLiveEvent(in) {
		uc.markVisitor(e)
	}
	if e.evicting && e.erasure == nil {
		uc.cancelEviction(e)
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

// send passes an input to the user's actor, which responds with [Stepped].
func (uc *userCache) send(e *entry, in rules.Input, f *flight) {
	if e.inLRU && in.Kind != rules.RulesInput {
		uc.listOf(e).touch(e)
		e.used = uc.m.now
	}
	e.delivered = append(e.delivered, delivery{f: f, kind: in.Kind, event: in.Event})
	uc.m.editor.deliver(e, in, f)
}

// hold queues an input or query until the user's actor can take it.
func (uc *userCache) hold(e *entry, h heldInput) {
	e.held = append(e.held, h)
	uc.held++
}

// sendHeld sends the held inputs if the actor accepts input. For a user being erased, it stops at the
// erasure's position.
func (uc *userCache) sendHeld(e *entry) {
	if !e.accepts() {
		return
	}
	for len(e.held) > 0 {
		h := e.held[0]
		switch {
		case h.isQuery:
			uc.inspect(e, h.query)
		case e.erasedBy(h.input.Seq):
			return
		default:
			uc.send(e, h.input, h.f)
		}
		e.held[0] = heldInput{}
		e.held = e.held[1:]
		uc.held--
	}
	e.held = nil
}

// onStepped handles the result of the user's oldest delivered input. Its message is done once everything that
// the step produced is stored.
func (uc *userCache) onStepped(in *Stepped) {
	e := uc.entries[in.Key]
	if e == nil || len(e.delivered) == 0 {
		return
	}
	d := e.takeDelivered()
	d.f.noteStepped(d.kind)
	uc.m.log.spareEvent(d.event)
	if in.Rejection == nil {
		uc.storeResults(e, d.f, in)
		uc.noteNewState(e, in)
	} else {
		uc.stepFailed(e, d, in.Rejection, in.Next)
	}
	uc.m.log.release(d.f)
	uc.proceed(e)
}

// storeResults starts to store what a step produced: the rejected part of its input, its transfers to other
// users, and its transitions.
func (uc *userCache) storeResults(e *entry, f *flight, in *Stepped) {
	if in.Left != nil && e.phase != rebuilding {
		uc.m.log.rejectStepped(e, f, in.Left)
	}
	uc.m.checkpoints.sessions.Note(e.key, &in.Extent, uc.m.cfg.Partitions)
	uc.m.merger.enqueue(e, f, in.Transfers)
	for i := range in.Transitions {
		uc.m.publisher.publish(e, f, &in.Transitions[i])
	}
}

// noteNewState marks a stepped user for the next checkpoint, and sets their next deadline. An input that the
// snapshot already covered is skipped, and leaves nothing to save.
func (uc *userCache) noteNewState(e *entry, in *Stepped) {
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
	case e.save == awaitingTurns:
		uc.holdForSave(e)
	case e.save == awaitingAcks:
		uc.capture(e)
	case e.save == awaitingTransfers && e.capturedTransfers == 0:
		uc.writeCaptured(e)
	}
	if e.phase == stopping && e.save == notSaving { // an erasure waited for the save
		uc.m.emit(Passivate{Key: e.key})
	}
	uc.m.reconciler.proceed(e)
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
