package usher

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"regexp"
	"runtime/debug"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/internal/base/retry"
	"github.com/usher-audiences/usher/internal/broker/backlog"
	"github.com/usher-audiences/usher/internal/broker/gap"
	"github.com/usher-audiences/usher/internal/broker/leader"
	"github.com/usher-audiences/usher/internal/broker/natslink"
)

const (
	// consumePendingMax bounds a consumer's unacknowledged transitions: those being handled, queued behind
	// another of the same user, or awaiting a retry.
	consumePendingMax = 1000
	// consumeDeliveriesMax is how often the server delivers a transition without an acknowledgement before it
	// dead-letters it, as when the handler keeps crashing.
	consumeDeliveriesMax = 50
	// consumeGroup is a consumer's only priority group. The server pins the group to one replica for as long
	// as that replica keeps pulling.
	consumeGroup = "replicas"
	// pullExpiry is how often an idle replica renews its pull request. After pinTimeout without one, the server
	// pins another replica.
	pullExpiry = 2 * time.Second
	pinTimeout = 5 * time.Second
	// takeoverMin leaves time for three heartbeats.
	takeoverMin = 3 * time.Second
)

// ConsumeOption configures [Client.Consume].
type ConsumeOption func(*consumeConfig)

type consumeConfig struct {
	members     bool
	attempts    int
	backoffMin  time.Duration
	backoffMax  time.Duration
	concurrency int
	takeover    time.Duration
	ready       *func() // a pointer keeps the type comparable, as it was released
}

// FromMembers starts a new consumer with the current members instead of only
// future transitions. It does not affect an existing consumer. The entry of a
// member who exits before their turn is left out.
func FromMembers() ConsumeOption {
	return func(c *consumeConfig) { c.members = true }
}

// WithAttempts dead-letters a transition after n failed attempts. The default is 8, and the minimum 1.
func WithAttempts(n int) ConsumeOption {
	return func(c *consumeConfig) { c.attempts = max(1, n) }
}

// WithBackoff sets the delay between attempts, which starts at first and doubles up to longest. The defaults
// are 1 s and 5 min.
func WithBackoff(first, longest time.Duration) ConsumeOption {
	return func(c *consumeConfig) { c.backoffMin, c.backoffMax = first, longest }
}

// WithConcurrency sets the maximum number of concurrent handler calls, each for a different user. The default
// is 16, and the minimum 1.
func WithConcurrency(n int) ConsumeOption {
	return func(c *consumeConfig) { c.concurrency = max(1, n) }
}

// WithTakeover sets how long a replica may be unresponsive before its pending transitions are redelivered to
// another. It does not limit the handler's run time. The default is 30 s, and the minimum 3 s.
func WithTakeover(after time.Duration) ConsumeOption {
	return func(c *consumeConfig) { c.takeover = max(takeoverMin, after) }
}

// WithReady has Consume call ready once its durable consumer exists, before the first call of the handler. Every
// transition from then on is kept for the consumer.
func WithReady(ready func()) ConsumeOption {
	return func(c *consumeConfig) { c.ready = &ready }
}

// Consume calls do for each transition of an audience, or of [AllAudiences],
// until ctx ends; then it returns nil. The named durable consumer resumes after
// a restart or on another machine. Among replicas with the same name and
// audience, one is active at a time, with automatic failover. To share the work, use [Client.Work].
//
// A new consumer starts with the next transition, unless [FromMembers] is given. The handler is called
// concurrently for different users ([WithConcurrency]).
//
// Delivery is at-least-once and ordered per user; deduplicate by [Transition.ID]. A transition is
// acknowledged when do returns nil, and is redelivered if the process or its connection fails before the
// server receives the acknowledgement. When ctx ends, Consume waits for running handlers, whose context ends
// 10 s later.
//
// A consumer more than 64 transitions behind one membership may miss the older
// ones; the next transition then has [Transition.AfterGap] set.
//
// An error from do is retried with exponential backoff ([WithBackoff]). After the last attempt
// ([WithAttempts]), or at once if the error wraps [ErrPark], the transition becomes a dead letter and the
// user's next one is delivered. [Client.ConsumeParked] redrives dead letters. A panic in do is logged with
// [log/slog], and counts as an error.
//
// The name must have 1 to 64 letters, digits and dashes, or Consume returns [ErrConsumerName]. For a new
// consumer, it returns [ErrNoAudience] if a node reports that the audience does not exist.
func (c *Client) Consume(ctx context.Context, name string, audience AudienceKey, do func(context.Context, Transition) error, options ...ConsumeOption) error {
	cfg := consumeConfig{attempts: 8, backoffMin: time.Second, backoffMax: 5 * time.Minute, concurrency: 16, takeover: 30 * time.Second}
	for _, o := range options {
		o(&cfg)
	}
	durable, err := durableName(name, audience)
	if err != nil {
		return err
	}
	c.doubts.listens.Store(true)
	consumer, err := c.ensureConsumer(ctx, durable, audience, &cfg)
	if err == nil {
		if cfg.ready != nil && *cfg.ready != nil {
			(*cfg.ready)()
		}
		load := c.newMemberLoad(ctx, &consumer.CachedInfo().Config)
		err = newDispatcher(c, consumer, cfg, load, do).run(ctx)
	}
	if err != nil && ctx.Err() == nil {
		return fmt.Errorf("consume %s as %s: %w", audienceOrAll(audience), name, err)
	}
	return nil
}

