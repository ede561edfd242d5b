package destination

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strconv"
	"sync"
	"time"

	"github.com/usher-audiences/usher/bus"
	"github.com/usher-audiences/usher/internal/base/retry"
)

// A stored destination's outcomes are kept by stream sequence, in a ring of pages in
// the definitions bucket:
//
//	outcomes.<consumer>          the index: the first sequence of each page
//	outcomes<consumer>.<slot>    a page; slot is its number modulo pagesMax, unless the ring has grown
//
// Only a stored transition links a sequence to a user, so erasing the transition is
// enough, and one write covers up to a page of deliveries.

const (
	outcomeRecords = "outcomes"
	// pageEntries fill a page. Retries may add more to it later.
	pageEntries = 1000
	pagesMax    = 500
	// unflushedMax bounds the entries in memory while NATS is unavailable.
	unflushedMax = 100_000
	flushEvery   = 500 * time.Millisecond
	// swapAttemptsMax bounds the retries after another process wrote the same record.
	swapAttemptsMax = 4
)

// outcomeIndex lists the retained pages. A page ends where the next one starts.
type outcomeIndex struct {
	First  int      `json:"first"` // the number of the oldest page
	Starts []uint64 `json:"starts"`

	// Only deferred entries set these. Times are Unix milliseconds.
	Mornings   map[int]int64 `json:"mornings,omitempty"`   // the latest of each marked page, by its number
	Slots      []int         `json:"slots,omitempty"`      // one for each of Starts, once the ring has grown
	Overflowed int64         `json:"overflowed,omitempty"` // when deferred entries were last dropped
}

// pageOf returns the position in Starts of a sequence's page, or -1 if that was dropped.
func (x *outcomeIndex) pageOf(seq uint64) int {
	next, _ := slices.BinarySearch(x.Starts, seq+1)
	return next - 1
}

func (x *outcomeIndex) slot(i int) string {
	if x.Slots != nil {
		return strconv.Itoa(x.Slots[i])
	}
	return strconv.Itoa((x.First + i) % pagesMax)
}

// extend starts pages for the sorted entries that do not fit the last page, which holds
// last. It reports whether it started any.
func (x *outcomeIndex) extend(last, entries []logEntry) (changed bool) {
	if len(x.Starts) == 0 {
		x.Starts = []uint64{0}
		changed = true
	}
	size := len(last)
	end := x.Starts[len(x.Starts)-1]
	if size > 0 {
		end = last[size-1].seq
	}
	for i := range entries {
		if entries[i].seq <= end {
			continue
		}
		end = entries[i].seq
		if size >= pageEntries {
			if len(x.Starts) >= pagesMax {
				x.makeRoom(entries[i].settled)
			}
			x.Starts = append(x.Starts, end)
			size = 0
			changed = true
		}
		size++
	}
	return changed
}

// outcomeLog stores how the deliveries of one consumer ended. It never delays a delivery:
// it drops entries instead. add and start do nothing on a nil log.
type outcomeLog struct {
	name           string
	indexes, pages *bus.Records
	log            *slog.Logger
	added          chan struct{} // has a value while entries wait

	flushing sync.Mutex // held during a flush, and taken before mu

	mu        sync.Mutex // guards the fields below; it is not held during a write
	unflushed []logEntry // with writing, at most unflushedMax, apart from those that decide a deferral
	writing   int        // the entries of the running flush
}

func (s *Service) outcomeLog(durable string) *outcomeLog {
	return &outcomeLog{
		name:    durable,
		indexes: s.conn.Records(outcomeRecords),
		pages:   s.conn.Records(outcomeRecords + durable),
		log:     s.log,
		added:   make(chan struct{}, 1),
	}
}

