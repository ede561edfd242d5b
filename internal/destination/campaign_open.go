package destination

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/internal/base/retry"
)

// A campaign's entry that lacks an address, an owner or a grant is skipped, but stays open until max_age.
//
//  1. Its outcome is stored as open, and only then acknowledged. After a crash, a successor finds it in the outcome
//     log or gets it again from the consumer.
//  2. The node with the pin repeats the checks, outside the scheduler, so that no first attempt waits for them.
//  3. An entry that passes them goes to the scheduler, which checks it once more and sends it like any other.
//  4. Storing that outcome takes the place of the acknowledgement. A crash before it repeats the request.
//
// An open entry expires without a write, because its outcome says for how long it is open.

const (
	// checkEvery spaces the checks of one campaign, and checkersMax bounds those in flight.
	checkEvery  = time.Second / 100
	checkersMax = 8
	// takenMax bounds the open entries that are being checked or sent.
	takenMax = 1000
)

// staysOpen reports whether a campaign's skipped entry is tried again. The message that brings a missing address or
// grant may also bring the traits that require reads, so require decides only once those are there.
func (v verdict) staysOpen() bool {
	switch {
	case v.optedOut:
		return false
	case v.skip == SkipNotRequiredMember:
		return v.incomplete
	}
	return v.skip.unreachable()
}

// skipped returns the outcome of a delivery that is not sent.
func (s *scheduler) skipped(d *delivery, v verdict) outcome {
	o := outcome{delivery: d, skip: v.skip, deferTo: v.deferTo}
	switch neverSent := v.skip == SkipExpired && d.failures == 0; {
	case d.reopened != nil && (neverSent || v.skip == SkipErased || v.skip == skipSignedIn):
		o.skip = d.reopened.reason
	case s.open == nil || !v.staysOpen() || d.wasDeferred():
	case d.reopened != nil:
		o.openFor = d.reopened.until - d.reopened.at
	default:
		o.openFor = s.filter.cfg.MaxAge.Milliseconds()
	}
	return o
}

// openEntries retries the open entries of one term. It settles all of a campaign's deliveries.
type openEntries struct {
	scheduler *scheduler
	log       outcomeStore
	deferred  *deferredEntries
	// acknowledge settles messages of the consumer. park makes a dead letter of one that is acknowledged already.
	acknowledge func(context.Context, []outcome)
	park        func(context.Context, outcome)
	// limit returns how many entries may be kept.
	limit func() int

	size           atomic.Int64 // of all entries, and 1 until those of earlier terms are loaded
	taken          atomic.Int64
	arrived, ended chan struct{} // have a value when inbox or unstored may have grown

	mu       sync.Mutex
	unstored []outcome   // open or deferred, and not yet acknowledged
	inbox    []openEntry // for the queue, which only one goroutine uses
}

// outcomeStore is the part of an [outcomeLog] that open and deferred entries use.
type outcomeStore interface {
	add(...outcome)
	sync(context.Context) bool
	eachDeferred(ctx context.Context, visit func(logEntry)) (more bool, err error)
}

// openLoader visits the open entries of earlier terms. After an error, the next call continues.
type openLoader func(ctx context.Context, visit func(openEntry)) error

// start begins the checks. The returned function, which is called once the scheduler has stopped, ends them.
func (o *openEntries) start(ctx context.Context, load openLoader) (stop func()) {
	o.arrived, o.ended = make(chan struct{}, 1), make(chan struct{}, 1)
	o.size.Store(1)
	work, cancel := context.WithCancel(context.WithoutCancel(ctx))
	var running sync.WaitGroup
	running.Go(func() { o.checkDue(ctx, load) })
	running.Go(func() { o.deferred.run(ctx) })
	running.Go(func() {
		for ctx.Err() == nil {
			select {
			case <-o.ended:
			case <-ctx.Done():
			}
			if retry.Sleep(ctx, flushEvery) == nil { // many share one write
				o.admit(work)
			}
		}
	})
	return func() {
		defer cancel()
		defer time.AfterFunc(callTimeout, cancel).Stop()
		running.Wait()
		o.admit(work)
	}
}

// idle reports whether the campaign has no open or deferred entry. It is true for any other destination.
func (o *openEntries) idle() bool { return o == nil || (o.size.Load() == 0 && o.deferred.idle()) }

// settle stores the outcomes of a request.
func (o *openEntries) settle(ctx context.Context, outcomes []outcome) {
	o.log.add(outcomes...)
	var final, reopened []outcome
	for _, ended := range outcomes {
		switch {
		case ended.acknowledged():
			reopened = append(reopened, ended)
		case ended.openFor > 0, ended.skip == QuietHours:
			o.awaitStoring(ended)
		default:
			final = append(final, ended)
		}
	}
	if len(final) > 0 {
		o.acknowledge(ctx, final)
	}
	for _, ended := range reopened {
		if ended.failure != "" {
			o.park(ctx, ended)
		}
	}
	if len(reopened) > 0 {
		o.log.sync(ctx)
	}
	for _, ended := range reopened {
		if ended.wasDeferred() {
			o.deferred.release(ended.seq)
		} else {
			o.giveBack(ended)
		}
		o.deferred.scanBy(ended.deferTo.Morning)
	}
}

// awaitStoring leaves outcomes to the next call of admit.
func (o *openEntries) awaitStoring(outcomes ...outcome) {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.unstored = append(o.unstored, outcomes...)
	notify(o.ended)
}

func defers(o outcome) bool { return o.skip == QuietHours }

