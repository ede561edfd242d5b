package cluster

import (
	"context"
	"errors"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/usher-audiences/usher/cluster/placement"
)

// store carries out the coordinator's effects on the node and owner records. Its methods return at once, and
// post their results to the loop.
type store interface {
	heartbeat(b heartbeat)
	readSelf()
	evict(e evict)
	claim(c claim)
	readRecord(partition int)
	rewatch()
	// connected reports whether a response sent now could reach its client.
	connected() bool
	// leave deletes this node's record, unless revision is 0, and stops the store. Nothing is posted after it
	// returns.
	leave(revision uint64) error
}

// input delivers one event to the coordinator.
type input func(d *coordinator, now time.Duration)

// loop is the goroutine that owns the coordinator: it feeds it inputs and carries out its effects. It holds
// no lock while it calls the Holder.
type loop struct {
	log         *slog.Logger
	began       time.Time // with a monotonic reading
	lease       time.Duration
	store       store
	publishView func(*coordinator) // publishes the coordinator's view after every change

	coordinator   *coordinator
	holder        placement.Holder // nil until hold
	rewatchLogged time.Time

	mu    sync.Mutex
	queue []input
	wake  chan struct{} // capacity 1

	leaseEnd atomic.Int64  // the lease's end, as time since began; 0 if it has ended
	synced   chan struct{} // closed once the nodes and owners are known
	retired  chan struct{} // closed once all partitions are handed over
	fenced   chan struct{} // closed when the membership is lost or refused
	cause    error         // the reason; valid once fenced is closed
	stopped  chan struct{} // closed when run has returned
	cancel   context.CancelFunc
}

func newLoop(d *coordinator, log *slog.Logger, publishView func(*coordinator)) *loop {
	return &loop{
		log: log, began: time.Now(), lease: d.membership.lease, coordinator: d, publishView: publishView,
		wake: make(chan struct{}, 1), synced: make(chan struct{}), retired: make(chan struct{}),
		fenced: make(chan struct{}), stopped: make(chan struct{}),
	}
}

// now returns the monotonic time since the membership began.
func (l *loop) now() time.Duration { return time.Since(l.began) }

// post queues an input. It may be called from any goroutine, and does not block.
func (l *loop) post(in input) {
	l.mu.Lock()
	l.queue = append(l.queue, in)
	l.mu.Unlock()
	select {
	case l.wake <- struct{}{}:
	default:
	}
}

// join registers a node with the source and starts its loop. If it returns a loop, the caller must call
// leave, even after an error.
func join(ctx context.Context, source Source, self Peer, partitions int, log *slog.Logger, publishView func(*coordinator)) (*loop, error) {
	l := newLoop(newCoordinator(self, source.lease(), partitions), log, publishView)
	var err error
	if l.store, err = source.join(ctx, self, l); err != nil {
		return nil, err
	}
	running, cancel := context.WithCancel(context.Background())
	l.cancel = cancel
	go l.run(running)
	select {
	case <-l.synced:
		return l, nil
	case <-l.fenced:
		return l, l.cause
	case <-ctx.Done():
		return l, context.Cause(ctx)
	}
}

// hold attaches the Holder.
func (l *loop) hold(h placement.Holder) {
	l.post(func(d *coordinator, _ time.Duration) {
		l.holder = h
		d.attachHolder()
	})
}

// retire hands over all partitions.
func (l *loop) retire(ctx context.Context) error {
	if ctx.Err() != nil { // do not start handovers that cannot finish
		return context.Cause(ctx)
	}
	l.post(func(d *coordinator, now time.Duration) { d.leave(now) })
	select {
	case <-l.retired:
		return nil
	case <-l.fenced:
		return l.cause
	case <-l.stopped:
		return ErrLeft
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}

// stop ends the loop. The Holder is not called after it returns.
func (l *loop) stop() {
	l.cancel()
	<-l.stopped
	l.leaseEnd.Store(0)
}

// leave stops the loop and then deletes this node's record.
func (l *loop) leave() error {
	l.stop()
	if errors.Is(l.coordinator.membership.fenced, ErrFenced) { // the record is gone, or belongs to another node
		return l.store.leave(0)
	}
	return l.store.leave(l.coordinator.membership.revision)
}

// ticksPerLease sets the resolution of the coordinator's timeouts. A tick is also never longer than
// disconnectGrace, however long the lease.
const ticksPerLease = 20

func (l *loop) run(ctx context.Context) {
	defer close(l.stopped)
	every := time.Hour // without a lease there are no timeouts
	if l.lease > 0 {
		every = min(l.lease/ticksPerLease, disconnectGrace)
	}
	tick := time.NewTicker(every)
	defer tick.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-l.wake:
		case <-tick.C:
		}
		l.step()
	}
}

