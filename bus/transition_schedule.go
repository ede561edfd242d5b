package bus

import (
	"slices"
	"sync"
	"time"

	"github.com/usher-audiences/usher/actors/partition"
	"github.com/usher-audiences/usher/bus/internal/jsclient"
	"github.com/usher-audiences/usher/rules/membership"
)

// For a compare-and-set, the server needs the index of the file that holds the record's last message. It keeps an
// index for two minutes after its last use. Building one takes tens of milliseconds, in which TRANSITIONS stores
// nothing. So requests for such records take turns, and other transitions seldom wait for two files (rule 44).

const (
	// indexSpan is the range of sequences that count as one file. A file of small transitions has several.
	indexSpan = 2048
	// A range may lie in two files, so its first use does not prove that all of it is indexed. Until it has been used
	// usesMin times, its deferrable requests share turns with those of other such ranges, sharedTurnMax at a time.
	usesMin, sharedTurnMax = 8, 16
	// tailSpan is how far from the end of the stream a live request needs no turn: about the file that is written.
	tailSpan = 4 * indexSpan
	// indexKept is how long an index counts as loaded.
	indexKept = 90 * time.Second
	// spansMax is the number of ranges whose use is remembered.
	spansMax = 1 << 14
	// indexPauseMax bounds the pause after a slow turn, in which the server has no file to read for this node.
	indexPauseMax = 25 * time.Millisecond
	// turnFilesMax bounds the files of one turn. All of them may lack their index, although the last turn was fast.
	turnFilesMax = 8
	// A turn is fast within one and a half round trips plus fastMargin, which is less than an index takes to build.
	fastMargin = 10 * time.Millisecond
	// roundTripKept is how long the shortest round trip counts as the usual one.
	roundTripKept = 10 * time.Second
	// One in oldestEvery files is the longest waiting, whatever its priority, because it holds back a checkpoint.
	oldestEvery = 16
)

var _ partition.DeferringBus = (*Bus)(nil)

// recordScheduler orders a node's requests for membership records. Those of one user keep the order in which the
// partition made them, also across audiences. It is safe for concurrent use.
type recordScheduler struct {
	indexes indexTracker

	mu      sync.Mutex // guards the rest, and is held while a request that has waited is sent
	waiting map[membership.UserKey]*waitingUser
	queue   fileQueue
	running bool // takeTurns has a goroutine
}

// recordRequest is a request that may have to wait.
type recordRequest struct {
	turn partition.Turn
	seq  uint64 // of the record's last message
	read bool
	send turnRequest
}

// waitingUser holds a user's unsent requests. The first waits for its file.
type waitingUser struct {
	key      membership.UserKey
	turn     partition.Turn // the earliest that any of the requests has had
	requests []recordRequest
	file     *waitingFile
}

func newRecordScheduler() *recordScheduler {
	return &recordScheduler{
		indexes: indexTracker{spans: make(map[uint64]spanUse)},
		waiting: make(map[membership.UserKey]*waitingUser),
		queue:   fileQueue{byID: make(map[streamFile]*waitingFile)},
	}
}

// delays reports whether a compare-and-set on a sequence may have to wait. The others need not be submitted.
func (s *recordScheduler) delays(key membership.UserKey, turn partition.Turn, seq uint64) bool {
	if turn == partition.LastTurn {
		return true
	}
	if turn != partition.NoTurn && s.indexes.isOld(seq) {
		return true
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.waiting[key] != nil
}

// submit sends a request after the key's earlier ones, and in its turn if it needs one.
func (s *recordScheduler) submit(key membership.UserKey, r recordRequest) {
	s.mu.Lock()
	defer s.mu.Unlock()
	u := s.waiting[key]
	if u == nil {
		u = &waitingUser{key: key, turn: r.turn, requests: []recordRequest{r}}
		s.waiting[key] = u
		s.advance(u)
		return
	}
	u.requests = append(u.requests, r)
	if r.turn != partition.NoTurn { // a new record stays behind, and hurries nothing
		s.moveUp(u, r.turn)
	}
}

// expedite moves a key's waiting requests up to a turn.
func (s *recordScheduler) expedite(key membership.UserKey, turn partition.Turn) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if u := s.waiting[key]; u != nil {
		s.moveUp(u, turn)
	}
}

