package ingest

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"sync"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/usher-audiences/usher/bus/subject"
)

const (
	// PendingMax bounds the enqueued messages that are neither stored nor given up.
	PendingMax = 4096
	// attemptTimeout is the longest wait for an acknowledgement.
	attemptTimeout = 5 * time.Second
	// giveUpAfter is how long an enqueued message is retried. At most one is given up
	// in that time, so an outage blocks the producer rather than drop its messages.
	giveUpAfter = 30 * time.Second
	// failuresKeptMax bounds the errors that one Flush returns.
	failuresKeptMax = 10
	// denialsMax is the number of permission violations in a row after which Enqueue fails.
	denialsMax = 16
	// closeWaitMax bounds how long Close waits for messages that have not been sent yet.
	closeWaitMax = 2 * time.Second
)

// ErrClosed is returned by calls that are made, or still wait, after [Sender.Close].
var ErrClosed = errors.New("the sender is closed")

// Timeout chooses how long an attempt waits for its acknowledgement. A [Sender] calls
// one method at a time.
type Timeout interface {
	Current() time.Duration
	Answered(took time.Duration)
	Missed(sent time.Time)
}

type fixedTimeout time.Duration

func (t fixedTimeout) Current() time.Duration { return time.Duration(t) }
func (fixedTimeout) Answered(time.Duration)   {}
func (fixedTimeout) Missed(time.Time)         {}

// Config configures a [Sender].
type Config struct {
	Timeout Timeout // default: always 5 s
	// Plain disables batches. They would only add a hop to a node's own connection.
	Plain bool
	// Paced makes Enqueue wait for the nodes, so that live events do not queue behind a bulk load.
	Paced bool
	// Failed, if not nil, is called after each attempt that failed for a transient reason. It must not block.
	Failed func(subject string)
}

// Sender publishes messages and retries them with backoff until a log acknowledges them, so
// a message may be stored twice. A key's messages are stored in the order of the calls,
// unless a log loses or refuses one and stores the next. It is safe for concurrent use.
type Sender struct {
	nc        *nats.Conn
	timeout   Timeout
	unbatched bool
	failed    func(subject string) // may be nil
	pacer     *pacer               // nil unless paced
	closeWait time.Duration
	inbox     string
	closing   chan struct{}
	running   sync.WaitGroup

	mu      sync.Mutex
	closed  bool
	replies *nats.Subscription // nil until the first message
	timer   *time.Timer
	wakeAt  time.Time // zero if the timer is not set
	swept   time.Time

	schedule
	events, traits route
	lastID         uint64
	plain          map[uint64]*item // awaiting a response, by the id in the reply subject
	batches        map[uint64]*batch
	body           []byte // reused for encoding
	denials        denials
	congestion     congestion

	// The state of enqueued messages.
	pending  int
	changed  chan struct{} // closed when there is room again or nothing is pending; nil unless awaited
	failures Failures
	denied   int   // permission violations in a row
	denial   error // the latest of them
	gaveUp   time.Time
}

// Failure is a message that was given up.
type Failure struct {
	Subject string
	Err     error // of the last attempt
}

// Failures describes the enqueued messages that were given up.
type Failures struct {
	Count int
	First []Failure // at most 10
}

// call is one call of Store.
type call struct {
	left      int
	failed    int
	err       error // of the first that failed
	done      chan struct{}
	abandoned bool
}

// NewSender returns a sender, which subscribes only when it is first used.
func NewSender(nc *nats.Conn, config Config) *Sender {
	s := &Sender{
		nc: nc, timeout: config.Timeout, unbatched: config.Plain, failed: config.Failed, closeWait: closeWaitMax, inbox: nc.NewInbox() + ".",
		closing: make(chan struct{}), plain: make(map[uint64]*item), batches: make(map[uint64]*batch),
		schedule: schedule{lanes: make(map[subject.Token]*lane), links: make(map[subject.Token]*item)},
	}
	if s.timeout == nil {
		s.timeout = fixedTimeout(attemptTimeout)
	}
	if config.Paced {
		s.pacer = newPacer()
	}
	return s
}

// Store returns when all messages are stored or given up, or ctx ends. It returns how many
// were not acknowledged, and the last known cause. The caller bounds how many messages
// wait in concurrent calls.
func (s *Sender) Store(ctx context.Context, messages ...Message) (failed int, err error) {
	if len(messages) == 0 {
		return 0, nil
	}
	c := &call{left: len(messages), done: make(chan struct{})}
	items := make([]item, len(messages))
	for i := range messages {
		items[i] = item{Message: messages[i], call: c, linked: linkedKeys(&messages[i])}
	}
	s.mu.Lock()
	if err := s.start(); err != nil {
		s.mu.Unlock()
		return len(messages), err
	}
	for i := range items {
		s.add(&items[i])
	}
	s.dispatch(time.Now())
	s.mu.Unlock()
	select {
	case <-c.done:
		return c.failed, c.err
	case <-ctx.Done():
		return s.abandon(c, items, context.Cause(ctx))
	case <-s.closing:
		return s.abandon(c, items, ErrClosed)
	}
}