// add queues outcomes for the next flush.
func (l *outcomeLog) add(outcomes ...outcome) {
	if l == nil {
		return
	}
	now := time.Now().UnixMilli()
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, o := range outcomes {
		unlogged := o.skip == skipIgnored || o.skip == SkipErased || o.At.IsZero()
		if unlogged && o.wasDeferred() { // its stored outcome must be replaced
			o.skip, unlogged = SkipSuperseded, false
		}
		full := len(l.unflushed)+l.writing >= unflushedMax && !o.decidesDeferral()
		if unlogged || full {
			continue
		}
		e := logEntry{seq: o.seq, at: o.At.UnixMilli(), settled: now, stored: o.stored.UnixMilli(), ending: o.ending()}
		l.unflushed = append(l.unflushed, e)
		notify(l.added)
	}
}

// decidesDeferral reports whether the loss of an outcome would lose or repeat a message. While the log cannot be
// written, no deferral is acknowledged and no scan begins, which bounds them.
func (o *outcome) decidesDeferral() bool { return o.skip == QuietHours || o.wasDeferred() }

// ending returns what the log keeps of an outcome.
func (o *outcome) ending() ending {
	switch {
	case o.skip == QuietHours:
		return ending{Outcome: OutcomePending, Reason: string(o.skip), Deferral: o.deferTo}
	case o.skip != "":
		guest := o.openFor > 0 && o.UserID == ""
		e := ending{Outcome: OutcomeSkipped, Reason: string(o.skip), OpenFor: o.openFor, Guest: guest}
		e.Nights = o.deferral.Nights
		return e
	case o.failure != "":
		return ending{Outcome: OutcomeFailed, Reason: o.failure}
	}
	return ending{Outcome: OutcomeDelivered}
}

// start flushes soon after entries are added. The returned function flushes the rest and stops.
func (l *outcomeLog) start(ctx context.Context) (stop func()) {
	if l == nil {
		return func() {}
	}
	ctx = context.WithoutCancel(ctx) // requests in flight still end after ctx
	running, cancel := context.WithCancel(ctx)
	var flushing sync.WaitGroup
	flushing.Go(func() {
		for running.Err() == nil {
			select {
			case <-l.added:
			case <-running.Done():
			}
			if retry.Sleep(running, flushEvery) == nil {
				l.flush(running)
			}
		}
		l.flush(ctx)
	})
	return func() {
		cancel()
		flushing.Wait()
	}
}

// sync returns when the added entries are stored. It gives up after callTimeout, so that a log which cannot be
// written stops no campaign, and then returns false.
func (l *outcomeLog) sync(ctx context.Context) bool {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	for !l.flush(ctx) {
		if retry.Sleep(ctx, flushEvery) != nil {
			return false
		}
	}
	return true
}

