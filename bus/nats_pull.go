package bus

import (
	"context"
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
	// pullMax is the batch size of a pull request. The next request is sent when half of the messages have
	// arrived.
	pullMax = 1000
	// pullBytesMax bounds the bytes that all pulls of a connection request at a time. Twice that may be in
	// flight, and the server closes a connection with more than 64 MB pending.
	pullBytesMax = 16 << 20
	pullExpires  = 30 * time.Second
	// heartbeat is the interval of an idle consumer's heartbeats. In a cluster the consumer may live on
	// another server than the client's, whose failure is not otherwise reported.
	heartbeat = time.Second
	// silenceMax is how long a consumer may be silent while a request is open.
	silenceMax = 3*heartbeat + heartbeat/2
	// abandonedAfter is how long the server keeps an unused consumer.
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

	Long bool `json:"-"` // the server must examine many subjects to create the consumer
	Want int  `json:"-"` // if set, the batch size; the next batch is requested only when one is complete

	limiter *limiter // for the consumer's API requests; nil for the shared one
}

// The deliver policies used.
const (
	deliverAll   = "all"
	deliverFrom  = "by_start_sequence"
	deliverAfter = "by_start_time"
)

// metadata is JetStream's metadata of a delivered message.
type metadata struct {
	seq      uint64 // in the stream
	delivery uint64 // counted by the consumer, from 1 without a gap
	time     int64  // Unix nanoseconds
	pending  uint64 // how many more the consumer has
}

// pull is an ephemeral consumer with its pull requests. It fails, once, when the consumer becomes unreliable;
// its owner then creates another.
type pull struct {
	conn    *Conn
	stream  string
	name    string
	start   uint64 // the sequence that the consumer starts at
	pending uint64 // its backlog when it was created
	inbox   string
	sub     *nats.Subscription
	// lost ends, with the reason, when fail is called, which may happen at any time.
	lost context.Context
	fail context.CancelCauseFunc

	each     func(*nats.Msg, metadata)
	delivery sync.Mutex // held while a message is delivered
	dead     bool       // under delivery: nothing is delivered any more
	last     uint64     // under delivery: delivery number of the last message

	batch      int           // messages per request
	refillAt   int           // more are requested when at most this many are outstanding
	quiet      time.Duration // replaces [silenceMax] if it is longer
	requesting sync.Mutex
	open       int          // under requesting: messages requested but not received
	large      bool         // under requesting: the next message exceeds the requested bytes
	paused     *atomic.Bool // set by the owner to stop further requests
	lastHeard  atomic.Int64 // Unix nanoseconds
}

