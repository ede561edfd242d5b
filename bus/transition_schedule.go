package bus

import (
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/usher-audiences/usher/actors/partition"
	"github.com/usher-audiences/usher/rules/membership"
)

// For a compare-and-set, the server needs the index of the file that holds the record's last message. It keeps an
// index for two minutes after its last use. Building one takes tens of milliseconds, in which TRANSITIONS stores
// nothing. So deferrable requests for such records take turns, and a live transition waits for one file at most.

const (
	// indexSpan is the range of sequences that count as one file. A file has about 9,000 small transitions. Where a
	// range lies in two files, a request may reach the second without a turn.
	indexSpan = 2048
	// indexKept is how long an index counts as loaded, in seconds.
	indexKept = 90
	// indexesMax is the number of ranges whose last use is remembered.
	indexesMax = 1 << 14
	// indexPauseMax bounds the pause after a turn, in which the server has no file to read for this node.
	indexPauseMax = 25 * time.Millisecond
)

var _ partition.DeferringBus = (*Bus)(nil)

// recordScheduler orders a node's deferrable requests for membership records. It is safe for concurrent use.
type recordScheduler struct {
	turns fileTurns
	began time.Time
	// used holds a range's number in the upper half, and the second until which its index is loaded in the lower.
	used [indexesMax]atomic.Uint64

	mu      sync.Mutex
	waiting map[membership.UserKey][]*deferredRequest
}

// deferredRequest waits for its turn, unless it is expedited first.
type deferredRequest struct{ send turnRequest }

func newRecordScheduler() *recordScheduler {
	return &recordScheduler{
		turns:   fileTurns{allowed: func(int) int { return 1 }, turnMax: timeoutMin, pauseMax: indexPauseMax},
		began:   time.Now(),
		waiting: make(map[membership.UserKey][]*deferredRequest),
	}
}

func (s *recordScheduler) seconds() uint64 { return uint64(time.Since(s.began) / time.Second) }

// noteUsed records that the server has just used the indexes that hold some sequences. 0 is no sequence.
func (s *recordScheduler) noteUsed(sequences ...uint64) {
	until := s.seconds() + indexKept
	for _, seq := range sequences {
		if span := seq / indexSpan; seq > 0 {
			s.used[span%indexesMax].Store(span<<32 | until)
		}
	}
}

// indexed reports whether the server probably has the index that holds a sequence.
func (s *recordScheduler) indexed(seq uint64) bool {
	span := seq / indexSpan
	used := s.used[span%indexesMax].Load()
	until := used & (1<<32 - 1)
	return used>>32 == span && s.seconds() < until
}

// await sends a key's request in the turn of the file that holds a sequence.
func (s *recordScheduler) await(key membership.UserKey, seq uint64, send turnRequest) {
	r := &deferredRequest{send: send}
	s.mu.Lock()
	s.waiting[key] = append(s.waiting[key], r)
	s.mu.Unlock()
	s.turns.add(streamFile{span: seq / indexSpan}, func(answered func()) {
		if s.take(key, r) {
			send(answered)
		} else {
			answered()
		}
	})
}

// take removes a request from those that wait, and reports false if it was expedited.
func (s *recordScheduler) take(key membership.UserKey, r *deferredRequest) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	waiting := s.waiting[key]
	i := slices.Index(waiting, r)
	switch {
	case i < 0:
		return false
	case len(waiting) == 1:
		delete(s.waiting, key)
	default:
		s.waiting[key] = slices.Delete(waiting, i, i+1)
	}
	return true
}

// expedite sends a key's waiting requests.
func (s *recordScheduler) expedite(key membership.UserKey) {
	s.mu.Lock()
	waiting := s.waiting[key]
	delete(s.waiting, key)
	s.mu.Unlock()
	for _, r := range waiting {
		r.send(func() {})
	}
}

// Expedite sends the key's deferred requests without waiting for their turns.
func (b *Bus) Expedite(e partition.Expedite) { b.records.expedite(e.Key) }

// inTurn sends a request about a key's record in the turn of the file that holds a sequence, unless the bus has
// stopped by then.
func inTurn[Request, Response any](
	b *Bus, key membership.UserKey, seq uint64, send func(Request, func(Response)), request Request, done func(Response),
) {
	b.records.await(key, seq, func(answered func()) {
		if b.ctx.Err() != nil {
			answered()
			return
		}
		send(request, func(response Response) {
			answered()
			done(response)
		})
	})
}
