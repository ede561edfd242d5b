package destination

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"sync"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/usher-audiences/usher/internal/destination/preset"
)

// Any node may run any campaign of a channel, so nodes announce their requests to each other. A node that has further
// messages due claims a share with each request, and the claimants divide the rate equally. Any other request delays
// each node by the time that it takes at the whole rate. So a campaign with an occasional message costs a busy one
// only that message. Announcements are not stored: a node that hears none uses the whole rate.

const (
	subjectRequests = "usher.destinations.requests"
	// claimGrace is how long a claim outlasts the time at which its node may send again.
	claimGrace = 250 * time.Millisecond
)

// announcement describes a request that a node is sending on a channel, or in a redrive.
type announcement struct {
	Node     string        `json:"node"`
	Rate     string        `json:"rate"`            // see [channelRate.name]
	Interval time.Duration `json:"interval"`        // between requests at the whole rate
	Claim    time.Duration `json:"claim,omitempty"` // for how long the node needs a share
	// Redriven has a redrive's memberships, which the next request must leave alone for Interval: see [redriven].
	Redriven []uint64 `json:"redriven,omitempty"`
}

// channelRate spaces the requests of a node's destinations on one channel.
type channelRate struct {
	name    string // changes with the channel's rate, so that no wait outlasts an edit
	publish func(announcement)

	mu     sync.Mutex
	pacer  pacer
	claims map[string]time.Time // when those of the other nodes end
}

func (s *Service) rateOf(d *preset.Config) *channelRate {
	name := fmt.Sprint(d.Channel, " ", d.To, " ", d.Rate)
	rate, _ := s.rates.LoadOrStore(name, &channelRate{name: name, publish: s.announce, claims: make(map[string]time.Time)})
	return rate.(*channelRate)
}

func (s *Service) announce(a announcement) {
	a.Node = s.id
	body, _ := json.Marshal(a)                       // it has no value that can fail
	_ = s.conn.NATS().Publish(subjectRequests, body) // the next request renews a lost claim
}

// shareRates applies the nodes' announcements until ctx ends.
func (s *Service) shareRates(ctx context.Context) {
	sub, err := s.conn.NATS().Subscribe(subjectRequests, func(m *nats.Msg) {
		var a announcement
		if json.Unmarshal(m.Data, &a) != nil {
			return
		}
		if len(a.Redriven) > 0 {
			s.redriven.hear(time.Now(), a)
		} else if rate, ok := s.rates.Load(a.Rate); ok && a.Node != s.id {
			rate.(*channelRate).hear(time.Now(), a)
		}
	})
	if err != nil {
		s.log.Warn("this node cannot share the channels' rates with other nodes", "err", err)
		return
	}
	<-ctx.Done()
	_ = sub.Unsubscribe() // it fails only on a closed connection
}

// start is [pacer.start] for a channel's limit. The caller holds c.mu, but not when it calls refund.
func (c *channelRate) start(now time.Time, limit float64) (refund func()) {
	maps.DeleteFunc(c.claims, func(_ string, end time.Time) bool { return end.Before(now) })
	c.pacer.limit = limit / float64(1+len(c.claims))
	undo := c.pacer.start(now)
	return func() {
		c.mu.Lock()
		defer c.mu.Unlock()
		undo()
	}
}

// hear accounts for another node's request.
func (c *channelRate) hear(now time.Time, a announcement) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.claims[a.Node].Before(now) { // it is outside any share
		if c.pacer.next.Before(now) {
			c.pacer.next = now
		}
		c.pacer.next = c.pacer.next.Add(a.Interval)
	}
	if end := now.Add(a.Claim); a.Claim > 0 && end.After(c.claims[a.Node]) {
		c.claims[a.Node] = end
	}
}

// announce tells the other nodes of a request that has passed its checks. Skipped messages take no part of the rate.
func (s *scheduler) announce(items int, now time.Time) {
	c := s.channel
	if c == nil || s.limits.Rate == 0 {
		return
	}
	s.mu.Lock()
	moreDue := len(s.untried)+len(s.retries)+len(s.halves) > 0
	s.mu.Unlock()
	a := announcement{Rate: c.name, Interval: time.Duration(float64(time.Second) / s.limits.RequestRate(items))}
	if moreDue {
		c.mu.Lock()
		a.Claim = max(c.pacer.next.Sub(now), 0) + claimGrace
		c.mu.Unlock()
	}
	c.publish(a)
}
