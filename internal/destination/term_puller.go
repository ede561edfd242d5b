package destination

import (
	"cmp"
	"context"
	"encoding/json"
	"math"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/internal/broker/backlog"
)

const (
	pinHeader = "Nats-Pin-Id"
	// pullMax and pullBytesMax bound a request, except for a single larger message.
	pullMax      = 2000
	pullBytesMax = 1 << 20
	// redeliveryPullMin is the size from which the requests for redeliveries grow.
	redeliveryPullMin = 16
	// pullEvery is how often the holder of the pin renews its request, which keeps the pin (rule 34a).
	pullEvery = time.Second
	// idlePullEvery is the same for a node without the pin.
	idlePullEvery = 15 * time.Second

	// The server ends a request with these statuses, among others.
	statusExpired  = "408"
	statusPinMoved = "423"
)

// puller keeps a pull request waiting at a consumer. The client library's iterator cannot
// change its interval, and an idle destination must cost almost nothing.
//
// The window bounds first deliveries, but not redeliveries. A node that asked for 2,000 each second and read 1,500
// would fall ever further behind, and its polls would time out behind them. So a request for redeliveries doubles
// when the previous one is complete, and is small when it only keeps the pin (rule 34b).
type puller struct {
	nc       *nats.Conn
	guard    *backlog.Guard
	subject  string
	unpinned time.Duration // the interval without the pin
	receive  func(*nats.Msg)
	trouble  func()        // called when a request fails in a way that a poll should examine
	again    chan struct{} // has a value while a request is wanted before its time

	mu       sync.Mutex // guards the fields below
	pin      string     // of the latest message; empty once it is known to be lost
	reply    string     // of the latest request
	received bool       // since the latest request
	large    bool       // the next message exceeds pullBytesMax
	pending  uint64     // the consumer's backlog; 0 after a redelivery, which needs no search
	after    uint64     // the sequence that the backlog follows

	redelivering bool // the latest message was a redelivery
	batch        int  // the size of the latest request
	completed    bool // all of its messages have been received
}

type pullRequest struct {
	Batch    int           `json:"batch"`
	MaxBytes int64         `json:"max_bytes"`
	Expires  time.Duration `json:"expires"`
	Group    string        `json:"group"`
	Pin      string        `json:"id,omitempty"`
}

func (s *subscription) newPuller() *puller {
	p := &puller{
		nc:       s.nc,
		guard:    s.guard,
		subject:  "$JS.API.CONSUMER.MSG.NEXT." + subject.StreamTransitions + "." + s.durable,
		unpinned: pullEvery,
		receive:  s.receive,
		trouble:  func() { notify(s.pollNow) },
		again:    make(chan struct{}, 1),
	}
	if s.cfg.host != nil {
		p.unpinned = idlePullEvery
	}
	info := s.consumer.CachedInfo()
	p.pending, p.after = info.NumPending, info.Delivered.Stream
	return p
}

// run pulls until ctx ends or the connection is closed. No message is received afterwards.
func (p *puller) run(ctx context.Context) error {
	inbox := p.nc.NewInbox() + "."
	sub, err := p.nc.Subscribe(inbox+"*", p.handle)
	if err != nil {
		return err
	}
	closed := whenClosed(sub)
	for n := 0; ; n++ {
		next := pullEvery
		p.guard.BeforePull(ctx)
		if ctx.Err() == nil {
			next = p.pull(inbox + strconv.Itoa(n))
		}
		sent := time.Now()
		select {
		case <-time.After(next):
		case <-p.again:
			p.pause(ctx, time.Since(sent))
		case <-closed:
			return nats.ErrConnectionClosed
		case <-ctx.Done():
			_ = sub.Unsubscribe() // it fails only if the subscription has ended
			<-closed
			return nil
		}
	}
}

// pause waits for as long as a request for a sparse backlog has taken.
func (p *puller) pause(ctx context.Context, took time.Duration) {
	p.mu.Lock()
	sparse := p.guard.SparseBatch(p.pending, p.after) > 0
	p.mu.Unlock()
	if sparse {
		backlog.PauseAfterBatch(ctx, took)
	}
}

// whenClosed returns a channel that is closed when a subscription has ended.
func whenClosed(sub *nats.Subscription) <-chan struct{} {
	closed := make(chan struct{})
	end := sync.OnceFunc(func() { close(closed) })
	sub.SetClosedHandler(func(string) { end() })
	if !sub.IsValid() { // it ended before it had the handler
		end()
	}
	return closed
}

// pull sends a request, and returns when the next one is due. They overlap, so that one is
// always waiting.
func (p *puller) pull(reply string) (next time.Duration) {
	p.mu.Lock()
	p.batch = p.nextBatch()
	r := pullRequest{Batch: p.batch, MaxBytes: pullBytesMax, Group: pinGroup, Pin: p.pin}
	if p.large {
		r.Batch, r.MaxBytes = 1, math.MaxInt32
	}
	p.reply = reply
	p.received = false
	p.completed = false
	p.large = false
	p.mu.Unlock()

	next = pullEvery
	if r.Pin == "" {
		next = p.unpinned
	}
	r.Expires = next + pullEvery/2
	body, _ := json.Marshal(r) // it has no value that can fail
	if p.nc.PublishRequest(p.subject, reply, body) != nil {
		return pullEvery
	}
	return next
}

// nextBatch returns the size of the next request. The caller holds p.mu.
func (p *puller) nextBatch() int {
	switch {
	case !p.redelivering:
		return cmp.Or(p.guard.SparseBatch(p.pending, p.after), pullMax)
	case p.completed:
		return min(2*p.batch, pullMax)
	}
	return redeliveryPullMin
}

// handle passes a message on. If it has a new pin, the next request is sent at once, with that pin.
func (p *puller) handle(m *nats.Msg) {
	if m.Reply == "" {
		p.status(m)
		return
	}
	p.mu.Lock()
	if pin := m.Header.Get(pinHeader); pin != p.pin {
		p.pin = pin
		notify(p.again)
	}
	p.received = true
	p.pending = 0
	meta, err := m.Metadata()
	p.redelivering = err != nil || meta.NumDelivered > 1
	if !p.redelivering {
		p.pending, p.after = meta.NumPending, meta.Sequence.Stream
	}
	p.mu.Unlock()
	p.receive(m)
}

// status handles the end of a request.
func (p *puller) status(m *nats.Msg) {
	p.mu.Lock()
	defer p.mu.Unlock()
	description := strings.ToLower(m.Header.Get("Description"))
	switch code := m.Header.Get("Status"); {
	case m.Subject != p.reply, code == statusExpired: // the next request is sent or due
	case code == statusPinMoved:
		p.pin = ""
		notify(p.again)
	case description == "message size exceeds maxbytes":
		p.large = !p.received
		notify(p.again)
	case description == "batch completed":
		p.completed = true
		notify(p.again)
	case description == "leadership change":
		notify(p.again)
	default:
		p.trouble()
	}
}

// forget stops claiming a pin.
func (p *puller) forget(pin string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.pin == pin {
		p.pin = ""
		notify(p.again)
	}
}

// notify fills a channel of capacity 1 without waiting.
func notify(c chan struct{}) {
	select {
	case c <- struct{}{}:
	default:
	}
}
