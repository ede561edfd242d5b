package usher

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/usher-audiences/usher/internal/wire/gap"
)

// graceMax is how long running handlers may continue after the context of Consume ends.
const graceMax = 10 * time.Second

// consumption is the state of one call of Consume. Each user with pending transitions has a goroutine, which
// handles them in order.
type consumption struct {
	client   *Client
	consumer jetstream.Consumer
	cfg      consumeConfig
	do       func(context.Context, Transition) error
	slots    chan struct{}  // semaphore for concurrent handler calls
	ending   chan struct{}  // closed at shutdown: no new attempt starts
	working  sync.WaitGroup // one goroutine per user

	unchecked atomic.Bool // the client lacks the permission to check for erasures

	mu     sync.Mutex
	gaps   *gap.Detector
	people map[UserKey][]*delivery // in stream order; the first is being handled
	known  map[uint64]*delivery    // the same deliveries, by stream sequence
	began  uint64                  // the stream's last sequence at the consumer's creation; 0 without FromMembers
	count  uint64                  // consumer sequence of the latest delivery
	from   uint64                  // every delivery from this stream sequence on came to this replica
	floor  uint64                  // ack floor: all replicas have finished up to this stream sequence
}

// delivery is a transition that was delivered to this replica and is not yet acknowledged.
type delivery struct {
	transition Transition
	seq        uint64 // in the stream
	before     uint64 // sequence of the membership record's previous transition, or 0
	came       time.Time
	msg        jetstream.Msg // the latest copy; a reconnection can cause a redelivery
}

func newConsumption(c *Client, consumer jetstream.Consumer, cfg consumeConfig, do func(context.Context, Transition) error) *consumption {
	began, _ := strconv.ParseUint(consumer.CachedInfo().Config.Metadata[beganKey], 10, 64) // absent: 0
	delivered := consumer.CachedInfo().Delivered
	return &consumption{
		client: c, consumer: consumer, cfg: cfg, do: do, began: began,
		gaps:  gap.New(delivered.Consumer, delivered.Stream),
		slots: make(chan struct{}, cfg.people), ending: make(chan struct{}),
		people: make(map[UserKey][]*delivery), known: make(map[uint64]*delivery),
	}
}

// run dispatches messages until ctx ends, and then waits for the running handlers.
func (c *consumption) run(ctx context.Context) error {
	messages, err := c.consumer.Messages(
		jetstream.PullPriorityGroup(consumeGroup), jetstream.PullMaxMessages(consumePendingMax),
		jetstream.PullExpiry(askEvery), jetstream.WithMessagesErrOnMissingHeartbeat(false))
	if err != nil {
		return classify(err)
	}
	work, end := context.WithCancel(context.WithoutCancel(ctx))
	defer end()
	var alive sync.WaitGroup
	alive.Go(func() { c.keep(work) })
	for err == nil {
		var m jetstream.Msg
		if m, err = messages.Next(jetstream.NextContext(ctx)); err == nil {
			err = c.take(work, m)
		}
	}
	close(c.ending)
	giveBackAll(messages)
	grace := time.AfterFunc(graceMax, end)
	c.working.Wait()
	grace.Stop()
	end()
	alive.Wait()
	c.letGo()
	return classify(err)
}

