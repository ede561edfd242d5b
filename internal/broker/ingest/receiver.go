package ingest

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/usher-audiences/usher/bus/subject"
)

// Bounds of a receiver's memory. It keeps no payload once it has published it.
const (
	queuedBytesMax    = 16 << 20 // of each kind; the NATS client drops batches beyond
	queuedBatchesMax  = 4096
	unacknowledgedMax = 32 * batchMessagesMax // further batches are refused
)

// ReceiverConfig configures a [Receiver].
type ReceiverConfig struct {
	Partitions int
	Now        func() time.Time // the servers' clock
	// Permitted reports whether the server lets other accounts send batches. Nil means yes.
	Permitted func() bool
}

// Receiver stores the messages of batches in the logs. Any number may run at once.
type Receiver struct {
	nc          *nats.Conn
	config      ReceiverConfig
	inbox       string
	acks        *nats.Subscription
	subs        []*nats.Subscription
	discoveries [2]*nats.Subscription
	stored      atomic.Uint64
	active      sync.WaitGroup // accepted batches without a response

	mu             sync.Mutex
	draining       bool
	lastID         uint64
	receipts       map[uint64]*receipt
	unacknowledged int
}

// receipt collects the acknowledgements of one batch.
type receipt struct {
	reply   string
	settled []bool
	left    int
	result  response
	timer   *time.Timer
}

// Receive accepts batches on a connection of the nodes' account until [Receiver.Close].
func Receive(nc *nats.Conn, config ReceiverConfig) (*Receiver, error) {
	r := &Receiver{nc: nc, config: config, inbox: nc.NewInbox() + ".", receipts: make(map[uint64]*receipt)}
	if err := r.subscribe(); err != nil {
		r.Close()
		return nil, fmt.Errorf("subscribe to batches: %w", err)
	}
	return r, nil
}

func (r *Receiver) subscribe() (err error) {
	if r.acks, err = r.nc.Subscribe(r.inbox+"*", r.acknowledged); err != nil {
		return err
	}
	if err := r.acks.SetPendingLimits(-1, -1); err != nil { // unacknowledgedMax bounds them
		return err
	}
	for i, kind := range []subject.Kind{subject.KindEvents, subject.KindTraits} {
		h := &handler{Receiver: r, logs: make([]string, r.config.Partitions)}
		for p := range h.logs {
			h.logs[p] = subject.Log(p, kind)
		}
		sub, err := r.nc.QueueSubscribe(Subject(kind), subject.Queue, h.handle)
		if err != nil {
			return err
		}
		r.subs = append(r.subs, sub)
		if err := sub.SetPendingLimits(queuedBatchesMax, queuedBytesMax); err != nil {
			return err
		}
		// Not subject.Queue, whose other members refuse messages on the subject of no key.
		if r.discoveries[i], err = r.nc.QueueSubscribe(string(kind)+discoverySuffix, "batches", r.discover); err != nil {
			return err
		}
	}
	return nil
}

// Stored returns the number of messages that were stored from batches.
func (r *Receiver) Stored() uint64 { return r.stored.Load() }

// Drain refuses further batches. Call it some time before Close: a batch that is in
// transit when the subscription ends is lost, and its sender waits for a timeout.
func (r *Receiver) Drain() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.draining = true
}

// Close waits for the responses to accepted batches, and unsubscribes.
func (r *Receiver) Close() {
	r.Drain()
	r.active.Wait()
	for _, sub := range slices.Concat(r.subs, r.discoveries[:]) {
		_ = sub.Drain() // fails if there is no subscription or connection
	}
	_ = r.acks.Unsubscribe()
}

// handler handles the batches of one kind, one at a time.
type handler struct {
	*Receiver
	logs     []string // subjects, by partition
	messages []Message
	order    []placement
}

type placement struct{ partition, index int }

func (h *handler) handle(m *nats.Msg) {
	// A node may publish almost anywhere, so any other reply subject could make a
	// stream store the response.
	if !subject.IsInbox(m.Reply) {
		return
	}
	defer func() { clear(h.messages) }()
	expires, timeout, err := h.deadlines(m.Header)
	if err == nil {
		h.messages, err = parseBatch(h.messages[:0], m.Data)
	}
	switch {
	case errors.Is(err, errTooLarge):
		h.refuse(m.Reply, http.StatusRequestEntityTooLarge, codeTooLarge, err)
	case err != nil:
		h.refuse(m.Reply, http.StatusBadRequest, codeInvalid, err)
	default:
		id, err := h.accept(m.Reply, len(h.messages), timeout)
		if err != nil {
			h.refuse(m.Reply, http.StatusServiceUnavailable, codeUnavailable, err)
			return
		}
		h.publish(id, expires)
	}
}

