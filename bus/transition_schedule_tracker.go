package bus

import (
	"sync"
	"time"
)

// indexTracker estimates which files of TRANSITIONS the server has indexed. It is safe for concurrent use.
type indexTracker struct {
	mu     sync.Mutex
	spans  map[uint64]spanUse // by a range's number modulo spansMax
	shared uint64             // requests that were given a shared turn
	end    uint64             // the last acknowledged sequence; 0 if unknown

	// The usual round trip is the shortest recent one. A mean would include the waits for indexes.
	roundTrip   time.Duration
	roundTripAt time.Time
}

// spanUse counts the uses of a range since its index was last presumed dropped.
type spanUse struct {
	span uint64
	uses int
	last time.Time
}

// noteStored records the acknowledgement of a compare-and-set, which was sent at an instant.
func (x *indexTracker) noteStored(expected, seq uint64, sent time.Time) {
	now := time.Now()
	x.mu.Lock()
	defer x.mu.Unlock()
	x.use(expected, now)
	x.use(seq, now)
	x.end = seq
	if took := now.Sub(sent); took <= x.roundTrip || now.Sub(x.roundTripAt) >= roundTripKept {
		x.roundTrip, x.roundTripAt = took, now
	}
}

// noteUsed records that the server has just used the indexes that hold some sequences.
func (x *indexTracker) noteUsed(sequences ...uint64) {
	now := time.Now()
	x.mu.Lock()
	defer x.mu.Unlock()
	for _, seq := range sequences {
		x.use(seq, now)
	}
}

// use counts a use of a sequence's range. 0 is no sequence. The caller holds mu.
func (x *indexTracker) use(seq uint64, now time.Time) {
	if span := seq / indexSpan; seq > 0 {
		x.spans[span%spansMax] = spanUse{span: span, uses: x.uses(span, now) + 1, last: now}
	}
}

// isFast reports whether a response came too soon for the server to have built an index.
func (x *indexTracker) isFast(took time.Duration) bool {
	x.mu.Lock()
	defer x.mu.Unlock()
	return took <= x.roundTrip*3/2+fastMargin
}

// isOld reports whether a live request for a sequence needs a turn.
func (x *indexTracker) isOld(seq uint64) bool {
	x.mu.Lock()
	defer x.mu.Unlock()
	inTail := seq <= x.end && x.end-seq < tailSpan
	return !inTail && x.uses(seq/indexSpan, time.Now()) == 0
}

// uses returns how often a range has been used lately. The caller holds mu.
func (x *indexTracker) uses(span uint64, now time.Time) int {
	use := x.spans[span%spansMax]
	if use.span != span || now.Sub(use.last) >= indexKept {
		return 0
	}
	return use.uses
}

// turnFor returns the turn of a deferrable compare-and-set on a sequence, and reports whether it needs one.
func (x *indexTracker) turnFor(seq uint64) (turn streamFile, needed bool) {
	x.mu.Lock()
	defer x.mu.Unlock()
	switch uses := x.uses(seq/indexSpan, time.Now()); {
	case uses == 0:
		return fileOf(seq), true
	case uses < usesMin:
		x.shared++
		return streamFile{stream: sharedTurns, span: x.shared / sharedTurnMax}, true
	}
	return streamFile{}, false
}

// sharedTurns is the stream of the files that stand for shared turns.
const sharedTurns = -1

// fileOf returns the file that holds a sequence.
func fileOf(seq uint64) streamFile { return streamFile{span: seq / indexSpan} }
