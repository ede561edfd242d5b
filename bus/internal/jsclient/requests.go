package jsclient

import (
	"cmp"
	"errors"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/usher-audiences/usher/internal/base/retry"
)

// errTimeout is the failure of a request that was not answered in time.
var errTimeout = errors.New("request timed out")

// requests sends asynchronous requests. All responses share one subscription, on whose goroutine the
// callbacks run. Requests in flight fail as soon as the connection breaks, whereas the client library's
// futures would wait.
type requests struct {
	nc     *nats.Conn
	prefix string
	stop   func() // ends the sweeps

	mu      sync.Mutex
	next    uint64
	calls   map[uint64]*call
	timeout AdaptiveTimeout
	oldest  uint64 // lowest position answered since the last sweep; 0 if none
}

// requestPolicy says how to wait for a response. The zero value uses the adaptive timeout, and contributes
// its round trip to it.
type requestPolicy struct {
	limit time.Duration // the timeout; 0 for the adaptive one
	// resend sends the request again while there is no response, which may be lost or merely large: first
	// after the adaptive timeout, then with exponential backoff. A response to any attempt counts, so a busy
	// server gets its time and a lost request is replaced early.
	resend bool
	// every, if set, replaces the backoff with a constant pause.
	every time.Duration
}

// call is a request in flight.
type call struct {
	m        *nats.Msg // valid only if the policy resends it
	policy   requestPolicy
	sent     time.Time
	since    time.Time     // when it was sent, or an earlier request was last answered
	pause    time.Duration // from since until the next resend
	deadline time.Time
	failure  error // reported at the deadline
	done     func(*nats.Msg, error)
}

// resendMax bounds the pause between resends, so that a request recovers soon after a long outage.
const resendMax = 15 * time.Second

// sweepEvery is the resolution of the timeouts.
const sweepEvery = 100 * time.Millisecond

func newRequests(nc *nats.Conn, timeout time.Duration) (*requests, error) {
	r := &requests{
		nc: nc, prefix: nc.NewInbox() + ".", calls: make(map[uint64]*call),
		timeout: AdaptiveTimeout{limit: timeout},
	}
	sub, err := nc.Subscribe(r.prefix+">", r.received)
	if err != nil {
		return nil, err
	}
	// The limiters bound the requests, and so the responses.
	if err := sub.SetPendingLimits(-1, -1); err != nil {
		return nil, err
	}
	r.stop = retry.Every(sweepEvery, r.sweep)
	return r, nil
}

func (r *requests) close() {
	r.stop()
	r.failAll(nats.ErrConnectionClosed)
}

// send sends m, or a batch on its subject, and calls done once, with the response or an error. It sets m.Reply.
func (r *requests) send(m *nats.Msg, batch [][]byte, t requestPolicy, done func(*nats.Msg, error)) {
	r.mu.Lock()
	r.next++
	id := r.next
	now, wait := time.Now(), r.timeout.Current()
	r.calls[id] = &call{m: m, policy: t, sent: now, since: now, pause: wait, deadline: now.Add(cmp.Or(t.limit, wait)), failure: errTimeout, done: done}
	m.Reply = r.prefix + strconv.FormatUint(id, 36)
	r.mu.Unlock()
	var err error
	if batch != nil {
		err = r.publishBatch(m, batch)
	} else {
		err = r.nc.PublishMsg(m)
	}
	if err != nil {
		// The sweep reports the error, so that a caller that retries at once neither spins nor recurses.
		r.expire(id, err)
	}
}

func (r *requests) expire(id uint64, err error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if c := r.calls[id]; c != nil {
		c.deadline, c.failure = time.Time{}, err
	}
}

// failAll fails every request in flight.
func (r *requests) failAll(err error) {
	r.mu.Lock()
	calls := r.calls
	r.calls = make(map[uint64]*call)
	r.mu.Unlock()
	for _, c := range calls {
		c.done(nil, err)
	}
}

func (r *requests) received(m *nats.Msg) {
	number, _, inBatch := strings.Cut(strings.TrimPrefix(m.Subject, r.prefix), ".")
	id, position, err := parseAttempt(number)
	if err != nil {
		return
	}
	if inBatch && isBatchProgress(m.Data) {
		return
	}
	c := r.take(id, position)
	if c == nil {
		return // already timed out
	}
	if len(m.Data) == 0 && m.Header.Get("Status") == "503" {
		c.done(nil, nats.ErrNoResponders)
		return
	}
	c.done(m, nil)
}