// giveBackAll stops pulling, and returns the buffered messages to the server for redelivery.
func giveBackAll(messages jetstream.MessagesContext) {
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

// letGo makes the server pin another replica now, rather than after a timeout. It does not wait for a
// response, because a client without the permission gets none.
func (c *consumption) letGo() {
	info := c.consumer.CachedInfo()
	_ = c.client.nc.Publish("$JS.API.CONSUMER.UNPIN."+info.Stream+"."+info.Name, []byte(`{"group":"`+consumeGroup+`"}`))
}

// take inserts a message into its user's queue in stream order, and starts the user's goroutine if needed.
func (c *consumption) take(ctx context.Context, m jetstream.Msg) error {
	meta, err := m.Metadata()
	if err != nil {
		return err
	}
	t, err := c.client.decode(m.Subject(), m.Data(), m.Headers())
	if err != nil { // dead-letter it: a later version may be able to decode it
		return m.TermWithReason(err.Error())
	}
	d := &delivery{transition: t, seq: meta.Sequence.Stream, came: time.Now(), msg: m}
	d.before, _ = strconv.ParseUint(m.Headers().Get(nats.ExpectedLastSubjSeqHdr), 10, 64) // absent: 0
	c.mu.Lock()
	defer c.mu.Unlock()
	if meta.Sequence.Consumer != c.count+1 {
		c.from = d.seq // another replica received messages in between
	}
	c.count = meta.Sequence.Consumer
	d.transition.AfterGap = c.gaps.Observe(c.count, d.seq, d.before, meta.NumDelivered == 1) && d.before > c.began
	if t.Type == Exited && d.seq <= c.began {
		return m.Ack() // exited before a FromMembers consumer was created
	}
	if same := c.known[d.seq]; same != nil {
		same.msg = m
		return nil
	}
	c.known[d.seq] = d
	waiting, busy := c.people[t.Key]
	at, _ := slices.BinarySearchFunc(waiting, d.seq, func(w *delivery, seq uint64) int { return int(int64(w.seq - seq)) })
	c.people[t.Key] = slices.Insert(waiting, at, d)
	if !busy {
		c.working.Go(func() { c.work(ctx, t.Key) })
	}
	return nil
}

// work handles one user's transitions until their queue is empty.
func (c *consumption) work(ctx context.Context, key UserKey) {
	for {
		d := c.first(key)
		if d == nil {
			return
		}
		if c.early(ctx, d) {
			if !c.rest(beforePause) {
				c.giveBack(d)
			}
			continue
		}
		if end := c.attempt(ctx, d); errors.Is(end, errEnding) {
			c.giveBack(d)
		} else {
			c.settle(ctx, d, end)
		}
	}
}

// first returns the head of a user's queue. If the queue is empty, it removes it and returns nil.
func (c *consumption) first(key UserKey) *delivery {
	c.mu.Lock()
	defer c.mu.Unlock()
	if waiting := c.people[key]; len(waiting) > 0 {
		return waiting[0]
	}
	delete(c.people, key)
	return nil
}

// beforePause is the interval at which a transition checks whether another replica has finished its
// predecessor.
const beforePause = 100 * time.Millisecond

// early reports whether the previously pinned replica may still hold the transition before d in its
// membership record. If so, d must wait: the server redelivers the predecessor when that replica returns it
// or times out.
func (c *consumption) early(ctx context.Context, d *delivery) bool {
	c.mu.Lock()
	sure := d.transition.AfterGap || d.before <= c.floor || d.before >= c.from || time.Since(d.came) > 2*c.cfg.takeover
	c.mu.Unlock()
	if sure {
		return false
	}
	info, err := c.consumer.Info(bounded(ctx))
	if err != nil {
		return true
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.floor = max(c.floor, info.AckFloor.Stream)
	return d.before > c.floor
}

// errEnding reports that shutdown interrupted the handling of a transition.
var errEnding = errors.New("the consumer is stopping")

// attempt calls the handler with backoff until it succeeds. It returns errEnding at shutdown, or else the
// error for which the transition must be dead-lettered.
func (c *consumption) attempt(ctx context.Context, d *delivery) error {
	wait := c.cfg.first
	for n := 1; ; n++ {
		select {
		case <-c.ending:
			return errEnding
		case c.slots <- struct{}{}:
		}
		err := c.try(ctx, d, n)
		<-c.slots
		switch {
		case err == nil, errors.Is(err, errErased):
			return nil
		case ctx.Err() != nil, errors.Is(err, errEnding):
			return errEnding
		case n >= c.cfg.attempts || errors.Is(err, ErrPark):
			return err
		case !c.rest(wait):
			return errEnding
		}
		wait = min(2*wait, c.cfg.longest)
	}
}

// rest waits for d. It returns false if shutdown begins first.
func (c *consumption) rest(d time.Duration) bool {
	t := time.NewTimer(d)
	defer t.Stop()
	select {
	case <-t.C:
		return true
	case <-c.ending:
		return false
	}
}

// settle acknowledges a transition, or dead-letters it if failure is not nil, and retries until the server
// confirms. The user's next transition waits for that, so that this one cannot be redelivered after it. After
// the takeover timeout settle stops retrying, because the server has redelivered the transition by then.
func (c *consumption) settle(ctx context.Context, d *delivery, parked error) {
	ctx, cancel := context.WithTimeout(ctx, c.cfg.takeover)
	defer cancel()
	answer := []byte("+ACK")
	if parked != nil {
		answer = []byte("+TERM " + reason(parked))
	}
	for wait := retryWaitMin; ctx.Err() == nil; wait = min(2*wait, retryWaitMax) {
		c.mu.Lock()
		to := d.msg.Reply()
		c.mu.Unlock()
		attempt, end := context.WithTimeout(ctx, attemptTimeout)
		_, err := c.client.nc.RequestWithContext(attempt, to, answer)
		end()
		if err == nil {
			break
		}
		select {
		case <-time.After(wait):
		case <-ctx.Done():
		}
	}
	c.drop(d)
}

// reasonMax bounds the length of a dead letter's reason, in characters before escaping.
const reasonMax = 500

func reason(err error) string {
	text := fmt.Sprintf("%.*q", reasonMax, err.Error())
	return text[1 : len(text)-1] // escaped, so that it is one line
}

// giveBack makes the server redeliver the transition to another replica at once.
func (c *consumption) giveBack(d *delivery) {
	_ = d.msg.Nak() // on failure, it is redelivered after the ack wait
	c.drop(d)
}

func (c *consumption) drop(d *delivery) {
	c.mu.Lock()
	defer c.mu.Unlock()
	delete(c.known, d.seq)
	key := d.transition.Key
	c.people[key] = slices.DeleteFunc(c.people[key], func(w *delivery) bool { return w == d })
}

// keep periodically extends the ack wait of all pending transitions.
func (c *consumption) keep(ctx context.Context) {
	tick := time.NewTicker(c.cfg.takeover / 3)
	defer tick.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-tick.C:
		}
		c.mu.Lock()
		for _, d := range c.known {
			_ = d.msg.InProgress() // on failure, the server may redeliver it
		}
		c.mu.Unlock()
	}
}
