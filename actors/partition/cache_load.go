package partition

import "github.com/usher-audiences/usher/rules/membership"

// load starts to load a user. It reads the stored snapshot, unless the user has a packed one or is known to be new.
func (uc *userCache) load(e *entry) {
	e.phase = loading
	uc.loading++
	uc.m.upgrader.onLoading(e)
	uc.m.sweeper.onRead(e)
	if uc.unpack(e) || uc.m.scanner.saved.lacks(e.key) {
		uc.fresh = append(uc.fresh, e) // see activateFresh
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
		unpacked := e.loaded
		if unpacked == nil {
			uc.onSnapshotRead(SnapshotRead{Key: e.key}) // as if a read had found nothing
			continue
		}
		e.loaded = nil
		uc.activate(e, unpacked)
	}
	uc.fresh = uc.fresh[:0]
}

// onSnapshotRead continues the load, or the refused save, that asked for a snapshot.
func (uc *userCache) onSnapshotRead(in SnapshotRead) {
	e := uc.entries[in.Key]
	switch {
	case e == nil:
	case e.save == comparing:
		uc.compare(e, in)
	case e.phase == loading && e.loaded == nil:
		uc.continueLoad(e, in)
	}
}

// continueLoad activates a user from their snapshot, or with an empty state if they have none.
//
// A read that overlapped the end of a sweep is repeated (rule 7). The sweep skips a user whom another owner has
// saved with the change, and only that newer snapshot has the user's backfill.
func (uc *userCache) continueLoad(e *entry, in SnapshotRead) {
	sweepEnded := e.sweepsAtRead < uc.m.sweeper.finished
	if sweepEnded {
		uc.m.sweeper.onRead(e)
		uc.m.emit(ReadSnapshot{Key: e.key})
		return
	}
	e.storedRevision = in.Revision
	if in.Data == nil {
		uc.activateNew(e, in)
		return
	}
	uc.activateStored(e, in.Data)
}

// activateNew activates a user who has no snapshot, with an empty state.
func (uc *userCache) activateNew(e *entry, in SnapshotRead) {
	if uc.m.editor.awaitIndexes(in) {
		return
	}
	if e.wasErased && e.erasure == nil { // another erasure restarts the key at its own revision
		uc.dropLoneChanges(e)
	}
	empty := &Snapshot{Revision: uc.m.editor.blankRevision(e), Next: membership.Never}
	uc.activate(e, empty)
}

// activateStored activates a user from their encoded snapshot.
func (uc *userCache) activateStored(e *entry, data []byte) {
	uc.m.scanner.saved.add(e.key)
	s, err := DecodeSnapshot(data)
	if err != nil {
		uc.onUndecodable(e, data, err)
		return
	}
	uc.keepEncoded(e, data)
	uc.activate(e, s)
}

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
	e.phase = activating
	e.loaded = s
	if s.State == nil { // an empty state needs no decoding, so Activate has no response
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
	if in.Err != nil {
		uc.activationFailed(e, in.Err)
		return
	}
	s := e.loaded
	e.loaded = nil
	e.missedChange = false
	uc.m.details.onLoaded(e, s)
	uc.m.publisher.restoreRecords(e, s)
	uc.m.scanner.onLoaded(e.key, s.Registers)
	uc.begin(e, e.revisionOf(s), s.Next)
}

// begin makes the entry active. In log order, it sends a pending upgrade, the rule changes since the given
// revision, and the held inputs.
func (uc *userCache) begin(e *entry, revision uint64, next int64) {
	uc.loading--
	e.phase = active
	e.evicting = false
	e.used = uc.m.now
	uc.listOf(e).push(e)

	uc.m.upgrader.reevaluate(e, next)
	uc.m.upgrader.onActive(e)
	uc.m.editor.sendMissed(e, revision)
	uc.sendHeld(e)
	uc.m.sweeper.onActive(e)
	uc.m.details.onActive(e)

	if e.idle() { // otherwise a step will report a newer deadline
		uc.m.timers.set(e, next)
	}
	switch {
	case e.erasure != nil:
		uc.continueErasure(e)
	case e.idle(): // it has no work, as after a load for a query
		uc.startEviction(e)
	}
}

// onUndecodable rebuilds a user whose snapshot cannot be decoded, unless the snapshot is an erased one whose
// parts are already deleted.
func (uc *userCache) onUndecodable(e *entry, data []byte, cause error) {
	if h, err := DecodeSnapshotHead(data); err == nil {
		head := &Snapshot{AppliedAt: h.Applied.At, AppliedSeq: h.Applied.Seq}
		if s := uc.m.eraser.unlessErased(e, head); s != head {
			uc.activate(e, s)
			return
		}
	}
	uc.setAside(e.key, data, cause)
	uc.m.rebuilder.enqueue(e)
}

// activationFailed handles a state that the actor could not decode. If it was decoded under a later revision
// than its own, it is tried once more under its own. Otherwise the user is rebuilt.
func (uc *userCache) activationFailed(e *entry, cause error) {
	s := e.loaded
	retry := !e.missedChange && s.Revision < e.sweptTo
	e.missedChange = retry
	if retry {
		e.phase = loading
		uc.activate(e, s)
		return
	}
	uc.setAside(e.key, s.State, cause)
	uc.m.rebuilder.enqueue(e)
}

// setAside raises an alarm for an undecodable snapshot and stores it with the rejected messages.
func (uc *userCache) setAside(key membership.UserKey, data []byte, err error) {
	if uc.m.without(RuleBounds) {
		return
	}
	uc.m.emit(Alarm{Kind: SnapshotUnusable, Key: key, Detail: err.Error()})
	uc.m.emit(Reject{
		Kind: snapshotKind, Payload: data,
		Reason: string(SnapshotUnusable), Detail: string(key) + ": " + err.Error(),
	})
}

// snapshotKind is the kind of a rejected snapshot.
const snapshotKind MessageKind = "snapshot"

// hasSpareCapacity reports whether background work may load one more user. That user's transitions and
// snapshot would precede those of live events in the server's queues.
func (uc *userCache) hasSpareCapacity() bool {
	most := 4 * uc.m.cfg.LoadsMax
	return uc.loading < uc.m.cfg.LoadsMax && uc.evicting < most && uc.m.unacknowledged() < most
}
