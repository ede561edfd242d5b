package partition

import (
	"cmp"
	"maps"
	"slices"

	"github.com/usher-audiences/usher/rules/membership"
)

// eraser erases users (rule 11).
//
//  1. onForget registers the request, and appendMarker appends a tick to the log. That marker is the
//     erasure's position: earlier data is deleted, and later input is held and then starts an empty state.
//  2. Once everything before the marker is done, a checkpoint at or after it names the erasure (addTo).
//  3. When that checkpoint is stored, the user's actor is stopped without saving, and the driver deletes
//     the data ([Erase]).
//  4. onErased releases the held input. It answers the request, unless the log is still to be searched: see
//     erasure_log.go.
//
// Invariant: nothing is deleted before step 3. So no owner starts at or before a deleted message and
// takes it for lost, and an owner that takes over midway finishes the erasure.
type eraser struct {
	m *Machine

	byKey     map[membership.UserKey]*erasure // in progress
	inherited map[string]logPos               // by hash: positions of other owners' erasures whose keys have not been seen
	blocking  int                             // entries that block reading; see blockLog
	log       logErasures

	markers     uint64 // number of markers appended
	markerAfter int64  // no marker before this wall-clock time
	roundAfter  int64  // no round for erasures before this wall-clock time

	list     *ErasureList // nil without Config.ErasureList
	unlisted []Nobody     // see Checkpoint.Nobody; shared with checkpoints, so never changed in place
	storing  []*flight    // waiting for TombstonesStored
	edited   uint64       // see ErasuresRead.Edited
	dropped  droppedRange
}

// erasure is the progress of one key's erasure.
type erasure struct {
	key         membership.UserKey
	ids         []uint64 // requests that it answers
	later       []uint64 // requests that came after its marker was appended, and need another erasure
	firstMarker uint64   // lowest marker number that it may use
	at          logPos   // its position; zero until the marker is read
	phase       erasurePhase
	passed      bool // the stored checkpoint is already past it, so no checkpoint has to name it first
	restored    bool // from a checkpoint, so the key may have a later snapshot
	found       bool // some of the key's data was stored
}

type erasurePhase uint8

const (
	unnamed   erasurePhase = iota
	named                  // by a checkpoint that was sent
	deleting               // that checkpoint is stored: the actor stops, then the data is deleted
	searching              // the key has restarted, and the log is being searched
)

// erase returns the effect that deletes the key's data.
func (x *erasure) erase() Erase {
	return Erase{Key: x.key, Before: membership.Position{At: x.at.logTime, Seq: x.at.seq}}
}

// onForget registers a request. It joins the key's pending erasure only if that one's marker is still to be
// appended.
func (er *eraser) onForget(in Forget) {
	if er.m.phase != running {
		er.m.emit(Forgotten{ID: in.ID, Unavailable: true})
		return
	}
	switch x := er.byKey[in.Key]; {
	case x == nil:
		er.byKey[in.Key] = &erasure{key: in.Key, ids: []uint64{in.ID}, firstMarker: er.markers + 1}
	case x.firstMarker > er.markers:
		x.ids = append(x.ids, in.ID)
	default:
		x.later = append(x.later, in.ID)
	}
}

// pump appends markers, and starts a round when a checkpoint can name an erasure or drop a finished one.
func (er *eraser) pump() {
	er.appendMarker()
	er.pumpSearch()
	if er.m.checkpoints.round != nil {
		return
	}
	if len(er.byKey) == 0 && !er.checkpointStale() {
		return
	}
	if er.roundAfter > er.m.now {
		er.m.timers.arm(er.roundAfter)
		return
	}
	for _, x := range er.sorted() {
		if !er.ready(x, er.m.log.floor()) {
			continue
		}
		if !er.m.without(RuleForget) {
			er.m.checkpoints.startRound()
			return
		}
		er.startDeletion(x)
	}
	if er.checkpointStale() {
		er.m.checkpoints.startRound()
	}
}

func (er *eraser) sorted() []*erasure {
	if len(er.byKey) == 0 {
		return nil
	}
	return slices.SortedFunc(maps.Values(er.byKey), func(a, b *erasure) int { return cmp.Compare(a.key, b.key) })
}

