package partition

import (
	"github.com/usher-audiences/usher/actors/internal/keyindex"
	"github.com/usher-audiences/usher/rules/membership"
)

// timerIndex holds the next deadline of every key of the partition. Visitors' deadlines are apart from the others,
// so that they need not wait when those of many stored users fall due together. No key is in both.
//
// A passivated visitor is loaded as a transient user for anything but a live event. Their deadlines stay the visitors'.
type timerIndex struct {
	visitors deadlines
	others   deadlines
}

// deadlines orders keys by their next deadline. A key with an entry has it there, so that an event needs no lookup.
// All other keys, which may be millions, are in a compact queue. No key is in both.
//
// A crowd is many keys with the same deadline. If a sale starts at 10:00 for a million users, loading them takes
// minutes. So the queue sets them aside, and a reminder of 10:00:30 need not wait for them (rule 42c).
type deadlines struct {
	active keyindex.Timers[*entry]
	idle   idleDeadlines

	takenAt int64 // the last deadline that due took from idle
	taken   int   // how many keys in a row had it
}

// Before orders entries by key.
func (e *entry) Before(other *entry) bool { return e.key < other.key }

func (x *timerIndex) len() int { return x.visitors.len() + x.others.len() }

// activeOf returns the heap that holds an entry's deadline.
func (x *timerIndex) activeOf(e *entry) *keyindex.Timers[*entry] {
	if e.promoted {
		return &x.visitors.active
	}
	return &x.others.active
}

// idleOf returns the queue that holds the deadline of a key without an entry, if it has one.
func (x *timerIndex) idleOf(key membership.UserKey) *idleDeadlines {
	if x.visitors.idle.get(key) != membership.Never {
		return &x.visitors.idle
	}
	return &x.others.idle
}

// attach moves the deadline of a key to its new entry.
func (x *timerIndex) attach(e *entry) {
	idle := x.idleOf(e.key)
	if at, ok := idle.remove(e.key); ok {
		e.promoted = idle == &x.visitors.idle
		x.set(e, at)
	}
}

// detach keeps the deadline of an entry that is dropped. It remains a visitor's if it follows the entry's last use
// within keptIdleMax.
func (x *timerIndex) detach(e *entry) {
	at := x.activeOf(e).Remove(&e.timer)
	if e.promoted && at < e.used+keptIdleMax {
		x.visitors.idle.set(e.key, at, e.storedRevision)
		return
	}
	x.idleAtLatest(e.key, at, e.storedRevision)
}

// promote puts an entry's deadlines among the visitors'.
func (x *timerIndex) promote(e *entry) {
	at := x.activeOf(e).Remove(&e.timer)
	e.promoted = true
	x.set(e, at)
}

// set gives the entry's next deadline.
func (x *timerIndex) set(e *entry, at int64) { x.activeOf(e).Set(e, &e.timer, at) }

// atLatest gives the entry a deadline unless an earlier one is known.
func (x *timerIndex) atLatest(e *entry, at int64) { x.set(e, min(at, e.timer.At())) }

// postpone moves the entry's deadline to a later instant. One that was taken as due stays taken.
func (x *timerIndex) postpone(e *entry, to int64) {
	if to > e.timer.At() {
		x.set(e, to)
	}
}

// idleAtLatest is atLatest for a key without an entry. See [idleDeadlines.set] for stored.
func (x *timerIndex) idleAtLatest(key membership.UserKey, at int64, stored uint64) {
	if at == membership.Never {
		return
	}
	idle := x.idleOf(key)
	if at < idle.get(key) {
		idle.set(key, at, stored)
	}
}

// idleIfUnknown gives a key without an entry a deadline unless it has one.
func (x *timerIndex) idleIfUnknown(key membership.UserKey, at int64, stored uint64) {
	if at == membership.Never {
		return
	}
	idle := x.idleOf(key)
	if idle.get(key) == membership.Never {
		idle.set(key, at, stored)
	}
}

// takeIfDue removes a key's deadline, out of turn, if it is at or before now. e is the key's entry, or nil.
func (x *timerIndex) takeIfDue(key membership.UserKey, e *entry, now int64) bool {
	if e != nil {
		due := e.timer.At() <= now
		if due {
			x.set(e, membership.Never)
		}
		return due
	}
	idle := x.idleOf(key)
	if idle.get(key) > now {
		return false
	}
	idle.remove(key)
	return true
}

// idleUntil returns the keys without an entry whose deadline is at or before an instant, and reports whether
// there are no more than most.
func (x *timerIndex) idleUntil(until int64, most int) (keys []membership.UserKey, all bool) {
	visitors, allVisitors := x.visitors.idle.until(until, most)
	others, allOthers := x.others.idle.until(until, most-len(visitors))
	return append(visitors, others...), allVisitors && allOthers
}

func (d *deadlines) len() int { return d.active.Len() + d.idle.len() }

// earliest returns the next deadline of any key, membership.Never if there is none.
func (d *deadlines) earliest() int64 {
	_, active := d.active.First(membership.Never)
	return min(active, d.idle.first())
}

// crowdMin is the number of equal deadlines in a row after which the remaining ones count as a crowd.
const crowdMin = 64

// due takes the key with the earliest deadline, if that is at or before now. It leaves out the keys
// of a crowd that have no entry. The key has no deadline until it is set again.
func (d *deadlines) due(now int64) (membership.UserKey, bool) {
	e, active := d.active.First(membership.Never)
	idle := d.idle.next()
	if min(active, idle) > now {
		return "", false
	}
	if idle <= active {
		if key := d.idle.nextKey(); idle < active || key < e.key {
			d.idle.remove(key)
			d.noteTaken(idle)
			return key, true
		}
	}
	d.active.Set(e, &e.timer, membership.Never)
	return e.key, true
}

// noteTaken follows the deadlines that due takes from idle, and sets a crowd aside.
func (d *deadlines) noteTaken(at int64) {
	if at != d.takenAt {
		d.takenAt, d.taken = at, 0
	}
	d.taken++
	if d.taken == crowdMin {
		d.idle.setAside(at)
	}
}

// dueInCrowd takes the first of the keys that due leaves out.
func (d *deadlines) dueInCrowd(now int64) (membership.UserKey, bool) {
	if first := d.idle.first(); first > now || first == d.idle.next() {
		return "", false
	}
	key := d.idle.firstKey()
	d.idle.remove(key)
	return key, true
}