// admit acknowledges the newly opened or deferred entries once their outcomes are stored, and queues them.
func (o *openEntries) admit(ctx context.Context) {
	o.mu.Lock()
	opened := o.unstored
	o.unstored = nil
	o.mu.Unlock()
	if len(opened) == 0 {
		return
	}
	if !o.log.sync(ctx) && slices.ContainsFunc(opened, defers) { // nothing else would remember a deferred one
		o.awaitStoring(opened...)
		return
	}
	o.size.Add(int64(len(opened)))
	o.acknowledge(ctx, opened)
	for _, ended := range opened {
		if defers(ended) {
			o.deferred.scanBy(ended.deferTo.Morning)
			o.size.Add(-1)
			continue
		}
		at := ended.At.UnixMilli()
		e := openEntry{seq: ended.seq, at: at, until: at + ended.openFor, reason: ended.skip, guest: ended.UserID == ""}
		e.postpone(time.Now().Add(-flushEvery))
		o.enqueue(e)
	}
}

func (o *openEntries) enqueue(e openEntry) {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.inbox = append(o.inbox, e)
	notify(o.arrived)
}

// giveBack ends the turn of an entry that was taken from the queue.
func (o *openEntries) giveBack(ended outcome) {
	o.taken.Add(-1)
	if ended.openFor == 0 {
		o.size.Add(-1)
		notify(o.arrived)
		return
	}
	e := *ended.reopened
	e.reason = ended.skip
	e.postpone(time.Now())
	o.enqueue(e)
}

// checkDue starts the checks that are due until ctx ends.
func (o *openEntries) checkDue(ctx context.Context, load openLoader) {
	var checks errgroup.Group
	checks.SetLimit(checkersMax)
	defer checks.Wait() //nolint:errcheck // no check returns an error
	var queue openQueue
	var loadAt time.Time
	for ctx.Err() == nil {
		if load != nil && time.Now().After(loadAt) {
			if o.load(ctx, load, &queue) {
				load = nil
			}
			loadAt = time.Now().Add(callTimeout)
		}
		o.receive(&queue)
		wait := callTimeout
		if o.taken.Load() < takenMax {
			e, expired, due := queue.next(time.Now())
			o.size.Add(-int64(expired))
			if e != nil {
				o.taken.Add(1)
				checks.Go(func() error { o.check(ctx, e); return nil })
				_ = retry.Sleep(ctx, checkEvery) // the loop checks ctx
				continue
			}
			wait = min(wait, due)
		}
		select {
		case <-o.arrived:
		case <-time.After(wait):
		case <-ctx.Done():
		}
	}
}

// load reports whether the queue has got all entries of earlier terms.
func (o *openEntries) load(ctx context.Context, load openLoader, queue *openQueue) bool {
	err := load(ctx, func(e openEntry) {
		o.size.Add(1)
		o.push(queue, e)
	})
	if err == nil {
		o.size.Add(-1)
	} else if ctx.Err() == nil {
		o.scheduler.log.Warn("the open entries were not read; retrying", "err", err)
	}
	return err == nil
}

func (o *openEntries) receive(queue *openQueue) {
	o.mu.Lock()
	inbox := o.inbox
	o.inbox = nil
	o.mu.Unlock()
	for _, e := range inbox {
		o.push(queue, e)
	}
}

// push queues an entry. Beyond the limit, it closes those that would be checked last.
func (o *openEntries) push(queue *openQueue, e openEntry) {
	queue.push(e)
	limit := o.limit()
	if queue.len() <= limit {
		return
	}
	now := time.Now()
	for _, dropped := range queue.trim(now, limit-limit/10) {
		o.size.Add(-1)
		if !dropped.expired(now) {
			o.log.add(dropped.closed())
		}
	}
}

// check repeats an entry's checks, and passes it to the scheduler if it can be sent.
func (o *openEntries) check(ctx context.Context, e *openEntry) {
	s := o.scheduler
	r, err := s.filter.read(ctx, query{Seq: e.seq})
	if err == nil && (r == nil || r.At.UnixMilli() != e.at) { // erased, displaced, or lost in a restore
		o.log.add(e.closed())
		o.giveBack(e.closed())
		return
	}
	var v verdict
	d := &delivery{record: r, reopened: e, arrived: time.Now()}
	if err == nil {
		v.skip = s.filter.onArrival(r)
	}
	if err == nil && v.skip == "" {
		v, err = s.filter.beforeAttempt(ctx, d)
	}
	undecided := v.send == nil && v.skip == ""
	switch {
	case err != nil || undecided:
		if err != nil && r != nil && ctx.Err() == nil {
			s.warn(d, err)
		}
		e.due = time.Now().Add(retryWaitMin).UnixMilli()
		o.taken.Add(-1)
		o.enqueue(*e)
	case v.send != nil, v.skip == QuietHours: // a sign-in waits only for what the scheduler holds (rule 32c)
		d.size, d.bodiless = len(d.data), true
		d.data = nil
		s.add(d)
	default:
		ended := s.skipped(d, v)
		if ended.openFor == 0 || ended.skip != e.reason {
			o.log.add(ended)
		}
		o.giveBack(ended)
	}
}

// park stores the dead letter of an entry that was acknowledged when it became open or was deferred.
// NATS does so for any terminated delivery, pending or not, but only while the consumer has a leader.
func (e *Engine) park(ctx context.Context, o outcome) {
	o.reply = fmt.Sprintf("$JS.ACK.%s.%s.1.%d.0.0.0", subject.StreamTransitions, e.durable, o.seq)
	_ = e.acknowledge(ctx, []outcome{o}) // it tries until the term has ended, and the outcome still shows the failure
}
