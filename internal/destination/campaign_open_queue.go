package destination

import (
	"cmp"
	"container/heap"
	"math"
	"slices"
	"time"
)

// openEntry is what a node remembers of an open entry. It names no user.
type openEntry struct {
	seq            uint64
	at, until, due int64 // Unix milliseconds
	reason         Skip
	waited         int32 // the last interval between checks, in seconds
	guest          bool
}

// postpone doubles the interval until the next check.
func (e *openEntry) postpone(now time.Time) {
	interval := min(max(2*time.Duration(e.waited)*time.Second, retryWaitMin), retryWaitMax)
	e.waited = int32(interval / time.Second)
	e.due = min(now.Add(interval).UnixMilli(), e.until)
}

func (e *openEntry) expired(now time.Time) bool { return e.until <= now.UnixMilli() }

// closed returns the outcome that ends an entry with the reason that it has.
func (e *openEntry) closed() outcome {
	r := &record{seq: e.seq, summary: summary{At: time.UnixMilli(e.at)}}
	return outcome{delivery: &delivery{record: r, reopened: e}, skip: e.reason}
}

// byPriority puts known users first, and then the youngest entries.
func byPriority(a, b openEntry) int {
	switch {
	case a.guest == b.guest:
		return cmp.Compare(b.seq, a.seq)
	case a.guest:
		return 1
	}
	return -1
}

// openQueue orders open entries: by time until their check is due, and then by priority.
type openQueue struct {
	waiting waitingEntries
	ready   readyEntries
}

func (q *openQueue) len() int { return q.waiting.Len() + q.ready.Len() }

func (q *openQueue) push(e openEntry) { heap.Push(&q.waiting, e) }

// next removes the entry to check now, or else returns how long it is until one is due. It also removes and counts
// the expired entries that it meets.
func (q *openQueue) next(now time.Time) (next *openEntry, expired int, wait time.Duration) {
	for q.waiting.Len() > 0 && q.waiting.entryHeap[0].due <= now.UnixMilli() {
		heap.Push(&q.ready, heap.Pop(&q.waiting))
	}
	for ; q.ready.Len() > 0; expired++ {
		if e := heap.Pop(&q.ready).(openEntry); !e.expired(now) {
			return &e, expired, 0
		}
	}
	if q.waiting.Len() == 0 {
		return nil, expired, math.MaxInt64
	}
	return nil, expired, time.UnixMilli(q.waiting.entryHeap[0].due).Sub(now)
}

// trim removes and returns the expired entries, and those beyond the first n by priority.
func (q *openQueue) trim(now time.Time, n int) (dropped []openEntry) {
	var kept []openEntry
	for _, e := range slices.Concat(q.waiting.entryHeap, q.ready.entryHeap) {
		if e.expired(now) {
			dropped = append(dropped, e)
		} else {
			kept = append(kept, e)
		}
	}
	slices.SortFunc(kept, byPriority)
	n = min(n, len(kept))
	dropped = append(dropped, kept[n:]...)
	*q = openQueue{waiting: waitingEntries{kept[:n]}}
	heap.Init(&q.waiting)
	return dropped
}

// entryHeap is a [heap.Interface] without its order.
type entryHeap []openEntry

func (h *entryHeap) Len() int      { return len(*h) }
func (h *entryHeap) Swap(i, j int) { (*h)[i], (*h)[j] = (*h)[j], (*h)[i] }
func (h *entryHeap) Push(e any)    { *h = append(*h, e.(openEntry)) }

func (h *entryHeap) Pop() any {
	last := len(*h) - 1
	e := (*h)[last]
	*h = (*h)[:last]
	return e
}

type waitingEntries struct{ entryHeap }

func (h *waitingEntries) Less(i, j int) bool { return h.entryHeap[i].due < h.entryHeap[j].due }

type readyEntries struct{ entryHeap }

func (h *readyEntries) Less(i, j int) bool { return byPriority(h.entryHeap[i], h.entryHeap[j]) < 0 }
