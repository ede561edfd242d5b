package delivery

import (
	"cmp"
	"context"
	"errors"
	"net/http"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/usher-audiences/usher"
	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/cluster/node"
	"github.com/usher-audiences/usher/internal/broker/leader"
	"github.com/usher-audiences/usher/internal/destination"
	"github.com/usher-audiences/usher/internal/destination/preset"
	"github.com/usher-audiences/usher/internal/testutil"
)

// startRoles starts an installation with separate accounts. Its client is an
// operator's, and the second result a subscriber's.
func startRoles(t *testing.T) (*site, *usher.Client) {
	t.Helper()
	s := startNode(t, t.TempDir(), func(c *node.Config) {
		c.Server.Listen, c.Server.User, c.Server.Password, c.Server.SubscriberPassword = "127.0.0.1:0", "operator", "operator", "subscriber"
	})
	s.applyCart()
	subscriber, err := usher.Connect(s.node.URL(), usher.WithUser("subscriber", "subscriber"))
	testutil.Must(s, err)
	t.Cleanup(subscriber.Close)
	return s, subscriber
}

// webhook returns the prepared engine of the webhook "crm".
func (s *site) webhook(client *usher.Client, d preset.Config) *destination.Engine {
	s.Helper()
	d.Name = "crm"
	d.Audience = cmp.Or(d.Audience, "cart")
	sender, err := open(d)
	testutil.Must(s, err)
	e, err := destination.New(client.Conn(), destination.Config{Destination: d, Sender: sender})
	testutil.Must(s, err)
	_, err = e.Prepare(s.Context())
	testutil.Must(s, err)
	return e
}

func TestWebhookAfterErasure(t *testing.T) {
	t.Parallel()
	s, r := start(t), receive(t, always(http.StatusServiceUnavailable))
	s.background(s.webhook(s.client, preset.Config{URL: r.URL, Body: "segment"}).Run)
	s.add("u1@example.com")
	s.until("it is attempted", func() bool { return r.count() > 0 })
	testutil.Must(s, node.Forget(t.Context(), s.client.Conn(), "u1@example.com"))
	r.set(always(http.StatusOK))
	s.await("crm", func(s *destination.Status) bool { return s.Skipped[destination.SkipErased] == 1 })
	if calls := r.calls(); len(calls) > 0 {
		t.Errorf("the receiver got %+v", calls)
	}
}

func TestSubscriberSendsTriggers(t *testing.T) {
	t.Parallel()
	s, subscriber := startRoles(t)
	r := receive(t, always(http.StatusOK))
	s.background(s.webhook(subscriber, preset.Config{URL: r.URL, Mode: preset.Trigger}).Run)
	s.add("ann")
	s.until("it is sent", func() bool { return r.count() == 1 })
	if err := subscriber.Conn().LastError(); err != nil {
		t.Errorf("the subscriber could not wait for the log: %v", err)
	}
}

func TestWebhookRetryAfter(t *testing.T) {
	t.Parallel()
	s, r := start(t), receive(t, always(http.StatusTooManyRequests))
	s.background(s.webhook(s.client, preset.Config{URL: r.URL, Attempts: 1}).Run)
	s.add("u1")
	s.await("crm", is(destination.StateThrottled))
	s.add("u2")
	status := s.await("crm", func(s *destination.Status) bool { return s.Pending == 2 && s.LagSeconds > 2 })
	if r.count() != 1 || status.DeadLetters != 0 || status.Throttled != 1 {
		t.Errorf("%d requests, status %+v", r.count(), status)
	}
}

// TestSignIn also covers sign-ins that follow the entry at once.
func TestSignIn(t *testing.T) {
	t.Parallel()
	const people = 200
	s, mirror, trigger := start(t), receive(t, always(http.StatusOK)), receive(t, always(http.StatusOK))
	s.background(s.webhook(s.client, preset.Config{URL: mirror.URL, Body: "segment"}).Run)
	s.apply("{destination: push, audience: cart, mode: trigger, url: '%s'}", trigger.URL)
	ids := names("a", people)
	add := func(id string) {
		testutil.Must(s, s.client.Publish(t.Context(), usher.Event{Event: "Product Added", AnonymousID: id}))
	}
	for _, id := range ids[:people/2] {
		add(id)
	}
	s.until("half have entered", func() bool { return len(mirror.calls()) == people/2 && len(trigger.calls()) == people/2 })
	for i, id := range ids {
		if i >= people/2 {
			add(id)
		}
		testutil.Must(s, s.client.Publish(t.Context(), usher.Event{Type: "identify", AnonymousID: id, UserID: "user-" + id}))
	}
	s.await("crm", func(s *destination.Status) bool { return s.Pending == 0 && s.Delivered+s.SkippedTotal() == 3*people })
	s.await("push", func(s *destination.Status) bool { return s.Pending == 0 && s.Delivered+s.SkippedTotal() == 2*people })
	member, triggers := map[string]any{}, map[string]int{}
	for _, c := range mirror.calls() {
		member[c.AnonymousID] = c.Properties["cart"]
	}
	for _, c := range trigger.calls() {
		triggers[c.AnonymousID]++
	}
	for _, id := range ids {
		if member[id] != true || triggers[id] != 1 {
			t.Errorf("%s: the mirror ends as %v, with %d triggers", id, member[id], triggers[id])
		}
	}
}

