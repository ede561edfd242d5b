package bus

import (
	"slices"
	"sync"
	"time"

	"github.com/usher-audiences/usher/actors/partition"
	"github.com/usher-audiences/usher/rules/membership"
)

// For a compare-and-set, the server needs the index of the file that holds the record's last message. It keeps an
// index for two minutes after its last use. Building one takes tens of milliseconds, in which TRANSITIONS stores
// nothing. So deferrable requests for such records take turns, and a live transition waits for one file at most.

const (
	// indexSpan is the range of sequences that count as one file. A file has about 7,000 small transitions.
	indexSpan = 2048
	// A range may lie in two files, so its first use does not prove that all of it is indexed. Until it has been used
	// usesMin times, its requests share turns with those of other such ranges, sharedTurnMax at a time.
	usesMin, sharedTurnMax = 8, 16
	// indexKept is how long an index counts as loaded.
	indexKept = 90 * time.Second
	// spansMax is the number of ranges whose use is remembered.
	spansMax = 1 << 14
	// indexPauseMax bounds the pause after a turn, in which the server has no file to read for this node.
	indexPauseMax = 25 * time.Millisecond
)

var _ partition.DeferringBus = (*Bus)(nil)

// recordScheduler orders a node's deferrable requests for membership records. It is safe for concurrent use.
type recordScheduler struct {
	turns fileTurns

	mu      sync.Mutex
	spans   map[uint64]spanUse // by a range's number modulo spansMax
	shared  uint64             // requests that were given a shared turn
	waiting map[membership.UserKey][]*deferredRequest
}

// spanUse counts the uses of a range since its index was last presumed dropped.
type spanUse struct {
	span uint64
	uses int
	last time.Time
}

// deferredRequest waits for its turn, unless it is expedited first.
type deferredRequest struct{ send turnRequest }

func newRecordScheduler() *recordScheduler {
	return &recordScheduler{
		turns:   fileTurns{allowed: func(int) int { return 1 }, turnMax: timeoutMin, pauseMax: indexPauseMax},
		spans:   make(map[uint64]spanUse),
		waiting: make(map[membership.UserKey][]*deferredRequest),
	}
}

// noteUsed records that the server has just used the indexes that hold some sequences. 0 is no sequence.
func (s *recordScheduler) noteUsed(sequences ...uint64) {
	now := time.Now()
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, seq := range sequences {
		if span := seq / indexSpan; seq > 0 {
			s.spans[span%spansMax] = spanUse{span: span, uses: s.uses(span, now) + 1, last: now}
		}
	}
}

// uses returns how often a range has been used lately. The caller holds mu.
func (s *recordScheduler) uses(span uint64, now time.Time) int {
	use := s.spans[span%spansMax]
	if use.span != span || now.Sub(use.last) >= indexKept {
		return 0
	}
	return use.uses
}

// fileOf returns the file that holds a sequence.
func fileOf(seq uint64) streamFile { return streamFile{span: seq / indexSpan} }

// turnFor returns the turn of a compare-and-set on a sequence, and reports whether it needs one.
func (s *recordScheduler) turnFor(seq uint64) (turn streamFile, needed bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	switch uses := s.uses(seq/indexSpan, time.Now()); {
	case uses == 0:
		return fileOf(seq), true
	case uses < usesMin:
		s.shared++
		return streamFile{stream: -1, span: s.shared / sharedTurnMax}, true
	}
	return streamFile{}, false
}

// await sends a key's request in a turn.
func (s *recordScheduler) await(key membership.UserKey, turn streamFile, send turnRequest) {
	r := &deferredRequest{send: send}
	s.mu.Lock()
	s.waiting[key] = append(s.waiting[key], r)
	s.mu.Unlock()
	s.turns.add(turn, func(answered func()) {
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

// inTurn sends a request about a key's record in a turn, unless the bus has stopped by then.
func inTurn[Request, Response any](
	b *Bus, key membership.UserKey, turn streamFile, send func(Request, func(Response)), request Request, done func(Response),
) {
	b.records.await(key, turn, func(answered func()) {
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
