package repeats

import (
	"context"
	"fmt"
	"log/slog"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"
)

// foldWindow is how long a partition's record waits for those of other partitions.
const foldWindow = 2 * time.Second

// A Folder logs one line where several partitions report the same step. Warnings and errors never wait for it.
// The zero value is ready to use. Call [Folder.Flush] at the end.
type Folder struct {
	mu      sync.Mutex
	waiting []*step // oldest first; at most kindsMax
	timer   *time.Timer
	held    bool
	omitted []string
}

// step holds the records that differ only in their partition, its position and its durations.
type step struct {
	key        string
	next       slog.Handler
	record     slog.Record // with the shared attributes
	partitions []int
	slowest    time.Duration
}

// Handler returns a handler that folds the informational records which have a partition attribute.
func (f *Folder) Handler(next slog.Handler) slog.Handler {
	return &foldingHandler{Handler: next, folder: f}
}

// Hold keeps the partitions' records until [Folder.Flush], however long that takes. Meanwhile it drops the
// informational records that have one of the given messages.
func (f *Folder) Hold(omitted ...string) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.write()
	f.held, f.omitted = true, omitted
}

// Flush logs the waiting records, and ends [Folder.Hold].
func (f *Folder) Flush() {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.write()
	f.held, f.omitted = false, nil
}

func (f *Folder) endWindow() {
	f.mu.Lock()
	defer f.mu.Unlock()
	if !f.held {
		f.write()
	}
}

func (f *Folder) write() {
	if f.timer != nil {
		f.timer.Stop()
	}
	for _, s := range f.waiting {
		s.record.AddAttrs(slog.String("partitions", ranges(s.partitions)))
		if s.slowest > 0 {
			s.record.AddAttrs(slog.Duration("slowest", s.slowest.Round(time.Millisecond)))
		}
		_ = s.next.Handle(context.Background(), s.record) // a logger drops this error too
	}
	f.waiting, f.timer = nil, nil
}

// take reports whether the folder has kept or dropped a record.
func (f *Folder) take(s *step) bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	if slices.Contains(f.omitted, s.record.Message) {
		return true
	}
	if len(s.partitions) == 0 || len(f.waiting) == kindsMax {
		return false
	}
	if f.timer == nil {
		f.timer = time.AfterFunc(foldWindow, f.endWindow)
	}
	i := slices.IndexFunc(f.waiting, func(other *step) bool { return other.key == s.key })
	if i < 0 {
		f.waiting = append(f.waiting, s)
		return true
	}
	first := f.waiting[i]
	first.slowest = max(first.slowest, s.slowest)
	if at, found := slices.BinarySearch(first.partitions, s.partitions[0]); !found {
		first.partitions = slices.Insert(first.partitions, at, s.partitions[0])
	}
	return true
}

// ranges writes ascending numbers as in 0-3,7.
func ranges(numbers []int) string {
	var parts []string
	for len(numbers) > 0 {
		n := 1
		for n < len(numbers) && numbers[n] == numbers[0]+n {
			n++
		}
		part := strconv.Itoa(numbers[0])
		if n > 1 {
			part += "-" + strconv.Itoa(numbers[n-1])
		}
		parts = append(parts, part)
		numbers = numbers[n:]
	}
	return strings.Join(parts, ",")
}

type foldingHandler struct {
	slog.Handler
	logger string // the attributes and groups that were added to it
	folder *Folder
}

func (h *foldingHandler) Handle(ctx context.Context, r slog.Record) error {
	if r.Level == slog.LevelInfo && h.folder.take(h.stepOf(r)) {
		return nil
	}
	return h.Handler.Handle(ctx, r)
}

func (h *foldingHandler) stepOf(r slog.Record) *step {
	s := &step{key: h.logger + r.Message, next: h.Handler, record: slog.NewRecord(r.Time, r.Level, r.Message, r.PC)}
	for a := range r.Attrs {
		switch a.Key {
		case "partition":
			if a.Value.Kind() == slog.KindInt64 {
				s.partitions = []int{int(a.Value.Int64())}
			}
		case "took":
			s.slowest, _ = time.ParseDuration(a.Value.String()) // 0 leaves it out
		case "seq", "epoch", "stood":
		default:
			s.key += " " + a.String()
			s.record.AddAttrs(a)
		}
	}
	return s
}

func (h *foldingHandler) WithAttrs(attrs []slog.Attr) slog.Handler {
	return &foldingHandler{Handler: h.Handler.WithAttrs(attrs), logger: h.logger + fmt.Sprint(attrs), folder: h.folder}
}

func (h *foldingHandler) WithGroup(name string) slog.Handler {
	return &foldingHandler{Handler: h.Handler.WithGroup(name), logger: h.logger + name + ".", folder: h.folder}
}
