package bus

import (
	"sync"
	"time"

	"github.com/usher-audiences/usher/actors/partition"
	"github.com/usher-audiences/usher/rules/membership"
)

// For a compare-and-set, the server needs the index of the file that holds the record's last message. It keeps an
// index for two minutes after its last use. Building one takes tens of milliseconds, in which TRANSITIONS stores
// nothing. So deferrable requests for such records take turns, and a live transition seldom waits for two files.

const (
	// indexSpan is the range of sequences that count as one file. A file of small transitions has several.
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

// recordScheduler orders a node's requests for membership records. Those of one user keep the order in which the
// partition made them, also across audiences. It is safe for concurrent use.
type recordScheduler struct {
	turns   fileTurns
	indexes indexTracker

	mu      sync.Mutex                              // also held while a request that has waited is sent
	waiting map[membership.UserKey][]*recordRequest // the first of each key waits for its turn
}

// recordRequest is a request that may have to wait.
type recordRequest struct {
	turn func() (turn streamFile, needed bool)
	send turnRequest
}

func newRecordScheduler() *recordScheduler {
	return &recordScheduler{
		turns:   fileTurns{allowed: func(int) int { return 1 }, turnMax: timeoutMin, pauseMax: indexPauseMax},
		indexes: indexTracker{spans: make(map[uint64]spanUse)},
		waiting: make(map[membership.UserKey][]*recordRequest),
	}
}

// holds reports whether a request of the key is waiting.
func (s *recordScheduler) holds(key membership.UserKey) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return len(s.waiting[key]) > 0
}

// submit sends a request after the key's earlier ones, and in its turn if it needs one.
func (s *recordScheduler) submit(key membership.UserKey, r *recordRequest) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.waiting[key] = append(s.waiting[key], r)
	if len(s.waiting[key]) == 1 {
		s.advance(key)
	}
}

// advance sends a key's requests up to the first that needs a turn. The caller holds mu.
func (s *recordScheduler) advance(key membership.UserKey) {
	for i, r := range s.waiting[key] {
		if turn, needed := r.turn(); needed {
			s.waiting[key] = s.waiting[key][i:]
			s.turns.add(turn, func(answered func()) { s.onTurn(key, r, answered) })
			return
		}
		r.send(func() {})
	}
	delete(s.waiting, key)
}

// onTurn sends a request whose turn has come, unless it was expedited.
func (s *recordScheduler) onTurn(key membership.UserKey, r *recordRequest, answered func()) {
	s.mu.Lock()
	defer s.mu.Unlock()
	waiting := s.waiting[key]
	if len(waiting) == 0 || waiting[0] != r {
		answered()
		return
	}
	r.send(answered)
	s.waiting[key] = waiting[1:]
	s.advance(key)
}

// expedite sends a key's waiting requests.
func (s *recordScheduler) expedite(key membership.UserKey) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, r := range s.waiting[key] {
		r.send(func() {})
	}
	delete(s.waiting, key)
}

// Expedite sends the key's deferred requests without waiting for their turns.
func (b *Bus) Expedite(e partition.Expedite) { b.records.expedite(e.Key) }

// schedulePublish lets a publish wait for its user's earlier requests and, if it is deferrable, for its file's turn.
func (b *Bus) schedulePublish(p partition.Publish, done func(partition.Published)) {
	turn := func() (streamFile, bool) {
		if !p.Deferrable {
			return streamFile{}, false
		}
		return b.records.indexes.turnFor(p.Expected)
	}
	b.records.submit(p.Register.Key, &recordRequest{turn: turn, send: unlessStopped(b, b.publish, p, done)})
}

// scheduleRead lets a read wait for its file's turn. The server reads the file even if it has its index.
func (b *Bus) scheduleRead(r partition.ReadRegister, done func(partition.RegisterRead)) {
	turn := func() (streamFile, bool) { return fileOf(r.Known), true }
	b.records.submit(r.Register.Key, &recordRequest{turn: turn, send: unlessStopped(b, b.readRegister, r, done)})
}

// unlessStopped returns a function that sends a request, unless the bus has stopped by then.
func unlessStopped[Request, Response any](b *Bus, send func(Request, func(Response)), request Request, done func(Response)) turnRequest {
	return func(answered func()) {
		if b.ctx.Err() != nil {
			answered()
			return
		}
		send(request, func(response Response) {
			answered()
			done(response)
		})
	}
}

// indexTracker estimates which files of TRANSITIONS the server has indexed. It is safe for concurrent use.
type indexTracker struct {
	mu     sync.Mutex
	spans  map[uint64]spanUse // by a range's number modulo spansMax
	shared uint64             // requests that were given a shared turn
}

// spanUse counts the uses of a range since its index was last presumed dropped.
type spanUse struct {
	span uint64
	uses int
	last time.Time
}

// noteUsed records that the server has just used the indexes that hold some sequences. 0 is no sequence.
func (x *indexTracker) noteUsed(sequences ...uint64) {
	now := time.Now()
	x.mu.Lock()
	defer x.mu.Unlock()
	for _, seq := range sequences {
		if span := seq / indexSpan; seq > 0 {
			x.spans[span%spansMax] = spanUse{span: span, uses: x.uses(span, now) + 1, last: now}
		}
	}
}

// uses returns how often a range has been used lately. The caller holds mu.
func (x *indexTracker) uses(span uint64, now time.Time) int {
	use := x.spans[span%spansMax]
	if use.span != span || now.Sub(use.last) >= indexKept {
		return 0
	}
	return use.uses
}

// turnFor returns the turn of a compare-and-set on a sequence, and reports whether it needs one.
func (x *indexTracker) turnFor(seq uint64) (turn streamFile, needed bool) {
	x.mu.Lock()
	defer x.mu.Unlock()
	switch uses := x.uses(seq/indexSpan, time.Now()); {
	case uses == 0:
		return fileOf(seq), true
	case uses < usesMin:
		x.shared++
		return streamFile{stream: -1, span: x.shared / sharedTurnMax}, true
	}
	return streamFile{}, false
}

// fileOf returns the file that holds a sequence.
func fileOf(seq uint64) streamFile { return streamFile{span: seq / indexSpan} }
