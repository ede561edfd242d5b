package destination

import (
	"cmp"
	"container/heap"
	"context"
	"log/slog"
	"slices"
	"sync"
	"time"

	"golang.org/x/time/rate"

	"github.com/usher-audiences/usher"
	"github.com/usher-audiences/usher/internal/broker/gap"
	"github.com/usher-audiences/usher/internal/destination/preset"
)

const (
	// defaultConcurrency bounds a destination's concurrent requests. Retries may use half.
	defaultConcurrency = 16
	// batchWait is how long the oldest transition waits for its batch to fill.
	batchWait = 50 * time.Millisecond
	// batchBytesMax bounds the transitions that one request has in memory.
	batchBytesMax = 1 << 20
	// retryShare gives due retries every nth request while first attempts wait.
	retryShare = 8
	// stopGrace is how long requests may continue after the scheduler is stopped.
	stopGrace = 10 * time.Second
)

// scheduler decides which deliveries are sent when. Each user has a lane of
// deliveries in stream order. Only a lane's first delivery is in a queue or in a
// request, which gives order per user and one transition per user in a batch (rule 35a).
type scheduler struct {
	sender preset.Sender
	limits preset.Limits
	filter *filter
	names  *renamer
	policy policy
	// settle stores outcomes. The users' next deliveries wait until it returns.
	settle func(context.Context, []outcome)
	// refused, if set, is called when this node may not send to the destination.
	refused func(error)
	open    *openEntries // nil unless it runs a campaign's consumer
	tally   *tally
	spacer  *spacer
	log     *slog.Logger
	groupState

	concurrency int
	wake        chan struct{} // has a value while run should call next again
	logFailure  rate.Sometimes

	mu    sync.Mutex                    // guards the fields below; it is taken before the channel's
	lanes map[usher.UserKey][]*delivery // none is empty

	// A delivery is in at most one of these queues, and in none during its request.
	untried []*delivery   // ready, and never failed alone
	retries []*delivery   // ready again
	halves  [][]*delivery // of failed batches
	waiting byDue         // not ready; also those that have left their lanes after a gap (rule 38b)
	members []*delivery   // of a load; they have passed a check, and wait for a full batch

	gatherUntil time.Time // gatherFor after a load last dropped an entry

	gapRoom  gapRoom
	requests int // from next until finish
	retrying int // of the requests
	turn     int // batches of untried deliveries since the last retry

	// Each of these can keep a request from starting.
	lease    time.Time // none starts after it (rule 34c)
	disabled bool      // the receiver has responded 410
	pacer    pacer
	channel  *channelRate // nil without one
	breaker  breaker

	limited map[usher.UserKey]bool // users who got a PerAddress 429 since the last other response
}

// request is a batch that is being checked and sent.
type request struct {
	batch   []*delivery
	retry   bool     // it counts in the scheduler's retrying
	refunds []func() // called under the scheduler's mutex if nothing is sent
}

func (r *request) refund() {
	for _, refund := range r.refunds {
		refund()
	}
}

func (e *Engine) newScheduler(p policy, t *tally, settle func(context.Context, []outcome)) *scheduler {
	limits := e.cfg.Sender.Limits()
	s := &scheduler{
		sender:      e.cfg.Sender,
		limits:      limits,
		filter:      e.filter,
		names:       e.names,
		policy:      p,
		settle:      settle,
		tally:       t,
		log:         e.log,
		channel:     e.cfg.rate,
		concurrency: cmp.Or(e.cfg.Destination.Concurrency, defaultConcurrency),
		wake:        make(chan struct{}, 1),
		logFailure:  rate.Sometimes{Interval: time.Second},
		lanes:       make(map[usher.UserKey][]*delivery),
		limited:     make(map[usher.UserKey]bool),
	}
	s.spacer = newSpacer(limits.Spacing)
	s.spacer.redriven = e.cfg.redriven
	s.spacer.name = e.cfg.Destination.Name
	if workers, ok := e.cfg.Sender.(pool); ok {
		s.useWorkers(workers, e.jobs)
	}
	return s
}

