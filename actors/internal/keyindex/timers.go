package keyindex

import (
	"container/heap"
	"math"
	"slices"
)

// never stands for no deadline. It equals membership.Never.
const never = math.MaxInt64

// Timer is one owner's deadline in [Timers]. The zero value has none.
type Timer struct {
	at   int64
	slot int // index in the heap plus one; 0 if it is not there
}

// At returns the deadline, or [math.MaxInt64] if there is none.
func (t *Timer) At() int64 {
	if t.slot == 0 {
		return never
	}
	return t.at
}

// Owner has a [Timer]. Before orders owners with the same deadline, and its result must not change.
type Owner[T any] interface{ Before(other T) bool }

// Timers orders owners by deadline. A postponed deadline keeps its place in the heap until it reaches the top,
// because the next event usually postpones it again.
type Timers[T Owner[T]] struct{ heap timerHeap[T] }

// Len returns the number of timers, including cleared ones that have not reached the top.
func (ts *Timers[T]) Len() int { return len(ts.heap) }

// Set gives an owner's timer a deadline. [math.MaxInt64] clears it.
func (ts *Timers[T]) Set(owner T, t *Timer, at int64) {
	t.at = at
	if t.slot == 0 && at != never { // heap.Push would allocate
		ts.heap = append(ts.heap, timerSlot[T]{never, t, owner})
		t.slot = len(ts.heap)
	}
	if t.slot > 0 && at < ts.heap[t.slot-1].queued {
		ts.heap[t.slot-1].queued = at
		heap.Fix(&ts.heap, t.slot-1)
	}
}

// Remove drops a timer and returns its deadline.
func (ts *Timers[T]) Remove(t *Timer) int64 {
	at := t.At()
	if t.slot > 0 {
		heap.Remove(&ts.heap, t.slot-1)
	}
	return at
}

// First returns the earliest deadline up to an instant, and its owner. Without one, it returns the zero T and
// [math.MaxInt64]. The deadline stays until it is set again.
func (ts *Timers[T]) First(upTo int64) (owner T, at int64) {
	for len(ts.heap) > 0 && ts.heap[0].queued <= upTo {
		switch top := &ts.heap[0]; top.timer.at {
		case top.queued:
			return top.owner, top.queued
		case never:
			heap.Pop(&ts.heap)
		default:
			top.queued = top.timer.at
			heap.Fix(&ts.heap, 0)
		}
	}
	return owner, never
}

type timerSlot[T any] struct {
	queued int64 // the sort key; at most timer.at
	timer  *Timer
	owner  T
}

type timerHeap[T Owner[T]] []timerSlot[T]

func (h timerHeap[T]) Len() int { return len(h) }

func (h timerHeap[T]) Less(i, j int) bool {
	if h[i].queued != h[j].queued {
		return h[i].queued < h[j].queued
	}
	return h[i].owner.Before(h[j].owner)
}

func (h timerHeap[T]) Swap(i, j int) {
	h[i], h[j] = h[j], h[i]
	h[i].timer.slot, h[j].timer.slot = i+1, j+1
}

func (timerHeap[T]) Push(any) { panic("keyindex: only Set adds a timer") }

func (h *timerHeap[T]) Pop() any {
	last := len(*h) - 1
	(*h)[last].timer.slot = 0
	*h = slices.Delete(*h, last, last+1)
	return nil
}
