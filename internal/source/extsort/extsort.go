// Package extsort is a stable external merge sort of key-value records. It also has their file format.
package extsort

import (
	"bufio"
	"bytes"
	"cmp"
	"container/heap"
	"errors"
	"io"
	"os"
	"slices"
)

// Memory is the usual size of a sorter's buffer, in bytes.
const Memory = 48 << 20

// Sorter sorts records by the bytes of their keys. Records with equal keys keep their order.
type Sorter struct {
	dir    string
	memory int
	arena  []byte
	spans  []span
	files  []Temporary // one sorted run each
}

// span locates a record in the arena.
type span struct{ key, value, end int }

// spanSize is the bytes of a span, which count toward a sorter's memory.
const spanSize = 24

// New returns a sorter that buffers memory bytes, and spills the rest to temporary files in dir. An empty
// dir is the system's temporary directory. The caller must close the sorter.
func New(dir string, memory int) *Sorter { return &Sorter{dir: dir, memory: memory} }

// Add copies a record, whose value is the concatenation of values.
func (s *Sorter) Add(key []byte, values ...[]byte) error {
	at := span{key: len(s.arena)}
	s.arena = append(s.arena, key...)
	at.value = len(s.arena)
	for _, value := range values {
		s.arena = append(s.arena, value...)
	}
	at.end = len(s.arena)
	s.spans = append(s.spans, at)
	if len(s.arena)+spanSize*len(s.spans) < s.memory {
		return nil
	}
	return s.spill()
}

func (s *Sorter) sortBuffer() {
	slices.SortFunc(s.spans, func(a, b span) int {
		// An empty record starts at the same offset as its successor, so the ends break that tie.
		return cmp.Or(bytes.Compare(s.arena[a.key:a.value], s.arena[b.key:b.value]), cmp.Compare(a.key, b.key), cmp.Compare(a.end, b.end))
	})
}

// spill writes the buffered records to a file, as one sorted run.
func (s *Sorter) spill() error {
	if len(s.spans) == 0 {
		return nil
	}
	s.sortBuffer()
	file, err := NewTemporary(s.dir)
	if err != nil {
		return err
	}
	s.files = append(s.files, file)
	out := bufio.NewWriterSize(file, 1<<18)
	var buffer []byte
	for _, at := range s.spans {
		buffer = AppendRecord(buffer[:0], s.arena[at.key:at.value], s.arena[at.value:at.end])
		if _, err := out.Write(buffer); err != nil {
			return err
		}
	}
	s.arena, s.spans = s.arena[:0], s.spans[:0]
	return out.Flush()
}

// Sorted returns an iterator at the first record. It invalidates earlier iterators, and no record may be
// added afterwards. Records that all fit in the buffer need no file.
func (s *Sorter) Sorted() (*Iterator, error) {
	if len(s.files) == 0 {
		s.sortBuffer()
		return &Iterator{arena: s.arena, spans: s.spans}, nil
	}
	if err := s.spill(); err != nil {
		return nil, err
	}
	s.arena, s.spans = nil, nil
	it := &Iterator{}
	for i, file := range s.files {
		if _, err := file.Seek(0, io.SeekStart); err != nil {
			return nil, err
		}
		r := &run{Reader: NewReader(file), number: i}
		if err := r.Next(); err != nil { // no run is empty
			return nil, err
		}
		it.runs = append(it.runs, r)
	}
	heap.Init(&it.runs)
	return it, nil
}

// Close removes the temporary files.
func (s *Sorter) Close() {
	for _, file := range s.files {
		file.Discard()
	}
	s.files = nil
}

// Temporary is a file that does not outlive the process, where an open file can be removed.
type Temporary struct{ *os.File }

// NewTemporary creates a file in dir, or in the system's temporary directory. The caller must discard it.
func NewTemporary(dir string) (Temporary, error) {
	file, err := os.CreateTemp(dir, "usher-*")
	if err == nil {
		_ = os.Remove(file.Name()) // where this fails, Discard does it
	}
	return Temporary{file}, err
}

// Discard closes and removes the file.
func (t Temporary) Discard() {
	_ = t.Close() // its contents are no longer needed
	_ = os.Remove(t.Name())
}

// Each calls visit with every record, in order; see [Sorter.Sorted].
func (s *Sorter) Each(visit func(key, value []byte) error) error {
	records, err := s.Sorted()
	for err == nil {
		var key, value []byte
		if key, value, err = records.Next(); errors.Is(err, io.EOF) {
			return nil
		}
		if err == nil {
			err = visit(key, value)
		}
	}
	return err
}

// Iterator yields sorted records, either from the sorter's buffer or by merging its runs.
type Iterator struct {
	arena   []byte
	spans   []span
	runs    runHeap
	started bool
}

// Next returns the next record, which is valid until the next call, or io.EOF.
func (it *Iterator) Next() (key, value []byte, err error) {
	if len(it.spans) > 0 {
		at := it.spans[0]
		it.spans = it.spans[1:]
		return it.arena[at.key:at.value:at.value], it.arena[at.value:at.end:at.end], nil
	}
	if it.started && len(it.runs) > 0 {
		switch err := it.runs[0].Next(); {
		case errors.Is(err, io.EOF):
			heap.Pop(&it.runs)
		case err != nil:
			return nil, nil, err
		default:
			heap.Fix(&it.runs, 0)
		}
	}
	it.started = true
	if len(it.runs) == 0 {
		return nil, nil, io.EOF
	}
	return it.runs[0].Key, it.runs[0].Value, nil
}

type run struct {
	*Reader
	number int
}

// runHeap orders runs by their current key, and then by age.
type runHeap []*run

func (h runHeap) Len() int      { return len(h) }
func (h runHeap) Swap(i, j int) { h[i], h[j] = h[j], h[i] }
func (h runHeap) Less(i, j int) bool {
	return cmp.Or(bytes.Compare(h[i].Key, h[j].Key), cmp.Compare(h[i].number, h[j].number)) < 0
}

func (h *runHeap) Push(x any) { *h = append(*h, x.(*run)) }

func (h *runHeap) Pop() any {
	last := (*h)[len(*h)-1]
	*h = (*h)[:len(*h)-1]
	return last
}
