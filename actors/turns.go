package actors

import "sync"

// turns is a partition actor's dispatcher. A mailbox run that the log reader triggers executes on the
// reader's own goroutine, which is otherwise idle; waking another would add to the event's latency. Every
// other run gets a new goroutine, because its sender also serves other partitions.
type turns struct {
	mu      sync.Mutex
	reading bool   // the reader is sending to the actor
	begun   func() // the run that was scheduled meanwhile
}

// turnMax is the number of messages after which a mailbox run yields the processor.
const turnMax = 300

// Throughput implements [actor.Dispatcher].
func (t *turns) Throughput() int { return turnMax }

// Schedule implements [actor.Dispatcher].
func (t *turns) Schedule(turn func()) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.reading {
		t.begun = turn
		return
	}
	go turn()
}

// read calls send, and then executes the mailbox run that it scheduled, if any, on the caller's goroutine.
func (t *turns) read(send func()) {
	t.mu.Lock()
	t.reading = true
	t.mu.Unlock()
	send()
	t.mu.Lock()
	turn := t.begun
	t.reading, t.begun = false, nil
	t.mu.Unlock()
	if turn != nil {
		turn()
	}
}
