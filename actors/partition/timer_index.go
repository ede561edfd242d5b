package partition

import (
	"container/heap"

	"github.com/usher-audiences/usher/actors/internal/keyindex"
	"github.com/usher-audiences/usher/rules/membership"
)

// timerIndex holds the next deadline of every key of the partition. A key with an entry has it there, so that
// an event needs no lookup. All other keys, which may be millions, are in a compact queue. No key is in both.
type timerIndex struct {
	active timerHeap
	idle   keyindex.Queue
}

// timer is an entry's deadline. A postponed deadline keeps its place in the heap until it reaches the top.
type timer struct {
	at     int64 // the deadline; membership.Never if there is none
	queued int64 // the heap's sort key; <= at
	slot   int   // index in the heap plus one; 0 if it is not there
}

func (x *timerIndex) len() int { return len(x.active) + x.idle.Len() }

// attach moves the deadline of a key to its new entry.
func (x *timerIndex) attach(e *entry) {
	if at, ok := x.idle.Delete(string(e.key)); ok {
		x.set(e, at)
	}
}

// detach keeps the deadline of an entry that is dropped.
func (x *timerIndex) detach(e *entry) {
	if e.timer.slot > 0 {
		heap.Remove(&x.active, e.timer.slot-1)
		x.idleAtLatest(e.key, e.timer.at)
	}
}

// set gives the entry's next deadline.
func (x *timerIndex) set(e *entry, at int64) {
	t := &e.timer
	t.at = at
	switch {
	case at == membership.Never:
	case t.slot == 0:
		t.queued = at
		heap.Push(&x.active, e)
	case at < t.queued:
		t.queued = at
		heap.Fix(&x.active, t.slot-1)
	}
}

// atLatest gives the entry a deadline unless an earlier one is known.
func (x *timerIndex) atLatest(e *entry, at int64) {
	if e.timer.slot == 0 || at < e.timer.at {
		x.set(e, at)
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
	for x.earliestIdle() <= until && len(keys) < most {
		key := x.idle.MinKey()
		at, _ := x.idle.Delete(key)
		keys, deadlines = append(keys, membership.UserKey(key)), append(deadlines, at)
	}
	all = x.earliestIdle() > until
	for i, key := range keys {
		x.idle.Set(string(key), deadlines[i])
	}
	return keys, all
}

// earliest returns the next deadline of any key, membership.Never if there is none.
func (x *timerIndex) earliest() int64 { return min(x.earliestActive(), x.earliestIdle()) }

func (x *timerIndex) earliestIdle() int64 {
	if x.idle.Len() == 0 {
		return membership.Never
	}
	return x.idle.MinValue()
}

func (x *timerIndex) earliestActive() int64 {
	for len(x.active) > 0 {
		switch t := &x.active[0].timer; t.at {
		case t.queued:
			return t.at
		case membership.Never:
			heap.Pop(&x.active)
		default:
			t.queued = t.at
			heap.Fix(&x.active, 0)
		}
	}
	return membership.Never
}

// due takes the first key, by deadline and then by name, whose deadline is at or before now.
// The key has no deadline until it is set again.
func (x *timerIndex) due(now int64) (membership.UserKey, bool) {
	active, idle := x.earliestActive(), x.earliestIdle()
	if min(active, idle) > now {
		return "", false
	}
	if idle <= active {
		if key := x.idle.MinKey(); idle < active || key < string(x.active[0].key) {
			x.idle.Delete(key)
			return membership.UserKey(key), true
		}
	}
	e := x.active[0]
	e.timer.at = membership.Never
	return e.key, true
}

// timerHeap orders entries by (queued, key).
type timerHeap []*entry

func (h timerHeap) Len() int { return len(h) }

func (h timerHeap) Less(i, j int) bool {
	if a, b := h[i].timer.queued, h[j].timer.queued; a != b {
		return a < b
	}
	return h[i].key < h[j].key
}

func (h timerHeap) Swap(i, j int) {
	h[i], h[j] = h[j], h[i]
	h[i].timer.slot, h[j].timer.slot = i+1, j+1
}

func (h *timerHeap) Push(x any) {
	e := x.(*entry) //nolint:forcetypeassert // container/heap only ever gives back what was pushed
	*h = append(*h, e)
	e.timer.slot = len(*h)
}

func (h *timerHeap) Pop() any {
	old := *h
	e := old[len(old)-1]
	old[len(old)-1] = nil
	*h = old[:len(old)-1]
	e.timer.slot = 0
	return e
}