// step delivers the queued inputs and carries out the resulting effects.
func (l *loop) step() {
	l.mu.Lock()
	inputs := l.queue
	l.queue = nil
	l.mu.Unlock()
	for _, in := range inputs {
		in(l.coordinator, l.now())
	}
	wasAdmitted := l.coordinator.membership.admitted
	effects := l.coordinator.advance(l.now())
	l.publishLease()
	if len(inputs) > 0 || len(effects) > 0 {
		l.publishView(l.coordinator)
	}
	if l.coordinator.membership.admitted && !wasAdmitted {
		close(l.synced) // Join may return now that the view is published
	}
	for _, e := range effects {
		e.carryOut(l)
	}
}

// publishLease makes the lease's end visible to other goroutines.
func (l *loop) publishLease() {
	r := &l.coordinator.membership
	switch {
	case r.fenced != nil:
		l.leaseEnd.Store(0)
	case l.lease == 0:
		l.leaseEnd.Store(1<<63 - 1)
	default:
		l.leaseEnd.Store(int64(r.leaseEnd))
	}
}

func (l *loop) leased() bool {
	return int64(l.now()) < l.leaseEnd.Load() && l.store.connected()
}

// claimed logs and posts a successful claim. A change that involves no other node, as at each start of a
// single-node cluster, is logged at debug level: the Holder's own messages are enough.
func (l *loop) claimed(c claim, revision uint64) {
	o, level := c.record, slog.LevelInfo
	if o.From == "" || o.Owner == "" || o.From == o.Owner {
		level = slog.LevelDebug
	}
	l.log.Log(context.Background(), level, "partition changes owner", "partition", c.partition, "epoch", o.Epoch, "cause", o.Cause, "from", o.From, "to", o.Owner)
	l.post(func(d *coordinator, now time.Duration) { d.onClaimStored(now, c, revision) })
}

// effect is an action that the coordinator requests and the loop carries out.
type effect interface{ carryOut(l *loop) }

type (
	// take, handOver, drop and fence are calls of the Holder.
	take     struct{ partition int }
	handOver struct {
		partition int
		id        uint64 // passed back to onReleased
	}
	drop  struct{ partition int }
	fence struct{ cause error }

	// heartbeat stores this node's record if it is still at the expected revision.
	heartbeat struct {
		peer     Peer
		expected uint64
		sent     time.Duration
	}
	// readSelf reads this node's record from the stream's leader.
	readSelf struct{}
	// evict deletes a node's record if it is still at the given revision.
	evict struct {
		name, id string
		revision uint64
	}
	// rewatch restarts the watches, which have gone stale.
	rewatch struct{}

	// claim stores a partition's owner record if it is still at the expected revision. The loop sets Since,
	// because the coordinator has no clock.
	claim struct {
		partition int
		record    Ownership
		expected  uint64
	}
	// readRecord reads a partition's owner record from the stream's leader.
	readRecord struct{ partition int }

	// retired reports that this node runs no partitions and will take none.
	retired struct{}
)

func (e take) carryOut(l *loop)       { l.holder.Take(e.partition) }
func (e heartbeat) carryOut(l *loop)  { l.store.heartbeat(e) }
func (readSelf) carryOut(l *loop)     { l.store.readSelf() }
func (e evict) carryOut(l *loop)      { l.store.evict(e) }
func (e readRecord) carryOut(l *loop) { l.store.readRecord(e.partition) }
func (retired) carryOut(l *loop)      { close(l.retired) }

func (e handOver) carryOut(l *loop) {
	l.holder.HandOver(e.partition, func() {
		l.post(func(d *coordinator, _ time.Duration) { d.onReleased(e.partition, e.id) })
	})
}

func (e drop) carryOut(l *loop) {
	o := l.coordinator.partitions[e.partition].record
	l.log.Info("partition lost to another node", "partition", e.partition, "epoch", o.Epoch, "cause", o.Cause, "from", o.From, "to", o.Owner)
	l.holder.Drop(e.partition)
}

func (e fence) carryOut(l *loop) {
	l.cause = e.cause
	if !errors.Is(e.cause, ErrEvaluation) { // Join returns that error
		l.log.Warn("cluster membership lost", "err", e.cause)
	}
	close(l.fenced)
	if l.holder != nil {
		l.holder.Fenced(e.cause)
	}
}

func (rewatch) carryOut(l *loop) {
	if time.Since(l.rewatchLogged) >= time.Minute { // one fault restarts it until the fault ends
		l.rewatchLogged = time.Now()
		l.log.Warn("restarting a stale watch of nodes and partitions")
	}
	l.store.rewatch()
}

func (e claim) carryOut(l *loop) {
	e.record.Since = time.Now().UTC()
	l.store.claim(e)
}
