package destination

import (
	"context"
	"encoding/json"
	"math"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/internal/base/retry"
	"github.com/usher-audiences/usher/internal/broker/backlog"
)

const (
	pinHeader = "Nats-Pin-Id"
	// pullMax and pullBytesMax bound a request, except for a single larger message.
	pullMax      = 2000
	pullBytesMax = 1 << 20
	// pullEvery is how often the holder of the pin renews its request, which keeps the pin (rule 34a).
	pullEvery = time.Second
	// idlePullEvery is the same for a node without the pin.
	idlePullEvery = 15 * time.Second
	// A backlog is sparse if it has less than one transition in sparseEvery, among at least sparseSpanMin. Each request
	// is then for those of about fileSpan sequences, and is followed by a pause of at most sparsePauseMax.
	sparseEvery    = 64
	fileSpan       = 8192
	sparseSpanMin  = 16 * fileSpan
	sparsePauseMax = 250 * time.Millisecond

	// The server ends a request with these statuses, among others.
	statusExpired  = "408"
	statusPinMoved = "423"
)

// puller keeps a pull request waiting at a consumer. The client library's iterator cannot
// change its interval, and an idle destination must cost almost nothing.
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
	end      uint64     // the stream's last sequence at the start; 0 if unknown
	batch    int        // of the next request
}

// batchFor returns how many of the pending transitions after a sequence to request at once. While the server reads one
// old file after the other, it stores only one live transition between two of them.
func batchFor(pending, after, end uint64) int {
	span := end - min(after, end)
	if pending == 0 || span < max(sparseSpanMin, pending*sparseEvery) {
		return pullMax
	}
	return int(max(1, pending*fileSpan/span))
}

type pullRequest struct {
	Batch    int           `json:"batch"`
	MaxBytes int64         `json:"max_bytes"`
	Expires  time.Duration `json:"expires"`
	Group    string        `json:"group"`
	Pin      string        `json:"id,omitempty"`
}

func (s *subscription) newPuller(ctx context.Context) *puller {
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
	ctx, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	if stream, err := s.js.Stream(ctx, subject.StreamTransitions); err == nil {
		p.end = stream.CachedInfo().State.LastSeq
	}
	info := s.consumer.CachedInfo()
	p.batch = batchFor(info.NumPending, info.Delivered.Stream, p.end)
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
		if p.guard.BeforePull(ctx); ctx.Err() == nil {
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
	sparse := p.batch < pullMax
	p.mu.Unlock()
	if sparse {
		_ = retry.Sleep(ctx, min(took, sparsePauseMax)) // run checks ctx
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
	r := pullRequest{Batch: p.batch, MaxBytes: pullBytesMax, Group: pinGroup, Pin: p.pin}
	if p.large {
		r.Batch, r.MaxBytes = 1, math.MaxInt32
	}
	p.reply = reply
	p.received = false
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
	p.batch = pullMax // a redelivery needs no search, and a recovery must be quick
	if meta, err := m.Metadata(); err == nil && meta.NumDelivered == 1 {
		p.batch = batchFor(meta.NumPending, meta.Sequence.Stream, p.end)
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
	case description == "leadership change", description == "batch completed":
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