// DeleteConsumer deletes the durable consumer with this name and audience, and so its position. Call it when
// you retire a consumer, because consumers never expire. It returns nil if the consumer does not exist.
func (c *Client) DeleteConsumer(ctx context.Context, name string, audience AudienceKey) error {
	durable, err := durableName(name, audience)
	if err != nil {
		return err
	}
	for _, stream := range []string{subject.StreamTransitions, subject.StreamParked} {
		err := c.js.DeleteConsumer(withDefaultTimeout(ctx), stream, durable)
		if err != nil && !errors.Is(err, jetstream.ErrConsumerNotFound) {
			return fmt.Errorf("delete consumer %s of %s: %w", name, audienceOrAll(audience), classify(err))
		}
	}
	return nil
}

// consumerNameMax bounds the name of a consumer, in bytes.
const consumerNameMax = 64

var consumerName = regexp.MustCompile(`^[A-Za-z0-9-]+$`)

// durableName returns a consumer's JetStream name. Neither part may contain an underscore, so the result is
// unambiguous.
func durableName(name string, audience AudienceKey) (string, error) {
	if audience != AllAudiences && !validAudience(audience) {
		return "", fmt.Errorf("consume %q: %w", audience, ErrAudience)
	}
	if !consumerName.MatchString(name) || len(name) > consumerNameMax {
		return "", fmt.Errorf("%w: %q", ErrConsumerName, name)
	}
	if audience == AllAudiences {
		return name, nil
	}
	return name + "_" + string(audience), nil
}

// ensureConsumer returns the JetStream consumer, and creates it if necessary. Only creation sets the start
// position; the ack wait follows the latest caller.
func (c *Client) ensureConsumer(ctx context.Context, name string, audience AudienceKey, cfg *consumeConfig) (jetstream.Consumer, error) {
	ctx = withDefaultTimeout(ctx)
	want := jetstream.ConsumerConfig{
		Durable: name, FilterSubjects: []string{transitionsFilter(audience)},
		DeliverPolicy: jetstream.DeliverNewPolicy,
		AckPolicy:     jetstream.AckExplicitPolicy, AckWait: cfg.takeover,
		MaxAckPending: consumePendingMax, MaxDeliver: consumeDeliveriesMax,
		PriorityPolicy: jetstream.PriorityPolicyPinned, PriorityGroups: []string{consumeGroup}, PinnedTTL: pinTimeout,
	}
	stream, err := c.js.Stream(ctx, subject.StreamTransitions)
	if err != nil {
		return nil, classify(err)
	}
	if cfg.members {
		want.DeliverPolicy, want.AckWait = jetstream.DeliverAllPolicy, markAckWait(cfg.takeover)
		want.Metadata = map[string]string{historyEndKey: strconv.FormatUint(stream.CachedInfo().State.LastSeq, 10)}
	}
	have, err := stream.Consumer(ctx, name)
	if errors.Is(err, jetstream.ErrConsumerNotFound) {
		if err := c.checkAudience(ctx, audience); err != nil {
			return nil, err
		}
		have, err = natslink.Resend(ctx, func(ctx context.Context) (jetstream.Consumer, error) {
			return stream.CreateConsumer(ctx, want)
		})
		if errors.Is(err, jetstream.ErrConsumerExists) { // another replica was faster
			have, err = stream.Consumer(ctx, name)
		}
	}
	if err != nil {
		return nil, classify(err)
	}
	changed, ackWait := have.CachedInfo().Config, cfg.takeover
	if isMarked(&changed) && c.mayReadTransitions(ctx) {
		ackWait = markAckWait(ackWait)
	}
	if changed.AckWait == ackWait {
		return have, nil
	}
	changed.AckWait = ackWait
	have, err = natslink.Resend(ctx, func(ctx context.Context) (jetstream.Consumer, error) {
		return stream.UpdateConsumer(ctx, changed)
	})
	return have, classify(err)
}

