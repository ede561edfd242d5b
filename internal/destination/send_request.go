package destination

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"strings"
	"sync"
	"time"

	"github.com/usher-audiences/usher/internal/destination/preset"
	"github.com/usher-audiences/usher/internal/destination/workers"
	"github.com/usher-audiences/usher/rules/membership"
)

const (
	retryWaitMin = time.Second
	retryWaitMax = 5 * time.Minute
	// readersMax bounds the concurrent reads of membership records for one batch.
	readersMax = 16
	// throttlesMax is how many 429 responses a delivery gets before it also backs
	// off alone, in case the limit is the user's.
	throttlesMax = 3
)

// errUnreadable replaces a decoder's error, which may quote the transition.
var errUnreadable = errors.New("this build cannot read the transition")

// policy sets the consequences of a failure.
type policy struct {
	attempts int
	// pauses makes an outage, 401, 403 and 410 stop the destination instead of
	// using up the attempts of its transitions.
	pauses bool
	// retriesRejected retries other 4xx responses instead of giving up at once.
	retriesRejected bool
	// retriesEndpoint treats a 4xx that is not about the content, such as 404, as a 5xx.
	retriesEndpoint bool
}

// plan is a request's batch, sorted by the action for each delivery. Each is in one of its lists.
type plan struct {
	send    []*delivery
	items   []preset.Item // one for each of send
	bytes   int           // of all encoded items, also those that did not fit
	later   []*delivery   // each with its due time
	members []*delivery   // that wait for a full batch
	settled []outcome
}

// postpone leaves a delivery to a later request. That uses no attempt.
func (p *plan) postpone(d *delivery, wait time.Duration) {
	d.due = time.Now().Add(wait)
	p.later = append(p.later, d)
}

// attempt checks and sends a batch. It returns the deliveries that have ended, and queues the others.
func (s *scheduler) attempt(ctx context.Context, r *request) []outcome {
	p := s.prepare(ctx, r.batch)
	s.gather(&p, time.Now())
	started := time.Now()
	var result preset.Result
	if len(p.items) > 0 {
		s.recharge(r, len(p.items), started)
		s.announce(len(p.items), started)
		result = s.write(ctx, &p)
	} else if s.workers != nil {
		s.workers.Release()
	}
	s.release(ctx, r.batch, p.send, &result)

	s.mu.Lock()
	defer s.mu.Unlock()
	for _, d := range r.batch {
		d.busy = false
		if d.bodiless {
			d.data = nil
		}
	}
	for _, d := range p.later {
		s.delay(d, d.due)
	}
	s.members = append(s.members, p.members...)
	if len(p.items) == 0 {
		r.refund()
		return p.settled
	}
	abandoned := result.Outcome != preset.Delivered && ctx.Err() != nil && s.workers == nil
	if abandoned { // stopGrace has passed, which is no failure of the receiver; the next term repeats it
		return p.settled
	}
	return append(p.settled, s.judgePart(p.send, &result, started)...)
}

// write gives a plan's items to the receiver or to a worker, and waits for the response.
func (s *scheduler) write(ctx context.Context, p *plan) preset.Result {
	if s.workers != nil {
		return s.workers.Assign(ctx, p.send[0].seq, p.items[0])
	}
	if s.redrive { // the spacing counts from the request's end, but must also cover the request (rule 35d)
		s.spacer.redriven.announce(s.spacer.name, p.send, s.limits.Spacing)
		defer s.spacer.redriven.announce(s.spacer.name, p.send, s.limits.Spacing)
	}
	result := s.sender.Write(ctx, p.items)
	s.spacer.note(p.send, &result, time.Now())
	if result.Outcome == preset.Retry || result.Outcome == preset.Throttled {
		result.RetryAfter = max(result.RetryAfter, s.limits.RetryWaitMin)
	}
	return result
}

// conclude stores a request's outcomes, and only then advances their lanes (rule 35b).
func (s *scheduler) conclude(ctx context.Context, r *request, settled []outcome) {
	if len(settled) > 0 {
		countReached(settled)
		s.tally.settle(settled)
		s.settle(ctx, settled)
	}
	s.finish(r, settled)
}

