package destination

import (
	"context"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"
	"golang.org/x/time/rate"

	"github.com/usher-audiences/usher"
	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/internal/broker/backlog"
	"github.com/usher-audiences/usher/internal/broker/gap"
)

// subscription is one process's use of a destination's consumer. It stands by, or has one term.
//
// Three kinds of goroutine share it: the puller calls receive, supervise polls the consumer, and each request calls
// settle. A caller that needs both mutexes takes the subscription's before the scheduler's.
type subscription struct {
	*Engine
	consumer jetstream.Consumer
	began    uint64 // see beganKey
	puller   *puller
	guard    *backlog.Guard
	abort    context.CancelCauseFunc // ends run
	pollNow  chan struct{}           // has a value while a poll is wanted before its time
	reports  *rate.Limiter
	logGap   rate.Sometimes
	repull   rate.Sometimes
	catchUp  rate.Sometimes
	running  sync.WaitGroup // has the scheduler of every term until it has ended
	// closedUpTo is a sequence up to which a campaign has no open entry.
	closedUpTo atomic.Uint64
	strays     strays
	// beforeAck waits for the guard, but not once run is ending.
	beforeAck func(stored time.Time)

	mu       sync.Mutex // guards the fields below, and those of the term
	term     *term      // nil on standby
	stopping int        // schedulers of ended terms that still have requests in flight
	received uint64     // the consumer sequence of the latest message
	arrived  time.Time  // when that was received
	gaps     *gap.Detector
	newGaps  uint64 // not yet in a tally
	// settled has the stream sequences that were acknowledged within settledFor, whose redeliveries may be on their way.
	settled map[uint64]time.Time
}

// term is a period in which this process holds the pin and misses no message. The subscription's mutex guards it.
//
// It begins with a recovery, which only collects messages until it has all that the server counts as unacknowledged,
// including those that went to an earlier holder. Then it is active, and sends them in stream order (rule 34b).
type term struct {
	pin   string
	began time.Time
	held  map[uint64]*delivery // unacknowledged, by stream sequence
	busy  time.Time            // when it last had work
	// delivered is the highest stream sequence that the consumer is known to have delivered.
	delivered uint64
	earlier   *earlierOutcomes // nil for a webhook

	// These are reserved at the host until the term ends.
	payloads int // the bytes of the bodies in held
	window   int // 0 during the recovery

	crowded bool // half of the window is held, and a poll has been asked for

	// While one of these is set, the lease is not renewed.
	paused  bool // a restore has paused this webhook
	leaving bool // it is moving to another node, and ends after its last request (rule 34e)

	// A group's recovery ends with a claim in the same poll (rule 36b).
	firstClaim time.Time
	claim      *claim

	// These are nil during the recovery, and never change afterwards.
	scheduler *scheduler
	stop      context.CancelFunc
}

// active reports whether there is a term, and its recovery has ended.
func (t *term) active() bool { return t != nil && t.scheduler != nil }

// recovering reports whether there is a term that does not send yet.
func (t *term) recovering() bool { return t != nil && t.scheduler == nil }

func (t *term) halfFull() bool { return len(t.held) >= t.window/2 }

func newSubscription(e *Engine, consumer jetstream.Consumer) *subscription {
	info := consumer.CachedInfo()
	began, _ := strconv.ParseUint(info.Config.Metadata[beganKey], 10, 64) // 0 if absent
	return &subscription{
		Engine:   e,
		consumer: consumer,
		began:    began,
		guard:    backlog.NewGuard(e.nc, info),
		pollNow:  make(chan struct{}, 1),
		reports:  rate.NewLimiter(rate.Every(reportEvery), reportBurst),
		logGap:   rate.Sometimes{Interval: time.Second},
		repull:   rate.Sometimes{Interval: pullEvery / 2},
		catchUp:  rate.Sometimes{Interval: time.Minute},
		gaps:     gap.New(info.Delivered.Consumer, info.Delivered.Stream),
		settled:  make(map[uint64]time.Time),
	}
}

