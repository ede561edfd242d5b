package destination

import (
	"context"
	"encoding/json"
	"errors"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/usher-audiences/usher/internal/base/retry"
)

// A destination that is never idle would stay on the node that started first. So a node offers such destinations to
// the others, and releases one if a node that stands by for it runs at least two fewer. NATS chooses the next holder,
// which may then make an offer of its own. Worker groups take no part.

const (
	subjectOffers = "usher.destinations.offers"
	// offerEvery leaves the previous move the time to complete.
	offerEvery   = 5 * time.Second
	offerTimeout = time.Second
	// steadyAfter is the age from which a term is not expected to end by itself.
	steadyAfter = idleAfter + 3*pollEvery
)

// errReleased ends an engine that has given up its pin, and should stand by again.
var errReleased = errors.New("the destination was released to another node")

// offer is the request on subjectOffers. The response is one of its consumers.
type offer struct {
	Steady  int      `json:"steady"`  // how many destinations the node has been running for steadyAfter
	Movable []string `json:"movable"` // the consumers of those that may move
}

// workload is what a node does for the destinations.
type workload struct {
	offer
	active  int
	standby []string // consumers
}

// choose returns an offered consumer whose move to this node would even out the two, or the empty string.
func (w *workload) choose(o offer) string {
	if w.active+2 > o.Steady {
		return ""
	}
	for _, consumer := range o.Movable {
		if slices.Contains(w.standby, consumer) {
			return consumer
		}
	}
	return ""
}

func (h *host) workload(now time.Time) *workload {
	w := new(workload)
	for _, s := range h.subscriptions.Range {
		s.(*subscription).addTo(w, now)
	}
	return w
}

func (s *subscription) addTo(w *workload, now time.Time) {
	s.mu.Lock()
	defer s.mu.Unlock()
	t := s.term
	if t == nil {
		w.standby = append(w.standby, s.durable)
		return
	}
	w.active++
	if t.recovering() || t.leaving || now.Sub(t.began) < steadyAfter {
		return
	}
	w.Steady++
	if t.scheduler.movable(now) {
		w.Movable = append(w.Movable, s.durable)
	}
}

// movable reports whether a successor would forget no failed attempt, learned rate or long wait (rule 34e).
func (s *scheduler) movable(now time.Time) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	failing := s.disabled || s.breaker.open() || len(s.waiting)+len(s.retries)+len(s.halves)+s.retrying > 0
	throttled := s.pacer.remembersRate(now)
	return !failing && !throttled && s.pacer.ready().Before(now.Add(pollEvery))
}

// balance makes and answers offers until ctx ends.
func (s *Service) balance(ctx context.Context) {
	sub, err := s.conn.NATS().Subscribe(subjectOffers, s.answerOffer)
	if err != nil {
		s.log.Warn("this node cannot share the destinations with other nodes", "err", err)
		return
	}
	for retry.Sleep(ctx, offerEvery) == nil {
		s.makeOffer(ctx)
	}
	_ = sub.Unsubscribe() // it fails only on a closed connection
}

func (s *Service) answerOffer(m *nats.Msg) {
	var o offer
	if json.Unmarshal(m.Data, &o) != nil {
		return
	}
	if consumer := s.host.workload(time.Now()).choose(o); consumer != "" {
		_ = m.Respond([]byte(consumer)) // if lost, the offer is repeated
	}
}

func (s *Service) makeOffer(ctx context.Context) {
	o := s.host.workload(time.Now()).offer
	if o.Steady < 2 || len(o.Movable) == 0 || len(s.peers()) < 2 {
		return
	}
	// NATS may keep passing one destination between the same two nodes.
	rand.Shuffle(len(o.Movable), func(i, j int) { o.Movable[i], o.Movable[j] = o.Movable[j], o.Movable[i] })
	ctx, cancel := context.WithTimeout(ctx, offerTimeout)
	defer cancel()
	body, _ := json.Marshal(o) // it has no value that can fail
	response, err := s.conn.NATS().RequestWithContext(ctx, subjectOffers, body)
	if err != nil {
		return // no node has room
	}
	if chosen, ok := s.host.subscriptions.Load(string(response.Data)); ok {
		chosen.(*subscription).leave()
	}
}

// leave stops starting requests, so that a move repeats none.
func (s *subscription) leave() {
	s.mu.Lock()
	defer s.mu.Unlock()
	if t := s.term; t.active() {
		t.leaving = true
		t.scheduler.extend(time.Time{})
		notify(s.pollNow)
	}
}

// drained reports whether a leaving term has completed its requests. If one has failed, the term continues.
func (s *subscription) drained(now time.Time) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	t := s.term
	if t == nil || !t.leaving {
		return false
	}
	rested := t.scheduler.rested(now)
	t.leaving = t.scheduler.movable(now)
	return rested && t.leaving
}
