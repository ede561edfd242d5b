package feed

import (
	"context"
	"errors"
	"net"
	"strconv"
	"sync"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/internal/wire/visibility"
)

const (
	// pendingMax bounds the changes that wait for one browser. Beyond it they are
	// read from the stream of transitions again.
	pendingMax = 16
	// tellersMax is how many browsers are told something at a time.
	tellersMax = 64
	// lookEvery is how often it is looked for browsers that have gone.
	lookEvery = 5 * time.Second
	// heartbeat keeps proxies from closing a quiet stream.
	heartbeat = 20 * time.Second
)

// change is one transition as the server republished it.
type change struct {
	sequence uint64 // in the stream of transitions
	stored   time.Time
	data     []byte
}

// hub hears all transitions over one subscription and has those told who listen
// for their person. A stream that is quiet has no goroutine, only a connection.
type hub struct {
	nc  *nats.Conn
	sub *nats.Subscription

	announcements *nats.Subscription
	announced     chan struct{} // the visibility record has changed
	polls         chan *stream

	mu      sync.Mutex
	more    *sync.Cond // there is something to do, or the end
	due     []*stream  // with something to do, each once at most
	ended   bool
	gaps    uint64 // when the connection was lost, and messages dropped, so far
	heard   uint64 // sequence of the last transition heard
	streams map[subject.Token]map[*stream]struct{}
	count   int                // of all streams
	updates *nats.Subscription // nil until there is a public attribute
}

// errands is what a stream has to do; the hub's lock protects it.
type errands struct {
	changes    []change
	behind     bool // changes may have been missed
	beat       bool
	review     bool // the visibility record may have changed
	attributes *snapshot
	taken      bool // somebody has the stream in hand, or it is in the queue
}

func newHub(nc *nats.Conn) (*hub, error) {
	h := &hub{nc: nc, gaps: nc.Stats().Reconnects, streams: make(map[subject.Token]map[*stream]struct{})}
	h.announced, h.polls = make(chan struct{}, 1), make(chan *stream, streamsMax)
	h.more = sync.NewCond(&h.mu)
	h.mu.Lock() // until the subscription is known
	defer h.mu.Unlock()
	var err error
	if h.sub, err = nc.Subscribe(subject.AudiencesAll, h.hear); err != nil {
		return nil, err
	}
	h.announcements, err = nc.Subscribe(subject.KeysChanged+visibility.Key, func(*nats.Msg) {
		select {
		case h.announced <- struct{}{}:
		default:
		}
	})
	if err != nil {
		return nil, errors.Join(err, h.sub.Unsubscribe())
	}
	// Without the round trip the server may not know the subscription yet.
	return h, nc.FlushTimeout(readMax)
}

// close ends all streams. Nobody tells anything any more.
func (h *hub) close() error {
	h.mu.Lock()
	h.ended = true
	h.more.Broadcast()
	h.mu.Unlock()
	for _, s := range h.all() {
		h.leave(s)
	}
	err := errors.Join(h.sub.Unsubscribe(), h.announcements.Unsubscribe())
	if h.updates != nil { // without streams, nothing sets it any more
		err = errors.Join(err, h.updates.Unsubscribe())
	}
	if errors.Is(err, nats.ErrConnectionClosed) {
		return nil
	}
	return err
}

