package actors

import (
	"sync"

	"github.com/usher-audiences/usher/actors/partition"
)

// inbox is the bounded queue between the log reader and the partition actor. The actor is notified once and
// then takes the whole queue. The actor's mailbox is unbounded, and would cost an allocation and a dispatch
// per message.
type inbox struct {
	most int // capacity, in messages

	mu      sync.Mutex
	room    sync.Cond // signalled when there is room, or the inbox is closed
	waiting []arrival
	spare   []arrival // the previous batch, whose memory is reused
	told    bool      // the actor has been notified of the queued messages
	closed  bool
	scans   int // batches of snapshot scans in the actor's mailbox
}

// arrival is a log message or another input from the log reader.
type arrival struct {
	message partition.Message
	other   partition.Input // nil for a message
}

func newInbox(most int) *inbox {
	b := &inbox{most: most}
	b.room.L = &b.mu
	return b
}

// put blocks until there is room, and reports whether the caller must notify the actor.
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

// take returns all queued arrivals. The slice is valid until the next call, and the caller must clear it
// before then, to release the payloads.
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

// ended reports whether the inbox is closed.
func (b *inbox) ended() bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.closed
}

// close unblocks all senders. It is idempotent.
func (b *inbox) close() {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.closed = true
	b.room.Broadcast()
}
