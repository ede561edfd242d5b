package actors

import (
	"sync"

	"github.com/usher-audiences/usher/actors/partition"
)

// inbox is what a log's reader has brought and the partition's actor has not yet taken.
// The actor is told once and takes all that is there by then: in its mailbox, which also
// has no bound of its own, each message would cost an allocation and a turn.
type inbox struct {
	most int // messages that wait at most

	mu      sync.Mutex
	room    sync.Cond // what waits was taken, or nothing is wanted any more
	waiting []arrival
	spare   []arrival // memory of those that were taken before
	told    bool      // the actor, that something waits
	closed  bool
	scans   int // batches of snapshot scans in the actor's mailbox
}

// arrival is a message of the log, or what else its reader tells in between.
type arrival struct {
	message partition.Message
	other   partition.Input // nil for a message
}

func newInbox(most int) *inbox {
	b := &inbox{most: most}
	b.room.L = &b.mu
	return b
}

// put waits for room, and reports whether the actor is to be told.
func (b *inbox) put(in partition.Input) (tell bool) {
	next := arrival{other: in}
	if m, ok := in.(*partition.Message); ok {
		next = arrival{message: *m}
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	for len(b.waiting) >= b.most && !b.closed {
		b.room.Wait()
	}
	if b.closed {
		return false
	}
	b.waiting = append(b.waiting, next)
	tell, b.told = !b.told, true
	return tell
}

// take returns all that waits. It is valid until the next take, and to be cleared before:
// payloads are large.
func (b *inbox) take() []arrival {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.waiting, b.spare, b.told = b.spare[:0], b.waiting, false
	b.room.Broadcast()
	return b.spare
}

// scanSent counts a batch that is about to be sent to the actor. With wait, it first blocks
// while scanBatchesMax are in the mailbox.
func (b *inbox) scanSent(wait bool) {
	b.mu.Lock()
	defer b.mu.Unlock()
	for wait && b.scans >= scanBatchesMax && !b.closed {
		b.room.Wait()
	}
	b.scans++
}

// scanTaken counts a batch that has left the mailbox.
func (b *inbox) scanTaken() {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.scans--
	b.room.Broadcast()
}

// ended reports whether nothing is wanted any more.
func (b *inbox) ended() bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.closed
}

// close lets go whoever waits. It may be called more than once.
func (b *inbox) close() {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.closed = true
	b.room.Broadcast()
}
