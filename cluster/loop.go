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

// store carries out what a decision asks of the members' and partitions'
// records. It returns without waiting, and posts what came of it.
type store interface {
	beat(b beat)
	readSelf()
	evict(e evict)
	claim(c claim)
	readRecord(partition int)
	rewatch()
	// connected says whether an answer given now can reach who asked.
	connected() bool
	// leave removes the own record, unless the revision is 0, and ends
	// everything; nothing is posted any more when it returns.
	leave(revision uint64) error
}

// input is something that a decision is told.
type input func(d *decision, now time.Duration)

// loop is the one goroutine that owns a member's decision: it tells it what
// has happened and carries out what it asks for. It holds no lock while it
// calls the Holder.
type loop struct {
	log   *slog.Logger
	began time.Time // with a monotonic reading
	lease time.Duration
	store store
	show  func(*decision) // publishes what is known, after every change

	d      *decision
	holder placement.Holder // from begin on

	mu    sync.Mutex
	queue []input
	awake chan struct{} // buffers one

	until   atomic.Int64  // when the lease ends, in time since began; 0: it has
	synced  chan struct{} // closed when members and owners are known
	retired chan struct{} // closed when nothing is held any more
	fenced  chan struct{} // closed when the membership is lost, or refused
	cause   error         // why; valid when fenced is closed
	stopped chan struct{} // closed when run has returned
	cancel  context.CancelFunc
}

func newLoop(d *decision, log *slog.Logger, show func(*decision)) *loop {
	return &loop{
		log: log, began: time.Now(), lease: d.roster.lease, d: d, show: show,
		awake: make(chan struct{}, 1), synced: make(chan struct{}), retired: make(chan struct{}),
		fenced: make(chan struct{}), stopped: make(chan struct{}),
	}
}

// now is monotonic time since the member began.
func (l *loop) now() time.Duration { return time.Since(l.began) }

// post tells the decision something. It may be called from any goroutine, and
// does not wait.
func (l *loop) post(in input) {
	l.mu.Lock()
	l.queue = append(l.queue, in)
	l.mu.Unlock()
	select {
	case l.awake <- struct{}{}:
	default:
	}
}

// join announces a member to the source and begins to decide. Who joined has
// to leave, also after an error, if there is a loop.
func join(ctx context.Context, source Source, self Peer, partitions int, log *slog.Logger, show func(*decision)) (*loop, error) {
	l := newLoop(newDecision(self, source.lease(), partitions), log, show)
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

// hold begins to decide what is held.
func (l *loop) hold(h placement.Holder) {
	l.post(func(d *decision, _ time.Duration) {
		l.holder = h
		d.begin()
	})
}

// retire hands everything over.
func (l *loop) retire(ctx context.Context) error {
	if ctx.Err() != nil { // no time to hand anything over: not even to begin
		return context.Cause(ctx)
	}
	l.post(func(d *decision, now time.Duration) { d.leave(now) })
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

// stop ends the loop. The Holder is not called when it has returned.
func (l *loop) stop() {
	l.cancel()
	<-l.stopped
	l.until.Store(0)
}

// leave stops, and then removes the own record.
func (l *loop) leave() error {
	l.stop()
	if errors.Is(l.d.roster.fenced, ErrFenced) { // the record is gone, or another's
		return l.store.leave(0)
	}
	return l.store.leave(l.d.roster.revision)
}

// ticksPerLease is how exact the decision's times are. A grace is never missed
// by more than itself, however long the lease.
const ticksPerLease = 20

func (l *loop) run(ctx context.Context) {
	defer close(l.stopped)
	every := time.Hour // without a lease nothing is due by time alone
	if l.lease > 0 {
		every = min(l.lease/ticksPerLease, cutGrace)
	}
	tick := time.NewTicker(every)
	defer tick.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-l.awake:
		case <-tick.C:
		}
		l.turn()
	}
}

// turn tells all that has happened, and carries out what is then due.
func (l *loop) turn() {
	l.mu.Lock()
	inputs := l.queue
	l.queue = nil
	l.mu.Unlock()
	for _, in := range inputs {
		in(l.d, l.now())
	}
	due := l.d.advance(l.now())
	l.publish()
	if len(inputs) > 0 || len(due) > 0 {
		l.show(l.d)
	}
	if l.d.roster.admitted {
		closeOnce(l.synced) // Join returns: what it joined has been shown
	}
	for _, e := range due {
		l.carryOut(e)
	}
}

// publish lets others see until when the lease is valid.
func (l *loop) publish() {
	r := &l.d.roster
	switch {
	case r.fenced != nil:
		l.until.Store(0)
	case l.lease == 0:
		l.until.Store(1<<63 - 1)
	default:
		l.until.Store(int64(r.until))
	}
}

// closeOnce is for the goroutine that alone closes the channel.
func closeOnce(c chan struct{}) {
	select {
	case <-c:
	default:
		close(c)
	}
}

func (l *loop) leased() bool {
	return int64(l.now()) < l.until.Load() && l.store.connected()
}

func (l *loop) carryOut(e effect) {
	switch e := e.(type) {
	case take:
		l.holder.Take(e.partition)
	case handOver:
		l.holder.HandOver(e.partition, func() {
			l.post(func(d *decision, _ time.Duration) { d.released(e.partition, e.turn) })
		})
	case drop:
		o := l.d.parts[e.partition].record
		l.log.Info("partition lost to another node", "partition", e.partition, "epoch", o.Epoch, "cause", o.Cause, "from", o.From, "to", o.Owner)
		l.holder.Drop(e.partition)
	case fence:
		l.cause = e.cause
		if !errors.Is(e.cause, ErrEvaluation) { // that is how joining ends
			l.log.Warn("cluster membership lost", "err", e.cause)
		}
		close(l.fenced)
		if l.holder != nil {
			l.holder.Fenced(e.cause)
		}
	case retired:
		close(l.retired)
	case claim:
		e.record.Since = time.Now().UTC()
		l.store.claim(e)
	case beat:
		l.store.beat(e)
	case readSelf:
		l.store.readSelf()
	case evict:
		l.store.evict(e)
	case readRecord:
		l.store.readRecord(e.partition)
	case rewatch:
		l.log.Warn("restarting a stale watch of nodes and partitions")
		l.store.rewatch()
	}
}

// claimed posts that a claim was stored. Where only this member is concerned,
// as at every start of a cluster of one, what the Holder says of it is enough.
func (l *loop) claimed(c claim, revision uint64) {
	o, level := c.record, slog.LevelInfo
	if o.From == "" || o.Owner == "" || o.From == o.Owner {
		level = slog.LevelDebug
	}
	l.log.Log(context.Background(), level, "partition changes owner", "partition", c.partition, "epoch", o.Epoch, "cause", o.Cause, "from", o.From, "to", o.Owner)
	l.post(func(d *decision, now time.Duration) { d.claimed(now, c, revision) })
}
