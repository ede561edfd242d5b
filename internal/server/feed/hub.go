package feed

import (
	"context"
	"errors"
	"maps"
	"net"
	"slices"
	"strconv"
	"sync"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/internal/wire/notice"
	"github.com/usher-audiences/usher/internal/wire/visibility"
)

const (
	// pendingMax bounds the changes queued for one browser. Beyond it, they are dropped and read again from
	// the transitions stream.
	pendingMax = 16
	// workersMax is the number of goroutines that write to browsers.
	workersMax = 64
	// sweepEvery is the interval of the check for closed connections.
	sweepEvery = 5 * time.Second
	// heartbeat keeps proxies from closing a quiet stream.
	heartbeat = 20 * time.Second
)

// change is one transition as the server republished it.
type change struct {
	sequence uint64 // in the stream of transitions
	stored   time.Time
	data     []byte
}

// hub receives all transitions on one subscription, and dispatches each to the streams of its user. A pool of
// workers serves them, so an idle stream has a connection but no goroutine.
type hub struct {
	nc  *nats.Conn
	sub *nats.Subscription

	announcements *nats.Subscription
	announced     chan struct{} // the visibility record has changed
	polls         chan *stream

	mu           sync.Mutex
	wake         *sync.Cond // signals a queued stream, or the end
	ready        []*stream  // streams with pending work, each at most once
	ended        bool
	gaps         uint64 // reconnects and dropped messages so far
	lastSequence uint64 // sequence of the last transition received
	streams      map[subject.Token]map[*stream]struct{}
	count        int                // of all streams
	updates      *nats.Subscription // nil until there is a public attribute
	elections    *nats.Subscription // nil until the NATS files are known to permit it
	lastElection string             // the last notice of one
}

// pendingWork is a stream's outstanding work. The hub's lock protects it.
type pendingWork struct {
	changes    []change
	behind     bool // changes may have been missed
	rewound    bool // the transitions stream was rewound; behind is set too
	heartbeat  bool
	review     bool // the visibility record may have changed
	attributes *snapshot
	scheduled  bool // the stream is queued, or a worker is serving it
}

func newHub(nc *nats.Conn) (*hub, error) {
	h := &hub{nc: nc, gaps: nc.Stats().Reconnects, streams: make(map[subject.Token]map[*stream]struct{})}
	h.announced, h.polls = make(chan struct{}, 1), make(chan *stream, streamsMax)
	h.wake = sync.NewCond(&h.mu)
	h.mu.Lock() // callbacks must wait until h.sub is set
	defer h.mu.Unlock()
	var err error
	if h.sub, err = nc.Subscribe(subject.AudiencesAll, h.onTransition); err != nil {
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
	if err := nc.FlushTimeout(readMax); err != nil {
		return nil, errors.Join(err, h.sub.Unsubscribe(), h.announcements.Unsubscribe())
	}
	return h, nil
}

// close ends all streams, and stops the workers.
func (h *hub) close() error {
	h.mu.Lock()
	h.ended = true
	h.wake.Broadcast()
	h.mu.Unlock()
	for _, s := range h.all() {
		h.leave(s)
	}
	err := errors.Join(h.sub.Unsubscribe(), h.announcements.Unsubscribe())
	if h.updates != nil { // without streams, nothing sets it any more
		err = errors.Join(err, h.updates.Unsubscribe())
	}
	if h.elections != nil {
		err = errors.Join(err, h.elections.Unsubscribe())
	}
	if errors.Is(err, nats.ErrConnectionClosed) {
		return nil
	}
	return err
}

// onTransition runs on the subscription's goroutine, and never blocks.
func (h *hub) onTransition(m *nats.Msg) {
	_, user, ok := subject.ParseTransition(m.Subject)
	if !ok {
		return
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	h.checkGapLocked()
	sequence, _ := strconv.ParseUint(m.Header.Get("Nats-Sequence"), 10, 64)
	if sequence <= h.lastSequence { // a restore has rewound the stream
		h.resumeAll(true)
	}
	h.lastSequence = sequence
	listening := h.streams[user]
	if len(listening) == 0 {
		return
	}
	stored, _ := time.Parse(time.RFC3339Nano, m.Header.Get("Nats-Time-Stamp"))
	for s := range listening {
		if len(s.pending.changes) == pendingMax {
			s.pending.changes, s.pending.behind = nil, true
		}
		if !s.pending.behind { // otherwise the catch-up reads this one too
			s.pending.changes = append(s.pending.changes, change{sequence, stored, m.Data})
		}
		h.queue(s)
	}
}

// queue schedules a stream for a worker. The caller holds the lock.
func (h *hub) queue(s *stream) {
	if !s.pending.scheduled {
		s.pending.scheduled = true
		h.ready = append(h.ready, s)
		h.wake.Signal()
	}
}

// takeWork removes and returns a stream's pending work. If there is none, the stream is no longer scheduled.
func (h *hub) takeWork(s *stream) (pendingWork, bool) {
	h.mu.Lock()
	defer h.mu.Unlock()
	work := s.pending
	s.pending = pendingWork{scheduled: work.behind || work.heartbeat || work.review || work.attributes != nil || len(work.changes) > 0}
	return work, s.pending.scheduled
}

// checkGap makes all streams catch up if transitions may have been missed.
func (h *hub) checkGap() {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.checkGapLocked()
}

// checkGapLocked is checkGap with the lock held. It must run before a later transition is queued.
func (h *hub) checkGapLocked() {
	dropped, _ := h.sub.Dropped() // fails only for a closed subscription, which misses nothing
	gaps := h.nc.Stats().Reconnects + uint64(dropped)
	if gaps == h.gaps {
		return
	}
	h.gaps = gaps
	h.resumeAll(false)
}

// followElections subscribes to the nodes' notices, unless it has done so. The first release's NATS files deny that.
func (h *hub) followElections() (err error) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.elections == nil && !h.ended {
		h.elections, err = h.nc.Subscribe(notice.SubjectElected, h.onElection)
	}
	return err
}

// onElection makes all streams catch up once, however many nodes announce the election (rule 41e).
func (h *hub) onElection(m *nats.Msg) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if election := string(m.Data); election != h.lastElection {
		h.lastElection = election
		h.resumeAll(false)
	}
}