// audienceCheckTimeout bounds the check that a new consumer's audience exists.
const audienceCheckTimeout = 2 * time.Second

// checkAudience returns [ErrNoAudience] for an unknown audience, whose consumer would wait forever. It
// ignores other errors, so that a consumer can start while no node runs.
func (c *Client) checkAudience(ctx context.Context, audience AudienceKey) error {
	if audience == AllAudiences {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, audienceCheckTimeout)
	defer cancel()
	if _, err := c.Count(ctx, audience); errors.Is(err, ErrNoAudience) {
		return err
	}
	return nil
}

// transitionsFilter returns the subject filter for the transitions of an audience, or of [AllAudiences].
func transitionsFilter(audience AudienceKey) string {
	if audience == AllAudiences {
		return subject.TransitionsAll
	}
	return subject.Transitions(string(audience))
}

// shutdownGrace is how long running handlers may continue after the context of Consume ends.
const shutdownGrace = 10 * time.Second

// dispatcher is the state of one call of Consume. Each user with pending transitions has a goroutine, which
// handles them in order.
type dispatcher struct {
	client   *Client
	consumer jetstream.Consumer
	cfg      consumeConfig
	load     *memberLoad
	handler  func(context.Context, Transition) error
	slots    chan struct{}  // semaphore for concurrent handler calls
	stopping chan struct{}  // closed at shutdown: no new attempt starts
	workers  sync.WaitGroup // one goroutine per user

	beforeAck func(stored time.Time) // see [backlog.Guard]; it does not wait during shutdown

	skipErasureCheck atomic.Bool // the client lacks the permission to check for erasures

	mu          sync.Mutex
	gaps        *gap.Detector
	queues      map[UserKey][]*delivery // in stream order; the first is being handled
	bySeq       map[uint64]*delivery    // the same deliveries, by stream sequence
	consumerSeq uint64                  // consumer sequence of the latest delivery
	pinnedSince uint64                  // every delivery from this stream sequence on came to this replica
	ackFloor    uint64                  // ack floor: all replicas have finished up to this stream sequence
}

// delivery is a transition that was delivered to this replica and is not yet acknowledged.
type delivery struct {
	transition Transition
	seq        uint64 // in the stream
	prevSeq    uint64 // sequence of the membership record's previous transition, or 0
	stored     time.Time
	received   time.Time
	msg        jetstream.Msg // the latest copy; a reconnection can cause a redelivery
}

func newDispatcher(
	c *Client, consumer jetstream.Consumer, cfg consumeConfig, load *memberLoad, do func(context.Context, Transition) error,
) *dispatcher {
	delivered := consumer.CachedInfo().Delivered
	return &dispatcher{
		client: c, consumer: consumer, cfg: cfg, handler: do, load: load,
		gaps:  gap.New(delivered.Consumer, delivered.Stream),
		slots: make(chan struct{}, cfg.concurrency), stopping: make(chan struct{}),
		queues: make(map[UserKey][]*delivery), bySeq: make(map[uint64]*delivery),
	}
}

// run dispatches messages until ctx ends, and then waits for the running handlers.
func (c *dispatcher) run(ctx context.Context) error {
	guard := backlog.NewGuard(c.client.nc, c.consumer.CachedInfo())
	c.beforeAck = func(stored time.Time) { guard.BeforeAck(ctx, stored) }
	messages, err := c.consumer.Messages(
		jetstream.PullPriorityGroup(consumeGroup), jetstream.PullMaxMessages(consumePendingMax),
		jetstream.PullExpiry(pullExpiry), jetstream.WithMessagesErrOnMissingHeartbeat(false))
	if err != nil {
		return classify(err)
	}
	work, end := context.WithCancel(context.WithoutCancel(ctx))
	defer end()
	var alive sync.WaitGroup
	alive.Go(func() { c.heartbeat(work) })
	err = c.receiveSparse(ctx, work, guard)
	for err == nil {
		err = c.receive(ctx, work, guard, messages)
	}
	close(c.stopping)
	nakBuffered(messages)
	grace := time.AfterFunc(shutdownGrace, end)
	c.workers.Wait()
	grace.Stop()
	end()
	alive.Wait()
	c.unpin()
	return classify(err)
}