// add appends deliveries to their users' lanes.
func (s *scheduler) add(deliveries ...*delivery) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, d := range deliveries {
		s.enqueue(d)
	}
	s.signal()
}

// enqueue appends a delivery to its lane, and queues it only if it is the first (rule 35a). The caller holds s.mu.
func (s *scheduler) enqueue(d *delivery) {
	s.lanes[d.Key] = append(s.lanes[d.Key], d)
	if len(s.lanes[d.Key]) == 1 {
		s.untried = append(s.untried, d)
	}
}

// advance removes a lane's first delivery, and queues the next. The caller holds s.mu.
func (s *scheduler) advance(key usher.UserKey) {
	lane := s.lanes[key]
	shift(&lane)
	if len(lane) == 0 {
		delete(s.lanes, key)
		return
	}
	s.lanes[key] = lane
	s.untried = append(s.untried, lane[0])
}

// holds reports whether a transition is in its user's lane.
func (s *scheduler) holds(r *record) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.ContainsFunc(s.lanes[r.Key], func(d *delivery) bool { return d.seq == r.seq })
}

// dropDisplaced removes and returns the deliveries that the stream is sure to have dropped in
// favor of a user's newest one. The server no longer counts them as pending.
func (s *scheduler) dropDisplaced(newest *delivery) (dropped []*delivery) {
	s.mu.Lock()
	defer s.mu.Unlock()
	lane := s.lanes[newest.Key]
	if len(lane) <= gap.StoredMax {
		return nil
	}
	kept := slices.DeleteFunc(lane[1:], func(d *delivery) bool {
		displaced := d.subject == newest.subject && d.N+gap.StoredMax <= newest.N
		if displaced {
			dropped = append(dropped, d)
		}
		return displaced
	})
	s.lanes[newest.Key] = lane[:1+len(kept)]
	return dropped
}

// extend allows requests to start until an instant.
func (s *scheduler) extend(lease time.Time) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.lease = lease
	s.signal()
}

func (s *scheduler) signal() { notify(s.wake) }

// rested reports whether a new scheduler would pace its requests as this one does.
func (s *scheduler) rested(now time.Time) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.requests == 0 && !s.pacer.ready().After(now) && !s.pacer.remembersRate(now)
}

func (s *scheduler) state() State {
	s.mu.Lock()
	defer s.mu.Unlock()
	switch {
	case s.disabled:
		return StateDisabled
	case s.breaker.open() && len(s.lanes) > 0:
		return s.breaker.state
	case time.Now().Before(s.pacer.until):
		return StateThrottled
	}
	return StateRunning
}

// inFlight returns the number of running requests.
func (s *scheduler) inFlight() int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.requests
}

// run starts requests until ctx ends, and then waits for those in flight: for a group's jobs until they end, and
// otherwise for stopGrace.
func (s *scheduler) run(ctx context.Context) {
	work, cancel := context.WithCancel(context.WithoutCancel(ctx))
	defer cancel()
	var requests sync.WaitGroup
	timer := time.NewTimer(time.Hour)
	defer timer.Stop()
	for ctx.Err() == nil {
		perform, at := s.nextRequest(ctx, work)
		if perform != nil {
			requests.Go(perform)
			continue
		}
		timer.Stop()
		if !at.IsZero() {
			timer.Reset(time.Until(at))
		}
		select {
		case <-s.wake:
		case <-timer.C:
		case <-ctx.Done():
		}
	}
	s.working.Wait()
	grace := time.AfterFunc(stopGrace, cancel) // rules 34c and 34d
	defer grace.Stop()
	requests.Wait()
}

// nextRequest is next, with a function that performs the request.
func (s *scheduler) nextRequest(term, work context.Context) (perform func(), at time.Time) {
	if s.workers != nil {
		return s.nextJob(term, work)
	}
	r, at := s.next(time.Now())
	if r == nil {
		return nil, at
	}
	perform = func() {
		settled := s.attempt(work, r)
		s.conclude(work, r, settled)
	}
	return perform, time.Time{}
}

