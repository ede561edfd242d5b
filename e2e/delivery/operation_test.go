package delivery

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"

	"github.com/nats-io/nats.go/jetstream"

	"github.com/usher-audiences/usher"
	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/internal/control"
	"github.com/usher-audiences/usher/internal/destination"
	"github.com/usher-audiences/usher/internal/destination/catalog"
	"github.com/usher-audiences/usher/internal/destination/outbound"
	"github.com/usher-audiences/usher/internal/destination/preset"
	"github.com/usher-audiences/usher/internal/testutil"
)

// idle reports whether every destination has a waiting request and no active process.
func (s *site) idle(destinations int) bool {
	consumers, err := s.node.Conn().Durables(s.Context(), subject.StreamTransitions)
	return err == nil && len(consumers) == destinations && !slices.ContainsFunc(consumers, func(c *jetstream.ConsumerInfo) bool {
		return c.NumWaiting == 0 || len(c.PriorityGroups) > 0 && c.PriorityGroups[0].PinnedClientID != ""
	})
}

func TestIdleDestinationWakes(t *testing.T) {
	t.Parallel()
	s, r := start(t), receive(t, always(http.StatusOK))
	s.apply("{destination: crm, audience: cart, url: '%s'}", r.URL)
	s.add("ann")
	s.await("crm", func(s *destination.Status) bool { return s.Delivered == 1 })
	s.until("it is idle", func() bool { return s.idle(1) })
	s.await("crm", is(destination.StateRunning))
	s.pay("ann")
	s.await("crm", func(s *destination.Status) bool { return s.Delivered == 2 && s.Pending == 0 })
	if got := r.got(); !slices.Equal(got, []string{"ann entered", "ann exited"}) {
		t.Errorf("the receiver got %v", got)
	}
}

// TestBacklogBeyondTheBudget has more bytes pending than a node keeps, under a NATS limit on
// the window.
func TestBacklogBeyondTheBudget(t *testing.T) {
	t.Parallel()
	const users, limit = 300, 200
	s, r := start(t), receive(t, always(http.StatusServiceUnavailable))
	js, err := jetstream.New(s.node.Conn().NATS())
	testutil.Must(s, err)
	stream, err := js.Stream(t.Context(), subject.StreamTransitions)
	testutil.Must(s, err)
	cfg := stream.CachedInfo().Config
	cfg.ConsumerLimits.MaxAckPending = limit
	_, err = js.UpdateStream(t.Context(), cfg)
	testutil.Must(s, err)
	s.apply("{destination: crm, audience: cart, url: '%s'}", r.URL)
	s.await("crm", is(destination.StateRunning))
	fill(s, "u", users-1, 100_000)
	fill(s, "larger-than-a-pull", 1, 1_100_000)
	s.until("its window is at the limit", func() bool {
		consumers, err := s.node.Conn().Durables(t.Context(), subject.StreamTransitions)
		return err == nil && consumers[0].NumAckPending == limit
	})
	testutil.Must(s, s.service.Pause(t.Context(), "crm")) // the next engine starts with a smaller window
	testutil.Must(s, s.service.Resume(t.Context(), "crm"))
	r.set(always(http.StatusOK))
	s.until("all are delivered", func() bool { return len(r.calls()) >= users })
	for _, c := range r.calls() {
		if len(c.Data["cart"].(string)) < 100_000 {
			t.Fatalf("%s has lost its data", c.Key)
		}
	}
	s.webhook(s.client, preset.Config{URL: r.URL}) // it asks for the largest window at once
}

// TestAnotherNodeSends starts with a node that may not reach one receiver and lacks the
// secret of another.
func TestAnotherNodeSends(t *testing.T) {
	t.Parallel()
	url, _ := startServers(&site{TB: t})
	client, err := usher.Connect(url, usher.WithUser("operator", "operator"))
	s := siteOf(t, joinNode(t, url, "restricted", func(d preset.Config) (preset.Sender, error) { return catalog.Open(d, outbound.Policy{}) }), client)
	testutil.Must(s, err)
	t.Cleanup(client.Close)
	s.applyCart()
	r := receive(t, always(http.StatusBadRequest))
	s.apply("{destination: private, url: '%s'}\n---\n{destination: secret, url: '%[1]s', headers: {X-Key: '${KEY}'}}", r.URL)
	s.add("ann")
	both := []string{"private", "secret"}
	for _, name := range both {
		s.await(name, func(s *destination.Status) bool {
			return s.State == destination.StateStopped && s.Problem != "" && s.Pending == 1
		})
	}
	joinNode(t, url, "permitted", open)
	for _, name := range both {
		s.await(name, func(s *destination.Status) bool { return s.DeadLetters == 1 })
	}
	s.until("the nodes know each other", func() bool { return len(s.node.Peers()) == 2 })
	r.set(always(http.StatusOK))
	for _, name := range both {
		if result, err := s.service.Redrive(t.Context(), name); err != nil || result.Sent != 1 {
			t.Errorf("redriving %s on the restricted node returned %+v, %v", name, result, err)
		}
		result, err := s.service.Test(t.Context(), control.Actor{Name: "test"}, name, new(destination.TestOptions))
		if testutil.Must(s, err); result.Response.Outcome != preset.Delivered {
			t.Errorf("testing %s on the restricted node returned %+v", name, result.Response)
		}
	}
}

func TestDeletedAudienceHasNoMetrics(t *testing.T) {
	t.Parallel()
	s := start(t)
	s.apply("{audience: kept, when: {event: Product Added}}")
	exported := func(audience string) bool {
		metrics := httptest.NewRecorder()
		s.node.Operators().ServeHTTP(metrics, httptest.NewRequestWithContext(t.Context(), http.MethodGet, "/metrics", nil))
		return strings.Contains(metrics.Body.String(), fmt.Sprintf("audience=%q", audience))
	}
	s.add("ann")
	s.until("both audiences have series", func() bool { return exported("cart") && exported("kept") })
	_, err := s.control.Apply(t.Context(), control.Actor{Name: "test"}, &control.Request{Delete: []control.Ref{{Kind: "audience", Name: "cart"}}})
	testutil.Must(s, err)
	s.until("only the other has series", func() bool { return !exported("cart") && exported("kept") })
}
