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
	"github.com/usher-audiences/usher/internal/broker/gap"
	"github.com/usher-audiences/usher/internal/broker/leader"
)

// subscription is one process's use of a destination's consumer.
//
// A term is a period in which this process holds the pin and receives every
// message. It begins with a recovery: messages are only collected until all that
// the server counts as unacknowledged have arrived, including those that went to
// an earlier holder. They are then scheduled in stream order. A node ends its term
// when it has had nothing to do for idleAfter, except in a worker group.
type subscription struct {
	*Engine
	consumer jetstream.Consumer
	began    uint64 // see beganKey
	puller   *puller
	abort    context.CancelCauseFunc // ends run
	pollNow  chan struct{}
	reports  *rate.Limiter
	logGap   rate.Sometimes
	repull   rate.Sometimes
	running  sync.WaitGroup
	// closedUpTo is a sequence up to which a campaign has no open entry.
	closedUpTo atomic.Uint64
	strays     strays

	mu       sync.Mutex
	term     *term // nil on standby
	stopping int   // schedulers of ended terms that still have requests in flight
	received uint64
	gaps     *gap.Detector
	newGaps  uint64 // not yet in a tally
	// settled has the recently acknowledged sequences, whose redeliveries may be
	// on their way.
	settled map[uint64]time.Time
}

type term struct {
	pin              string
	began            time.Time
	held             map[uint64]*delivery // unacknowledged, by stream sequence
	paused           bool                 // a webhook, by a restore
	busy             time.Time            // when it last had work
	payloads, window int                  // reserved at the host
	crowded          bool                 // half of the window is held, and a poll has been asked for
	leaving          bool                 // it starts no request, and ends after the last one

	// A group's recovery ends with a claim in the same poll.
	firstClaim time.Time
	claim      *claim

	// These are set when the recovery ends.
	scheduler *scheduler
	stop      context.CancelFunc
}

func newSubscription(e *Engine, consumer jetstream.Consumer) *subscription {
	info := consumer.CachedInfo()
	began, _ := strconv.ParseUint(info.Config.Metadata[beganKey], 10, 64) // 0 if absent
	return &subscription{
		Engine: e, consumer: consumer, began: began, pollNow: make(chan struct{}, 1),
		reports: rate.NewLimiter(rate.Every(reportEvery), reportBurst), logGap: rate.Sometimes{Interval: time.Second},
		repull: rate.Sometimes{Interval: pullEvery / 2},
		gaps:   gap.New(info.Delivered.Consumer, info.Delivered.Stream), settled: make(map[uint64]time.Time),
	}
}

func (s *subscription) run(ctx context.Context) error {
	ctx, s.abort = context.WithCancelCause(ctx)
	defer s.abort(nil)
	info := s.consumer.CachedInfo()
	start := settings{ackWait: info.Config.AckWait}
	if pinOf(info) == "" {
		start.window = s.idleWindow()
	}
	s.update(ctx, info, start)
	if !startedWithList(info) {
		leader.Preload(ctx, s.nc, info, s.began)
	}
	stopOutcomes := s.outcomes.start(ctx)
	finish := func() {
		s.running.Wait()
		stopOutcomes()
	}
	// The pin is kept until the requests in flight have ended, so pulling outlasts ctx.
	pull, stopPulling := context.WithCancel(context.WithoutCancel(ctx))
	var pulling sync.WaitGroup
	s.puller = s.newPuller()
	pulling.Go(func() { s.abort(s.puller.run(pull)) })
	s.abort(s.supervise(ctx))
	if s.cfg.group() { // the next term need not wait, because it learns of the running jobs
		defer s.jobs.node.spawn(finish)
	} else {
		finish()
	}
	stopPulling()
	pulling.Wait()
	s.resign(context.WithoutCancel(ctx), s.cfg.group() || isRefusal(context.Cause(ctx)))
	s.mu.Lock()
	defer s.mu.Unlock()
	s.endTerm()
	return context.Cause(ctx)
}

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

	s.mu.Lock()
	defer s.mu.Unlock()
	if pin := m.Header.Get(pinHeader); s.term == nil || s.term.pin != pin || meta.Sequence.Consumer != s.received+1 {
		s.beginTerm(pin)
	}
	s.received = meta.Sequence.Consumer
	if s.gaps.Observe(s.received, r.seq, r.predecessor, first) && r.predecessor > s.began {
		s.newGaps++
		s.logGap.Do(func() {
			s.log.Warn("transitions were dropped before they were read: a user is more than 64 ahead", "audience", r.Audience, "sequence", r.seq)
		})
	}
	t := s.term
	if _, settled := s.settled[r.seq]; settled || t.held[r.seq] != nil {
		return
	}
	s.hold(t, d)
	if t.scheduler != nil {
		d.onlyCurrent = !first // it missed the recovery, so its successors may be ahead
		s.schedule(t, d)
	}
	if t.scheduler != nil && len(t.held) > t.window {
		for _, dropped := range t.scheduler.dropDisplaced(d) {
			s.drop(t, dropped.seq)
			s.newGaps++
		}
	}
}