// newPull creates the consumer. Once fill is called, its messages are delivered on the subscription's
// goroutine.
func (c *Conn) newPull(ctx context.Context, stream string, cfg consumerConfig, paused *atomic.Bool, each func(*nats.Msg, metadata)) (*pull, error) {
	p := &pull{
		conn: c, stream: stream, name: "usher-" + nuid.Next(), inbox: c.nc.NewInbox(),
		paused: paused, each: each, batch: pullMax, refillAt: pullMax / 2,
	}
	p.lost, p.fail = context.WithCancelCause(context.Background())
	if cfg.Want > 0 {
		p.batch, p.refillAt = cfg.Want, 0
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
	err = p.sub.SetPendingLimits(-1, -1) // the pull requests bound the backlog
	gate := &c.limiters.api
	switch {
	case cfg.Long:
		gate = &c.limiters.long
	case cfg.limiter != nil:
		gate, p.quiet = cfg.limiter, cfg.limiter.policy.limit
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

// stop ends the pull. When it returns, no delivery is in progress and none will follow.
func (p *pull) stop() {
	p.delivery.Lock()
	p.dead = true
	p.delivery.Unlock()
	p.conn.untrack(p)
	_ = p.sub.Unsubscribe() // fails only when the connection is closed
	// No need to wait: the server removes abandoned consumers.
	_ = p.conn.nc.Publish(apiConsumerDelete+p.stream+"."+p.name, nil)
}

// checkSilence fails the pull if its consumer has missed its heartbeats. It is called periodically. It does
// nothing during a delivery, such as one blocked on a full mailbox, because heartbeats are not read then.
func (p *pull) checkSilence(now time.Time) {
	if !p.delivery.TryLock() {
		return
	}
	p.delivery.Unlock()
	p.requesting.Lock()
	open := p.open
	p.requesting.Unlock()
	if open > 0 && now.UnixNano()-p.lastHeard.Load() > int64(max(silenceMax, p.quiet)) {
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
		case <-p.lost.Done():
			return context.Cause(p.lost)
		case now := <-t.C:
			p.checkSilence(now)
		}
	}
}

// fill requests more messages once few enough are outstanding.
func (p *pull) fill() {
	p.requesting.Lock()
	defer p.requesting.Unlock()
	if p.paused.Load() || p.open > p.refillAt {
		return
	}
	n, size := p.batch-p.open, p.conn.pullShare()
	if p.large {
		n, size = 1, 2*p.conn.nc.MaxPayload()
		p.large = false
	}
	if p.open == 0 {
		p.lastHeard.Store(time.Now().UnixNano()) // silence counts from here
	}
	body := fmt.Appendf(nil, `{"batch":%d,"max_bytes":%d,"expires":%d,"idle_heartbeat":%d}`, n, size, pullExpires, heartbeat)
	if err := p.conn.nc.PublishRequest(apiConsumerNext+p.stream+"."+p.name, p.inbox, body); err != nil {
		p.fail(err)
		return
	}
	p.open += n
}

func (p *pull) received(m *nats.Msg) {
	if m.Subject == p.inbox {
		p.lastHeard.Store(time.Now().UnixNano())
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
		p.lastHeard.Store(time.Now().UnixNano()) // the delivery may have been slow: see checkSilence
	}
	p.delivery.Unlock()
	p.arrived(1)
}

// arrived counts messages as no longer outstanding, and requests more.
func (p *pull) arrived(n int) {
	p.requesting.Lock()
	p.open = max(p.open-n, 0)
	more := p.open <= p.refillAt
	p.requesting.Unlock()
	if more {
		p.fill()
	}
}

// status handles a status message about the pull requests.
func (p *pull) status(m *nats.Msg) {
	code, what := m.Header.Get("Status"), m.Header.Get("Description")
	switch {
	case code == "100":
		p.checkHeartbeat(m)
	case code == "404", code == "408", code == "409" && endsRequest(what):
		n, err := strconv.Atoi(m.Header.Get("Nats-Pending-Messages"))
		if err != nil {
			n = p.batch // unknown: assume that nothing is outstanding
		}
		if strings.EqualFold(what, tooLarge) {
			p.requesting.Lock()
			p.large = true
			p.requesting.Unlock()
		}
		p.arrived(n)
	default:
		p.fail(goneError(code, what))
	}
}

// checkHeartbeat fails the pull if the consumer has sent more messages than have arrived, as after a route
// between two servers was briefly down. Otherwise only the stream's next message would reveal the gap.
func (p *pull) checkHeartbeat(m *nats.Msg) {
	sent, err := strconv.ParseUint(m.Header.Get("Nats-Last-Consumer"), 10, 64)
	p.delivery.Lock()
	defer p.delivery.Unlock()
	if err == nil && sent > p.last && !p.dead {
		p.dead = true
		p.fail(errOutOfOrder)
	}
}

// goneError describes the loss of the consumer with the server's status. A no-responders status has no
// description.
func goneError(code, what string) error {
	if what == "" && code == "503" {
		what = "no responders"
	}
	return fmt.Errorf("%w: %s", errConsumerGone, strings.TrimSpace(code+" "+what))
}

// tooLarge is the status that ends a request whose remaining bytes do not fit the next message.
const tooLarge = "Message Size Exceeds MaxBytes"

// endsRequest reports whether a status ends only one request, rather than the consumer.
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
