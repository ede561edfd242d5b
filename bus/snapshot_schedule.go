package bus

import (
	"slices"
	"sync"
	"time"
)

// To replace a snapshot, the server reads the whole file that holds it, which takes a processor for several
// milliseconds. Returning customers are spread over all files, so their saves would occupy every processor at once.
// Saves that replace an old snapshot therefore take turns. Those whose predecessors lie close together share a turn
// and its file, so a longer queue costs less per save.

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
	turnsMax int // while few saves wait

	mu      sync.Mutex
	ends    [shardsMax]uint64 // the last acknowledged sequence of each shard; 0 if unknown
	files   []snapshotFile    // that have waiting saves, the longest waiting first
	saves   map[snapshotFile][]scheduledSave
	waiting int
	turns   int // in progress
}

func newSaveScheduler(processors int) *saveScheduler {
	return &saveScheduler{turnsMax: max(1, processors/2), saves: make(map[snapshotFile][]scheduledSave)}
}

// snapshotFile approximates one of the server's files.
type snapshotFile struct {
	shard int
	span  uint64
}

// scheduledSave sends a save, and calls ended with its new sequence, or 0 if it was not stored.
type scheduledSave func(ended func(seq uint64))

// schedule starts a save now or in its turn. It replaces the given sequence, or nothing if that is 0.
func (s *saveScheduler) schedule(shard int, replaces uint64, save scheduledSave) {
	s.mu.Lock()
	if end := s.ends[shard]; replaces == 0 || end > 0 && replaces+recentSpan > end {
		s.mu.Unlock()
		save(func(seq uint64) { s.acknowledge(shard, seq) })
		return
	}
	file := snapshotFile{shard, replaces / fileSpan}
	if s.saves[file] == nil {
		s.files = append(s.files, file)
	}
	s.saves[file], s.waiting = append(s.saves[file], save), s.waiting+1
	if s.turns < s.turnsAllowed() {
		s.turns++
		go s.takeTurns()
	}
	s.mu.Unlock()
}

func (s *saveScheduler) turnsAllowed() int { return s.turnsMax + s.waiting/savesPerTurn }

func (s *saveScheduler) acknowledge(shard int, seq uint64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if seq > 0 {
		s.ends[shard] = seq
	}
}

// takeTurns sends the saves of one file after another, while it is needed.
func (s *saveScheduler) takeTurns() {
	for shard, saves := s.next(); saves != nil; shard, saves = s.next() {
		answered := make(chan struct{}, len(saves))
		for _, save := range saves {
			save(func(seq uint64) {
				s.acknowledge(shard, seq)
				answered <- struct{}{}
			})
		}
		for left, timeout := len(saves), time.After(turnMax); left > 0; left-- {
			select {
			case <-answered:
			case <-timeout:
				left = 0
			}
		}
	}
}

// next takes the saves of the next turn. If it returns none, the caller takes no more turns.
func (s *saveScheduler) next() (shard int, saves []scheduledSave) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if len(s.files) == 0 || s.turns > s.turnsAllowed() {
		s.turns--
		return 0, nil
	}
	file := s.files[0]
	s.files, saves = slices.Delete(s.files, 0, 1), s.saves[file]
	delete(s.saves, file)
	s.waiting -= len(saves)
	return file.shard, saves
}
