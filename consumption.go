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

// graceMax is how long what is being handled may go on after the end.
const graceMax = 10 * time.Second

// consumption is one call of Consume. Each person whose transitions are in hand
// has a goroutine, which takes them one after the other.
type consumption struct {
	client   *Client
	consumer jetstream.Consumer
	cfg      consumeConfig
	do       func(context.Context, Transition) error
	slots    chan struct{}  // of people that are handled at the same time
	ending   chan struct{}  // closed when nothing new is to begin
	working  sync.WaitGroup // one for each person

	unchecked atomic.Bool // the client may not check for erased transitions

	mu     sync.Mutex
	gaps   *gap.Detector
	people map[UserKey][]*delivery // in order of the stream; the first is in hand
	known  map[uint64]*delivery    // the same, by sequence in the stream
	began  uint64                  // the stream's last sequence when the consumer was made
	count  uint64                  // the consumer's, of the last delivery
	from   uint64                  // what was delivered since, from this sequence on, came here
	floor  uint64                  // all up to this sequence are done, whoever did it
}

// delivery is a transition that was given to this replica.
type delivery struct {
	transition Transition
	seq        uint64 // in the stream
	before     uint64 // sequence of the register's transition before it, 0 if there is none
	came       time.Time
	msg        jetstream.Msg // the latest that brought it: another may come after a lost connection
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

// run takes what comes until ctx ends, and waits for what is in hand.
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

// giveBackAll ends the asking, and has the server give to others what was on its
// way here.
func giveBackAll(messages jetstream.MessagesContext) {
	messages.Drain()
	for {
		m, err := messages.Next(jetstream.NextMaxWait(attemptTimeout))
		if err != nil {
			messages.Stop()
			return
		}
		_ = m.Nak() // else it does so a little later
	}
}

// letGo has the server turn to another replica at once, and not when it misses
// this one. It is not waited for: who is not permitted to ask is not answered.
func (c *consumption) letGo() {
	info := c.consumer.CachedInfo()
	_ = c.client.nc.Publish("$JS.API.CONSUMER.UNPIN."+info.Stream+"."+info.Name, []byte(`{"group":"`+consumeGroup+`"}`))
}

// take puts a message where it belongs among those of the person.
func (c *consumption) take(ctx context.Context, m jetstream.Msg) error {
	meta, err := m.Metadata()
	if err != nil {
		return err
	}
	t, err := c.client.decode(m.Subject(), m.Data(), m.Headers())
	if err != nil { // of a later version, perhaps: kept for who can read it
		return m.TermWithReason(err.Error())
	}
	d := &delivery{transition: t, seq: meta.Sequence.Stream, came: time.Now(), msg: m}
	d.before, _ = strconv.ParseUint(m.Headers().Get(nats.ExpectedLastSubjSeqHdr), 10, 64) // absent: 0
	c.mu.Lock()
	defer c.mu.Unlock()
	if meta.Sequence.Consumer != c.count+1 {
		c.from = d.seq // others were given something meanwhile
	}
	c.count = meta.Sequence.Consumer
	d.transition.AfterGap = c.gaps.Observe(c.count, d.seq, d.before, meta.NumDelivered == 1) && d.before > c.began
	if t.Type == Exited && d.seq <= c.began {
		return m.Ack() // left before the consumer was made, which is told of members only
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

// work takes one person's transitions until there is none.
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

// first returns the next transition of a person, and forgets the person if there
// is none.
func (c *consumption) first(key UserKey) *delivery {
	c.mu.Lock()
	defer c.mu.Unlock()
	if waiting := c.people[key]; len(waiting) > 0 {
		return waiting[0]
	}
	delete(c.people, key)
	return nil
}

// beforePause is how often it is looked whether a transition may begin that
// another replica may still have the one before of.
const beforePause = 100 * time.Millisecond

// early reports whether the register's transition before d may still be in the
// hands of a replica that had them until now. If so the server gives it out
// again, when that replica gives it back or has been silent for too long.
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

// errEnding says that there is no more time to handle a transition.
var errEnding = errors.New("the consumer is stopping")

// attempt calls do until it succeeds, or has failed too often: then it returns
// why the transition is to be parked.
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

// rest waits, and returns false when there is no more time.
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

// settle tells the server that a transition is done, or is to be parked, until
// it has heard. The next one of the person waits for that, so that nothing is
// given out again behind it. A server that does not answer for as long as a
// takeover takes has given the transition to another replica.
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

// reasonMax bounds what is kept of an error, in bytes.
const reasonMax = 500

func reason(err error) string {
	text := fmt.Sprintf("%.*q", reasonMax, err.Error())
	return text[1 : len(text)-1] // one line, whatever the error holds
}

// giveBack has the server give the transition to another replica at once.
func (c *consumption) giveBack(d *delivery) {
	_ = d.msg.Nak() // else it does so a little later
	c.drop(d)
}

func (c *consumption) drop(d *delivery) {
	c.mu.Lock()
	defer c.mu.Unlock()
	delete(c.known, d.seq)
	key := d.transition.Key
	c.people[key] = slices.DeleteFunc(c.people[key], func(w *delivery) bool { return w == d })
}

// keep tells the server that what is in hand is still being worked on.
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
			_ = d.msg.InProgress() // what is not heard of in time is given out again
		}
		c.mu.Unlock()
	}
}