// run pulls and polls until ctx ends or the subscription is aborted. It then releases the pin, and returns the cause.
func (s *subscription) run(ctx context.Context) error {
	ctx, s.abort = context.WithCancelCause(ctx)
	defer s.abort(nil)
	s.beforeAck = func(stored time.Time) { s.guard.BeforeAck(ctx, stored) }
	s.prepareConsumer(ctx)
	if ctx.Err() != nil { // a pull would search the files that the guard has not reached
		return context.Cause(ctx)
	}
	stopOutcomes := s.outcomes.start(ctx)
	stopPulling := s.startPulling(ctx)

	s.abort(s.supervise(ctx))

	awaitRequests := func() {
		s.running.Wait()
		stopOutcomes()
	}
	if s.cfg.group() {
		defer s.jobs.node.spawn(awaitRequests) // the next term learns of the running jobs (rule 36)
	} else {
		awaitRequests() // meanwhile the puller keeps the pin (rule 34d)
	}
	stopPulling()
	recall := s.cfg.group() || isRefusal(context.Cause(ctx))
	s.resign(context.WithoutCancel(ctx), recall)

	s.mu.Lock()
	defer s.mu.Unlock()
	s.endTerm()
	return context.Cause(ctx)
}

// prepareConsumer makes the consumer and the stream's leader ready for the first pull.
func (s *subscription) prepareConsumer(ctx context.Context) {
	info := s.consumer.CachedInfo()
	start := settings{ackWait: info.Config.AckWait}
	if pinOf(info) == "" {
		start.window = s.idleWindow()
	}
	s.update(ctx, info, start)
	s.guard.BeforePull(ctx)
}

// startPulling runs the puller, which outlasts ctx. Once stop has returned, no message is received.
func (s *subscription) startPulling(ctx context.Context) (stop func()) {
	ctx, cancel := context.WithCancel(context.WithoutCancel(ctx))
	var pulling sync.WaitGroup
	s.puller = s.newPuller()
	pulling.Go(func() { s.abort(s.puller.run(ctx)) })
	return func() {
		cancel()
		pulling.Wait()
	}
}

// receive adds a message to the term, and schedules it if the term is active.
func (s *subscription) receive(m *nats.Msg) {
	meta, err := m.Metadata()
	if err != nil {
		return // not a stream message
	}
	// An unreadable transition becomes a dead letter when it is encoded.
	r, _ := newRecord(m.Subject, meta.Sequence.Stream, meta.Timestamp, m.Header, m.Data)
	d := &delivery{record: r, reply: m.Reply, arrived: time.Now(), size: len(m.Data)}
	if s.cfg.group() {
		d.trace = traceOf(m.Header)
	}
	first := meta.NumDelivered == 1
	pin := m.Header.Get(pinHeader)

	s.mu.Lock()
	defer s.mu.Unlock()
	samePin := s.term != nil && s.term.pin == pin
	missed := meta.Sequence.Consumer != s.received+1
	if !samePin || missed {
		s.beginTerm(pin)
	}
	s.received = meta.Sequence.Consumer
	s.arrived = d.arrived
	s.countDropped(r, first)

	t := s.term
	if _, settled := s.settled[r.seq]; settled || t.held[r.seq] != nil {
		return // a needless redelivery
	}
	s.hold(t, d)
	if t.recovering() {
		return // activate schedules it (rule 34b)
	}
	d.onlyCurrent = !first // it missed the recovery, so its successors may be ahead
	s.schedule(t, d)
	if len(t.held) > t.window {
		for _, dropped := range t.scheduler.dropDisplaced(d) {
			s.drop(t, dropped.seq)
			s.newGaps++
		}
	}
}

// countDropped notes if the stream has dropped the predecessor of the latest message unread. The caller holds s.mu.
func (s *subscription) countDropped(r *record, firstDelivery bool) {
	dropped := s.gaps.Observe(s.received, r.seq, r.predecessor, firstDelivery)
	if !dropped || r.predecessor <= s.began {
		return
	}
	s.newGaps++
	s.logGap.Do(func() {
		s.log.Warn("transitions were dropped before they were read: a user is more than 64 ahead",
			"audience", r.Audience, "sequence", r.seq)
	})
}

// hold adds a delivery to a term, with its body if the node has room. The caller holds s.mu.
func (s *subscription) hold(t *term, d *delivery) {
	d.bodiless = !s.cfg.host.keepPayload(d.size)
	if d.bodiless {
		d.data = nil
	} else {
		t.payloads += d.size
	}
	d.earlier = t.earlier
	t.held[d.seq] = d
	t.delivered = max(t.delivered, d.seq)
	t.busy = d.arrived
	if t.active() && !t.crowded && t.halfFull() {
		t.crowded = true
		notify(s.pollNow)
	}
}