func TestRedriveSkipsSuperseded(t *testing.T) {
	t.Parallel()
	s, subscriber := startRoles(t)
	r := receive(t, func(c *call) int {
		if c.Type == "entered" {
			return http.StatusInternalServerError
		}
		return http.StatusOK
	})
	e := s.webhook(subscriber, preset.Config{URL: r.URL, Attempts: 1})
	s.background(e.Run)
	s.add("buyer", "stays", "fails", "erased")
	s.pay("buyer")
	s.await("crm", func(s *destination.Status) bool { return s.DeadLetters == 4 && s.Pending == 0 })
	testutil.Must(s, node.Forget(t.Context(), s.client.Conn(), "erased"))
	r.set(func(c *call) int {
		return map[bool]int{true: http.StatusBadRequest, false: http.StatusOK}[c.Key == "fails"]
	})
	result, err := e.Redrive(t.Context())
	testutil.Must(s, err)
	if result.Sent != 1 || result.Failed != 1 || result.Untried != 0 || result.Skipped[destination.SkipSuperseded] != 2 {
		t.Errorf("the redrive returned %+v", result)
	}
	s.await("crm", func(s *destination.Status) bool { return s.DeadLetters == 1 })
	r.set(always(http.StatusOK))
	if result, err = e.Redrive(t.Context()); err != nil || result.Sent != 1 {
		t.Errorf("the second redrive returned %+v, %v", result, err)
	}
	if got := r.got(); !slices.Equal(got, []string{"buyer exited", "stays entered", "fails entered"}) {
		t.Errorf("the receiver got %v", got)
	}
}

// TestWebhookContinuesConsumer starts from the state of earlier releases: the SDK's
// consumer, with a dead letter, an unacknowledged transition and a backlog.
func TestWebhookContinuesConsumer(t *testing.T) {
	t.Parallel()
	s, subscriber := startRoles(t)
	s.add("done")
	var seen sync.Map
	stop := s.background(func(ctx context.Context) error {
		return subscriber.Consume(ctx, "crm", "cart", func(_ context.Context, tr usher.Transition) error {
			seen.Store(tr.Key, true)
			return map[usher.UserKey]error{"parked": usher.ErrPark, "held": errors.New("down")}[tr.Key]
		}, usher.FromMembers())
	})
	s.until("the consumer exists", func() bool { _, ok := seen.Load(usher.UserKey("done")); return ok })
	s.add("parked", "held") // an initial entry would be skipped once it is superseded
	s.until("all are consumed", func() bool {
		return !slices.ContainsFunc([]usher.UserKey{"done", "parked", "held"}, func(key usher.UserKey) bool { _, ok := seen.Load(key); return !ok })
	})
	stop()
	s.pay("held")
	r := receive(t, always(http.StatusOK))
	e := s.webhook(subscriber, preset.Config{URL: r.URL})
	s.background(e.Run)
	s.await("crm", func(s *destination.Status) bool { return s.Delivered == 2 && s.DeadLetters == 1 })
	_, err := e.Redrive(t.Context())
	if got := r.got(); err != nil || !slices.Equal(got, []string{"held entered", "held exited", "parked entered"}) {
		t.Errorf("the receiver got %v, %v", got, err)
	}
	status, err := node.Status(t.Context(), subscriber.Conn())
	testutil.Must(s, err)
	if d := status.Destinations; len(d) != 1 || d[0].Name != "" || d[0].Delivered != 2 {
		t.Errorf("a subscriber sees %+v", d)
	}
}

func TestGaps(t *testing.T) {
	t.Parallel()
	s, r := start(t), receive(t, always(http.StatusOK))
	e := s.webhook(s.client, preset.Config{URL: r.URL})
	transitions := make(chan usher.Transition, 100)
	consume := func(ctx context.Context) error {
		return s.client.Consume(ctx, "sdk", "cart", func(_ context.Context, tr usher.Transition) error {
			transitions <- tr
			return nil
		}, usher.FromMembers())
	}
	s.add("busy")
	stop := s.background(consume)
	if tr := <-transitions; tr.AfterGap {
		t.Errorf("a gap before %+v", tr)
	}
	stop()
	for range 63 {
		s.pay("busy")
		s.add("busy")
	}
	s.pay("busy")
	s.until("the record is trimmed", func() bool {
		history, err := leader.History(t.Context(), s.client.Conn(), subject.StreamTransitions, subject.Transition("cart", "busy"))
		return err == nil && len(history) == 64 && strings.Contains(string(history[63].Data), `"n":128`)
	})
	s.background(consume)
	for n := uint64(65); n <= 128; n++ {
		if tr := <-transitions; tr.N != n || tr.AfterGap != (n == 65) {
			t.Errorf("got n %d with AfterGap %v, want n %d", tr.N, tr.AfterGap, n)
		}
	}
	s.background(e.Run)
	if status := s.await("crm", func(s *destination.Status) bool { return s.Delivered == 64 }); status.Gaps != 1 {
		t.Errorf("status %+v", status)
	}
}
