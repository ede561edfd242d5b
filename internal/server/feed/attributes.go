package feed

import (
	"context"
	crypto "crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"hash/maphash"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/micro"

	"github.com/usher-audiences/usher"
	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/internal/base/retry"
	"github.com/usher-audiences/usher/internal/broker/natslink"
	"github.com/usher-audiences/usher/rules/membership"
)

const (
	// pollEvery bounds how long a page misses a lost update.
	pollEvery = 30 * time.Second
	// pollMin is the shortest pause between two polls for one stream.
	pollMin = 250 * time.Millisecond
	// pollersMax bounds the polls in flight. They have their own goroutines, so a slow node
	// delays no transition.
	pollersMax = 32
	// queryMax bounds one query to the nodes.
	queryMax = 2 * time.Second
	// While a partition moves, a flag evaluation or a stream's first poll is repeated for retryFor. The pause
	// doubles from retryPauseMin to pollMin.
	retryFor      = 5 * time.Second
	retryPauseMin = 20 * time.Millisecond
)

// errUnavailable is a node's response while the visitor's partition has no owner that serves it.
var errUnavailable = errors.New("unavailable")

// retries paces the repetitions of one query.
type retries struct {
	count int
	first time.Time // of the first failure
}

// next returns the pause before the next attempt, or false if the query has succeeded or finally failed.
func (r *retries) next(err error) (time.Duration, bool) {
	if !errors.Is(err, errUnavailable) {
		return 0, false
	}
	if r.count == 0 {
		r.first = time.Now()
	}
	pause := retry.Backoff(r.count, retryPauseMin, pollMin)
	r.count++
	return pause, time.Since(r.first) < retryFor
}

// snapshot is a visitor's public attributes at one position.
type snapshot struct {
	membership.Attributes
	position membership.Position
}

func parseSnapshot(data []byte) (*snapshot, error) {
	s := new(snapshot)
	err := json.Unmarshal(data, &s.Attributes)
	if err == nil {
		s.position, err = membership.ParsePosition(s.Position)
	}
	return s, err
}

// version orders the snapshots of one visitor.
type version struct {
	position membership.Position
	at       time.Time
}

func (v version) follows(s *snapshot) bool {
	if order := v.position.Compare(s.position); order != 0 {
		return order > 0
	}
	return v.at.After(s.At)
}

// polling is the state of a stream's attribute polls. The hub's lock protects it.
type polling struct {
	timer    *time.Timer   // nil until the installation has a public attribute
	running  bool          // a poll is queued or in flight
	backoff  time.Duration // the next pause; it is shorter after a failure or a definition change
	latest   version
	accepted uint64  // snapshots so far
	retries  retries // of the first poll
}

// query sends a public query about a visitor to any node.
func query(ctx context.Context, nc *nats.Conn, subj string, key usher.UserKey) ([]byte, error) {
	ctx, cancel := context.WithTimeout(ctx, queryMax)
	defer cancel()
	request, err := json.Marshal(map[string]usher.UserKey{"key": key})
	if err != nil {
		return nil, err
	}
	m, err := natslink.Request(ctx, nc, subj, request)
	if err != nil {
		return nil, err
	}
	switch m.Header.Get(micro.ErrorCodeHeader) {
	case "":
		return m.Data, nil
	case "503":
		return nil, fmt.Errorf("%w: %s", errUnavailable, m.Header.Get(micro.ErrorHeader))
	default:
		return nil, errors.New(m.Header.Get(micro.ErrorHeader))
	}
}

// readAs reads on behalf of a visitor. An anonymous visitor who presents a user's ID gets the result for an
// unknown ID, because a refusal would reveal that the ID is a customer's.
func readAs[T any](v visitor, read func(usher.UserKey) (result T, identified bool, err error)) (T, error) {
	result, identified, err := read(v.key)
	if err == nil && v.anonymous && identified {
		result, _, err = read(usher.UserKey(crypto.Text())) // random, so that it cannot have a history
	}
	return result, err
}