// next returns a request to start, or else when to ask again. The zero time
// means at the next signal.
func (s *scheduler) next(now time.Time) (*request, time.Time) {
	s.mu.Lock()
	defer s.mu.Unlock()
	leaseEnded := now.After(s.lease) // rule 34c
	if leaseEnded || s.disabled || s.requests >= s.concurrency {
		return nil, time.Time{}
	}
	if at := s.pacer.ready(); at.After(now) {
		return nil, at
	}
	if s.channel != nil {
		s.channel.mu.Lock()
		defer s.channel.mu.Unlock()
		if at := s.channel.pacer.ready(); at.After(now) {
			return nil, now.Add(min(at.Sub(now), recheckAfter)) // another destination's refund sends no signal
		}
	}
	s.requeueDue(now)
	pick := s.pick
	if s.breaker.open() {
		pick = s.pickProbe
	}
	r, at := pick(now)
	if r == nil {
		return nil, s.waiting.earliest(at)
	}
	s.occupy(r, now)
	return r, time.Time{}
}

// requeueDue makes the deliveries ready whose wait has ended. The caller holds s.mu.
func (s *scheduler) requeueDue(now time.Time) {
	for len(s.waiting) > 0 && !s.waiting[0].due.After(now) {
		s.requeue(heap.Pop(&s.waiting).(*delivery))
	}
}

// occupy gives a request its slot, which finish frees. The caller holds s.mu, and the channel's mutex.
func (s *scheduler) occupy(r *request, now time.Time) {
	s.charge(r, len(r.batch), now)
	for _, d := range r.batch {
		d.busy = true
	}
	s.requests++
	if r.retry {
		s.retrying++
	}
}

// charge counts a request with so many items against the rates. The caller holds s.mu, and the channel's mutex.
func (s *scheduler) charge(r *request, items int, now time.Time) {
	s.pacer.limit = s.limits.RequestRate(items)
	r.refunds = append(r.refunds, s.pacer.start(now))
	if s.channel != nil {
		r.refunds = append(r.refunds, s.channel.start(now, s.pacer.limit))
	}
}

