package ingest

import (
	"cmp"
	"errors"
	"slices"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/internal/base/retry"
)

// WindowMax is the number of messages of one key that are sent before all of them must be
// settled. A node deduplicates by a user's last 1,024 messageIds, so a retry that follows
// more events than that would count twice. Most of that is left to other producers.
const WindowMax = 256

// The wait before a retry doubles between these bounds.
const (
	backoffMin = 20 * time.Millisecond
	backoffMax = time.Second
)

// item is a message that is neither stored nor given up.
type item struct {
	Message
	seq      uint64
	lane     *lane // nil once finished
	call     *call // nil if enqueued
	sent     time.Time
	deadline time.Time // of a plain attempt
	failing  time.Time // since the first failed attempt

	linked    []subject.Token // see linkedKeys
	ahead     bool            // of every message that is sent from now on
	awaited   int             // messages of other lanes that must be ahead of this one
	followers []*item
}

func (it *item) abandoned() bool { return it.call != nil && it.call.abandoned }

func bySeq(a, b *item) int { return cmp.Compare(a.seq, b.seq) }

// lane keeps the order of one key. Its messages in flight are either plain publishes, which
// one connection keeps in order, or in a single batch: two batches may reach different nodes.
// After a failure it sends nothing but retries until they are settled.
type lane struct {
	key      subject.Token
	queue    []*item // not sent yet
	last     *item   // the latest added
	retries  []*item
	inFlight int
	batched  bool  // those in flight are in a batch
	retrying bool  // those in flight are retries
	window   int   // sent since nothing was in flight
	failures int   // rounds of attempts that failed in a row
	err      error // of the latest failed attempt
	retryAt  time.Time
	listed   bool // in schedule.ready or schedule.delayed
}

// sendable returns the messages that the lane may send next.
func (l *lane) sendable() []*item {
	switch {
	case l.inFlight > 0 && (l.batched || l.retrying || len(l.retries) > 0):
		return nil
	case len(l.retries) > 0:
		return l.retries
	}
	next := l.queue[:min(len(l.queue), WindowMax-l.window)]
	if i := slices.IndexFunc(next, func(it *item) bool { return it.awaited > 0 }); i >= 0 {
		return next[:i]
	}
	return next
}

// take marks the first n sendable messages as in flight, and appends them to list.
func (l *lane) take(list []*item, n int, batched bool) []*item {
	l.inFlight += n
	l.window += n
	l.batched, l.retrying = batched, len(l.retries) > 0
	from := &l.queue
	if l.retrying {
		from = &l.retries
	}
	list = append(list, (*from)[:n]...)
	clear((*from)[:n])
	*from = (*from)[n:]
	return list
}

// schedule holds the lanes of all keys that have unsettled messages.
type schedule struct {
	lanes      map[subject.Token]*lane
	links      map[subject.Token]*item // the latest call that names a key, until it is ahead
	ready      []*lane                 // with sendable messages
	delayed    []*lane                 // waiting for retryAt
	lastSeq    uint64
	inFlight   int
	added      int       // since the last dispatch
	heldSince  time.Time // zero unless messages are held back for a batch
	payloadMax int       // the server's; 0 before the first connection
}

func (s *Sender) add(it *item) {
	l := s.lanes[it.Key]
	if l == nil {
		l = &lane{key: it.Key}
		s.lanes[it.Key] = l
	}
	s.lastSeq++
	s.added++
	it.seq, it.lane = s.lastSeq, l
	s.link(it)
	l.queue, l.last = append(l.queue, it), it
	s.list(l)
}

// list makes a lane ready if it can send, and removes it if it is empty.
func (s *Sender) list(l *lane) {
	switch {
	case l.listed:
	case len(l.sendable()) > 0:
		l.listed = true
		s.ready = append(s.ready, l)
	case l.inFlight == 0 && len(l.queue) == 0:
		delete(s.lanes, l.key)
	}
}

// settle records the outcome of an attempt.
func (s *Sender) settle(it *item, err error, now time.Time) {
	l := it.lane
	if err != nil && !permanent(err) && s.failed != nil {
		s.failed(it.Subject())
	}
	if err == nil || permanent(err) || it.abandoned() || s.giveUp(it, now) {
		s.finish(it, err)
	} else {
		l.retries, l.err = append(l.retries, it), err
	}
	s.inFlight--
	l.inFlight--
	if l.inFlight > 0 {
		return
	}
	l.window = 0
	if len(l.retries) == 0 {
		l.failures, l.err = 0, nil
		s.list(l)
		return
	}
	l.retryAt = now.Add(retry.Backoff(l.failures, backoffMin, backoffMax))
	l.failures++
	if !l.listed { // a ready lane retries without delay
		l.listed = true
		s.delayed = append(s.delayed, l)
		s.wake(l.retryAt)
	}
}

// permanent reports whether no retry can succeed.
func permanent(err error) bool {
	return errors.Is(err, nats.ErrConnectionClosed) || errors.Is(err, nats.ErrPermissionViolation) || errors.Is(err, nats.ErrBadSubject) ||
		errors.Is(err, nats.ErrMaxPayload) || errors.Is(err, jetstream.ErrStreamMessageExceedsMaximum)
}

// giveUp notes a failed attempt, and reports whether it is the message's last.
func (s *Sender) giveUp(it *item, now time.Time) bool {
	if it.failing.IsZero() {
		it.failing = now
	}
	if it.call != nil || now.Sub(it.failing) < giveUpAfter || now.Sub(s.gaveUp) < giveUpAfter {
		return false
	}
	s.gaveUp = now
	return true
}

// resume makes the delayed lanes ready that are due by then.
func (s *Sender) resume(then time.Time) {
	s.delayed = slices.DeleteFunc(s.delayed, func(l *lane) bool {
		if l.retryAt.After(then) {
			s.wake(l.retryAt)
			return false
		}
		s.ready = append(s.ready, l)
		return true
	})
}
