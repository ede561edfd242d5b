package partition

import (
	"github.com/usher-audiences/usher/actors/internal/keyindex"
	"github.com/usher-audiences/usher/rules/membership"
)

// timerIndex holds the next deadline of every key of the partition. A key with an entry has it there, so that
// an event needs no lookup. All other keys, which may be millions, are in a compact queue. No key is in both.
type timerIndex struct {
	active keyindex.Timers[*entry]
	idle   keyindex.Queue
}

// Before orders entries by key.
func (e *entry) Before(other *entry) bool { return e.key < other.key }

func (x *timerIndex) len() int { return x.active.Len() + x.idle.Len() }

// attach moves the deadline of a key to its new entry.
func (x *timerIndex) attach(e *entry) {
	if at, ok := x.idle.Delete(string(e.key)); ok {
		x.set(e, at)
	}
}

// detach keeps the deadline of an entry that is dropped.
func (x *timerIndex) detach(e *entry) { x.idleAtLatest(e.key, x.active.Remove(&e.timer)) }

// set gives the entry's next deadline.
func (x *timerIndex) set(e *entry, at int64) { x.active.Set(e, &e.timer, at) }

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
	if known, ok := x.idle.Get(string(key)); !ok || at < known {
		x.idle.Set(string(key), at)
	}
}

// idleIfUnknown gives a key without an entry a deadline unless it has one.
func (x *timerIndex) idleIfUnknown(key membership.UserKey, at int64) {
	if at == membership.Never {
		return
	}
	if _, ok := x.idle.Get(string(key)); !ok {
		x.idle.Set(string(key), at)
	}
}

// idleUntil returns the keys without an entry whose deadline is at or before an instant, and reports whether
// there are no more than most.
func (x *timerIndex) idleUntil(until int64, most int) (keys []membership.UserKey, all bool) {
	var deadlines []int64
	for x.idle.MinValue() <= until && len(keys) < most {
		key := x.idle.MinKey()
		at, _ := x.idle.Delete(key)
		keys, deadlines = append(keys, membership.UserKey(key)), append(deadlines, at)
	}
	all = x.idle.MinValue() > until
	for i, key := range keys {
		x.idle.Set(string(key), deadlines[i])
	}
	return keys, all
}

// earliest returns the next deadline of any key, membership.Never if there is none.
func (x *timerIndex) earliest() int64 {
	_, active := x.active.First(membership.Never)
	return min(active, x.idle.MinValue())
}

// due takes the first key, by deadline and then by name, whose deadline is at or before now.
// The key has no deadline until it is set again.
func (x *timerIndex) due(now int64) (membership.UserKey, bool) {
	e, active := x.active.First(membership.Never)
	idle := x.idle.MinValue()
	if min(active, idle) > now {
		return "", false
	}
	if idle <= active {
		if key := x.idle.MinKey(); idle < active || key < string(e.key) {
			x.idle.Delete(key)
			return membership.UserKey(key), true
		}
	}
	x.set(e, membership.Never)
	return e.key, true
}