// flush stores the added entries, and reports whether it has. After a failure it keeps those that it has not stored.
func (l *outcomeLog) flush(ctx context.Context) bool {
	l.flushing.Lock()
	defer l.flushing.Unlock()
	l.mu.Lock()
	entries := l.unflushed
	l.unflushed, l.writing = nil, len(entries)
	l.mu.Unlock()
	if len(entries) == 0 {
		return true
	}
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	slices.SortStableFunc(entries, bySequence)
	err := bus.ErrRecordChanged
	for n := 0; n < swapAttemptsMax && errors.Is(err, bus.ErrRecordChanged); n++ {
		entries, err = l.store(ctx, entries)
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.writing = 0
	if err != nil {
		l.log.Debug("delivery outcomes were not stored; retrying", "consumer", l.name, "err", err)
		l.unflushed = append(entries, l.unflushed...)
		notify(l.added)
	}
	return err == nil
}

// store writes sorted entries, and returns those that it did not reach.
func (l *outcomeLog) store(ctx context.Context, entries []logEntry) ([]logEntry, error) {
	index, err := l.reserve(ctx, entries)
	for err == nil && len(entries) > 0 {
		i := index.pageOf(entries[0].seq)
		onLaterPage := func(e logEntry) bool { return i+1 < len(index.Starts) && e.seq >= index.Starts[i+1] }
		n := slices.IndexFunc(entries, onLaterPage)
		if n < 0 {
			n = len(entries)
		}
		if i >= 0 {
			err = l.addToPage(ctx, index, i, entries[:n])
		}
		if err == nil {
			entries = entries[n:]
		}
	}
	return entries, err
}

// reserve returns the index, with pages for the entries.
func (l *outcomeLog) reserve(ctx context.Context, entries []logEntry) (*outcomeIndex, error) {
	index, revision, err := l.readIndex(ctx)
	var last []logEntry
	if err == nil && len(index.Starts) > 0 {
		last, _, err = l.readPage(ctx, index, len(index.Starts)-1)
	}
	if err != nil && !errors.Is(err, errPageDamaged) {
		return nil, err
	}
	overflowed := index.Overflowed
	extended := index.extend(last, entries)
	if marked := index.mark(entries); !marked && !extended {
		return index, nil
	}
	if index.Overflowed != overflowed {
		l.log.Error("too many messages wait for the morning; the oldest are dropped", "consumer", l.name)
	}
	_, err = l.indexes.SwapJSON(ctx, l.name, index, revision)
	return index, err
}

// addToPage merges entries into page i. It replaces a damaged page.
func (l *outcomeLog) addToPage(ctx context.Context, index *outcomeIndex, i int, entries []logEntry) error {
	stored, revision, err := l.readPage(ctx, index, i)
	if err == nil || errors.Is(err, errPageDamaged) {
		_, err = l.pages.Swap(ctx, index.slot(i), encodePage(index.Starts[i], mergeEntries(stored, entries)), revision)
	}
	return err
}

func (l *outcomeLog) readIndex(ctx context.Context) (*outcomeIndex, uint64, error) {
	index := new(outcomeIndex)
	r, err := l.indexes.GetJSON(ctx, l.name, index)
	if err != nil {
		return nil, 0, fmt.Errorf("the index of delivery outcomes: %w", err)
	}
	return index, r.Revision, nil
}

func (l *outcomeLog) readPage(ctx context.Context, index *outcomeIndex, i int) ([]logEntry, uint64, error) {
	r, err := l.pages.Get(ctx, index.slot(i))
	if err != nil {
		return nil, 0, fmt.Errorf("read delivery outcomes: %w", err)
	}
	entries, err := decodePage(index.Starts[i], r.Data)
	return entries, r.Revision, err
}

// find returns the stored outcomes of transitions, by sequence.
func (l *outcomeLog) find(ctx context.Context, transitions []*record) (map[uint64]logEntry, error) {
	index, _, err := l.readIndex(ctx)
	if err != nil {
		return nil, err
	}
	found := make(map[uint64]logEntry)
	pages := make(map[int][]logEntry)
	for _, r := range transitions {
		i := index.pageOf(r.seq)
		if _, read := pages[i]; !read && i >= 0 {
			if pages[i], _, err = l.readPage(ctx, index, i); err != nil {
				return nil, err
			}
		}
		j, ok := slices.BinarySearchFunc(pages[i], logEntry{seq: r.seq}, bySequence)
		if ok && pages[i][j].at == r.At.UnixMilli() {
			found[r.seq] = pages[i][j]
		}
	}
	return found, nil
}

// sweepOutcomes deletes the outcomes of consumers that no destination uses. They are
// listed first, so that a new destination's cannot look unused.
func (s *Service) sweepOutcomes(ctx context.Context) error {
	var names []string
	err := s.conn.Records(outcomeRecords).Each(ctx, func(name string, _ []byte) error {
		names = append(names, name)
		return nil
	})
	if err != nil || len(names) == 0 {
		return err
	}
	all, err := s.all(ctx)
	if err != nil {
		return err
	}
	owners := byGeneration(all)
	for _, name := range names {
		d := owners[generationOf(name)]
		used := d != nil && (name == d.durable() || d.invalid != nil)
		if used {
			continue
		}
		l := s.outcomeLog(name)
		if err := l.pages.Purge(ctx, "*"); err != nil {
			return err
		}
		if err := l.indexes.Purge(ctx, name); err != nil {
			return err
		}
	}
	return nil
}