// appendMarker appends one marker for all erasures, and any reconciliation, that need a position. It repeats
// the marker after tickTimeout.
func (er *eraser) appendMarker() {
	if er.m.phase != running || !er.m.log.opened || er.m.editor.blocked != nil || er.m.log.suspected != nil || er.m.log.paused {
		return
	}
	waiting := false
	for _, x := range er.byKey { // the order does not matter
		waiting = waiting || x.at.seq == 0
	}
	erasureNeedsMarker := waiting && !er.checkpointHeld()
	if !erasureNeedsMarker && !er.m.reconciler.current.needsMarker() {
		return
	}
	if er.markerAfter <= er.m.now {
		er.markers++
		er.markerAfter = er.m.now + tickTimeout
		er.m.emit(AppendTick{Place: Place{Life: er.m.life, Number: er.markers}, Erasures: er.record()})
	}
	er.m.timers.arm(er.markerAfter)
}

// checkpointHeld reports whether the checkpoint waits for work that grows with the users or the log. An erasure
// takes no position then, because its key's next event would block reading for as long.
func (er *eraser) checkpointHeld() bool {
	return len(er.m.sweeper.queue) > 0 || er.m.upgrader.current != nil || er.m.rebuilder.current != nil
}

// onMarker gives the marker's position to the erasures that waited for it.
func (er *eraser) onMarker(p Place, f *flight) {
	if p.Life != er.m.life {
		return // another owner's
	}
	er.markerAfter = 0
	er.m.reconciler.onMarker(p, f)
	for _, x := range er.sorted() {
		if x.at.seq > 0 || x.firstMarker > p.Number {
			continue
		}
		x.at = f.at
		er.attach(er.m.cache.entry(x.key), x)
	}
}

// attach makes the entry hold its inputs from the erasure's position on. Deferred rule changes precede that
// position, and would block the erasure's checkpoint if they were held.
func (er *eraser) attach(e *entry, x *erasure) {
	er.m.sweeper.catchUp(e)
	er.m.backfiller.onErasure(x)
	e.erasure = x
	if e.phase == active {
		er.m.cache.pin(e)
	}
}

// ready reports whether a checkpoint at a position may name the erasure: all work before the erasure is done.
func (er *eraser) ready(x *erasure, at logPos) bool {
	e := er.m.cache.entries[x.key]
	if x.at.seq == 0 || x.phase == deleting || e.phase != active || e.save != notSaving || er.m.backfiller.savesUpTo(x.at.seq) {
		return false
	}
	if er.m.without(RuleForget) {
		return len(e.delivered) == 0
	}
	c := er.m.checkpoints.recordAt(at)
	return e.idle() && c.reaches(x.at)
}

// addTo lists the erasures in progress in a checkpoint, and removes its last transition if one of them will
// delete it.
func (er *eraser) addTo(c *Checkpoint, at logPos) {
	for _, x := range er.sorted() {
		if er.ready(x, at) {
			x.phase = named
		}
		if x.phase == unnamed {
			continue
		}
		er.m.publisher.clearLast(x.key)
		c.Erasing = append(c.Erasing, x.erase())
	}
	for _, key := range er.log.keys() {
		if !er.isNamed(key) {
			c.Erasing = append(c.Erasing, er.log.byKey[key].erase())
		}
	}
	c.Transition = er.m.publisher.last
}

// onCheckpointStored starts the deletions that the stored checkpoint names.
func (er *eraser) onCheckpointStored() {
	for _, x := range er.sorted() {
		if x.phase == named {
			er.startDeletion(x)
		}
	}
}

// startDeletion stops the user's actor without saving. [userCache.onPassivated] then emits the [Erase].
func (er *eraser) startDeletion(x *erasure) {
	x.phase = deleting
	e := er.m.cache.entries[x.key]
	e.phase, e.dirty = stopping, false
	er.m.cache.proceed(e)
}