// abandon ends a call, and returns its payloads to the caller.
func (s *Sender) abandon(c *call, items []item, cause error) (int, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	c.abandoned = true
	if c.left == 0 {
		return c.failed, c.err
	}
	err := c.err
	for i := range items {
		it := &items[i]
		it.Payload, it.Header = nil, nil
		if err == nil && it.lane != nil && !s.closed {
			err = it.lane.err
		}
	}
	return c.failed + c.left, cmp.Or(err, cause)
}

// Enqueue sends a message without waiting for the log. It waits only while [PendingMax]
// are pending, or for the nodes if the sender is paced. It copies the payload.
func (s *Sender) Enqueue(ctx context.Context, m Message) error {
	if s.pacer != nil {
		if err := s.pace(ctx); err != nil {
			return err
		}
	}
	m.Payload = bytes.Clone(m.Payload)
	it := &item{Message: m, linked: linkedKeys(&m)}
	s.mu.Lock()
	defer s.mu.Unlock()
	if err := s.await(ctx, PendingMax-1); err != nil {
		return err
	}
	if err := s.start(); err != nil {
		return err
	}
	if s.denied >= denialsMax {
		if s.pending == 0 {
			s.denied = 0
		}
		return s.denial
	}
	if s.payloadMax > 0 && len(m.Payload) > s.payloadMax {
		return nats.ErrMaxPayload
	}
	s.pending++
	s.add(it)
	s.dispatch(time.Now())
	return nil
}

// Flush waits until no enqueued message is pending, and returns those that were given up
// since the previous Flush.
func (s *Sender) Flush(ctx context.Context) (Failures, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if !s.closed {
		s.release(time.Now())
	}
	if err := s.await(ctx, 0); err != nil {
		return Failures{}, err
	}
	failures := s.failures
	s.failures, s.denied = Failures{}, 0
	return failures, nil
}

// Pending returns how many enqueued messages are neither stored nor given up.
func (s *Sender) Pending() int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.pending
}

// await releases s.mu until at most limit messages are pending.
func (s *Sender) await(ctx context.Context, limit int) (err error) {
	for s.pending > limit && err == nil {
		if s.changed == nil {
			s.changed = make(chan struct{})
		}
		changed := s.changed
		s.mu.Unlock()
		select {
		case <-changed:
		case <-ctx.Done():
			err = ctx.Err()
		case <-s.closing:
			err = ErrClosed
		}
		s.mu.Lock()
	}
	return err
}

// Close tries to send each enqueued message once, and gives up all that are not acknowledged.
// It leaves the connection open.
func (s *Sender) Close() {
	s.mu.Lock()
	if !s.closed {
		s.sendQueued()
	}
	if !s.closed { // sendQueued may have released s.mu
		s.closed = true
		close(s.closing)
		_ = s.replies.Unsubscribe() // fails if there is no subscription or connection
	}
	s.mu.Unlock()
	s.running.Wait()
}

// sendQueued sends the messages that were held back for a batch. It waits briefly for those
// that are queued behind their key's earlier ones, unless that key's attempts are failing.
func (s *Sender) sendQueued() {
	s.events.stop(forever)
	s.traits.stop(forever)
	s.release(time.Now())
	for _, l := range s.lanes {
		if len(l.queue) > 0 && l.err == nil && s.nc.IsConnected() {
			ctx, cancel := context.WithTimeout(context.Background(), s.closeWait)
			_ = s.await(ctx, 0) // the rest is given up
			cancel()
			return
		}
	}
}

// start returns why nothing can be sent, and on the first call starts the sender.
func (s *Sender) start() error {
	switch {
	case s.closed:
		return ErrClosed
	case s.nc.IsClosed():
		return nats.ErrConnectionClosed
	case s.replies != nil:
		return nil
	}
	replies, err := s.nc.Subscribe(s.inbox+"*", s.responded)
	if err != nil {
		return err
	}
	if err := replies.SetPendingLimits(-1, -1); err != nil { // inFlightMax bounds them
		return err
	}
	s.replies, s.timer = replies, time.NewTimer(time.Hour)
	s.payloadMax, s.denials.last = int(s.nc.MaxPayload()), s.nc.LastError()
	status := s.nc.StatusChanged(nats.CONNECTED, nats.RECONNECTING, nats.CLOSED)
	s.running.Go(func() { s.run(status) })
	return nil
}

// finish ends a message: it is stored if err is nil.
func (s *Sender) finish(it *item, err error) {
	s.markAhead(it)
	it.lane = nil
	if c := it.call; c != nil {
		if err != nil {
			c.failed++
			c.err = cmp.Or(c.err, err)
		}
		c.left--
		if c.left == 0 {
			close(c.done)
		}
		return
	}
	if errors.Is(err, nats.ErrPermissionViolation) {
		s.denied++
		s.denial = err
	} else {
		s.denied = 0
	}
	if err != nil {
		s.failures.Count++
		if len(s.failures.First) < failuresKeptMax {
			s.failures.First = append(s.failures.First, Failure{it.Subject(), err})
		}
	}
	s.pending--
	if s.changed != nil && (s.pending == 0 || s.pending == PendingMax-1) {
		close(s.changed)
		s.changed = nil
	}
}
