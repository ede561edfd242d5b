package actors

import (
	"slices"
	"sync"
	"sync/atomic"

	"github.com/asynkron/protoactor-go/actor"

	"github.com/usher-audiences/usher/actors/partition"
)

// inbox is the bounded queue between the log reader and the partition actor. The actor is notified once and
// then takes the whole queue. The actor's mailbox is unbounded, and would cost an allocation and a dispatch
// per message.
type inbox struct {
	capacity int // capacity, in messages

	mu       sync.Mutex
	room     sync.Cond // signalled when there is room, or the inbox is closed
	queue    []inboxItem
	spare    []inboxItem // the previous batch, whose memory is reused
	notified bool        // the actor has been notified of the queued messages
	closed   bool
	scans    int // batches of snapshot scans in the actor's mailbox
}

// inboxItem is a log message or another input from the log reader.
type inboxItem struct {
	message partition.Message
	other   partition.Input // nil for a message
}

func newInbox(capacity int) *inbox {
	b := &inbox{capacity: capacity}
	b.room.L = &b.mu
	return b
}

// put blocks until there is room, and reports whether the caller must notify the actor.
func (b *inbox) put(in partition.Input) (notify bool) {
	next := inboxItem{other: in}
	if m, ok := in.(*partition.Message); ok {
		next = inboxItem{message: *m}
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	for len(b.queue) >= b.capacity && !b.closed {
		b.room.Wait()
	}
	if b.closed {
		return false
	}
	b.queue = append(b.queue, next)
	notify, b.notified = !b.notified, true
	return notify
}

// take returns all queued arrivals. The slice is valid until the next call, and the caller must clear it
// before then, to release the payloads.
func (b *inbox) take() []inboxItem {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.queue, b.spare = b.spare[:0], b.queue
	b.notified = false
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

// scanTaken makes room for the next batch.
func (b *inbox) scanTaken() {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.scans--
	b.room.Broadcast()
}

// isClosed reports whether the inbox is closed.
func (b *inbox) isClosed() bool {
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

// readInbox feeds the inbox to the machine. Messages that were already requested when the machine paused are
// deferred, because they take less memory than their users would.
func (a *partitionActor) readInbox(ctx actor.Context) {
	if a.stopped {
		return
	}
	arrived := a.inbox.take()
	defer clear(arrived)
	if len(a.deferred) == 0 {
		a.deferred = slices.Clone(a.takeUntilPaused(ctx, arrived))
	} else {
		a.deferred = a.takeUntilPaused(ctx, append(a.deferred, arrived...))
		a.resumeReader()
	}
	a.publishStatus()
}

// takeUntilPaused returns the arrivals that the machine has no capacity for, or nil.
func (a *partitionActor) takeUntilPaused(ctx actor.Context, arrived []inboxItem) []inboxItem {
	for i := 0; i < len(arrived) && !a.stopped; i++ {
		switch {
		case a.paused:
			return arrived[i:]
		case arrived[i].other != nil:
			a.feed(ctx, arrived[i].other)
		default:
			a.rememberTrace(&arrived[i].message)
			a.advance(ctx, &arrived[i].message)
		}
	}
	return nil
}

// resumeReader continues with the deferred messages, and with the log once there are none.
func (a *partitionActor) resumeReader() {
	switch {
	case a.paused || a.stopped:
	case len(a.deferred) > 0:
		a.root.Send(a.self, logDue{})
	default:
		a.reader.Resume()
	}
}

// scanBatchesMax is how many batches of snapshot scans may wait in a partition actor's mailbox.
const scanBatchesMax = 2

// deferredScanner is a bus that can put off a scan's work until start is closed.
type deferredScanner interface {
	ScanSnapshotsAfter(start <-chan struct{}, p int, s partition.ScanSnapshots, each func(partition.SnapshotsScanned))
}

// scanThrottled starts a scan that follows the node's takeovers, and proceeds no faster than the actor takes its batches.
func (a *partitionActor) scanThrottled(e partition.ScanSnapshots) {
	var started atomic.Bool // a bus that answers within the call may be on the actor's goroutine
	each := func(in partition.SnapshotsScanned) {
		a.inbox.scanSent(started.Load())
		a.post(in)
	}
	if b, ok := a.node.config.Bus.(deferredScanner); ok {
		start := make(chan struct{})
		a.node.pacer.afterHold(func() { close(start) })
		b.ScanSnapshotsAfter(start, a.number, e, each)
	} else {
		a.node.config.Bus.ScanSnapshots(a.number, e, each)
	}
	started.Store(true)
}

// dispatcher is that of a partition actor or the supervisor. A mailbox run that the log reader triggers executes on the
// reader's own goroutine, which is otherwise idle; waking another would add to the event's latency. Every
// other run goes to a worker, because its sender also serves other partitions. A worker stays for the next run,
// since a new goroutine would have to grow its stack each time.
type dispatcher struct {
	runs   chan func() // to a waiting worker
	closed chan struct{}
	close  func() // ends the workers after their runs; it is idempotent

	mu        sync.Mutex
	reading   bool   // the reader is sending to the actor
	scheduled func() // the run that was scheduled meanwhile
}

func newDispatcher() *dispatcher {
	closed := make(chan struct{})
	return &dispatcher{runs: make(chan func()), closed: closed, close: sync.OnceFunc(func() { close(closed) })}
}

// throughput is the number of messages after which a mailbox run yields the processor.
const throughput = 300

// Throughput implements [actor.Dispatcher].
func (d *dispatcher) Throughput() int { return throughput }

// Schedule implements [actor.Dispatcher].
func (d *dispatcher) Schedule(run func()) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.reading {
		d.scheduled = run
		return
	}
	select {
	case d.runs <- run:
	default:
		go d.work(run)
	}
}

// work executes a run, and then further ones until the dispatcher is closed.
func (d *dispatcher) work(run func()) {
	for {
		run()
		select {
		case run = <-d.runs:
		case <-d.closed:
			return
		}
	}
}

// runInline calls send, and then executes the mailbox run that it scheduled, if any, on the caller's goroutine.
func (d *dispatcher) runInline(send func()) {
	d.mu.Lock()
	d.reading = true
	d.mu.Unlock()
	send()
	d.mu.Lock()
	run := d.scheduled
	d.reading, d.scheduled = false, nil
	d.mu.Unlock()
	if run != nil {
		run()
	}
}