// receiveSparse enqueues a sparse backlog file by file. After a pull that is not filled, as when the handlers are slow
// or another replica has the pin, it leaves the rest to receive.
func (c *dispatcher) receiveSparse(ctx, work context.Context, guard *backlog.Guard) error {
	info := c.consumer.CachedInfo()
	pending, after := info.NumPending, info.Delivered.Stream
	for {
		guard.BeforePull(ctx)
		wanted := guard.SparseBatch(pending, after)
		if wanted == 0 || ctx.Err() != nil {
			return ctx.Err()
		}
		began := time.Now()
		batch, err := c.consumer.Fetch(wanted, jetstream.FetchPriorityGroup(consumeGroup), jetstream.FetchMaxWait(pullExpiry))
		if err != nil {
			return err
		}
		for m := range batch.Messages() {
			if err := c.enqueue(work, m); err != nil {
				return err
			}
			meta, _ := m.Metadata() // enqueue has read it
			pending, after = meta.NumPending, max(after, meta.Sequence.Stream)
			wanted--
		}
		if wanted > 0 {
			return nil
		}
		backlog.PauseAfterBatch(ctx, time.Since(began))
	}
}

// receive enqueues messages, and returns nil when the connection breaks. The iterator pulls only within Next, so the
// guard precedes the first pull of each connection.
func (c *dispatcher) receive(ctx, work context.Context, guard *backlog.Guard, messages jetstream.MessagesContext) error {
	connected, stop := c.client.whileConnected(ctx)
	defer stop()
	guard.BeforePull(connected)
	for connected.Err() == nil {
		m, err := messages.Next(jetstream.NextContext(connected))
		if err == nil {
			err = c.enqueue(work, m)
		}
		if err != nil && !errors.Is(err, context.Canceled) {
			return err
		}
	}
	return ctx.Err()
}

// nakBuffered stops pulling, and returns the buffered messages to the server for redelivery.
func nakBuffered(messages jetstream.MessagesContext) {
	messages.Drain()
	for {
		m, err := messages.Next(jetstream.NextMaxWait(attemptTimeout))
		if err != nil {
			messages.Stop()
			return
		}
		_ = m.Nak() // on failure, it is redelivered after the ack wait
	}
}

// unpin makes the server pin another replica now, rather than after a timeout. It does not wait for a
// response, because a client without the permission gets none.
func (c *dispatcher) unpin() {
	info := c.consumer.CachedInfo()
	_ = c.client.nc.Publish("$JS.API.CONSUMER.UNPIN."+info.Stream+"."+info.Name, []byte(`{"group":"`+consumeGroup+`"}`))
}

// enqueue inserts a message into its user's queue in stream order, and starts the user's goroutine if needed.
func (c *dispatcher) enqueue(ctx context.Context, m jetstream.Msg) error {
	meta, err := m.Metadata()
	if err != nil {
		return err
	}
	t, err := c.client.decode(m.Subject(), m.Data(), m.Headers())
	if err != nil { // dead-letter it: a later version may be able to decode it
		return m.TermWithReason(err.Error())
	}
	d := &delivery{transition: t, seq: meta.Sequence.Stream, stored: meta.Timestamp, received: time.Now(), msg: m}
	d.prevSeq, _ = strconv.ParseUint(m.Headers().Get(nats.ExpectedLastSubjSeqHdr), 10, 64) // absent: 0
	c.mu.Lock()
	defer c.mu.Unlock()
	if meta.Sequence.Consumer != c.consumerSeq+1 {
		c.pinnedSince = d.seq // another replica received messages in between
		c.load.handedOver.Store(true)
	}
	c.consumerSeq = meta.Sequence.Consumer
	d.transition.AfterGap = c.gaps.Observe(c.consumerSeq, d.seq, d.prevSeq, meta.NumDelivered == 1) && d.prevSeq > c.load.end
	if same := c.bySeq[d.seq]; same != nil {
		same.msg = m
		return nil
	}
	c.bySeq[d.seq] = d
	waiting, busy := c.queues[t.Key]
	at, _ := slices.BinarySearchFunc(waiting, d.seq, func(w *delivery, seq uint64) int { return int(int64(w.seq - seq)) })
	c.queues[t.Key] = slices.Insert(waiting, at, d)
	if !busy {
		c.workers.Go(func() { c.work(ctx, t.Key) })
	}
	return nil
}

