package destination

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/internal/base/retry"
	"github.com/usher-audiences/usher/internal/destination/preset"
)

const (
	pollEvery         = time.Second
	recoveryPollEvery = 50 * time.Millisecond
	// idleAfter is how long a node keeps the pin without work. Then the destination is idle,
	// and a poll only guards against a lost notification.
	idleAfter     = 5 * time.Second
	idlePollEvery = 2 * time.Minute
	// leaseFor is how long requests may start after the server confirmed the pin (rule 34c).
	leaseFor = pinTimeout - pullEvery
	// recallWait replaces ackWait to make the server redeliver the unacknowledged messages.
	recallWait = 500 * time.Millisecond
	// settledFor is how long an acknowledged sequence is remembered.
	settledFor = 5 * time.Second
	// Reports are stored every reportEvery, or at each poll for a short burst.
	reportEvery = 5 * time.Second
	reportBurst = 10
)

func pinOf(info *jetstream.ConsumerInfo) string {
	if len(info.PriorityGroups) == 0 {
		return ""
	}
	return info.PriorityGroups[0].PinnedClientID
}

func hasPending(info *jetstream.ConsumerInfo) bool {
	return info.NumPending > 0 || info.NumAckPending > 0
}

// settings are a consumer's desired configuration. A zero field means no opinion.
type settings struct {
	ackWait time.Duration
	window  int
	report  string
}

// supervise polls the consumer until ctx ends, the consumer is deleted or the node releases it.
func (s *subscription) supervise(ctx context.Context) error {
	if h := s.cfg.host; h != nil && !s.cfg.group() {
		h.subscriptions.Store(s.durable, s)
		defer h.subscriptions.CompareAndDelete(s.durable, s)
	}
	for {
		woken := s.cfg.host.woken()
		idle, err := s.poll(ctx)
		if errors.Is(err, jetstream.ErrConsumerNotFound) {
			return err
		}
		s.dropStrays(ctx)
		if s.drained(time.Now()) {
			return errReleased
		}
		wait := s.pollInterval(idle)
		select {
		case <-ctx.Done():
			return context.Cause(ctx)
		case <-s.pollNow:
		case <-woken:
			notify(s.puller.again)
		case <-time.After(wait):
		}
	}
}

// poll reads the consumer's state, reviews the term by it, and stores the settings that follow. It reports whether the
// destination is idle: nothing is pending, and no process is active.
func (s *subscription) poll(ctx context.Context) (idle bool, err error) {
	call, cancel := context.WithTimeout(ctx, leaseFor/2)
	defer cancel()
	asked := time.Now()
	info, err := s.consumer.Info(call)
	if err != nil {
		return false, err
	}
	for s.inTransit(info) && retry.Sleep(call, 2*time.Millisecond) == nil {
		continue
	}
	if t := s.awaitsClaim(info); t != nil {
		s.claimTerm(call, t) // rule 36b
	}
	if ctx.Err() != nil {
		return false, nil
	}

	s.mu.Lock()
	want := s.review(ctx, info, asked)
	retired := s.retire(info, asked)
	s.mu.Unlock()

	if retired {
		want.window = s.idleWindow()
	}
	if want.ackWait != 0 {
		s.update(ctx, info, want)
	}
	if retired {
		s.unpin(call)
	}
	s.advanceIdle(call, info)
	if pinOf(info) != "" {
		return false, nil
	}
	if hasPending(info) || info.NumWaiting == 0 { // the waiting request may be lost
		s.repull.Do(func() { notify(s.puller.again) })
		return false, nil
	}
	summoned := s.summon(ctx, info)
	return !summoned, nil
}

// advanceIdle keeps the last delivery of an idle consumer with two filters near the stream's end, with a wake-up
// message that it ignores.
//
// For example, a campaign has its last entry on Monday, a sync stores a million other transitions on Tuesday, and the
// server restarts on Wednesday. Without replicas it searches from Monday again. With two filters it then reads the sync's
// files in one step, even if the guard has had them indexed.
func (s *subscription) advanceIdle(ctx context.Context, info *jetstream.ConsumerInfo) {
	if !s.cfg.stored() || len(info.Config.FilterSubjects) < 2 || hasPending(info) {
		return
	}
	s.catchUp.Do(func() {
		if s.guard.RewindsFar(ctx, info.Delivered.Stream) {
			_ = s.nc.Publish(s.summonsSubject(), []byte("{}")) // if lost, a later poll repeats it
		}
	})
}

// pollInterval returns the time until the next poll, given the result of the last.
func (s *subscription) pollInterval(idle bool) time.Duration {
	s.mu.Lock()
	defer s.mu.Unlock()
	switch t := s.term; {
	case t.recovering() && time.Since(t.began) < pinTimeout:
		return recoveryPollEvery
	case t == nil && idle && s.cfg.host != nil:
		return idlePollEvery - rand.N(idlePollEvery/4)
	}
	return pollEvery
}

