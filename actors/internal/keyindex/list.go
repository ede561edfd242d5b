package keyindex

// chunkSize is the capacity in bytes of a List's chunks.
const chunkSize = 4096

// List is a first-in, first-out list of keys.
type List struct {
	chunks [][]byte // packed keys; none is empty
	len    int
}

// Len returns the number of keys.
func (l *List) Len() int { return l.len }

// Push appends key.
func (l *List) Push(key string) {
	packed := pack(make([]byte, 0, scratchSize), key)
	last := len(l.chunks) - 1
	if last < 0 || cap(l.chunks[last])-len(l.chunks[last]) < len(packed) {
		l.chunks = append(l.chunks, make([]byte, 0, chunkSize))
		last++
	}
	l.chunks[last] = append(l.chunks[last], packed...)
	l.len++
}

// Pop removes and returns the oldest key. The list must not be empty.
func (l *List) Pop() string {
	first := l.chunks[0]
	l.chunks[0] = first[packedLen(first):]
	if len(l.chunks[0]) == 0 {
		l.chunks[0] = nil
		l.chunks = l.chunks[1:]
	}
	l.len--
	return unpack(first)
}