// prepare applies the filter, and encodes the deliveries that pass it, up to the size limit.
func (s *scheduler) prepare(ctx context.Context, batch []*delivery) (p plan) {
	for i, v := range s.check(ctx, batch) {
		d := batch[i]
		if v.send == nil && v.skip != "" {
			s.skip(&p, d, v)
			continue
		}
		if wait := s.spacer.wait(d.record, time.Now()); wait > 0 { // rule 35d
			v = verdict{wait: wait}
		}
		if !v.until.IsZero() && !time.Now().Before(v.until) { // night has fallen during the batch's other checks
			v = verdict{}
		}
		if v.send != nil {
			s.addItem(ctx, &p, d, v)
		} else {
			p.postpone(d, v.wait)
		}
	}
	return p
}

// addItem encodes a delivery that is to be sent, and adds it to the request if it fits.
func (s *scheduler) addItem(ctx context.Context, p *plan, d *delivery, v verdict) {
	item, err := s.encode(d, v)
	if err != nil {
		s.unencoded(ctx, p, d, v.send, err)
		return
	}
	item, ok := d.nextPart(item)
	if !ok { // the entry that is sent in its place has fewer addresses
		p.settled = append(p.settled, outcome{delivery: d, skip: SkipNoAddress})
		return
	}
	p.bytes += item.Size()
	fits := len(p.items) == 0 || s.limits.Bytes == 0 || p.bytes <= s.limits.Bytes
	if !fits {
		p.postpone(d, v.wait)
		return
	}
	p.send = append(p.send, d)
	p.items = append(p.items, item)
}

// recipientWait is how long a trigger waits for a server's message that usually comes with its entry: the address and
// consent of a user who signs up, or the event that gives an entity its owner.
const recipientWait = 10 * time.Second

// skip plans a delivery that is not to be sent. It is settled, unless its recipient may be about to become known.
func (s *scheduler) skip(p *plan, d *delivery, v verdict) {
	unreachable := v.skip.unreachable() || v.skip == SkipAnonymous
	incomplete := d.MergedWith != "" || d.UserID+d.AnonymousID == ""
	recent := time.Since(d.stored).Abs() < recipientWait
	if s.filter.cfg.Mode == preset.Trigger && unreachable && incomplete && recent {
		p.postpone(d, retryWaitMin)
		return
	}
	p.settled = append(p.settled, s.skipped(d, v))
}

// check returns the verdict on each delivery of a batch. Those that need a read are examined concurrently, and wait if
// it fails.
func (s *scheduler) check(ctx context.Context, batch []*delivery) []verdict {
	verdicts := make([]verdict, len(batch))
	reads := make(chan int, len(batch))
	for i, d := range batch {
		if err := s.names.rename(ctx, d.record); err != nil {
			s.warn(d, err)
			verdicts[i].wait = retryWaitMin
			continue
		}
		verdicts[i].send = d.record
		s.filter.refresh(ctx, d)
		if d.bodiless || s.filter.needsRead(d) {
			reads <- i
		}
	}
	close(reads)
	var readers sync.WaitGroup
	for range min(len(reads), readersMax) {
		readers.Go(func() {
			for i := range reads {
				v, err := s.examine(ctx, batch[i])
				if err != nil {
					s.warn(batch[i], err)
					v = verdict{wait: retryWaitMin}
				}
				verdicts[i] = v
			}
		})
	}
	readers.Wait()
	return verdicts
}

// examine reads a delivery's body if it was not kept, and applies the filter.
func (s *scheduler) examine(ctx context.Context, d *delivery) (verdict, error) {
	if d.bodiless {
		r, err := s.filter.read(ctx, query{Seq: d.seq})
		if err != nil {
			return verdict{}, err
		}
		if r != nil {
			d.data = r.data
		}
	}
	v, err := s.filter.beforeAttempt(ctx, d)
	if v.send != nil && d.bodiless && d.data == nil { // later transitions have displaced it
		return verdict{skip: SkipSuperseded}, err
	}
	if err != nil {
		return v, err
	}
	return d.reserve(ctx, v)
}

