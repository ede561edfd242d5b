package ingest

import (
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/internal/broker/natslink"
)

const (
	// expiryMax is how long after sending a batch a node may still publish it. A sender
	// retries an unanswered batch only after that, so that a slow node cannot store old
	// messages after newer ones.
	expiryMax = 2 * time.Second
	// grace is added to deadlines for the response's transit and for clock error.
	grace = 250 * time.Millisecond
	// batchPause is how long a sender publishes plainly after a batch or probe failed.
	batchPause = time.Second
	// clockAgeMax is how long a reading of the servers' clock is used.
	clockAgeMax = time.Minute
	// headerRoom is kept free in a batch for headers, including the server's.
	headerRoom = 4096
)

// forever is later than any time that a sender sees.
var forever = time.Unix(1<<40, 0)

// route is a sender's knowledge of whether nodes accept batches of one kind.
type route struct {
	discovered bool      // a node has responded to a discovery request
	heard      time.Time // of the latest response; zero if batches are not accepted
	clock      time.Time // the servers' time in that response
	probeAt    time.Time // the earliest time of the next probe
	misses     int       // unanswered probes in a row
	lostAt     time.Time // when a batch last timed out
	plainUntil time.Time // no probe is sent before it

	candidates int     // messages of the current dispatch that could be batched
	items      []*item // of the batch being filled
	size       int
}

func (r *route) usable(now time.Time) bool {
	return !r.heard.IsZero() && now.Sub(r.heard) < clockAgeMax
}

// stop ends batching until a probe, at probeAt or later, succeeds.
func (r *route) stop(probeAt time.Time) { r.heard, r.probeAt = time.Time{}, probeAt }

// lose accounts for a batch that timed out. A node that dies loses only the batches under way. If a later one is
// lost too, a frozen node may be getting its share, so batching pauses until the server has dropped that node.
func (r *route) lose(sent, now time.Time) {
	if sent.After(r.lostAt) && now.Sub(r.lostAt) < natslink.ClientSilenceMax {
		r.plainUntil = r.lostAt.Add(natslink.ClientSilenceMax)
	}
	r.lostAt = now
}

func (s *Sender) route(kind subject.Kind) *route {
	if kind == subject.KindTraits {
		return &s.traits
	}
	return &s.events
}

// batch is a batch that awaits its response. A probe is a batch without items.
type batch struct {
	kind      subject.Kind
	discovery bool
	items     []*item
	sent      time.Time
	expires   time.Time
	deadline  time.Time
}

// batchable returns how many of a lane's next messages can go into one batch, and their size.
func (s *Sender) batchable(l *lane) (run, size int) {
	if l.inFlight > 0 || len(l.retries) > 0 {
		return 0, 0
	}
	for _, it := range l.sendable() {
		next := size + it.recordSize()
		if it.Kind != l.queue[0].Kind || it.abandoned() || next > s.batchBytes() {
			break
		}
		run, size = run+1, next
	}
	return run, size
}

func (s *Sender) batchBytes() int { return min(batchBytesMax, s.payloadMax-headerRoom) }

func (s *Sender) addToBatch(l *lane, run, size int, now time.Time) {
	r := s.route(l.queue[0].Kind)
	if len(r.items)+run > batchMessagesMax || r.size+size > s.batchBytes() {
		s.sendBatch(r, now)
	}
	s.inFlight += run
	r.items, r.size = l.take(r.items, run, true), r.size+size
}

// sendBatch sends the batch that is being filled, if any.
func (s *Sender) sendBatch(r *route, now time.Time) {
	if len(r.items) == 0 {
		return
	}
	timeout := s.timeout.Current()
	expiry := min(timeout, expiryMax)
	b := &batch{kind: r.items[0].Kind, items: r.items, sent: now, expires: now.Add(expiry + grace), deadline: now.Add(timeout + grace)}
	r.items, r.size = nil, 0
	slices.SortFunc(b.items, bySeq)
	s.body = s.body[:0]
	for _, it := range b.items {
		s.body = appendRecord(s.body, &it.Message)
	}
	// The clock was read before its response arrived, so this errs toward expiring early.
	expires := r.clock.Add(now.Sub(r.heard) + expiry)
	id, err := s.request(&nats.Msg{Subject: Subject(b.kind), Data: s.body, Header: nats.Header{
		headerExpires: {strconv.FormatInt(expires.UnixMilli(), 10)},
		headerTimeout: {strconv.FormatInt(timeout.Milliseconds(), 10)},
	}})
	if err != nil {
		s.failBatch(b, fmt.Errorf("send a batch: %v", err), now) //nolint:errorlint // permanent only if a plain publish fails too
		return
	}
	s.batches[id] = b
}

func (s *Sender) batchAnswered(b *batch, m *nats.Msg, now time.Time) {
	result, err := readResponse(m, len(b.items))
	if err != nil {
		s.failBatch(b, err, now)
		return
	}
	r := s.route(b.kind)
	if b.discovery {
		r.discovered, r.probeAt = true, now
		s.probe(b.kind, now)
		return
	}
	if len(b.items) == 0 || r.usable(now) {
		r.heard = now
		r.clock = result.clock
		r.misses = 0
	}
	switch {
	case result.delayed:
		// Plain publishes keep one slow log from delaying the messages of the others.
		r.stop(now.Add(batchPause))
		s.timeout.Missed(b.sent)
	case len(b.items) > 0:
		s.answered(now.Sub(b.sent))
	}
	for i, it := range b.items {
		s.settle(it, result.errs[i], now)
	}
}

// failBatch has a batch's messages retried, which are plain publishes.
func (s *Sender) failBatch(b *batch, err error, now time.Time) {
	s.route(b.kind).stop(now.Add(batchPause))
	for _, it := range b.items {
		s.settle(it, err, now)
	}
}

// outcome is a response that accounts for every message of its batch.
type outcome struct {
	clock   time.Time
	errs    map[int]error // by index; all other messages are stored
	delayed bool          // messages timed out or expired
}

func readResponse(m *nats.Msg, messages int) (outcome, error) {
	var o outcome
	if noResponders(m) {
		return o, errors.New("no node accepts batches")
	}
	if refusal := m.Header.Get(headerError); refusal != "" {
		return o, fmt.Errorf("a node refused the batch: %s", refusal)
	}
	var body response
	clock, err := strconv.ParseInt(m.Header.Get(headerTime), 10, 64)
	if err = errors.Join(err, json.Unmarshal(m.Data, &body)); err != nil {
		return o, fmt.Errorf("invalid response to a batch: %w", err)
	}
	o.clock, o.errs = time.UnixMilli(clock), make(map[int]error)
	for _, f := range body.Failed {
		o.delayed = o.delayed || f.Code != codeRefused
		err := errors.New(f.Message)
		for _, i := range f.Indexes {
			if 0 <= i && i < messages {
				o.errs[i] = err
			}
		}
	}
	if body.Stored+len(o.errs) != messages {
		return o, fmt.Errorf("invalid response to a batch of %d: %d stored and %d failed", messages, body.Stored, len(o.errs))
	}
	return o, nil
}
