package jsclient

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
	// PullMax is the batch size of a pull request. The next request is sent when half of the messages have
	// arrived.
	PullMax = 1000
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

// ConsumerConfig describes an ephemeral consumer without acknowledgements. The zero value delivers the whole stream.
type ConsumerConfig struct {
	// At most one of StartSeq and Start is set.
	StartSeq uint64     // the first sequence to deliver
	Start    *time.Time // the earliest timestamp to deliver
	Filters  []string   // subjects
	Headers  bool       // omit the data

	Long bool       // the server must examine many subjects to create the consumer
	Want int        // if set, the batch size; the next batch is requested only when one is complete
	Via  *Requester // for the consumer's API requests; nil for the client's own
}

// serverConsumer is a consumer's configuration in JetStream's API.
type serverConsumer struct {
	Deliver  string        `json:"deliver_policy"`
	StartSeq uint64        `json:"opt_start_seq,omitempty"`
	Start    *time.Time    `json:"opt_start_time,omitempty"`
	Filters  []string      `json:"filter_subjects,omitempty"`
	Headers  bool          `json:"headers_only,omitempty"`
	Name     string        `json:"name"`
	Ack      string        `json:"ack_policy"`
	Replay   string        `json:"replay_policy"`
	Inactive time.Duration `json:"inactive_threshold"`
	Memory   bool          `json:"mem_storage"`
	Replicas int           `json:"num_replicas"`
}

// onServer returns the configuration that creates the consumer under a name.
func (cfg *ConsumerConfig) onServer(name string) serverConsumer {
	policy := "all"
	switch {
	case cfg.StartSeq > 0:
		policy = "by_start_sequence"
	case cfg.Start != nil:
		policy = "by_start_time"
	}
	return serverConsumer{
		Deliver: policy, StartSeq: cfg.StartSeq, Start: cfg.Start, Filters: cfg.Filters, Headers: cfg.Headers,
		Name: name, Ack: "none", Replay: "instant", Inactive: abandonedAfter, Memory: true, Replicas: 1,
	}
}

// Metadata is JetStream's metadata of a delivered message.
type Metadata struct {
	Seq     uint64 // in the stream
	Time    int64  // Unix nanoseconds
	Pending uint64 // how many more the consumer has

	delivery uint64 // counted by the consumer, from 1 without a gap
}