// encode uses the delivery's own ID even if a later entry is sent in its place,
// so that the receiver can deduplicate the two.
func (s *scheduler) encode(d *delivery, v verdict) (preset.Item, error) {
	send, to := v.send, v.to
	asStored := send == d.identity() && to == nil
	readable := send.Key != ""
	if s.workers != nil && asStored && readable {
		return preset.Item{Body: membership.Complete(send.data), Header: d.trace}, nil
	}
	t, err := d.identity().transition()
	if err != nil {
		return preset.Item{}, errUnreadable
	}
	id := t.ID()
	if send != d.identity() {
		if t, err = send.transitionAs(id); err != nil {
			return preset.Item{}, errUnreadable
		}
	}
	if to != nil && to.address(t) != nil {
		return preset.Item{}, errUnreadable
	}
	if encoder, ok := s.sender.(preset.UserEncoder); ok && to != nil {
		return encoder.EncodeUntil(id, t, to.Attributes, v.until)
	}
	if initial, ok := s.sender.(preset.InitialEncoder); ok && d.initial {
		return initial.EncodeInitial(id, t)
	}
	return s.sender.Encode(id, t)
}

// unencoded plans a delivery that cannot be encoded. If the user has no address it is skipped.
// If the map does not fit the audience it is a dead letter, which a corrected map can send.
func (s *scheduler) unencoded(ctx context.Context, p *plan, d *delivery, send *record, err error) {
	if errors.Is(err, preset.ErrNoAddress) {
		name, failed := s.names.uncarried(ctx, send)
		switch {
		case failed != nil:
			s.warn(d, failed)
			p.postpone(d, retryWaitMin)
			return
		case name == "" || d.initial:
			s.skip(p, d, verdict{skip: SkipNoAddress})
			return
		}
		err = fmt.Errorf(
			"the address reads data.%s, which version %d of %s does not carry: correct the map, then redrive",
			name, cmp.Or(send.entry, send).Version, send.Audience)
	}
	s.warn(d, err)
	p.settled = append(p.settled, outcome{delivery: d, failure: describe(err), err: err})
}

func (s *scheduler) warn(d *delivery, err error) {
	s.logFailure.Do(func() {
		s.log.Warn("delivery failed", "audience", d.Audience, "sequence", d.seq, "err", err)
	})
}

// judge applies a response. It returns the deliveries that have ended and queues
// the others. The caller holds s.mu.
func (s *scheduler) judge(batch []*delivery, result *preset.Result, started time.Time) []outcome {
	now := time.Now()
	switch {
	case errors.Is(result.Err, workers.ErrNoWorker), errors.Is(result.Err, workers.ErrInterrupted):
		s.requeue(batch[0])
		return nil
	case result.Outcome == preset.Throttled && result.PerAddress && len(batch) == 1:
		return s.addressThrottled(batch[0], result, started, now)
	case result.Outcome == preset.Throttled:
		s.throttled(batch, result, started, now)
		return nil
	}
	s.pacer.accept(now)
	clear(s.limited)
	if result.Outcome == preset.Delivered {
		return s.delivered(batch, result)
	}
	if result.Unregistered {
		s.breaker.close()
		return []outcome{{delivery: batch[0], skip: SkipUnregistered}}
	}
	return s.judgeFailure(batch, result, now)
}

// judgeFailure handles a request that has failed. A batch is halved until the failing deliveries are alone (rule 35a),
// and only those use attempts. The caller holds s.mu.
func (s *scheduler) judgeFailure(batch []*delivery, result *preset.Result, now time.Time) []outcome {
	s.tally.fail(result)
	s.warn(batch[0], result.Err)
	if s.policy.pauses && s.refused != nil && isRefusal(result.Err) {
		s.refused(result.Err)
	}
	permanent := s.permanent(batch[0], result)
	switch {
	case s.policy.pauses && result.Outcome == preset.Gone:
		s.disabled = true
		s.untried = append(s.untried, batch...)
		return nil
	case s.policy.pauses && permanent:
		s.breaker.close()
	case s.policy.pauses:
		s.suspectOutage(batch[0], result, now)
	}
	if half := len(batch) / 2; half > 0 {
		s.halves = append(s.halves, batch[:half], batch[half:])
		return nil
	}
	return s.retry(batch[0], result, permanent, now)
}

// suspectOutage tells the breaker of a failure that may be the receiver's. The caller holds s.mu.
func (s *scheduler) suspectOutage(d *delivery, result *preset.Result, now time.Time) {
	first := d.failures == 0
	if first {
		d.successesBefore = s.breaker.successes
	}
	blocked := result.Outcome == preset.Blocked
	blockedWithoutSuccess := blocked && d.successesBefore == s.breaker.successes
	s.breaker.fail(now, first || blockedWithoutSuccess, blocked)
}

