package dryrun

import (
	"container/heap"

	"github.com/usher-audiences/usher/rules/membership"
)

// timers orders users by deadline and key. A postponed deadline stays at its old place in the heap until it
// reaches the top, because the next event usually postpones it again.
type timers struct{ queue userHeap }

// timerEntry is a user's entry in timers.
type timerEntry struct {
	due    int64 // the deadline; membership.Never if there is none
	queued int64 // the heap's sort key; at most due
	index  int   // in the heap, from 1; 0 if it is not there
}

// set sets a user's next deadline.
func (ts *timers) set(u *user, due int64) {
	u.timer.due = due
	switch {
	case u.timer.index == 0 && due == membership.Never:
	case u.timer.index == 0:
		u.timer.queued = due
		heap.Push(&ts.queue, u)
	case due < u.timer.queued:
		u.timer.queued = due
		heap.Fix(&ts.queue, u.timer.index-1)
	}
}

// remove removes a user from the heap.
func (ts *timers) remove(u *user) {
	if u.timer.index > 0 {
		heap.Remove(&ts.queue, u.timer.index-1)
	}
}

// next returns the user with the earliest deadline at or before an instant, or nil. It keeps returning that
// user until their deadline is set again.
func (ts *timers) next(to int64) *user {
	for len(ts.queue) > 0 && ts.queue[0].timer.queued <= to {
		u := ts.queue[0]
		switch u.timer.due {
		case u.timer.queued:
			return u
		case membership.Never:
			ts.remove(u)
		default:
			u.timer.queued = u.timer.due
			heap.Fix(&ts.queue, 0)
		}
	}
	return nil
}

// userHeap orders users by (queued, key).
type userHeap []*user

func (h userHeap) Len() int { return len(h) }

func (h userHeap) Less(i, j int) bool {
	if h[i].timer.queued != h[j].timer.queued {
		return h[i].timer.queued < h[j].timer.queued
	}
	return h[i].session.Key() < h[j].session.Key()
}

func (h userHeap) Swap(i, j int) {
	h[i], h[j] = h[j], h[i]
	h[i].timer.index, h[j].timer.index = i+1, j+1
}

func (h *userHeap) Push(x any) {
	u := x.(*user) //nolint:forcetypeassert // container/heap only ever gives back what was pushed
	*h = append(*h, u)
	u.timer.index = len(*h)
}

func (h *userHeap) Pop() any {
	old := *h
	u := old[len(old)-1]
	old[len(old)-1] = nil
	*h = old[:len(old)-1]
	u.timer.index = 0
	return u
}
