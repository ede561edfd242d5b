package keyindex

// Queue is a priority queue of keys, ordered by value and then by key. It costs no more
// memory per key than a [Map], because its heap holds blocks instead of keys. A Queue must not
// be copied after its first use.
type Queue struct {
	keys      Map
	heap      Timers[*block] // by their values above asideUpTo
	aside     Timers[*block] // by their other values
	asideUpTo int64
}

// Len returns the number of keys.
func (q *Queue) Len() int { return q.keys.Len() }

// Get returns the value of key, and whether there is one.
func (q *Queue) Get(key string) (int64, bool) { return q.keys.Get(key) }

// Set adds key or replaces its value, which must be less than [math.MaxInt64].
func (q *Queue) Set(key string, value int64) {
	q.keys.queue = q
	q.keys.Set(key, value)
}

// Delete removes key. It returns the value, and whether there was one.
func (q *Queue) Delete(key string) (int64, bool) { return q.keys.Delete(key) }

// MinValue returns the smallest value, or [math.MaxInt64] if the queue is empty.
func (q *Queue) MinValue() int64 {
	_, least := q.aside.First(never)
	return min(least, q.NextValue())
}

// MinKey returns the first key with the smallest value. The queue must not be empty.
func (q *Queue) MinKey() string {
	if b, least := q.aside.First(never); b != nil {
		return b.keyWith(least)
	}
	return q.NextKey()
}

// SetAside makes NextValue and NextKey ignore the values up to a bound, which is 0 at first. It reads every value,
// but moves no key.
func (q *Queue) SetAside(upTo int64) {
	q.asideUpTo = upTo
	for _, b := range q.keys.blocks {
		q.keys.requeue(b)
	}
}

// NextValue is MinValue without the values that are set aside.
func (q *Queue) NextValue() int64 {
	_, least := q.heap.First(never)
	return least
}

// NextKey returns the first key with NextValue. There must be one.
func (q *Queue) NextKey() string {
	b, least := q.heap.First(never)
	return b.keyWith(least)
}

// keyWith returns the first key with a value, which the block must have.
func (b *block) keyWith(value int64) string {
	rest := b.data
	for valueOf(rest) != value {
		rest = rest[entryLen(rest):]
	}
	return unpack(rest)
}

// Before orders blocks by key.
func (b *block) Before(other *block) bool { return compare(b.data, other.data) < 0 }

// requeue places a new or changed block by its smallest values, if the map belongs to a Queue.
func (m *Map) requeue(b *block) {
	q := m.queue
	if q == nil {
		return
	}
	var least, leastAside int64 = never, never
	for rest := b.data; len(rest) > 0; rest = rest[entryLen(rest):] {
		if value := valueOf(rest); value > q.asideUpTo {
			least = min(least, value)
		} else {
			leastAside = min(leastAside, value)
		}
	}
	q.heap.Set(b, &b.least, least)
	q.aside.Set(b, &b.leastAside, leastAside)
}