// onUpdate runs on the subscription's goroutine.
func (h *hub) onUpdate(m *nats.Msg) {
	user := subject.Token(strings.TrimPrefix(m.Subject, subject.Attributes("")))
	h.mu.Lock()
	wanted := len(h.streams[user]) > 0
	h.mu.Unlock()
	if !wanted {
		return
	}
	update, err := parseSnapshot(m.Data)
	if err != nil {
		return // the next poll replaces it
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	for s := range h.streams[user] {
		if s.polling.timer != nil && !s.polling.latest.follows(update) && (!s.visitor.anonymous || !update.Identified) {
			h.accept(s, update)
		}
	}
}

// accept queues a snapshot for sending and schedules the next poll. The caller holds the lock.
func (h *hub) accept(s *stream, a *snapshot) {
	p := &s.polling
	p.latest = version{a.position, a.At}
	p.accepted++
	s.pending.attributes = a
	h.queue(s)
	pause := p.pause()
	if a.ExpiresAt != nil { // both instants are the nodes', so this gateway's clock does not matter
		pause = min(pause, max(a.ExpiresAt.Sub(a.At), pollMin))
	}
	p.timer.Reset(pause)
}

// pause returns the backoff with jitter, which spreads the polls of streams that began together.
func (p *polling) pause() time.Duration {
	return p.backoff - rand.N(p.backoff/4)
}

// pollNow polls for a stream at once, and then with growing pauses: partitions activate a
// changed definition some time after it is stored, and publish no update for it.
func (h *hub) pollNow(s *stream, backoff time.Duration) error {
	h.mu.Lock()
	defer h.mu.Unlock()
	if _, open := h.streams[s.user][s]; !open {
		return context.Canceled
	}
	if h.updates == nil { // not earlier: the first release's NATS files deny it
		var err error
		if h.updates, err = h.nc.Subscribe(subject.AttributesAll, h.onUpdate); err != nil {
			return err
		}
	}
	s.polling.backoff = backoff
	if s.polling.timer == nil {
		s.polling.timer = time.AfterFunc(0, func() { h.queuePoll(s) })
	} else {
		s.polling.timer.Reset(0)
	}
	return nil
}

func (h *hub) queuePoll(s *stream) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if _, open := h.streams[s.user][s]; !open {
		return
	}
	if !s.polling.running {
		select {
		case h.polls <- s:
			s.polling.running = true
			return
		default:
		}
	}
	s.polling.timer.Reset(pollMin)
}

// runPolls polls for one stream after another, until ctx ends.
func (h *hub) runPolls(ctx context.Context) {
	for {
		select {
		case <-ctx.Done():
			return
		case s := <-h.polls:
			h.poll(ctx, s)
		}
	}
}

func (h *hub) poll(ctx context.Context, s *stream) {
	p := &s.polling
	h.mu.Lock()
	_, open := h.streams[s.user][s]
	before := p.accepted
	h.mu.Unlock()
	if !open {
		return
	}
	a, err := readAs(s.visitor, func(key usher.UserKey) (*snapshot, bool, error) {
		data, err := query(ctx, h.nc, subject.RequestPublicProfile, key)
		if err != nil {
			return nil, false, err
		}
		a, err := parseSnapshot(data)
		return a, a.Identified, err
	})
	h.mu.Lock()
	defer h.mu.Unlock()
	p.running = false
	if _, open := h.streams[s.user][s]; !open {
		return
	}
	if p.accepted == 0 {
		if pause, again := p.retries.next(err); again {
			p.timer.Reset(pause)
			return
		}
	}
	if err != nil {
		if p.accepted == 0 && !s.resumed { // the page may hold another visitor's values
			h.accept(s, new(snapshot))
		}
		if p.backoff == pollEvery {
			p.backoff = pollMin
		}
		p.backoff = min(2*p.backoff, pollEvery-time.Second) // below pollEvery until a poll succeeds
		p.timer.Reset(p.pause())
		return
	}
	// An erasure resets the position, so a response loses only to an update that overtook it.
	if p.accepted == before || !p.latest.follows(a) {
		h.accept(s, a)
	}
	p.backoff = min(4*p.backoff, pollEvery)
}

// attributesEvent is the data of the event "attributes". It replaces all earlier values.
type attributesEvent struct {
	Values  membership.Values `json:"attributes"`
	Inexact []string          `json:"inexact,omitempty"`
	Omitted []string          `json:"omitted,omitempty"`
}

// followAttributes starts polling once there are public attributes, and polls again when
// their definitions change or updates may have been missed.
func (s *stream) followAttributes(h *hub, missed bool) error {
	public := s.visible.Attributes
	if public == nil {
		return nil
	}
	upToDate := s.followed != nil && !missed && maps.Equal(public, s.followed)
	if upToDate {
		return nil
	}
	backoff := pollEvery
	if s.established && !missed {
		backoff = pollMin
	}
	s.followed = public
	return h.pollNow(s, backoff)
}

// sendAttributes sends a snapshot, unless the browser has these values.
func (s *stream) sendAttributes(a *snapshot) error {
	// A partition that lags behind the definitions may still count an attribute as public.
	private := func(name string) bool { return s.visible.Attributes[name] == 0 }
	event := attributesEvent{
		Values:  make(membership.Values, len(a.Values)),
		Inexact: slices.DeleteFunc(slices.Clone(a.Inexact), private), Omitted: slices.DeleteFunc(slices.Clone(a.Omitted), private),
	}
	for name, value := range a.Values {
		if !private(name) {
			event.Values[name] = value
		}
	}
	data, err := json.Marshal(event)
	if err != nil {
		return err
	}
	hash := maphash.Bytes(s.feed.seed, data)
	if hash == s.sentHash {
		return nil
	}
	s.sentHash = hash
	return s.write(fmt.Appendf(nil, "event: attributes\ndata: %s\n\n", data))
}