// work handles one user's transitions until their queue is empty.
func (c *dispatcher) work(ctx context.Context, key UserKey) {
	for {
		d := c.head(key)
		if d == nil {
			return
		}
		if c.awaitsPredecessor(ctx, d) {
			if !c.sleep(predecessorPoll) {
				c.nak(d)
			}
			continue
		}
		if end := c.handleWithRetries(ctx, d); errors.Is(end, errStopping) {
			c.nak(d)
		} else {
			c.beforeAck(d.stored)
			c.settle(ctx, d, end)
		}
	}
}

// head returns the head of a user's queue. If the queue is empty, it removes it and returns nil.
func (c *dispatcher) head(key UserKey) *delivery {
	c.mu.Lock()
	defer c.mu.Unlock()
	if waiting := c.queues[key]; len(waiting) > 0 {
		return waiting[0]
	}
	delete(c.queues, key)
	return nil
}

// predecessorPoll is the interval at which a transition checks whether another replica has finished its
// predecessor.
const predecessorPoll = 100 * time.Millisecond

// awaitsPredecessor reports whether the previously pinned replica may still hold the transition before d in its
// membership record. If so, d must wait: the server redelivers the predecessor when that replica returns it
// or times out.
func (c *dispatcher) awaitsPredecessor(ctx context.Context, d *delivery) bool {
	c.mu.Lock()
	ready := d.transition.AfterGap || d.prevSeq <= c.ackFloor || d.prevSeq >= c.pinnedSince || time.Since(d.received) > 2*c.cfg.takeover
	c.mu.Unlock()
	if ready {
		return false
	}
	info, err := c.consumer.Info(withDefaultTimeout(ctx))
	if err != nil {
		return true
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.ackFloor = max(c.ackFloor, info.AckFloor.Stream)
	return d.prevSeq > c.ackFloor
}

// errStopping reports that shutdown interrupted the handling of a transition.
var errStopping = errors.New("the consumer is stopping")

// handleWithRetries calls the handler with backoff until it succeeds. It returns errStopping at shutdown, or
// else the error for which the transition must be dead-lettered.
func (c *dispatcher) handleWithRetries(ctx context.Context, d *delivery) error {
	wait := c.cfg.backoffMin
	for n := 1; ; n++ {
		select {
		case <-c.stopping:
			return errStopping
		case c.slots <- struct{}{}:
		}
		err := c.handleOnce(ctx, d, n)
		<-c.slots
		switch {
		case err == nil, errors.Is(err, errObsolete):
			return nil
		case ctx.Err() != nil, errors.Is(err, errStopping):
			return errStopping
		case n >= c.cfg.attempts || errors.Is(err, ErrPark):
			return err
		case !c.sleep(wait):
			return errStopping
		}
		wait = min(2*wait, c.cfg.backoffMax)
	}
}

// sleep waits for d. It returns false if shutdown begins first.
func (c *dispatcher) sleep(d time.Duration) bool {
	select {
	case <-time.After(d):
		return true
	case <-c.stopping:
		return false
	}
}

// settle acknowledges a transition, or dead-letters it if failure is not nil, and retries until the server
// confirms. The user's next transition waits for that, so that this one cannot be redelivered after it. After
// the takeover timeout settle stops retrying, because the server has redelivered the transition by then.
func (c *dispatcher) settle(ctx context.Context, d *delivery, failure error) {
	ctx, cancel := context.WithTimeout(ctx, c.cfg.takeover)
	defer cancel()
	ack := []byte("+ACK")
	if failure != nil {
		ack = []byte("+TERM " + deadLetterReason(failure))
	}
	for n := 0; ctx.Err() == nil; n++ {
		c.mu.Lock()
		to := d.msg.Reply()
		c.mu.Unlock()
		attempt, end := context.WithTimeout(ctx, attemptTimeout)
		_, err := c.client.nc.RequestWithContext(attempt, to, ack)
		end()
		if err == nil {
			break
		}
		_ = retry.Sleep(ctx, retry.Backoff(n, retryWaitMin, retryWaitMax)) // the loop checks ctx
	}
	c.dequeue(d)
}

// reasonMax bounds the length of a dead letter's reason, in characters before escaping.
const reasonMax = 500

func deadLetterReason(err error) string {
	text := fmt.Sprintf("%.*q", reasonMax, err.Error())
	return text[1 : len(text)-1] // escaped, so that it is one line
}

// nak makes the server redeliver the transition to another replica at once.
func (c *dispatcher) nak(d *delivery) {
	_ = d.msg.Nak() // on failure, it is redelivered after the ack wait
	c.dequeue(d)
}

func (c *dispatcher) dequeue(d *delivery) {
	c.mu.Lock()
	defer c.mu.Unlock()
	delete(c.bySeq, d.seq)
	key := d.transition.Key
	c.queues[key] = slices.DeleteFunc(c.queues[key], func(w *delivery) bool { return w == d })
}

// heartbeat periodically extends the ack wait of all pending transitions.
func (c *dispatcher) heartbeat(ctx context.Context) {
	for range retry.Ticks(ctx, c.cfg.takeover/3) {
		c.mu.Lock()
		for _, d := range c.bySeq {
			_ = d.msg.InProgress() // on failure, the server may redeliver it
		}
		c.mu.Unlock()
	}
}

// freshFor is how long after its arrival a transition gets its first attempt
// without a check that the stream still has it.
const freshFor = 100 * time.Millisecond

// errObsolete reports that the user was erased while the transition waited in memory, or that it belongs to a past
// membership from before the consumer's creation.
var errObsolete = errors.New("the transition is obsolete")

// handleOnce makes attempt n at a transition, unless it is obsolete. The error is
// the callback's, [errObsolete] or [errStopping].
func (c *dispatcher) handleOnce(ctx context.Context, d *delivery, n int) error {
	var err error
	switch {
	case d.seq <= c.load.end:
		err = c.checkMember(ctx, d)
	case n > 1 || time.Since(d.received) >= freshFor:
		err = c.checkErased(ctx, d)
	}
	if err != nil {
		return err
	}
	return callHandler(ctx, c.handler, d.transition)
}

// callHandler turns a handler's panic into an error. Otherwise one transition would end the process at each
// redelivery.
func callHandler[T interface{ ID() string }](ctx context.Context, do func(context.Context, T) error, t T) (err error) {
	defer func() {
		if cause := recover(); cause != nil {
			err = fmt.Errorf("panic: %v", cause)
			slog.ErrorContext(ctx, "usher: a handler panicked", "transition", t.ID(), "err", err, "stack", string(debug.Stack()))
		}
	}()
	return do(ctx, t)
}

// checkErased returns errObsolete if the transition's user was erased. It retries until the server responds. A
// client that may not read single messages skips the check.
func (c *dispatcher) checkErased(ctx context.Context, d *delivery) error {
	for n := 0; !c.skipErasureCheck.Load(); n++ {
		erased, err := c.isErased(ctx, d)
		switch {
		case err == nil && erased:
			return errObsolete
		case err == nil:
			return nil
		case leader.Denied(c.client.nc, subject.StreamTransitions):
			c.skipErasureCheck.Store(true)
		case !c.sleep(retry.Backoff(n, retryWaitMin, retryWaitMax)):
			return errStopping
		}
	}
	return nil
}

// subjectOf returns the subject of a transition's membership record.
func (c *dispatcher) subjectOf(d *delivery) string {
	c.mu.Lock()
	defer c.mu.Unlock()
	return d.msg.Subject()
}

// isErased reports whether an erasure removed the transition from the stream. A missing transition was erased,
// unless enough later ones of its membership record have displaced it.
func (c *dispatcher) isErased(ctx context.Context, d *delivery) (erased bool, err error) {
	if m, err := leader.Get(withDefaultTimeout(ctx), c.client.nc, subject.StreamTransitions, leader.Query{Seq: d.seq}); err != nil || m != nil {
		return false, err
	}
	record := c.subjectOf(d)
	m, err := leader.Get(withDefaultTimeout(ctx), c.client.nc, subject.StreamTransitions, leader.Query{Last: record})
	if err != nil || m == nil {
		return err == nil, err
	}
	last, unreadable := c.client.decode(record, m.Data, nil)
	return unreadable == nil && last.N < d.transition.N+gap.Kept, nil
}
