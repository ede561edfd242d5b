package bus

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nuid"
)

const (
	// pullMax is how many messages are asked for at a time. More are asked
	// for when half of them have come.
	pullMax = 1000
	// pullBytesMax is how much all pulls of a connection together ask for at a time.
	// Twice that may be on its way, and the server ends a connection that more than 64 MB
	// wait for.
	pullBytesMax = 16 << 20
	pullExpires  = 30 * time.Second
	// heartbeat is how often a consumer that has nothing to deliver says that
	// it is there. In a cluster it may live on another server than the client
	// is connected to, and nobody tells when that one dies.
	heartbeat = time.Second
	// silenceMax is how long a consumer with a request open may say nothing.
	silenceMax = 3*heartbeat + heartbeat/2
	// abandonedAfter is when the server removes a consumer nobody asks.
	abandonedAfter = time.Minute
)

var (
	errConsumerGone = errors.New("the consumer was deleted")
	errSilence      = errors.New("the consumer missed its heartbeats")
	errOutOfOrder   = errors.New("the consumer skipped a message")
)

// consumerConfig is an ephemeral consumer without acknowledgements.
type consumerConfig struct {
	Deliver  string     `json:"deliver_policy"`
	StartSeq uint64     `json:"opt_start_seq,omitempty"`
	Start    *time.Time `json:"opt_start_time,omitempty"`
	Filters  []string   `json:"filter_subjects,omitempty"`
	Headers  bool       `json:"headers_only,omitempty"`

	Long bool `json:"-"` // the server looks at very many subjects before it has made it
	Want int  `json:"-"` // messages that are wanted: so many are asked for, and more only when none are left

	through *gate // that the server is asked through, if not with all others
}

// The deliver policies used.
const (
	deliverAll   = "all"
	deliverFrom  = "by_start_sequence"
	deliverAfter = "by_start_time"
	deliverLast  = "last_per_subject"
)

// metadata is what a consumer says of a message it delivers.
type metadata struct {
	seq      uint64 // in the stream
	delivery uint64 // counted by the consumer, from 1 without a gap
	time     int64  // Unix nanoseconds
	pending  uint64 // how many more the consumer has
}

// pull is one ephemeral consumer and the requests for its messages. It ends
// by itself, once, when the consumer can no longer be relied on; who owns it
// then makes another.
type pull struct {
	conn    *Conn
	stream  string
	name    string
	start   uint64 // the sequence that the consumer starts at
	pending uint64 // how many messages it had when it was made
	inbox   string
	sub     *nats.Subscription
	// lost is closed when the pull has failed; reason is then set.
	lost   chan struct{}
	reason error
	once   sync.Once

	each     func(*nats.Msg, metadata)
	delivery sync.Mutex // held while a message is delivered
	dead     bool       // under delivery: nothing is delivered any more
	last     uint64     // under delivery: delivery number of the last message

	most   int           // messages asked for at a time
	least  int           // more are asked for when no more than these have yet to come
	quiet  time.Duration // how long it may say nothing, if that is more than [silenceMax]
	asking sync.Mutex
	open   int          // under asking: messages asked for that have not come
	large  bool         // under asking: the next message is larger than what was asked for
	paused *atomic.Bool // the owner's: while it is set no more is asked for
	heard  atomic.Int64 // Unix nanoseconds
}

// newPull makes the consumer. Its messages come after fill has been called,
// on the subscription's own goroutine.
func (c *Conn) newPull(ctx context.Context, stream string, cfg consumerConfig, paused *atomic.Bool, each func(*nats.Msg, metadata)) (*pull, error) {
	p := &pull{
		conn: c, stream: stream, name: "usher-" + nuid.Next(), inbox: c.nc.NewInbox(),
		lost: make(chan struct{}), paused: paused, each: each, most: pullMax, least: pullMax / 2,
	}
	if cfg.Want > 0 {
		p.most, p.least = cfg.Want, 0
	}
	body := map[string]any{"stream_name": stream, "action": "create", "config": struct {
		consumerConfig
		Name     string        `json:"name"`
		Ack      string        `json:"ack_policy"`
		Replay   string        `json:"replay_policy"`
		Inactive time.Duration `json:"inactive_threshold"`
		Memory   bool          `json:"mem_storage"`
		Replicas int           `json:"num_replicas"`
	}{cfg, p.name, "none", "instant", abandonedAfter, true, 1}}
	var r struct {
		Delivered struct {
			Stream uint64 `json:"stream_seq"`
		} `json:"delivered"`
		Pending uint64 `json:"num_pending"`
	}
	var err error
	if p.sub, err = c.nc.Subscribe(p.inbox, p.received); err != nil {
		return nil, fmt.Errorf("consumer of %s: %w", stream, err)
	}
	err = p.sub.SetPendingLimits(-1, -1) // bounded by what is asked for
	gate := &c.gates.api
	switch {
	case cfg.Long:
		gate = &c.gates.long
	case cfg.through != nil:
		gate, p.quiet = cfg.through, cfg.through.terms.limit
	}
	if err == nil {
		err = c.call(ctx, gate, apiConsumerCreate+stream+"."+p.name, body, &r)
	}
	if err != nil {
		_ = p.sub.Unsubscribe() // fails only when the connection is closed
		return nil, fmt.Errorf("consumer of %s: %w", stream, err)
	}
	p.start, p.pending = r.Delivered.Stream+1, r.Pending
	c.track(p)
	return p, nil
}

// stop ends the pull; no message is being delivered when it returns, and none
// will be.
func (p *pull) stop() {
	p.delivery.Lock()
	p.dead = true
	p.delivery.Unlock()
	p.conn.untrack(p)
	_ = p.sub.Unsubscribe() // fails only when the connection is closed
	// Not waited for: the server removes what is abandoned.
	_ = p.conn.nc.Publish(apiConsumerDelete+p.stream+"."+p.name, nil)
}