// recharge corrects charge for a request that sends only some items of its batch.
func (s *scheduler) recharge(r *request, items int, now time.Time) {
	if !s.limits.RateOfItems || items == len(r.batch) {
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	r.refund()
	r.refunds = nil
	if s.channel != nil {
		s.channel.mu.Lock()
		defer s.channel.mu.Unlock()
	}
	s.charge(r, items, now)
	s.signal()
}

// pick takes the next request from the queues: half of a failed batch, untried deliveries, or a retry. Without one it
// returns when a batch will be due. The caller holds s.mu.
func (s *scheduler) pick(now time.Time) (*request, time.Time) {
	if len(s.halves) > 0 {
		return &request{batch: shift(&s.halves)}, time.Time{}
	}
	canRetry := len(s.retries) > 0 && s.retrying < max(s.concurrency/2, 1)
	retryFirst := canRetry && s.turn >= retryShare
	var at time.Time
	if !retryFirst {
		var batch []*delivery
		batch, at = s.fill(now)
		if len(batch) > 0 {
			s.turn++
			return &request{batch: batch}, time.Time{}
		}
	}
	if !canRetry {
		return nil, at
	}
	s.turn = 0
	return &request{batch: []*delivery{shift(&s.retries)}, retry: true}, time.Time{}
}

// fill returns a batch of untried deliveries, or when one will be due. The caller holds s.mu.
func (s *scheduler) fill(now time.Time) (batch []*delivery, at time.Time) {
	at = s.releaseMembers(now)
	partial := len(s.untried) > 0 && len(s.untried) < s.limits.Items
	if partial {
		if due := s.untried[0].arrived.Add(batchWait); due.After(now) {
			return nil, due
		}
	}
	size := 0
	for len(s.untried) > 0 && len(batch) < s.limits.Items && size < batchBytesMax {
		d := shift(&s.untried)
		if s.followsMerge(d) || s.holdsForGap(d, now) {
			wait := max(5*time.Millisecond, s.spacer.wait(d.record, now))
			s.delay(d, now.Add(wait))
			continue
		}
		batch = append(batch, d)
		size += d.size
	}
	return batch, at
}

// followsMerge reports whether a user's entry must wait for the anonymous ID's
// exit, so that the receiver's last request says "member" (rule 35c). The caller holds s.mu.
func (s *scheduler) followsMerge(d *delivery) bool {
	if !d.isMerge(usher.Entered) || s.filter.cfg.Mode == preset.Trigger {
		return false
	}
	lane := s.lanes[d.MergedWith]
	if len(lane) == 0 {
		return false
	}
	other := lane[0]
	if other.busy {
		return true
	}
	return other.seq < d.seq && other.failures == 0
}

// pickProbe replaces pick during an outage. It prefers the newest untried user, who is the least likely to be one of a
// run of failing users. The caller holds s.mu.
func (s *scheduler) pickProbe(now time.Time) (*request, time.Time) {
	s.untried = append(s.untried, slices.Concat(s.halves...)...)
	s.untried = append(s.untried, s.members...)
	s.halves, s.members = nil, nil
	untried := len(s.untried) > 0
	if !untried && len(s.retries) == 0 {
		return nil, time.Time{}
	}
	if at := s.breaker.nextProbe(untried, s.requests == 0); at.After(now) {
		return nil, at
	}
	r := &request{refunds: []func(){s.breaker.probe(now, untried)}}
	if untried {
		i := s.nextUntried()
		r.batch = []*delivery{s.untried[i]}
		s.untried = slices.Delete(s.untried, i, i+1)
	} else {
		r.batch = []*delivery{shift(&s.retries)}
	}
	return r, time.Time{}
}

// nextUntried returns the index of the next probe. Receivers often fail only for
// anonymous users, so spaced probes take the newest known user if there is one.
func (s *scheduler) nextUntried() int {
	if s.breaker.quick == 0 {
		for i, d := range slices.Backward(s.untried) {
			if d.UserID != "" {
				return i
			}
		}
	}
	return len(s.untried) - 1
}

// requeue makes a delivery ready again. The caller holds s.mu.
func (s *scheduler) requeue(d *delivery) {
	switch {
	case d.gap.aside:
		s.putBack(d)
	case d.failures > 0:
		s.retries = append(s.retries, d)
	default:
		s.untried = append(s.untried, d)
	}
}

// delay has a delivery wait until due, or for as long as a gap holds it. The caller holds s.mu.
func (s *scheduler) delay(d *delivery, due time.Time) {
	d.due = due
	s.setAside(d)
	heap.Push(&s.waiting, d)
}

// finish frees a request's slot and advances the lanes of its settled deliveries.
func (s *scheduler) finish(r *request, settled []outcome) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, o := range settled {
		s.advance(o.Key)
	}
	s.requests--
	if r.retry {
		s.retrying--
	}
	s.signal()
}

// shift removes and returns a queue's first element.
func shift[T any](queue *[]T) T {
	var zero T
	first := (*queue)[0]
	(*queue)[0] = zero
	*queue = (*queue)[1:]
	return first
}

// byDue is a heap of deliveries, earliest first, and then in stream order.
type byDue []*delivery

// earliest returns the earlier of at and the first due time. The zero time means never.
func (h *byDue) earliest(at time.Time) time.Time {
	if len(*h) == 0 {
		return at
	}
	if due := (*h)[0].due; at.IsZero() || due.Before(at) {
		return due
	}
	return at
}

func (h *byDue) Len() int      { return len(*h) }
func (h *byDue) Swap(i, j int) { (*h)[i], (*h)[j] = (*h)[j], (*h)[i] }
func (h *byDue) Push(d any)    { *h = append(*h, d.(*delivery)) }

func (h *byDue) Less(i, j int) bool {
	a, b := (*h)[i], (*h)[j]
	return cmp.Or(a.due.Compare(b.due), cmp.Compare(a.seq, b.seq)) < 0
}

func (h *byDue) Pop() any {
	last := len(*h) - 1
	d := (*h)[last]
	*h = slices.Delete(*h, last, last+1)
	return d
}