// retry queues a failed delivery again, or returns its dead letter. The caller holds s.mu.
func (s *scheduler) retry(d *delivery, result *preset.Result, permanent bool, now time.Time) []outcome {
	d.failures++
	overran := errors.Is(result.Err, workers.ErrOverdue)
	d.overran = d.overran || overran
	if overran || !s.breaker.open() { // a handler that overran may have succeeded, so it is not repeated without end
		d.attempts++
	}
	if permanent || d.attempts >= s.policy.attempts {
		return []outcome{{delivery: d, failure: describe(result.Err), err: result.Err}}
	}
	wait := max(backoff(retryWaitMin, retryWaitMax, d.attempts), result.RetryAfter)
	s.delay(d, now.Add(wait))
	return nil
}

// permanent reports whether a retry of the same transition is pointless.
func (s *scheduler) permanent(d *delivery, result *preset.Result) bool {
	switch {
	case result.Outcome == preset.Rejected && s.policy.retriesEndpoint && !aboutContent(result.Status):
		// With a URL for each user, the fault is the user's once others have succeeded.
		return len(s.filter.cfg.Params) > 0 && d.failures > 0 && s.breaker.successes > d.successesBefore
	case result.Outcome == preset.Rejected:
		return !s.policy.retriesRejected || result.Status == http.StatusGone
	case s.policy.pauses:
		return false
	}
	return result.Outcome == preset.Gone || errors.Is(result.Err, preset.ErrPrivate)
}

// aboutContent reports whether a rejection blames the payload, rather than the endpoint.
func aboutContent(status int) bool {
	switch status {
	case 0, http.StatusBadRequest, http.StatusConflict, http.StatusGone, http.StatusRequestEntityTooLarge,
		http.StatusRequestURITooLong, http.StatusUnprocessableEntity, http.StatusRequestHeaderFieldsTooLarge:
		return true
	}
	return false
}

// delivered returns the outcomes of an accepted batch, in which single items may have failed. The caller holds s.mu.
func (s *scheduler) delivered(batch []*delivery, result *preset.Result) []outcome {
	s.breaker.successes++
	s.breaker.close()
	settled := make([]outcome, len(batch))
	for i, d := range batch {
		settled[i].delivery = d
		if err := result.Failed[i]; err != nil {
			settled[i].failure = describe(err)
			settled[i].err = err
			s.warn(d, err)
		}
	}
	return settled
}

// throttled pauses the destination after a 429, and queues the batch again. The caller holds s.mu.
func (s *scheduler) throttled(batch []*delivery, result *preset.Result, started, now time.Time) {
	s.tally.throttle()
	s.pacer.throttle(started, now, result.RetryAfter)
	for _, d := range batch {
		d.throttles++
		delaysOthers := len(batch) == 1 && len(s.lanes) > 1
		if d.throttles > throttlesMax && delaysOthers {
			s.delay(d, now.Add(backoff(retryWaitMin, retryWaitMax, d.throttles)))
		} else {
			s.requeue(d)
		}
	}
}

// addressThrottled handles a 429 that may concern one user. It is that user's failure, until
// several get it in a row. Even then only a further user pauses the destination. The caller holds s.mu.
func (s *scheduler) addressThrottled(d *delivery, result *preset.Result, started, now time.Time) []outcome {
	further := !s.limited[d.Key]
	s.limited[d.Key] = true
	switch {
	case len(s.limited) < outageUsers:
		s.tally.throttle()
		s.tally.note(result)
		return s.retry(d, result, false, now)
	case further:
		s.throttled([]*delivery{d}, result, started, now)
	default:
		s.tally.throttle()
		s.delay(d, now.Add(max(retryWaitMin, result.RetryAfter)))
	}
	return nil
}

// describe names a failure. A sender's errors quote neither the transition nor
// the response.
func describe(err error) string {
	const reasonMax = 500
	if err == nil {
		return "the request failed"
	}
	return strings.Join(strings.Fields(fmt.Sprintf("%.*s", reasonMax, err)), " ")
}
