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
	idle   keyindex.Queue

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
func (x *timerIndex) idleOf(key membership.UserKey) *keyindex.Queue {
	if _, ok := x.visitors.idle.Get(string(key)); ok {
		return &x.visitors.idle
	}
	return &x.others.idle
}

// attach moves the deadline of a key to its new entry.
func (x *timerIndex) attach(e *entry) {
	idle := x.idleOf(e.key)
	if at, ok := idle.Delete(string(e.key)); ok {
		e.promoted = idle == &x.visitors.idle
		x.set(e, at)
	}
}

// detach keeps the deadline of an entry that is dropped. It remains a visitor's if it follows the entry's last use
// within keptIdleMax.
func (x *timerIndex) detach(e *entry) {
	at := x.activeOf(e).Remove(&e.timer)
	if e.promoted && at < e.used+keptIdleMax {
		x.visitors.idle.Set(string(e.key), at)
		return
	}
	x.idleAtLatest(e.key, at)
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

// idleAtLatest is atLatest for a key without an entry.
func (x *timerIndex) idleAtLatest(key membership.UserKey, at int64) {
	if at == membership.Never {
		return
	}
	idle := x.idleOf(key)
	if known, ok := idle.Get(string(key)); !ok || at < known {
		idle.Set(string(key), at)
	}
}

// idleIfUnknown gives a key without an entry a deadline unless it has one.
func (x *timerIndex) idleIfUnknown(key membership.UserKey, at int64) {
	if at == membership.Never {
		return
	}
	idle := x.idleOf(key)
	if _, ok := idle.Get(string(key)); !ok {
		idle.Set(string(key), at)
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
	if at, ok := idle.Get(string(key)); !ok || at > now {
		return false
	}
	idle.Delete(string(key))
	return true
}

// idleUntil returns the keys without an entry whose deadline is at or before an instant, and reports whether
// there are no more than most.
func (x *timerIndex) idleUntil(until int64, most int) (keys []membership.UserKey, all bool) {
	visitors, allVisitors := x.visitors.idleUntil(until, most)
	others, allOthers := x.others.idleUntil(until, most-len(visitors))
	return append(visitors, others...), allVisitors && allOthers
}

func (d *deadlines) len() int { return d.active.Len() + d.idle.Len() }

func (d *deadlines) idleUntil(until int64, most int) (keys []membership.UserKey, all bool) {
	var instants []int64
	for d.idle.MinValue() <= until && len(keys) < most {
		key := d.idle.MinKey()
		at, _ := d.idle.Delete(key)
		keys = append(keys, membership.UserKey(key))
		instants = append(instants, at)
	}
	all = d.idle.MinValue() > until
	for i, key := range keys {
		d.idle.Set(string(key), instants[i])
	}
	return keys, all
}

// earliest returns the next deadline of any key, membership.Never if there is none.
func (d *deadlines) earliest() int64 {
	_, active := d.active.First(membership.Never)
	return min(active, d.idle.MinValue())
}

// crowdMin is the number of equal deadlines in a row after which the remaining ones count as a crowd.
const crowdMin = 64

// due takes the first key, by deadline and then by name, whose deadline is at or before now. It leaves out the keys
// of a crowd that have no entry. The key has no deadline until it is set again.
func (d *deadlines) due(now int64) (membership.UserKey, bool) {
	e, active := d.active.First(membership.Never)
	idle := d.idle.NextValue()
	if min(active, idle) > now {
		return "", false
	}
	if idle <= active {
		if key := d.idle.NextKey(); idle < active || key < string(e.key) {
			d.idle.Delete(key)
			d.noteTaken(idle)
			return membership.UserKey(key), true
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
		d.idle.SetAside(at)
	}
}

// dueInCrowd takes the first of the keys that due leaves out.
func (d *deadlines) dueInCrowd(now int64) (membership.UserKey, bool) {
	if first := d.idle.MinValue(); first > now || first == d.idle.NextValue() {
		return "", false
	}
	key := d.idle.MinKey()
	d.idle.Delete(key)
	return membership.UserKey(key), true
}
