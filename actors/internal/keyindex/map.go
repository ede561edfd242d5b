package keyindex

import (
	"encoding/binary"
	"iter"
	"slices"
	"sort"
)

const (
	// blockMax is the size in bytes beyond which a block is split. Lookups scan one block.
	blockMax = 1536
	// blockSlack is the spare capacity of a reallocated block.
	blockSlack = 64
	valueSize  = 8
)

// Map is an ordered map from keys to integers.
type Map struct {
	blocks []*block // in key order; none is empty
	len    int
	epoch  uint32 // number of snapshots taken
	queue  *Queue // that the map belongs to, or nil
}

// block is a sorted run of entries, each a packed key followed by its value.
type block struct {
	data  []byte
	epoch uint32 // a block from an earlier epoch is shared with a snapshot, and never changes
	// The smallest value above the bound of [Queue.SetAside], and the smallest up to it. Only a Queue maintains them.
	least, leastAside Timer
}

func entryLen(b []byte) int { return packedLen(b) + valueSize }

func valueOf(b []byte) int64 {
	return int64(binary.LittleEndian.Uint64(b[packedLen(b):]))
}

// Len returns the number of keys.
func (m *Map) Len() int { return m.len }

// find returns the block and offset at which a packed key is or belongs. The map is not empty.
func (m *Map) find(key []byte) (i, offset int, found bool) {
	i = sort.Search(len(m.blocks)-1, func(i int) bool { return compare(m.blocks[i+1].data, key) > 0 })
	data := m.blocks[i].data
	starts := make([]int32, 0, blockMax/valueSize) // listing the entries is much cheaper than comparing them
	for at := 0; at < len(data); at += packedLen(data[at:]) + valueSize {
		starts = append(starts, int32(at))
	}
	n, found := sort.Find(len(starts), func(n int) int { return compare(key, data[starts[n]:]) })
	if n == len(starts) {
		return i, len(data), false
	}
	return i, int(starts[n]), found
}

// Get returns the value of key, and whether there is one.
func (m *Map) Get(key string) (int64, bool) {
	if m.len == 0 {
		return 0, false
	}
	i, offset, found := m.find(pack(make([]byte, 0, scratchSize), key))
	if !found {
		return 0, false
	}
	return valueOf(m.blocks[i].data[offset:]), true
}

// Set adds key or replaces its value.
func (m *Map) Set(key string, value int64) {
	entry := pack(make([]byte, 0, scratchSize), key)
	entry = binary.LittleEndian.AppendUint64(entry, uint64(value))
	if m.len == 0 {
		m.len++
		m.insertBlock(0, entry)
		return
	}
	i, offset, found := m.find(entry)
	switch {
	case !found:
		m.len++
		m.splice(i, offset, offset, entry)
		m.split(i)
	case valueOf(m.blocks[i].data[offset:]) != value:
		m.splice(i, offset, offset+len(entry), entry)
	}
}

// Delete removes key. It returns the value, and whether there was one.
func (m *Map) Delete(key string) (int64, bool) {
	if m.len == 0 {
		return 0, false
	}
	i, offset, found := m.find(pack(make([]byte, 0, scratchSize), key))
	if !found {
		return 0, false
	}
	m.len--
	entry := m.blocks[i].data[offset:]
	value, size := valueOf(entry), entryLen(entry)
	if size == len(m.blocks[i].data) {
		m.removeBlock(i)
		return value, true
	}
	m.splice(i, offset, offset+size, nil)
	m.merge(i)
	m.merge(i - 1)
	return value, true
}

// From iterates over the keys at or after first, in order. The map must not change meanwhile.
func (m *Map) From(first string) iter.Seq2[string, int64] {
	return func(yield func(string, int64) bool) {
		if m.len == 0 {
			return
		}
		i, offset, _ := m.find(pack(nil, first))
		for _, b := range m.blocks[i:] {
			for rest := b.data[offset:]; len(rest) > 0; rest = rest[entryLen(rest):] {
				if !yield(unpack(rest), valueOf(rest)) {
					return
				}
			}
			offset = 0
		}
	}
}

// Where iterates over the keys whose values match, in order. It unpacks no other key. The map must not
// change meanwhile.
func (m *Map) Where(match func(value int64) bool) iter.Seq2[string, int64] {
	return func(yield func(string, int64) bool) {
		for _, b := range m.blocks {
			for rest := b.data; len(rest) > 0; rest = rest[entryLen(rest):] {
				if value := valueOf(rest); match(value) && !yield(unpack(rest), value) {
					return
				}
			}
		}
	}
}

// Snapshot returns a read-only copy that another goroutine may use while m changes. It copies
// one pointer per block. It may run concurrently with reads of m, but not with another Snapshot.
func (m *Map) Snapshot() *Map {
	m.epoch++
	return &Map{blocks: slices.Clone(m.blocks), len: m.len}
}

// splice replaces a range of block i, which must not become empty.
func (m *Map) splice(i, from, to int, with []byte) {
	b := m.blocks[i]
	old := b.data
	size := len(old) - (to - from) + len(with)
	if b.epoch != m.epoch {
		b = &block{epoch: m.epoch}
		m.blocks[i] = b
	}
	if spare := cap(b.data) - size; spare < 0 || spare > 2*blockSlack+size/4 {
		b.data = append(slices.Grow([]byte(nil), size+blockSlack), old[:from]...)
	}
	b.data = b.data[:size]
	copy(b.data[from+len(with):], old[to:])
	copy(b.data[from:], with)
	m.requeue(b)
}

// split halves block i if it is too large.
func (m *Map) split(i int) {
	data := m.blocks[i].data
	if len(data) <= blockMax {
		return
	}
	half := entryLen(data)
	for half < len(data)/2 {
		half += entryLen(data[half:])
	}
	if half < len(data) {
		m.insertBlock(i+1, data[half:])
		m.splice(i, half, len(data), nil)
	}
}

// merge joins blocks i and i+1 if they are small.
func (m *Map) merge(i int) {
	if i < 0 || i+1 >= len(m.blocks) {
		return
	}
	end, next := len(m.blocks[i].data), m.blocks[i+1].data
	if end+len(next) <= blockMax*2/3 {
		m.removeBlock(i + 1)
		m.splice(i, end, end, next)
	}
}

func (m *Map) insertBlock(i int, data []byte) {
	b := &block{data: append([]byte(nil), data...), epoch: m.epoch}
	m.blocks = slices.Insert(m.blocks, i, b)
	m.requeue(b)
}

func (m *Map) removeBlock(i int) {
	if m.queue != nil {
		m.queue.heap.Remove(&m.blocks[i].least)
		m.queue.aside.Remove(&m.blocks[i].leastAside)
	}
	m.blocks = slices.Delete(m.blocks, i, i+1)
}