// drop removes a delivery from a term. The caller holds s.mu.
func (s *subscription) drop(t *term, seq uint64) {
	if d := t.held[seq]; d != nil && !d.bodiless {
		t.payloads -= d.size
		s.cfg.host.release(d.size, 0)
	}
	delete(t.held, seq)
}

// schedule passes a delivery on, or skips it. The caller holds s.mu.
func (s *subscription) schedule(t *term, d *delivery) {
	if s.holdStray(d) { // rule 40c
		return
	}
	skip := s.filter.onArrival(d.record)
	if d.seq <= s.began { // of the stored history, only current entries are sent (rule 37b)
		d.onlyCurrent = true
		d.initial = true
		d.began = s.began
		if d.Type == usher.Exited {
			skip = skipIgnored
			s.withdrawEntry(t, d)
		}
	}
	if d.subject == s.summonsSubject() {
		skip = skipIgnored
		if open := t.scheduler.open; open != nil { // a redrive may have deferred entries
			open.deferred.scanBy(d.arrived.UnixMilli())
		}
	}
	if skip == "" || s.filter.mayCancelDeferred(d.record) {
		t.scheduler.add(d)
		return
	}
	s.skip(t, d, skip)
}

// skip settles a delivery that the scheduler does not have. The caller holds s.mu.
func (s *subscription) skip(t *term, d *delivery, reason Skip) {
	o := outcome{delivery: d, skip: reason}
	t.scheduler.tally.settle([]outcome{o})
	s.outcomes.add(o)
	s.drop(t, d.seq)
	s.settled[d.seq] = d.arrived
	_ = s.nc.Publish(d.reply, o.acknowledgement()) // if lost, it is redelivered and skipped again (rule 35b)
}

// settle records and acknowledges the outcomes of a request. It waits for NATS to confirm that (rule 35b).
func (s *subscription) settle(ctx context.Context, outcomes []outcome) {
	s.outcomes.add(outcomes...)
	s.complete(ctx, outcomes)
}

// complete is completeNow after the guard's pass over old files, which may outlast ctx. outcomes must not be empty.
func (s *subscription) complete(ctx context.Context, outcomes []outcome) {
	s.beforeAck(outcomes[0].stored)
	s.completeNow(ctx, outcomes)
}

// completeNow acknowledges deliveries, and removes them from the term.
func (s *subscription) completeNow(ctx context.Context, outcomes []outcome) {
	if s.acknowledge(ctx, outcomes) != nil {
		return // the term is over, and the next one sends them again
	}
	now := time.Now()
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, o := range outcomes {
		s.settled[o.seq] = now
		if s.term != nil {
			s.drop(s.term, o.seq)
		}
	}
}

// beginTerm starts a recovery. It drops the previous term's messages, because another process may have delivered them
// since (rule 34b). The caller holds s.mu.
func (s *subscription) beginTerm(pin string) {
	s.endTerm()
	s.term = &term{pin: pin, began: time.Now(), held: make(map[uint64]*delivery), earlier: newEarlierOutcomes(s.outcomes)}
	notify(s.pollNow)
}

// endTerm returns to standby. It does not wait for the term's requests. The caller holds s.mu.
func (s *subscription) endTerm() {
	t := s.term
	if t == nil {
		return
	}
	if t.active() {
		s.stopping++
		t.stop()
	}
	s.cfg.host.release(t.payloads, t.window)
	s.term = nil
}

// resign stores the last counts and releases the pin, so that another process takes over at once (rule 34d). With
// recall, the server also redelivers the messages that this one held. Pulls and polls have ended, so nothing replaces
// s.term.
func (s *subscription) resign(ctx context.Context, recall bool) {
	if s.term == nil || !s.nc.IsConnected() {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	info, err := s.consumer.Info(ctx)
	if err != nil || pinOf(info) != s.term.pin {
		return
	}
	if s.term.active() {
		last := settings{ackWait: ackWait, report: s.report(s.term)}
		if recall {
			last.ackWait = recallWait
		}
		s.update(ctx, info, last)
	}
	s.unpin(ctx)
}

func (s *subscription) unpin(ctx context.Context) {
	to := "$JS.API.CONSUMER.UNPIN." + subject.StreamTransitions + "." + s.durable
	_, _ = s.nc.RequestWithContext(ctx, to, []byte(`{"group":"`+pinGroup+`"}`)) // if it fails, the pin times out
}
