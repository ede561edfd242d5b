package traitsync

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

// sorterMemory is how much a sorter keeps before it writes a file, in bytes.
const sorterMemory = 48 << 20

// sorter sorts records by key, in files: an external merge sort. Those of one key
// keep the order in which they were added.
type sorter struct {
	dir    string
	memory int
	arena  []byte
	spans  []span
	runs   []*os.File
}

// span is where a record lies in the arena.
type span struct{ key, value, end int }

func newSorter(dir string, memory int) *sorter { return &sorter{dir: dir, memory: memory} }

func (s *sorter) add(key []byte, values ...[]byte) error {
	at := span{key: len(s.arena)}
	s.arena = append(s.arena, key...)
	at.value = len(s.arena)
	for _, value := range values {
		s.arena = append(s.arena, value...)
	}
	at.end = len(s.arena)
	s.spans = append(s.spans, at)
	if len(s.arena) < s.memory {
		return nil
	}
	return s.spill()
}

// spill writes what is in memory as one sorted run.
func (s *sorter) spill() error {
	if len(s.spans) == 0 {
		return nil
	}
	slices.SortFunc(s.spans, func(a, b span) int {
		return cmp.Or(bytes.Compare(s.arena[a.key:a.value], s.arena[b.key:b.value]), cmp.Compare(a.key, b.key))
	})
	file, err := os.CreateTemp(s.dir, "sort-*")
	if err != nil {
		return err
	}
	_ = os.Remove(file.Name()) // where this fails, close does it
	s.runs = append(s.runs, file)
	out := bufio.NewWriterSize(file, 1<<18)
	var buffer []byte
	for _, at := range s.spans {
		buffer = appendRecord(buffer[:0], s.arena[at.key:at.value], s.arena[at.value:at.end])
		if _, err := out.Write(buffer); err != nil {
			return err
		}
	}
	s.arena, s.spans = s.arena[:0], s.spans[:0]
	return out.Flush()
}

// sorted returns all records in order. Nothing can be added any more.
func (s *sorter) sorted() (*merged, error) {
	if err := s.spill(); err != nil {
		return nil, err
	}
	s.arena, s.spans = nil, nil
	m := &merged{}
	for i, file := range s.runs {
		if _, err := file.Seek(0, io.SeekStart); err != nil {
			return nil, err
		}
		r := &run{records: readRecords(file), number: i}
		if err := r.next(); err != nil { // no run is empty
			return nil, err
		}
		m.runs = append(m.runs, r)
	}
	heap.Init(&m.runs)
	return m, nil
}

func (s *sorter) close() error {
	var failed error
	for _, file := range s.runs {
		failed = errors.Join(failed, file.Close())
		_ = os.Remove(file.Name()) // gone already, but where an open file cannot be removed
	}
	s.runs = nil
	return failed
}

// merged gives the records of all runs in order.
type merged struct {
	runs    runs
	started bool
}

// next returns the next record, valid until the next call, or io.EOF.
func (m *merged) next() (key, value []byte, err error) {
	if m.started && len(m.runs) > 0 {
		switch err := m.runs[0].next(); {
		case errors.Is(err, io.EOF):
			heap.Pop(&m.runs)
		case err != nil:
			return nil, nil, err
		default:
			heap.Fix(&m.runs, 0)
		}
	}
	m.started = true
	if len(m.runs) == 0 {
		return nil, nil, io.EOF
	}
	return m.runs[0].key, m.runs[0].value, nil
}

type run struct {
	*records
	number int
}

// runs is a heap of runs, by the key that each is at.
type runs []*run

func (r runs) Len() int { return len(r) }
func (r runs) Less(i, j int) bool {
	return cmp.Or(bytes.Compare(r[i].key, r[j].key), cmp.Compare(r[i].number, r[j].number)) < 0
}
func (r runs) Swap(i, j int) { r[i], r[j] = r[j], r[i] }

// Push is for container/heap; nothing is added after Init.
func (r *runs) Push(x any) { *r = append(*r, x.(*run)) }

// Pop is for container/heap.
func (r *runs) Pop() any {
	last := len(*r) - 1
	popped := (*r)[last]
	*r = (*r)[:last]
	return popped
}
