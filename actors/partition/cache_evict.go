package partition

import "iter"

// evict keeps the visitors within SessionsMax, and the transient users within their room. It drops packed
// snapshots first, then the least recently used actors.
func (uc *userCache) evict() {
	uc.packed.fit(uc.packedRoom())
	uc.packed.ageDaily(uc.m.now)
	uc.evictBeyond(&uc.visitors, uc.m.cfg.SessionsMax)
	if room := uc.transientRoom(); uc.transient.len > room {
		uc.evictBeyond(&uc.transient, room-room/transientBatches)
	}
	if uc.m.cfg.RestAfter > 0 && uc.m.serving() {
		uc.evictIdle(&uc.visitors, uc.m.cfg.RestMin)
		uc.evictIdle(&uc.transient, 0)
	}
}

// evictBeyond evicts a list's least recently used users, until keep remain or SavesMax evictions are running.
func (uc *userCache) evictBeyond(l *entryList, keep int) {
	for l.len > keep && uc.evicting < uc.m.cfg.SavesMax {
		uc.startEviction(l.first)
	}
}

// idleEvictionsMax bounds concurrent evictions of idle users, so that events do not wait for them.
const idleEvictionsMax = 8

// keptIdleMax is how long, in milliseconds, RestMin keeps an idle visitor active. Every rule change rewrites the
// active users' snapshots, even those that have been purged.
const keptIdleMax = 60 * 60 * 1000

// evictIdle passivates a list's saved users that have been idle for RestAfter, except for keep recent ones.
func (uc *userCache) evictIdle(l *entryList, keep int) {
	for l.len > 0 && uc.evicting < idleEvictionsMax {
		e := l.first
		idleFor := uc.m.now - e.used
		kept := l.len <= keep && idleFor < keptIdleMax
		if kept || idleFor < int64(uc.m.cfg.RestAfter) || !e.settled() {
			return
		}
		uc.startEviction(e)
	}
}

// settled reports whether the user is saved, and has no unfinished step or deferred rule change.
func (e *entry) settled() bool {
	return !e.dirty && e.save == notSaving && e.idle() && len(e.behind) == 0
}

// startEviction takes a user off their list, to be saved and passivated.
func (uc *userCache) startEviction(e *entry) {
	uc.m.sweeper.catchUp(e)
	uc.listOf(e).remove(e)
	e.evicting = true
	uc.evicting++
	uc.passivate(e)
}

// passivate stops an evicted user's actor as soon as the user is saved and idle.
func (uc *userCache) passivate(e *entry) {
	if !e.evicting || e.phase != active {
		return
	}
	if e.save != notSaving {
		return // saved calls it again
	}
	if e.dirty || !e.idle() || e.reconcile != notReconciling {
		uc.requestSave(e)
		return
	}
	// Inputs from here on, including rule changes, are held for the next load. The snapshot may have
	// expired by then, and the empty state must start at this revision.
	e.phase = passivating
	e.createdUnder = uc.m.editor.active.Revision()
	uc.pack(e)
	uc.m.emit(Passivate{Key: e.key})
}

// onPassivated drops the entry, or reloads the user if inputs arrived meanwhile. If an erasure stopped the
// actor, it continues that.
func (uc *userCache) onPassivated(in Passivated) {
	e := uc.entries[in.Key]
	if e == nil {
		return
	}
	switch e.phase {
	case passivating:
		uc.endEviction(e)
		e.records = nil
		if len(e.held) > 0 || e.erasure != nil {
			uc.load(e)
			return
		}
		uc.drop(e)
	case stopping:
		e.phase = erasing
		e.encoded = nil // the erased state must not be packed
		uc.m.eraser.deleteStored(e.erasure)
	}
}

// endEviction ends the entry's eviction, if it has one.
func (uc *userCache) endEviction(e *entry) {
	if e.evicting {
		e.evicting = false
		uc.evicting--
	}
}

// drop removes an entry that has no actor. Only the snapshot and the deadline remain.
func (uc *userCache) drop(e *entry) {
	uc.listOf(e).remove(e)
	uc.m.checkpoints.leaveRound(e)
	e.phase = gone
	delete(uc.entries, e.key)
	uc.m.timers.detach(e)
	uc.m.checkpoints.onEntryDropped(e)
}

// cancelEviction keeps a user active, unless the actor is already being stopped.
func (uc *userCache) cancelEviction(e *entry) {
	if e.phase == active {
		e.evicting = false
		uc.evicting--
		uc.listOf(e).push(e)
	}
}

// listOf returns the list that holds e while it is active.
func (uc *userCache) listOf(e *entry) *entryList {
	if e.visitor {
		return &uc.visitors
	}
	return &uc.transient
}

// listed returns the entries of both lists.
func (uc *userCache) listed() iter.Seq[*entry] {
	return func(yield func(*entry) bool) {
		for _, first := range [...]*entry{uc.visitors.first, uc.transient.first} {
			for e := first; e != nil; e = e.next {
				if !yield(e) {
					return
				}
			}
		}
	}
}

// markVisitor admits a transient user to the cache.
func (uc *userCache) markVisitor(e *entry) {
	e.visitor = true
	uc.m.timers.promote(e)
	if e.inLRU {
		uc.transient.remove(e)
		uc.visitors.push(e)
	}
}

// transientMax bounds a partition's transient users. They stay for a while, so that consecutive messages of a
// user cost one load and one save, and a new visitor's traits need neither before their first event.
const transientMax = 1024

// transientBatches is the number of batches in which a full list of transient users is evicted. The saves of a
// batch of new users share a read of the checkpoint (see writeGuarded).
const transientBatches = 32

// transientRoom returns the number of transient users allowed, which is in addition to SessionsMax.
func (uc *userCache) transientRoom() int { return min(max(uc.m.cfg.SessionsMax/8, 1), transientMax) }

// packedRoom returns the number of packed snapshots allowed.
func (uc *userCache) packedRoom() int { return uc.m.cfg.SessionsMax - uc.visitors.len }

// excess counts the users that wait for their turn to be evicted.
func (uc *userCache) excess() int {
	return max(0, -uc.packedRoom()) + max(0, uc.transient.len-uc.transientRoom())
}