// parseAttempt reads the token of a reply subject: a call's id, followed for a resend by "-" and its position.
//
// A position says where an attempt stands in the server's queue: a first attempt has its own id, and a resend the last
// id before it. For example, calls 1 and 2 are lost in an election, and 1 is resent as "1-2". Its response must not
// postpone call 2, which was sent earlier.
func parseAttempt(token string) (id, position uint64, err error) {
	first, second, resent := strings.Cut(token, "-")
	id, err = strconv.ParseUint(first, 36, 64)
	if err != nil || !resent {
		return id, id, err
	}
	position, err = strconv.ParseUint(second, 36, 64)
	return id, position, err
}

// nextAttempt returns a request as it is resent now.
func (r *requests) nextAttempt(m *nats.Msg) *nats.Msg {
	r.mu.Lock()
	defer r.mu.Unlock()
	return &nats.Msg{Subject: m.Subject, Header: m.Header, Data: m.Data, Reply: m.Reply + "-" + strconv.FormatUint(r.next, 36)}
}

func (r *requests) take(id, position uint64) *call {
	r.mu.Lock()
	defer r.mu.Unlock()
	c := r.calls[id]
	if c != nil {
		if c.policy.limit == 0 {
			r.timeout.Answered(time.Since(c.sent))
		}
		delete(r.calls, id)
	}
	if r.oldest == 0 || position < r.oldest {
		r.oldest = position
	}
	return c
}

func (r *requests) sweep(now time.Time) {
	late, resend := r.expired(now)
	for _, c := range late {
		c.done(nil, c.failure)
	}
	for _, m := range resend {
		_ = r.nc.PublishMsg(r.nextAttempt(m)) // fails only without a connection, which also fails the call
	}
}

// expired returns the calls that have timed out, and the requests to resend.
func (r *requests) expired(now time.Time) (late []*call, resend []*nats.Msg) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for id, c := range r.calls {
		if r.oldest != 0 && r.oldest < id {
			c.postpone(now)
		}
		switch {
		case now.After(c.deadline):
			late = append(late, c)
			delete(r.calls, id)
			if c.policy.limit == 0 && errors.Is(c.failure, errTimeout) {
				r.timeout.Missed(c.sent)
			}
		case c.policy.resend && now.After(c.since.Add(c.pause)):
			resend = append(resend, c.m)
			c.resent(now)
		}
	}
	r.oldest = 0
	return late, resend
}

// resent schedules the call's next resend.
func (c *call) resent(now time.Time) {
	if c.policy.every > 0 {
		c.since, c.pause = now, c.policy.every
		return
	}
	c.pause += min(c.pause, resendMax)
}

// postpone restarts the call's timer, because the server is still answering earlier requests:
// the call is probably queued, not lost. Timing it out would add a retry or a read to the
// queue of a server that is already overloaded. An explicit limit stays.
func (c *call) postpone(now time.Time) {
	c.since = now
	if c.policy.limit == 0 && errors.Is(c.failure, errTimeout) {
		c.deadline = now.Add(c.pause)
	}
}

// AdaptiveTimeout derives a request timeout from measured round trips, as RFC 6298 does for TCP: the mean
// plus four mean deviations, within bounds, and doubled after each timeout.
//
// A stream that changes its leader silently drops the requests in flight. A fixed timeout would have to suit
// a busy server, and so would detect that far too late.
type AdaptiveTimeout struct {
	limit     time.Duration
	mean      time.Duration // 0 until the first response
	deviation time.Duration
	doublings int
	doubled   time.Time // time of the last doubling
}

// NewAdaptiveTimeout returns a timeout that starts at limit and never exceeds it. It is not safe for concurrent use.
func NewAdaptiveTimeout(limit time.Duration) *AdaptiveTimeout { return &AdaptiveTimeout{limit: limit} }

// TimeoutMin is the shortest adaptive timeout. It is far above the response time of an idle server.
const TimeoutMin = time.Second

// Current returns the timeout for a request that is sent now.
func (p *AdaptiveTimeout) Current() time.Duration {
	if p.mean == 0 {
		return p.limit
	}
	wait := max(p.mean+4*p.deviation, TimeoutMin) << p.doublings
	return min(wait, p.limit)
}

// Answered records a round trip.
func (p *AdaptiveTimeout) Answered(took time.Duration) {
	p.doublings = 0
	if p.mean == 0 {
		p.mean, p.deviation = max(took, 1), took/2
		return
	}
	p.deviation += ((p.mean - took).Abs() - p.deviation) / 4
	p.mean = max(p.mean+(took-p.mean)/8, 1)
}

// Missed records the timeout of a request that was sent at the given time. Of requests that were in flight
// together, only the first doubles the timeout.
func (p *AdaptiveTimeout) Missed(sent time.Time) {
	const doublingsMax = 8
	if sent.After(p.doubled) && p.doublings < doublingsMax {
		p.doublings++
		p.doubled = time.Now()
	}
}