// hear runs on the subscription's goroutine and never waits.
func (h *hub) hear(m *nats.Msg) {
	_, person, ok := subject.ParseTransition(m.Subject)
	if !ok {
		return
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	h.lookForGap()
	sequence, _ := strconv.ParseUint(m.Header.Get("Nats-Sequence"), 10, 64)
	if sequence <= h.heard { // a restore has rewound the stream
		h.resumeAll()
	}
	h.heard = sequence
	listening := h.streams[person]
	if len(listening) == 0 {
		return
	}
	stored, _ := time.Parse(time.RFC3339Nano, m.Header.Get("Nats-Time-Stamp"))
	for s := range listening {
		if len(s.errands.changes) == pendingMax {
			s.errands.changes, s.errands.behind = nil, true
		}
		if !s.errands.behind { // else this one is read with those before it
			s.errands.changes = append(s.errands.changes, change{sequence, stored, m.Data})
		}
		h.queue(s)
	}
}

// queue has somebody see to a stream, under the lock.
func (h *hub) queue(s *stream) {
	if !s.errands.taken {
		s.errands.taken = true
		h.due = append(h.due, s)
		h.more.Signal()
	}
}

// next takes what a stream has to do. If that is nothing, the stream is left alone.
func (h *hub) next(s *stream) (errands, bool) {
	h.mu.Lock()
	defer h.mu.Unlock()
	now := s.errands
	s.errands = errands{taken: now.behind || now.beat || now.review || now.attributes != nil || len(now.changes) > 0}
	return now, s.errands.taken
}

// missed has everybody told if changes may have been missed.
func (h *hub) missed() {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.lookForGap()
}

// lookForGap tells everybody of changes that may have been missed, before anybody
// hears of a later one.
func (h *hub) lookForGap() {
	dropped, _ := h.sub.Dropped() // of a subscription that has ended nothing is missed
	gaps := h.nc.Stats().Reconnects + uint64(dropped)
	if gaps == h.gaps {
		return
	}
	h.gaps = gaps
	h.resumeAll()
}

// resumeAll makes every stream verify its position and catch up. The caller holds the lock.
func (h *hub) resumeAll() {
	for _, listening := range h.streams {
		for s := range listening {
			s.errands.changes, s.errands.behind = nil, true
			h.queue(s)
		}
	}
}

// join has a stream hear of its person, and is the first to have it in hand.
func (h *hub) join(s *stream) error {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.ended || h.count >= streamsMax || h.tabs(s) >= visitorMax {
		return errFull
	}
	h.count++
	s.errands.taken = true
	if h.streams[s.person] == nil {
		h.streams[s.person] = make(map[*stream]struct{})
	}
	h.streams[s.person][s] = struct{}{}
	return nil
}

// tabs counts the open streams of a stream's visitor. Anybody can present a user's ID as an
// anonymous one, so those streams do not share the user's limit. The caller holds the lock.
func (h *hub) tabs(s *stream) (n int) {
	for other := range h.streams[s.person] {
		if other.visitor.anonymous == s.visitor.anonymous {
			n++
		}
	}
	return n
}

// connect gives a stream its connection, unless it has ended meanwhile.
func (h *hub) connect(s *stream, c net.Conn) bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	_, there := h.streams[s.person][s]
	if there {
		s.connection = c
		s.open.Store(true)
	}
	return there
}

// leave ends a stream, once.
func (h *hub) leave(s *stream) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if _, there := h.streams[s.person][s]; !there {
		return
	}
	h.count--
	if s.polling.timer != nil {
		s.polling.timer.Stop()
	}
	delete(h.streams[s.person], s)
	if len(h.streams[s.person]) == 0 {
		delete(h.streams, s.person)
	}
	if s.connection != nil {
		_ = s.connection.Close() // the browser connects again
	}
}

func (h *hub) size() int {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.count
}

func (h *hub) all() []*stream {
	h.mu.Lock()
	defer h.mu.Unlock()
	all := make([]*stream, 0, h.count)
	for _, listening := range h.streams {
		for s := range listening {
			all = append(all, s)
		}
	}
	return all
}

// tell sees to one stream after the other, until the hub is closed.
func (h *hub) tell(ctx context.Context) {
	for {
		h.mu.Lock()
		for len(h.due) == 0 && !h.ended {
			h.more.Wait()
		}
		if h.ended {
			h.mu.Unlock()
			return
		}
		s := h.due[0]
		h.due = h.due[1:]
		h.mu.Unlock()
		h.see(ctx, s)
	}
}

// see does what a stream has to do until there is nothing left.
func (h *hub) see(ctx context.Context, s *stream) {
	for {
		now, more := h.next(s)
		if !more {
			return
		}
		if err := s.do(ctx, h, &now); err != nil {
			h.leave(s)
			return
		}
	}
}

// look ends the streams whose browser has gone or whose token has ended, and has
// the others beat now and then.
func (h *hub) look(now time.Time) {
	for _, s := range h.all() {
		switch {
		case !s.open.Load():
		case now.After(s.visitor.until) || isClosed(s.connection):
			h.leave(s)
		case now.Sub(s.beaten) >= heartbeat:
			s.beaten = now
			h.mu.Lock()
			s.errands.beat = true
			h.queue(s)
			h.mu.Unlock()
		}
	}
}