// retire ends a node's term if it has been idle, and holds nothing that the next term would miss (rule 34e). It
// reports whether it did. The caller holds s.mu.
func (s *subscription) retire(info *jetstream.ConsumerInfo, asked time.Time) bool {
	t := s.term
	if s.cfg.host == nil || s.cfg.group() || !t.active() {
		return false
	}
	if len(t.held) > 0 || hasPending(info) || !t.scheduler.open.idle() {
		t.busy = asked
	}
	rested := t.scheduler.rested(asked) && t.scheduler.spacer.idle(asked)
	if asked.Sub(t.busy) < idleAfter || !rested {
		return false
	}
	if s.report(t) != info.Config.Metadata[reportKey] {
		return false // its counts are not stored yet
	}
	s.endTerm()
	s.puller.forget(t.pin)
	s.settled = make(map[uint64]time.Time)
	return true
}

// inTransit reports whether the server has sent messages that have not arrived.
func (s *subscription) inTransit(info *jetstream.ConsumerInfo) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.term != nil && s.term.pin == pinOf(info) && s.received < info.Delivered.Consumer
}

// awaitsClaim returns a group's term that has collected its transitions, or nil.
func (s *subscription) awaitsClaim(info *jetstream.ConsumerInfo) *term {
	s.mu.Lock()
	defer s.mu.Unlock()
	t := s.term
	if !s.cfg.group() || !t.recovering() {
		return nil
	}
	t.claim = nil // that of an earlier poll is out of date
	if t.pin != pinOf(info) || !t.complete(info) {
		return nil
	}
	return t
}

// expireResults drops the acknowledged sequences, and a group's results, that no term can need any more.
// The caller holds s.mu.
func (s *subscription) expireResults(info *jetstream.ConsumerInfo, asked time.Time) {
	kept := settledFor
	if s.term.active() && s.received < info.Delivered.Consumer {
		kept = ackWait // their redeliveries may be among the late messages
	}
	maps.DeleteFunc(s.settled, func(_ uint64, at time.Time) bool { return asked.Sub(at) > kept })
	switch t := s.term; {
	case !s.cfg.group():
	case t.active() && t.pin == pinOf(info):
		s.jobs.expireResults(asked.Add(-resultKeptActive))
	default:
		s.jobs.expireResults(asked.Add(-resultKept))
	}
}

// review compares the term with the consumer's state, which was requested at asked. It returns the settings that the
// consumer should have. The caller holds s.mu.
func (s *subscription) review(ctx context.Context, info *jetstream.ConsumerInfo, asked time.Time) settings {
	s.expireResults(info, asked)
	t := s.term
	if t != nil && t.began.After(asked) {
		return settings{} // info may be older than the term
	}
	if t != nil && t.began.Equal(asked) && t.pin != pinOf(info) {
		return settings{} // likewise, if the clock has not advanced between the two
	}
	if t == nil || t.pin != pinOf(info) {
		return s.standBy(info)
	}
	t.paused = s.readSwitch(info)
	if t.active() {
		// receive notices a loss only if another message follows. While messages arrive, the rest may only be late.
		missed := s.received < info.Delivered.Consumer && s.arrived.Before(asked)
		if !missed && !t.fenced() {
			return s.renew(t, info, asked)
		}
		s.beginTerm(t.pin)
		return settings{ackWait: recallWait}
	}
	if !t.complete(info) {
		return settings{ackWait: recallWaitAfter(asked.Sub(t.began))} // rule 34b
	}
	if s.awaitsEarlierTerm(t) {
		return settings{}
	}
	s.activate(ctx, t, info)
	return s.renew(t, info, asked)
}

// recallWaitAfter returns the ack wait of a recovery that has lasted for some time. It grows, so that the server
// repeats fewer of the messages that the term has. Those of earlier terms are older than this one, so they remain due.
func recallWaitAfter(lasted time.Duration) time.Duration {
	wait := recallWait
	for 2*wait <= lasted {
		wait *= 2
	}
	return min(wait, ackWait)
}

// standBy ends any term of a process that does not have the pin. The caller holds s.mu.
func (s *subscription) standBy(info *jetstream.ConsumerInfo) settings {
	if s.term != nil {
		s.puller.forget(s.term.pin)
		s.endTerm()
	}
	abandoned := pinOf(info) == "" && info.NumAckPending > 0
	if abandoned {
		return settings{ackWait: recallWait} // the redelivery pins one of the processes on standby (rule 34a)
	}
	return settings{}
}

// renew extends the lease of an active term whose pin the server has confirmed (rule 34c), and fits its window to
// what it holds. The caller holds s.mu.
func (s *subscription) renew(t *term, info *jetstream.ConsumerInfo, asked time.Time) settings {
	if !t.paused && !t.leaving {
		t.scheduler.extend(asked.Add(leaseFor))
	}
	if t.window == 0 || !t.scheduler.stocked() {
		t.window = s.cfg.host.resize(t.window, len(t.held), s.pendingLimit())
	}
	t.crowded = t.halfFull()
	heldForGap := t.scheduler.heldForGap(t.held, int(s.windowMax.Load())) // rule 38b
	want := settings{ackWait: ackWait, window: t.window + heldForGap}
	if report := s.report(t); report != info.Config.Metadata[reportKey] && s.reports.Allow() {
		want.report = report
	}
	return want
}

