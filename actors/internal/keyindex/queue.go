package keyindex

// Queue is a priority queue of keys, ordered by value and then by key. It costs no more
// memory per key than a [Map], because its heap holds blocks instead of keys. A Queue must not
// be copied after its first use.
type Queue struct {
	keys Map
	heap Timers[*block]
}

// Len returns the number of keys.
func (q *Queue) Len() int { return q.keys.Len() }

// Get returns the value of key, and whether there is one.
func (q *Queue) Get(key string) (int64, bool) { return q.keys.Get(key) }

// Set adds key or replaces its value, which must be less than [math.MaxInt64].
func (q *Queue) Set(key string, value int64) {
	q.keys.heap = &q.heap
	q.keys.Set(key, value)
}

// Delete removes key. It returns the value, and whether there was one.
func (q *Queue) Delete(key string) (int64, bool) { return q.keys.Delete(key) }

// MinValue returns the smallest value, or [math.MaxInt64] if the queue is empty.
func (q *Queue) MinValue() int64 {
	_, least := q.heap.First(never)
	return least
}

// MinKey returns the first key with the smallest value. The queue must not be empty.
func (q *Queue) MinKey() string {
	b, least := q.heap.First(never)
	rest := b.data
	for valueOf(rest) != least {
		rest = rest[entryLen(rest):]
	}
	return unpack(rest)
}

// Before orders blocks by key.
func (b *block) Before(other *block) bool { return compare(b.data, other.data) < 0 }

// requeue places a new or changed block by its smallest value, if the map belongs to a Queue.
func (m *Map) requeue(b *block) {
	if m.heap == nil {
		return
	}
	least := int64(never)
	for rest := b.data; len(rest) > 0; rest = rest[entryLen(rest):] {
		least = min(least, valueOf(rest))
	}
	m.heap.Set(b, &b.least, least)
}
