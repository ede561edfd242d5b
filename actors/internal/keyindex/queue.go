package keyindex

import (
	"container/heap"
	"math"
)

// Queue is a priority queue of keys, ordered by value and then by key. It costs no more
// memory per key than a [Map], because its heap holds blocks instead of keys. A Queue must not
// be copied after its first use.
type Queue struct {
	keys Map
	heap blockHeap
}

// Len returns the number of keys.
func (q *Queue) Len() int { return q.keys.Len() }

// Get returns the value of key, and whether there is one.
func (q *Queue) Get(key string) (int64, bool) { return q.keys.Get(key) }

// Set adds key or replaces its value.
func (q *Queue) Set(key string, value int64) {
	q.keys.heap = &q.heap
	q.keys.Set(key, value)
}

// Delete removes key. It returns the value, and whether there was one.
func (q *Queue) Delete(key string) (int64, bool) { return q.keys.Delete(key) }

// MinValue returns the smallest value in constant time. The queue must not be empty.
func (q *Queue) MinValue() int64 { return q.heap[0].least }

// MinKey returns the first key with the smallest value. The queue must not be empty.
func (q *Queue) MinKey() string {
	rest := q.heap[0].data
	for valueOf(rest) != q.heap[0].least {
		rest = rest[entryLen(rest):]
	}
	return unpack(rest)
}

// blockHeap orders blocks by their smallest value, and then by key. On a nil heap, add, fix and
// remove do nothing.
type blockHeap []*block

func (h *blockHeap) add(b *block) {
	if h != nil {
		b.least = leastOf(b.data)
		heap.Push(h, b)
	}
}

func (h *blockHeap) fix(b *block) {
	if h != nil {
		b.least = leastOf(b.data)
		heap.Fix(h, int(b.index))
	}
}

func (h *blockHeap) remove(b *block) {
	if h != nil {
		heap.Remove(h, int(b.index))
	}
}

func leastOf(data []byte) int64 {
	least := int64(math.MaxInt64)
	for ; len(data) > 0; data = data[entryLen(data):] {
		least = min(least, valueOf(data))
	}
	return least
}

func (h *blockHeap) Len() int { return len(*h) }

func (h *blockHeap) Less(i, j int) bool {
	a, b := (*h)[i], (*h)[j]
	return a.least < b.least || a.least == b.least && compare(a.data, b.data) < 0
}

func (h *blockHeap) Swap(i, j int) {
	a, b := (*h)[i], (*h)[j]
	(*h)[i], (*h)[j] = b, a
	a.index, b.index = b.index, a.index
}

func (h *blockHeap) Push(x any) {
	b := x.(*block) //nolint:forcetypeassert // only add pushes
	b.index = int32(len(*h))
	*h = append(*h, b)
}

func (h *blockHeap) Pop() any {
	last := len(*h) - 1
	b := (*h)[last]
	(*h)[last] = nil
	*h = (*h)[:last]
	return b
}