// fail ends the pull for a reason. It may be called at any time.
func (p *pull) fail(reason error) {
	p.once.Do(func() {
		p.reason = reason
		close(p.lost)
	})
}

// watch fails the pull if it should have heard of its consumer and has not.
// It is called now and then. While a message is being delivered, as to a reader
// whose mailbox is full, nobody listens to what comes after it.
func (p *pull) watch(now time.Time) {
	if !p.delivery.TryLock() {
		return
	}
	p.delivery.Unlock()
	p.asking.Lock()
	open := p.open
	p.asking.Unlock()
	if open > 0 && now.UnixNano()-p.heard.Load() > int64(max(silenceMax, p.quiet)) {
		p.fail(errSilence)
	}
}

// wait returns why the pull failed, or nil when ctx ends.
func (p *pull) wait(ctx context.Context) error {
	t := time.NewTicker(heartbeat)
	defer t.Stop()
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-p.lost:
			return p.reason
		case now := <-t.C:
			p.watch(now)
		}
	}
}

// fill asks for more messages when enough of those asked for have come.
func (p *pull) fill() {
	p.asking.Lock()
	defer p.asking.Unlock()
	if p.paused.Load() || p.open > p.least {
		return
	}
	n, size := p.most-p.open, p.conn.pullShare()
	if p.large {
		n, size, p.large = 1, 2*p.conn.nc.MaxPayload(), false
	}
	if p.open == 0 {
		p.heard.Store(time.Now().UnixNano()) // silence counts from here
	}
	body, err := json.Marshal(struct {
		Batch     int           `json:"batch"`
		MaxBytes  int64         `json:"max_bytes"`
		Expires   time.Duration `json:"expires"`
		Heartbeat time.Duration `json:"idle_heartbeat"`
	}{n, size, pullExpires, heartbeat})
	if err == nil {
		err = p.conn.nc.PublishRequest(apiConsumerNext+p.stream+"."+p.name, p.inbox, body)
	}
	if err != nil {
		p.fail(err)
		return
	}
	p.open += n
}

func (p *pull) received(m *nats.Msg) {
	if m.Subject == p.inbox {
		p.heard.Store(time.Now().UnixNano())
		p.status(m)
		return
	}
	meta, ok := parseMetadata(m.Reply)
	if !ok {
		p.fail(fmt.Errorf("message of %s without metadata: reply %q", p.stream, m.Reply))
		return
	}
	p.delivery.Lock()
	switch {
	case p.dead:
	case meta.delivery != p.last+1:
		p.dead = true
		p.fail(errOutOfOrder)
	default:
		p.last = meta.delivery
		p.each(m, meta)
		p.heard.Store(time.Now().UnixNano()) // it may have taken long, and nobody asks meanwhile: see watch
	}
	p.delivery.Unlock()
	p.arrived(1)
}

// arrived counts messages that have come, or will not, and asks for more.
func (p *pull) arrived(n int) {
	p.asking.Lock()
	p.open = max(p.open-n, 0)
	more := p.open <= p.least
	p.asking.Unlock()
	if more {
		p.fill()
	}
}

// status reads a message of the server about the requests.
func (p *pull) status(m *nats.Msg) {
	code, what := m.Header.Get("Status"), m.Header.Get("Description")
	switch {
	case code == "100": // still there
	case code == "404", code == "408", code == "409" && endsRequest(what):
		n, err := strconv.Atoi(m.Header.Get("Nats-Pending-Messages"))
		if err != nil {
			n = p.most // not told: nothing is open any more
		}
		if strings.EqualFold(what, tooLarge) {
			p.asking.Lock()
			p.large = true
			p.asking.Unlock()
		}
		p.arrived(n)
	default:
		p.fail(goneError(code, what))
	}
}

// goneError is the end of the consumer, by the server's words. For want of
// anybody to ask it has none.
func goneError(code, what string) error {
	if what == "" && code == "503" {
		what = "no responders"
	}
	return fmt.Errorf("%w: %s", errConsumerGone, strings.TrimSpace(code+" "+what))
}

// tooLarge ends a request of which too little is left for the next message.
const tooLarge = "Message Size Exceeds MaxBytes"

// endsRequest tells the end of one request from the end of the consumer.
func endsRequest(what string) bool {
	return strings.EqualFold(what, "Batch Completed") || strings.EqualFold(what, tooLarge)
}

// parseMetadata reads the reply subject of a delivered message, in either of
// its forms:
//
//	$JS.ACK.<stream>.<consumer>.<delivered>.<seq>.<delivery>.<time>.<pending>
//	$JS.ACK.<domain>.<account>.<stream>.<consumer>.<delivered>.<seq>.<delivery>.<time>.<pending>...
func parseMetadata(reply string) (metadata, bool) {
	const short, long = 9, 11
	var tokens [long + 1]string
	n := 0
	for rest, more := reply, true; more && n < len(tokens); n++ {
		tokens[n], rest, more = strings.Cut(rest, ".")
	}
	from := 5
	if n >= long {
		from = 7
	} else if n != short {
		return metadata{}, false
	}
	var m metadata
	var errs [4]error
	m.seq, errs[0] = strconv.ParseUint(tokens[from], 10, 64)
	m.delivery, errs[1] = strconv.ParseUint(tokens[from+1], 10, 64)
	m.time, errs[2] = strconv.ParseInt(tokens[from+2], 10, 64)
	m.pending, errs[3] = strconv.ParseUint(tokens[from+3], 10, 64)
	return m, tokens[0] == "$JS" && tokens[1] == "ACK" && errors.Join(errs[:]...) == nil
}
