package destination

import (
	"context"
	"errors"
	"maps"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/usher-audiences/usher/internal/base/retry"
)

// An entry that is due in its recipient's night is deferred (rule 32e). An announcement can defer a million at once, so
// they wait only in the outcome log, and a node remembers just the next morning.
//
//  1. Ann's entry is due at 23:00 in Tokyo. Its outcome is stored as pending until 09:00 there, and then acknowledged.
//  2. At 09:00 the node with the pin scans the log, and gives the entry to the scheduler, which repeats every check.
//  3. Storing the new outcome takes the place of the acknowledgement, as for an open entry.

// rescanEvery is the longest time between two scans while the log has deferred entries.
const rescanEvery = 5 * time.Minute

var errUnstored = errors.New("the latest outcomes are not stored")

// deferredEntries sends the deferred entries during one term.
type deferredEntries struct {
	scheduler *scheduler
	log       outcomeStore
	// withConsumer returns a test for the sequences that the consumer delivers, whatever their outcomes say.
	withConsumer func() func(seq uint64) bool
	// edited is when the channel last changed, in Unix milliseconds. The morning of an earlier deferral may be wrong.
	edited int64
	room   chan struct{} // has a value for each taken entry

	mu       sync.Mutex      // guards the fields below
	next     int64           // when the next scan is due, in Unix milliseconds; 0 for never
	scanning bool            // also before the first scan
	taken    map[uint64]bool // the entries that are being read or sent
}

func newDeferredEntries(s *scheduler, log outcomeStore, withConsumer func() func(uint64) bool) *deferredEntries {
	return &deferredEntries{
		scheduler: s, log: log, withConsumer: withConsumer,
		room: make(chan struct{}, takenMax), scanning: true, taken: make(map[uint64]bool),
	}
}

func (q *deferredEntries) idle() bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	return q.next == 0 && !q.scanning
}

// scanBy asks for a scan no later than an instant. It ignores 0.
func (q *deferredEntries) scanBy(at int64) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if at != 0 && (q.next == 0 || at < q.next) {
		q.next = at
	}
}

// run scans until ctx ends. It polls the clock, because a timer would miss a correction or a suspended machine.
func (q *deferredEntries) run(ctx context.Context) {
	for due := true; ; due = q.beginScan() {
		if due {
			if err := q.scan(ctx); err != nil && ctx.Err() == nil {
				q.scheduler.log.Warn("the messages that wait for the morning were not read; retrying", "err", err)
				q.scanBy(time.Now().Add(callTimeout).UnixMilli())
			}
		}
		if retry.Sleep(ctx, pollEvery) != nil {
			return
		}
	}
}

// beginScan reports whether a scan is due.
func (q *deferredEntries) beginScan() bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.scanning = q.next != 0 && q.next <= time.Now().UnixMilli()
	if q.scanning {
		q.next = 0
	}
	return q.scanning
}

// scan gives the entries that are due to the scheduler, as fast as that settles them.
func (q *deferredEntries) scan(ctx context.Context) error {
	// Any entry that is in neither set has added its latest outcome by now, so no page shows a sent one as deferred.
	withConsumer := q.withConsumer()
	q.mu.Lock()
	taken := maps.Clone(q.taken)
	q.mu.Unlock()
	if !q.log.sync(ctx) {
		return errUnstored
	}
	reads, ctx := errgroup.WithContext(ctx)
	reads.SetLimit(checkersMax)
	more, err := q.log.eachDeferred(ctx, func(e logEntry) {
		switch {
		case taken[e.seq] || withConsumer(e.seq):
		case !q.isDue(&e):
			q.scanBy(e.Morning)
		case q.take(ctx, e.seq):
			reads.Go(func() error { return q.schedule(ctx, &e) })
		}
	})
	if more {
		q.scanBy(time.Now().Add(rescanEvery).UnixMilli())
	}
	return errors.Join(reads.Wait(), err)
}

func (q *deferredEntries) isDue(e *logEntry) bool {
	discarded := e.at <= q.scheduler.filter.skipUntil.Load()
	return e.Morning <= time.Now().UnixMilli() || e.settled < q.edited || discarded
}

// take waits until the scheduler has room for an entry. It returns false if ctx ends first.
func (q *deferredEntries) take(ctx context.Context, seq uint64) bool {
	select {
	case q.room <- struct{}{}:
	case <-ctx.Done():
		return false
	}
	q.mu.Lock()
	defer q.mu.Unlock()
	q.taken[seq] = true
	return true
}

// release undoes take. Any new outcome of the entry must have been added to the log.
func (q *deferredEntries) release(seq uint64) {
	q.mu.Lock()
	defer q.mu.Unlock()
	delete(q.taken, seq)
	<-q.room
}

// schedule reads a taken entry, and passes it to the scheduler or skips it.
func (q *deferredEntries) schedule(ctx context.Context, e *logEntry) error {
	s := q.scheduler
	r, err := s.filter.read(ctx, query{Seq: e.seq})
	if err != nil {
		q.release(e.seq)
		return err
	}
	gone := r == nil || r.At.UnixMilli() != e.at // erased, displaced, or lost in a restore
	if gone {
		r = &record{seq: e.seq, summary: summary{At: time.UnixMilli(e.at)}}
	}
	d := &delivery{record: r, arrived: time.Now(), size: len(r.data), bodiless: true}
	d.data, d.deferral = nil, e.Deferral
	ended := outcome{delivery: d, skip: SkipSuperseded}
	if !gone {
		ended.skip = s.filter.onArrival(r)
	}
	if ended.skip == "" {
		s.add(d)
		return nil
	}
	s.tally.settle([]outcome{ended})
	q.log.add(ended)
	q.release(e.seq)
	return nil
}