// checkpointStale reports whether the stored checkpoint names a finished erasure, or lacks one whose search is
// unfinished.
func (er *eraser) checkpointStale() bool {
	searches := 0
	for _, e := range er.m.checkpoints.stored.Erasing {
		if er.log.byKey[e.Key] != nil {
			searches++
		} else if !er.isNamed(e.Key) {
			return true
		}
	}
	return searches < len(er.log.byKey)
}

func (er *eraser) isNamed(key membership.UserKey) bool {
	x := er.byKey[key]
	return x != nil && x.phase != unnamed
}

// restore continues from a checkpoint, and repeats the deletions that it names without loading their users.
func (er *eraser) restore(c *Checkpoint) {
	er.unlisted = c.Nobody
	if er.m.cfg.ErasureList && c.Dropped > 0 {
		er.dropped = droppedRange{first: c.Dropped, last: c.Seq}
	}
	for _, e := range c.Erasing {
		x := &erasure{key: e.Key, phase: deleting, restored: true}
		x.at = logPos{seq: e.Before.Seq, logTime: e.Before.At, revision: c.Revision}
		er.byKey[e.Key] = x
		er.m.cache.addErasing(x)
		er.deleteStored(x)
	}
}

// onErased restarts the key with the inputs after the erasure.
func (er *eraser) onErased(in Erased) {
	e := er.m.cache.entries[in.Key]
	if e == nil || e.phase != erasing {
		return
	}
	x := e.erasure
	delete(er.byKey, e.key)
	if len(x.later) > 0 {
		er.byKey[e.key] = &erasure{key: e.key, ids: x.later, firstMarker: er.markers + 1}
		if er.m.phase == draining { // it would get no marker, and the drain would wait for it
			er.abandon(unplaced)
		}
	}
	er.m.timers.set(e, membership.Never)
	er.m.scanner.onErased(e.key)
	er.m.publisher.reportErased(e)
	e.erasure = nil
	e.records = nil
	e.storedRevision = 0
	e.createdUnder = x.at.revision
	e.wasErased = true
	er.cutLinks(e, x)
	er.m.cache.dropLeadingTicks(e)
	unscanned := x.restored && er.m.cfg.StagedErasure && er.m.phase == running // the takeover scan skips it
	if len(e.held) > 0 || unscanned || e.inUpgrade {
		er.m.cache.load(e)
	} else {
		er.m.cache.drop(e)
	}
	x.found = in.Found
	if er.m.cfg.StagedErasure {
		er.queueSearch(x)
	} else {
		er.answer(x)
	}
	if e.blocksLog {
		e.blocksLog = false
		er.blocking--
		er.m.log.readBacklog()
	}
}

func (er *eraser) answer(x *erasure) {
	for _, id := range x.ids {
		er.m.emit(Forgotten{ID: id, Found: x.found})
	}
}

// abandon drops the selected erasures and answers their requests as unavailable. The next owner finishes
// those that a checkpoint names.
func (er *eraser) abandon(which func(*erasure) bool) {
	for _, x := range er.sorted() {
		if !which(x) {
			continue
		}
		delete(er.byKey, x.key)
		for _, id := range append(x.ids, x.later...) {
			er.m.emit(Forgotten{ID: id, Unavailable: true})
		}
	}
	for _, key := range er.log.keys() {
		if x := er.log.byKey[key]; which(x) {
			for _, id := range x.ids {
				er.m.emit(Forgotten{ID: id, Unavailable: true})
			}
		}
	}
}

func unplaced(x *erasure) bool { return x.at.seq == 0 }

func every(*erasure) bool { return true }

// blockLog stops reading until the entry's state is erased, because it holds an input that may cause a
// transfer (rule 15).
func (er *eraser) blockLog(e *entry) {
	if !e.blocksLog {
		e.blocksLog = true
		er.blocking++
	}
}

// retryMarker schedules another marker after an append in doubt.
func (er *eraser) retryMarker() { er.markerAfter = er.m.now + appendRetry }

// delayRound postpones the next round for erasures after a checkpoint in doubt.
func (er *eraser) delayRound() { er.roundAfter = er.m.now + appendRetry }

func (er *eraser) rewindClock(back int64) {
	rewind(back, &er.markerAfter, &er.roundAfter, &er.dropped.tickAfter)
}
