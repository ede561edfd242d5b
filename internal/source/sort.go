package source

import (
	"bufio"
	"bytes"
	"cmp"
	"container/heap"
	"encoding/binary"
	"errors"
	"io"
	"slices"
)

// sortMemory is how many bytes of lines are sorted in memory before they go to a file.
const sortMemory = 48 << 20

// lineSorter is a stable external merge sort of lines by their times.
type lineSorter struct {
	time   func(line []byte) (int64, bool)
	memory int
	last   int64
	size   int
	lines  []timedLine
	runs   []temporary
}

type timedLine struct {
	at   int64
	text []byte
}

func (s *lineSorter) add(line []byte) error {
	if at, ok := s.time(line); ok {
		s.last = at
	}
	s.lines = append(s.lines, timedLine{s.last, bytes.Clone(line)})
	if s.size += len(line) + 32; s.size < s.memory {
		return nil
	}
	return s.spill()
}

func (s *lineSorter) sort() {
	slices.SortStableFunc(s.lines, func(a, b timedLine) int { return cmp.Compare(a.at, b.at) })
}

func (s *lineSorter) spill() error {
	file, err := newTemporary()
	if err != nil {
		return err
	}
	s.runs = append(s.runs, file)
	s.sort()
	out := bufio.NewWriterSize(file, sampleSize)
	for _, line := range s.lines {
		_, _ = out.Write(binary.AppendVarint(out.AvailableBuffer(), line.at)) // Flush repeats an error
		_ = writeLine(out, line.text)
	}
	s.lines, s.size = nil, 0
	if err := out.Flush(); err != nil {
		return err
	}
	_, err = file.Seek(0, io.SeekStart)
	return err
}

// each passes on all lines in order.
func (s *lineSorter) each(emit func([]byte) error) error {
	if len(s.runs) == 0 {
		s.sort()
		for _, line := range s.lines {
			if err := emit(line.text); err != nil {
				return err
			}
		}
		return nil
	}
	if err := s.spill(); err != nil {
		return err
	}
	var open runHeap
	for i, file := range s.runs {
		r := &sortedRun{number: i, from: bufio.NewReaderSize(file, sampleSize)}
		if err := r.advance(); err == nil {
			heap.Push(&open, r)
		} else if !errors.Is(err, io.EOF) {
			return err
		}
	}
	for len(open) > 0 {
		if err := emit(open[0].text); err != nil {
			return err
		}
		switch err := open[0].advance(); {
		case errors.Is(err, io.EOF):
			heap.Pop(&open)
		case err != nil:
			return err
		default:
			heap.Fix(&open, 0)
		}
	}
	return nil
}

func (s *lineSorter) discard() {
	for _, file := range s.runs {
		file.discard()
	}
}

// sortedRun is a file of sorted lines with its current line.
type sortedRun struct {
	timedLine
	number int
	from   *bufio.Reader
}

func (r *sortedRun) advance() (err error) {
	if r.at, err = binary.ReadVarint(r.from); err == nil {
		r.text, err = r.from.ReadBytes('\n')
		r.text = bytes.TrimSuffix(r.text, []byte("\n"))
	}
	return err
}

type runHeap []*sortedRun

func (h runHeap) Len() int      { return len(h) }
func (h runHeap) Swap(i, j int) { h[i], h[j] = h[j], h[i] }
func (h runHeap) Less(i, j int) bool {
	return cmp.Or(cmp.Compare(h[i].at, h[j].at), cmp.Compare(h[i].number, h[j].number)) < 0
}

func (h *runHeap) Push(run any) { *h = append(*h, run.(*sortedRun)) } //nolint:forcetypeassert // each is the only caller

func (h *runHeap) Pop() any {
	last := (*h)[len(*h)-1]
	*h = (*h)[:len(*h)-1]
	return last
}