// resumeAll makes every stream verify its position and catch up. The caller holds the lock.
func (h *hub) resumeAll(rewound bool) {
	for _, listening := range h.streams {
		for s := range listening {
			s.pending.changes, s.pending.behind = nil, true
			s.pending.rewound = s.pending.rewound || rewound
			h.queue(s)
		}
	}
}

// join registers a stream for its user's transitions. The stream starts as scheduled, so that the caller
// serves it first.
func (h *hub) join(s *stream) error {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.ended || h.count >= streamsMax || h.tabs(s) >= visitorMax {
		return errFull
	}
	h.count++
	s.pending.scheduled = true
	if h.streams[s.user] == nil {
		h.streams[s.user] = make(map[*stream]struct{})
	}
	h.streams[s.user][s] = struct{}{}
	return nil
}

// tabs counts the open streams of a stream's visitor. Any client can present a user's ID as an anonymous one,
// so those streams do not share the user's limit. The caller holds the lock.
func (h *hub) tabs(s *stream) (n int) {
	for other := range h.streams[s.user] {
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
	_, there := h.streams[s.user][s]
	if there {
		s.connection = c
		s.open.Store(true)
	}
	return there
}

// leave ends a stream. It is idempotent.
func (h *hub) leave(s *stream) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if _, there := h.streams[s.user][s]; !there {
		return
	}
	h.count--
	if s.polling.timer != nil {
		s.polling.timer.Stop()
	}
	delete(h.streams[s.user], s)
	if len(h.streams[s.user]) == 0 {
		delete(h.streams, s.user)
	}
	if s.connection != nil {
		_ = s.connection.Close() // the browser reconnects
	}
}

func (h *hub) all() []*stream {
	h.mu.Lock()
	defer h.mu.Unlock()
	all := make([]*stream, 0, h.count)
	for _, listening := range h.streams {
		all = slices.AppendSeq(all, maps.Keys(listening))
	}
	return all
}

// runWorker serves queued streams until the hub is closed.
func (h *hub) runWorker(ctx context.Context) {
	for {
		h.mu.Lock()
		for len(h.ready) == 0 && !h.ended {
			h.wake.Wait()
		}
		if h.ended {
			h.mu.Unlock()
			return
		}
		s := h.ready[0]
		h.ready = h.ready[1:]
		h.mu.Unlock()
		h.serve(ctx, s)
	}
}

// serve does a stream's pending work until none is left.
func (h *hub) serve(ctx context.Context, s *stream) {
	for {
		work, more := h.takeWork(s)
		if !more {
			return
		}
		if err := s.do(ctx, h, &work); err != nil {
			h.leave(s)
			return
		}
	}
}

// sweep ends the streams whose connection is closed or whose token has expired, and schedules the others'
// heartbeats.
func (h *hub) sweep(now time.Time) {
	for _, s := range h.all() {
		switch {
		case !s.open.Load():
		case now.After(s.visitor.until) || isClosed(s.connection):
			h.leave(s)
		case now.Sub(s.lastHeartbeat) >= heartbeat:
			s.lastHeartbeat = now
			h.mu.Lock()
			s.pending.heartbeat = true
			h.queue(s)
			h.mu.Unlock()
		}
	}
}
