package bus

import (
	"slices"
	"sync"
	"time"
)

// To replace or check an old message, the server reads the whole file that holds it, which takes a processor for
// milliseconds. Such requests therefore take turns. Those whose messages lie close together share a turn and its
// file, so a longer queue costs less per request.

// streamFile approximates one of the server's files by a range of sequences.
type streamFile struct {
	stream int
	span   uint64
}

// turnRequest sends a request, and calls answered once it has the response.
type turnRequest func(answered func())

// fileTurns sends requests one file after another. It is safe for concurrent use.
type fileTurns struct {
	// allowed returns the number of concurrent turns, given that of the waiting requests.
	allowed func(waiting int) int
	// turnMax ends a turn whose requests are unanswered.
	turnMax time.Duration

	mu       sync.Mutex
	files    []streamFile // that have waiting requests, the longest waiting first
	requests map[streamFile][]turnRequest
	waiting  int
	turns    int // in progress
}

// add queues a request for its file's next turn.
func (t *fileTurns) add(file streamFile, request turnRequest) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.requests == nil {
		t.requests = make(map[streamFile][]turnRequest)
	}
	if t.requests[file] == nil {
		t.files = append(t.files, file)
	}
	t.requests[file] = append(t.requests[file], request)
	t.waiting++
	if t.turns < t.allowed(t.waiting) {
		t.turns++
		go t.takeTurns()
	}
}

// takeTurns sends the requests of one file after another, while it is needed.
func (t *fileTurns) takeTurns() {
	for requests := t.next(); requests != nil; requests = t.next() {
		t.send(requests)
	}
}

// send sends a turn's requests, and waits for their responses.
func (t *fileTurns) send(requests []turnRequest) {
	answered := make(chan struct{}, len(requests))
	for _, request := range requests {
		request(func() { answered <- struct{}{} })
	}
	timeout := time.After(t.turnMax)
	for range requests {
		select {
		case <-answered:
		case <-timeout:
			return
		}
	}
}

// next takes the requests of the next turn. If it returns none, the caller takes no more turns.
func (t *fileTurns) next() []turnRequest {
	t.mu.Lock()
	defer t.mu.Unlock()
	if len(t.files) == 0 || t.turns > t.allowed(t.waiting) {
		t.turns--
		return nil
	}
	file := t.files[0]
	t.files = slices.Delete(t.files, 0, 1)
	requests := t.requests[file]
	delete(t.requests, file)
	t.waiting -= len(requests)
	return requests
}