// hold adds a delivery to a term, with its body if the node has room. The caller holds s.mu.
func (s *subscription) hold(t *term, d *delivery) {
	if d.bodiless = !s.cfg.host.keepPayload(d.size); d.bodiless {
		d.data = nil
	} else {
		t.payloads += d.size
	}
	if t.held[d.seq], t.busy = d, d.arrived; t.scheduler != nil && !t.crowded && len(t.held) >= t.window/2 {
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
	if s.holdStray(d) {
		return
	}
	skip := s.filter.onArrival(d.record)
	if d.seq <= s.began {
		d.onlyCurrent, d.initial, d.began = true, true, s.began
		if d.Type == usher.Exited {
			skip = skipIgnored
			s.withdrawEntry(t, d)
		}
	}
	if d.subject == s.summonsSubject() {
		skip = skipIgnored
	}
	if skip == "" {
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
	_ = s.nc.Publish(d.reply, o.acknowledgement()) // if lost, it is redelivered and skipped again
}

// settle records and acknowledges the outcomes of a request.
func (s *subscription) settle(ctx context.Context, outcomes []outcome) {
	s.outcomes.add(outcomes...)
	s.complete(ctx, outcomes)
}

// complete acknowledges deliveries, and removes them from the term.
func (s *subscription) complete(ctx context.Context, outcomes []outcome) {
	if s.acknowledge(ctx, outcomes) != nil {
		return // the term is over, and the next one sends them again
	}
	now := time.Now()
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, o := range outcomes {
		if s.settled[o.seq] = now; s.term != nil {
			s.drop(s.term, o.seq)
		}
	}
}

// beginTerm drops the previous term's messages: another process may have delivered them since. The caller
// holds s.mu.
func (s *subscription) beginTerm(pin string) {
	s.endTerm()
	s.term = &term{pin: pin, began: time.Now(), held: make(map[uint64]*delivery)}
	notify(s.pollNow)
}

func (s *subscription) endTerm() {
	t := s.term
	if t == nil {
		return
	}
	if t.scheduler != nil {
		s.stopping++
		t.stop()
	}
	s.cfg.host.release(t.payloads, t.window)
	s.term = nil
}

// resign stores the last counts and releases the pin, so that another process takes over at once. With
// recall, the server also redelivers the messages that this one held.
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
	if s.term.scheduler != nil {
		last := settings{ackWait: ackWait, report: s.report(s.term)}
		if recall {
			last.ackWait = recallWait
		}
		s.update(ctx, info, last)
	}
	s.unpin(ctx)
}

func (s *subscription) unpin(ctx context.Context) {
	_, _ = s.nc.RequestWithContext(ctx, // if it fails, the pin times out
		"$JS.API.CONSUMER.UNPIN."+subject.StreamTransitions+"."+s.durable, []byte(`{"group":"`+pinGroup+`"}`))
}
