package bus

import (
	"sync/atomic"
	"time"
)

// To replace a snapshot, the server reads the whole file that holds it. Returning customers are spread over all
// files, so their saves would occupy every processor at once. Saves that replace an old snapshot therefore take turns.

const (
	// recentSpan is how far behind the end of its shard a snapshot counts as being in the file that is written.
	recentSpan = 1024
	// fileSpan is the range of sequences that share a turn: about a file of small snapshots.
	fileSpan = 4096
	// turnMax ends a turn whose saves are unanswered, so that a shard without a leader only slows the others.
	turnMax = 50 * time.Millisecond
	// savesPerTurn is the number of waiting saves that allow one more concurrent turn.
	savesPerTurn = 256
)

// saveScheduler orders the saves of a node. It is safe for concurrent use.
type saveScheduler struct {
	turns fileTurns
	ends  [shardsMax]atomic.Uint64 // the last acknowledged sequence of each shard; 0 if unknown
}

func newSaveScheduler(processors int) *saveScheduler {
	allowed := func(waiting int) int { return max(1, processors/2) + waiting/savesPerTurn }
	return &saveScheduler{turns: fileTurns{allowed: allowed, turnMax: turnMax}}
}

// scheduledSave sends a save, and calls ended with its new sequence, or 0 if it was not stored.
type scheduledSave func(ended func(seq uint64))

// schedule starts a save now or in its turn. It replaces the given sequence, or nothing if that is 0.
func (s *saveScheduler) schedule(shard int, replaces uint64, save scheduledSave) {
	end := s.ends[shard].Load()
	recent := end > 0 && replaces+recentSpan > end
	if replaces == 0 || recent {
		save(func(seq uint64) { s.acknowledge(shard, seq) })
		return
	}
	s.turns.add(streamFile{stream: shard, span: replaces / fileSpan}, func(answered func()) {
		save(func(seq uint64) {
			s.acknowledge(shard, seq)
			answered()
		})
	})
}

func (s *saveScheduler) acknowledge(shard int, seq uint64) {
	if seq > 0 {
		s.ends[shard].Store(seq)
	}
}