// deadlines returns the local time after which nothing of a batch may be published, and
// how long to wait for acknowledgements.
func (r *Receiver) deadlines(header nats.Header) (expires time.Time, timeout time.Duration, err error) {
	millis := func(name string, otherwise int64) int64 {
		text := header.Get(name)
		if text == "" {
			return otherwise
		}
		n, invalid := strconv.ParseInt(text, 10, 64)
		if invalid != nil || n <= 0 {
			err = fmt.Errorf("%w: header %s: expected a positive number of milliseconds, found %.20q", errInvalid, name, text)
		}
		return n
	}
	wait := min(millis(headerTimeout, attemptTimeout.Milliseconds()), attemptTimeout.Milliseconds())
	now := r.config.Now().UnixMilli()
	left := min(millis(headerExpires, now+wait)-now, wait)
	return time.Now().Add(time.Duration(left) * time.Millisecond), time.Duration(wait) * time.Millisecond, err
}

// accept registers a batch of n messages. An empty one gets its response at once.
func (r *Receiver) accept(reply string, n int, timeout time.Duration) (uint64, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	switch {
	case r.draining:
		return 0, errors.New("the node is shutting down")
	case r.unacknowledged+n > unacknowledgedMax:
		return 0, errors.New("too many messages are awaiting acknowledgement")
	}
	r.lastID++
	id, c := r.lastID, &receipt{reply: reply, settled: make([]bool, n), left: n}
	c.timer = time.AfterFunc(timeout, func() { r.timedOut(id) })
	r.receipts[id] = c
	r.unacknowledged += n
	r.active.Add(1)
	r.complete(id, c)
	return id, nil
}

// publish publishes the messages by partition, which the server handles faster, and
// otherwise in order. Nothing follows a message that could not be published.
func (h *handler) publish(id uint64, expires time.Time) {
	h.order = h.order[:0]
	for i := range h.messages {
		h.order = append(h.order, placement{subject.Partition(h.messages[i].Key, len(h.logs)), i})
	}
	slices.SortFunc(h.order, func(a, b placement) int { return cmp.Or(a.partition-b.partition, a.index-b.index) })
	var code string
	var err error
	for _, at := range h.order {
		if err == nil && time.Until(expires) < 0 {
			code, err = codeExpired, errors.New("the batch expired before the node published the message")
		}
		if err == nil {
			m := &h.messages[at.index]
			reply := replySubject(h.inbox, id*batchMessagesMax+uint64(at.index))
			code, err = codeUnavailable, h.nc.PublishMsg(&nats.Msg{Subject: h.logs[at.partition], Reply: reply, Header: m.Header, Data: m.Payload})
		}
		if err != nil {
			h.settle(id, at.index, code, err)
		}
	}
}

func replySubject(inbox string, id uint64) string {
	var buffer [64]byte
	return string(strconv.AppendUint(append(buffer[:0], inbox...), id, 36))
}

func replyID(inbox string, m *nats.Msg) (uint64, bool) {
	id, err := strconv.ParseUint(strings.TrimPrefix(m.Subject, inbox), 36, 64)
	return id, err == nil
}

func (r *Receiver) acknowledged(m *nats.Msg) {
	if n, ok := replyID(r.inbox, m); ok {
		r.settle(n/batchMessagesMax, int(n%batchMessagesMax), codeRefused, ackError(m))
	}
}

// settle records the outcome of one message. Code applies if err is not nil.
func (r *Receiver) settle(id uint64, index int, code string, err error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if c := r.receipts[id]; c != nil && index < len(c.settled) {
		c.settle(index, code, err)
		r.complete(id, c)
	}
}

func (r *Receiver) timedOut(id uint64) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if c := r.receipts[id]; c != nil {
		err := errors.New("the log did not acknowledge the message in time")
		for index := range c.settled {
			c.settle(index, codeTimeout, err)
		}
		r.complete(id, c)
	}
}

func (c *receipt) settle(index int, code string, err error) {
	if c.settled[index] {
		return
	}
	c.settled[index] = true
	c.left--
	if err == nil {
		c.result.Stored++
		return
	}
	failed := c.result.Failed
	i := slices.IndexFunc(failed, func(f failure) bool { return f.Code == code })
	if i < 0 {
		i, failed = len(failed), append(failed, failure{Code: code, Message: err.Error()})
	}
	failed[i].Indexes = append(failed[i].Indexes, index)
	c.result.Failed = failed
}

// complete responds if every message of the batch is settled. The caller holds r.mu.
func (r *Receiver) complete(id uint64, c *receipt) {
	if c.left > 0 {
		return
	}
	c.timer.Stop()
	delete(r.receipts, id)
	r.unacknowledged -= len(c.settled)
	r.stored.Add(uint64(c.result.Stored))
	for _, f := range c.result.Failed {
		slices.Sort(f.Indexes)
	}
	body, _ := json.Marshal(c.result) // it holds only numbers and strings
	r.respond(&nats.Msg{Subject: c.reply, Header: nats.Header{}, Data: body})
	r.active.Done()
}

// refuse responds to a batch of which nothing was published.
func (r *Receiver) refuse(reply string, status int, code string, err error) {
	r.respond(&nats.Msg{Subject: reply, Header: nats.Header{
		headerStatus: {strconv.Itoa(status)}, headerErrorCode: {code}, headerError: {err.Error()},
	}})
}

func (r *Receiver) respond(m *nats.Msg) {
	m.Header.Set(headerTime, strconv.FormatInt(r.config.Now().UnixMilli(), 10))
	_ = r.nc.PublishMsg(m) // without a response the sender retries
}