// moveUp gives a user an earlier turn. The caller holds mu.
func (s *recordScheduler) moveUp(u *waitingUser, turn partition.Turn) {
	if turn < u.turn {
		s.queue.remove(u)
		u.turn = turn
		s.advance(u)
	}
}

// advance sends a user's requests up to the first that needs a turn. The caller holds mu.
func (s *recordScheduler) advance(u *waitingUser) {
	for len(u.requests) > 0 {
		if file, needed := s.neededFile(u); needed {
			s.queue.add(file, u)
			if !s.running {
				s.running = true
				go s.takeTurns()
			}
			return
		}
		u.sendFirst(func() {})
	}
	delete(s.waiting, u.key)
}

func (u *waitingUser) sendFirst(answered func()) {
	u.requests[0].send(answered)
	u.requests = u.requests[1:]
}

// neededFile returns the file for whose turn a user's first request must wait, if any.
func (s *recordScheduler) neededFile(u *waitingUser) (file streamFile, needed bool) {
	switch r := &u.requests[0]; {
	case r.turn == partition.NoTurn || u.turn == partition.NoTurn:
		return streamFile{}, false
	case u.turn != partition.LastTurn:
		return fileOf(r.seq), s.indexes.isOld(r.seq)
	case r.read: // the server reads the file even if it has its index
		return fileOf(r.seq), true
	default:
		return s.indexes.turnFor(r.seq)
	}
}

// takeTurns serves the waiting files. A fast turn suggests that the server has their indexes, so the next one takes
// twice as many files. After a slow one, it takes one again.
func (s *recordScheduler) takeTurns() {
	for files := 1; ; {
		began := time.Now()
		answers := s.sendTurn(files)
		if len(answers) == 0 {
			return
		}
		awaitAnswers(answers, jsclient.TimeoutMin)
		took := time.Since(began)
		if s.indexes.isFast(took) {
			files = min(2*files, turnFilesMax)
			continue
		}
		files = 1
		<-time.After(min(took/4, indexPauseMax))
	}
}

// sendTurn sends the requests of the next files, and returns a channel for each response. If it returns none, the
// caller takes no more turns.
func (s *recordScheduler) sendTurn(files int) (answers []chan struct{}) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, file := range s.queue.take(files) {
		for _, u := range file.users {
			for range u.inFirstFile() {
				answer := make(chan struct{}, 1)
				answers = append(answers, answer)
				u.sendFirst(func() { answer <- struct{}{} })
			}
			s.advance(u)
		}
	}
	s.running = len(answers) > 0
	return answers
}

// inFirstFile counts the user's leading requests that need no other file than the first one does.
func (u *waitingUser) inFirstFile() int {
	first := fileOf(u.requests[0].seq)
	needsOther := func(r recordRequest) bool { return r.turn != partition.NoTurn && fileOf(r.seq) != first }
	if i := slices.IndexFunc(u.requests, needsOther); i >= 0 {
		return i
	}
	return len(u.requests)
}

func awaitAnswers(answers []chan struct{}, limit time.Duration) {
	timeout := time.After(limit)
	for _, answer := range answers {
		select {
		case <-answer:
		case <-timeout:
			return
		}
	}
}

// Expedite moves the key's waiting requests up to a turn, or sends them.
func (b *Bus) Expedite(e partition.Expedite) { b.records.expedite(e.Key, e.Turn) }

// schedulePublish lets a publish wait for its user's earlier requests, and for its file's turn.
func (b *Bus) schedulePublish(p partition.Publish, done func(partition.Published)) {
	send := unlessStopped(b, b.publish, p, done)
	b.records.submit(p.Register.Key, recordRequest{turn: p.Turn, seq: p.Expected, send: send})
}

// scheduleRead is schedulePublish for a read.
func (b *Bus) scheduleRead(r partition.ReadRegister, done func(partition.RegisterRead)) {
	send := unlessStopped(b, b.readRegister, r, done)
	b.records.submit(r.Register.Key, recordRequest{turn: r.Turn, seq: r.Known, read: true, send: send})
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