// Pull is an ephemeral consumer with its pull requests. It fails, once, when the consumer becomes unreliable;
// its owner then creates another.
type Pull struct {
	Start   uint64 // the sequence that the consumer starts at
	Pending uint64 // its backlog when it was created

	client *Client
	stream string
	name   string
	inbox  string
	sub    *nats.Subscription
	// lost ends, with the reason, when fail is called, which may happen at any time.
	lost context.Context
	fail context.CancelCauseFunc

	each     func(*nats.Msg, Metadata)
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

// NewPull creates the consumer. Once [Pull.Fill] is called, its messages are passed to each on the subscription's
// goroutine. No more are requested while paused is set.
func (c *Client) NewPull(ctx context.Context, stream string, cfg ConsumerConfig, paused *atomic.Bool, each func(*nats.Msg, Metadata)) (*Pull, error) {
	p := &Pull{
		client: c, stream: stream, name: "usher-" + nuid.Next(), inbox: c.nc.NewInbox(),
		paused: paused, each: each, batch: PullMax, refillAt: PullMax / 2,
	}
	p.lost, p.fail = context.WithCancelCause(context.Background())
	if cfg.Want > 0 {
		p.batch, p.refillAt = cfg.Want, 0
	}
	body := map[string]any{"stream_name": stream, "action": "create", "config": cfg.onServer(p.name)}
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
	via := c.API
	switch {
	case cfg.Long:
		via = c.long
	case cfg.Via != nil:
		via, p.quiet = cfg.Via, cfg.Via.policy.limit
	}
	if err == nil {
		err = via.Call(ctx, APIConsumerCreate+stream+"."+p.name, body, &r)
	}
	if err != nil {
		_ = p.sub.Unsubscribe() // fails only when the connection is closed
		return nil, fmt.Errorf("consumer of %s: %w", stream, err)
	}
	p.Start, p.Pending = r.Delivered.Stream+1, r.Pending
	c.track(p)
	return p, nil
}

// Stop ends the pull. When it returns, no delivery is in progress and none will follow.
func (p *Pull) Stop() {
	p.delivery.Lock()
	p.dead = true
	p.delivery.Unlock()
	p.client.untrack(p)
	_ = p.sub.Unsubscribe() // fails only when the connection is closed
	// No need to wait: the server removes abandoned consumers.
	_ = p.client.nc.Publish(APIConsumerDelete+p.stream+"."+p.name, nil)
}

// checkSilence fails the pull if its consumer has missed its heartbeats. It is called periodically. It does
// nothing during a delivery, such as one blocked on a full mailbox, because heartbeats are not read then.
func (p *Pull) checkSilence(now time.Time) {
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

// Wait returns why the pull failed, or nil when ctx ends.
func (p *Pull) Wait(ctx context.Context) error {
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

// Fill requests more messages once few enough are outstanding.
func (p *Pull) Fill() {
	p.requesting.Lock()
	defer p.requesting.Unlock()
	if p.paused.Load() || p.open > p.refillAt {
		return
	}
	n, size := p.batch-p.open, p.client.pullShare()
	if p.large {
		n, size = 1, 2*p.client.nc.MaxPayload()
		p.large = false
	}
	if p.open == 0 {
		p.lastHeard.Store(time.Now().UnixNano()) // silence counts from here
	}
	body := fmt.Appendf(nil, `{"batch":%d,"max_bytes":%d,"expires":%d,"idle_heartbeat":%d}`, n, size, pullExpires, heartbeat)
	if err := p.client.nc.PublishRequest(apiConsumerNext+p.stream+"."+p.name, p.inbox, body); err != nil {
		p.fail(err)
		return
	}
	p.open += n
}

// Queued returns the number of messages that the connection has received and not yet delivered.
func (p *Pull) Queued() int {
	n, _, _ := p.sub.Pending() // negative if the subscription has ended
	return max(n, 0)
}

func (p *Pull) received(m *nats.Msg) {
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
func (p *Pull) arrived(n int) {
	p.requesting.Lock()
	p.open = max(p.open-n, 0)
	more := p.open <= p.refillAt
	p.requesting.Unlock()
	if more {
		p.Fill()
	}
}

// status handles a status message about the pull requests.
func (p *Pull) status(m *nats.Msg) {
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
func (p *Pull) checkHeartbeat(m *nats.Msg) {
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
func parseMetadata(reply string) (Metadata, bool) {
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
		return Metadata{}, false
	}
	var m Metadata
	var errs [4]error
	m.Seq, errs[0] = strconv.ParseUint(tokens[from], 10, 64)
	m.delivery, errs[1] = strconv.ParseUint(tokens[from+1], 10, 64)
	m.Time, errs[2] = strconv.ParseInt(tokens[from+2], 10, 64)
	m.Pending, errs[3] = strconv.ParseUint(tokens[from+3], 10, 64)
	return m, tokens[0] == "$JS" && tokens[1] == "ACK" && errors.Join(errs[:]...) == nil
}

func (c *Client) track(p *Pull) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.pulls[p] = struct{}{}
}

// pullShare returns how many bytes one pull may request at a time.
func (c *Client) pullShare() int64 {
	c.mu.Lock()
	defer c.mu.Unlock()
	return int64(pullBytesMax / max(1, len(c.pulls)))
}

func (c *Client) untrack(p *Pull) {
	c.mu.Lock()
	defer c.mu.Unlock()
	delete(c.pulls, p)
}