// awaitsEarlierTerm reports whether an earlier term may have requests that this one does not know of (rules 34c
// and 36b). The caller holds s.mu.
func (s *subscription) awaitsEarlierTerm(t *term) bool {
	if s.cfg.group() {
		return t.claim == nil
	}
	return s.stopping > 0
}

// fenced reports whether another node has claimed the group since this term did.
func (t *term) fenced() bool { return t.claim != nil && t.claim.tenure.Err() != nil }

// complete reports whether the term holds every unacknowledged message.
func (t *term) complete(info *jetstream.ConsumerInfo) bool {
	held := 0
	for seq := range t.held {
		if seq <= info.Delivered.Stream {
			held++
		}
	}
	return held >= info.NumAckPending
}

// activate ends the recovery, and schedules its messages in stream order (rule 34b). They are sent once renew has
// granted a lease. The caller holds s.mu.
func (s *subscription) activate(ctx context.Context, t *term, info *jetstream.ConsumerInfo) {
	stored := readReport(&info.Config)
	if s.cfg.group() {
		stored.Counts = t.claim.counts(stored.Counts)
	}
	t.scheduler = s.newScheduler(s.policy(), &tally{counts: stored.Counts}, s.settle)
	t.scheduler.refused = s.abort
	t.scheduler.spacer.inherit(info, time.Now())
	t.scheduler.disabled = stored.State == StateDisabled && stored.Revision == s.cfg.Revision
	if s.cfg.group() {
		ctx = s.serveWorkers(ctx, t)
	} else {
		ctx, t.stop = context.WithCancel(ctx)
	}
	for _, seq := range slices.Sorted(maps.Keys(t.held)) {
		s.schedule(t, t.held[seq])
	}
	stopRetries := s.retryOpen(ctx, t, info)
	s.running.Go(func() {
		t.scheduler.run(ctx)
		stopRetries()
		s.mu.Lock()
		defer s.mu.Unlock()
		s.stopping--
	})
}

// report returns the term's encoded report, after it has moved newGaps to the tally.
func (s *subscription) report(t *term) string {
	t.scheduler.tally.change(func(c *Counts) { c.Gaps += s.newGaps })
	s.newGaps = 0
	r := report{Counts: t.scheduler.tally.snapshot(), State: t.scheduler.state(), Revision: s.cfg.Revision}
	r.Trigger = !s.cfg.stored() && s.cfg.Destination.Mode == preset.Trigger
	if t.paused {
		r.State = StatePaused
	}
	return r.encode()
}

// update changes the consumer if it differs. That also adapts one that an earlier release
// created. A failure is repaired at the next poll.
func (e *Engine) update(ctx context.Context, info *jetstream.ConsumerInfo, want settings) {
	cfg := info.Config
	initial := report{State: cmp.Or(readReport(&cfg).State, StateRunning)}
	text := cmp.Or(want.report, cfg.Metadata[reportKey], initial.encode())
	window := min(cmp.Or(want.window, cfg.MaxAckPending), int(e.windowMax.Load()))
	sameLimits := cfg.AckWait == want.ackWait && cfg.MaxAckPending == window && cfg.MaxDeliver == -1
	if sameLimits && cfg.Metadata[reportKey] == text {
		return
	}
	cfg.AckWait = want.ackWait
	cfg.MaxAckPending = window
	cfg.MaxDeliver = -1
	cfg.Metadata = map[string]string{}
	maps.Copy(cfg.Metadata, info.Config.Metadata)
	cfg.Metadata[reportKey] = text
	call, cancel := context.WithTimeout(ctx, leaseFor/2)
	defer cancel()
	_, err := e.js.UpdateConsumer(call, subject.StreamTransitions, cfg)
	if e.learnLimit(err, window) {
		e.update(ctx, info, want)
	} else if err != nil {
		e.log.Debug("the consumer was not updated", "err", err)
	}
}

// idleWindow returns the window of a consumer that no process is active on.
func (e *Engine) idleWindow() int {
	if e.cfg.host == nil {
		return e.pendingLimit()
	}
	return min(windowMin, e.pendingLimit())
}

// pendingLimit returns the largest window, apart from the entries that are held after a gap.
func (e *Engine) pendingLimit() int { return min(pendingMax, int(e.windowMax.Load())) }

// learnLimit reports whether the server refused a window because of its own or the account's
// max_ack_pending, and then lowers windowMax.
func (e *Engine) learnLimit(err error, window int) bool {
	const windowTooLarge = 10121 // "consumer max ack pending exceeds system limit of N"
	refusal, ok := errors.AsType[*jetstream.APIError](err)
	if !ok || refusal.ErrorCode != windowTooLarge {
		return false
	}
	limit, err := strconv.Atoi(refusal.Description[strings.LastIndexByte(refusal.Description, ' ')+1:])
	if err != nil || limit < 1 || limit >= window {
		return false
	}
	e.windowMax.Store(int64(limit))
	return true
}
