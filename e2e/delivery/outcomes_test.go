package delivery

import (
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"github.com/usher-audiences/usher"
	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/cluster/node"
	"github.com/usher-audiences/usher/internal/control"
	"github.com/usher-audiences/usher/internal/destination"
	"github.com/usher-audiences/usher/internal/destination/preset"
	"github.com/usher-audiences/usher/internal/testutil"
)

// outcomes waits until a user's deliveries, newest first, are as expected.
func (s *site) outcomes(key usher.UserKey, want string) {
	s.Helper()
	s.until(fmt.Sprintf("the deliveries of %s are %q", key, want), func() bool {
		all, err := s.service.Deliveries(s.Context(), []usher.UserKey{key})
		testutil.Must(s, err)
		var lines []string
		for _, d := range all {
			line := fmt.Sprint(d.Destination, " ", d.Type, " ", d.Outcome)
			if d.Outcome == destination.OutcomeSkipped || strings.Contains(d.Reason, "400") {
				line += " with a reason"
			}
			if d.Exit != nil {
				line += ": " + d.Reason + " by " + d.Exit.Event
			}
			lines = append(lines, line)
		}
		return strings.Join(lines, "; ") == want
	})
}

func TestOutcomesOfAUser(t *testing.T) {
	t.Parallel()
	s := start(t)
	r := receive(t, func(c *call) int {
		if c.Key == "carl" {
			return http.StatusBadRequest
		}
		return http.StatusOK
	})
	s.add("early")
	s.members(1)
	s.apply("destination: reminder\naudience: cart\nmode: trigger\nurl: %s", r.URL)
	s.await("reminder", is(destination.StateRunning))
	s.add("bob", "carl")
	s.outcomes("bob", "reminder entered delivered")
	s.outcomes("carl", "reminder entered failed with a reason")
	s.outcomes("early", "")

	r.set(always(http.StatusServiceUnavailable))
	s.add("ann")
	s.outcomes("ann", "reminder entered pending")
	s.pay("ann")
	s.outcomes("ann", "reminder entered skipped with a reason: left by Order Completed")

	r.set(always(http.StatusOK))
	_, err := s.service.Redrive(t.Context(), "reminder")
	testutil.Must(s, err)
	s.outcomes("carl", "reminder entered delivered")

	_, err = node.Erase(t.Context(), s.node.Conn().NATS(), []usher.UserKey{"bob"}, func(node.ErasureProgress) {})
	testutil.Must(s, err)
	s.outcomes("bob", "")

	_, err = s.control.Apply(t.Context(), control.Actor{}, &control.Request{Delete: []control.Ref{{Kind: "destination", Name: "reminder"}}})
	testutil.Must(s, err)
	s.until("the outcomes are deleted", func() bool {
		latest, err := s.node.Conn().Records("outcomes").Latest(t.Context())
		return err == nil && latest == 0
	})
}

func TestOutcomesSpanPages(t *testing.T) {
	t.Parallel()
	s := start(t)
	r := receive(t, always(http.StatusOK))
	s.apply("destination: all\nto: segment\ncredentials: ${KEY}\nurl: %s", r.URL)
	s.await("all", is(destination.StateRunning))
	fill(s, "u", 2100, 0)
	for _, key := range []usher.UserKey{"u2099", "u0", "u999", "u1000", "u2000"} {
		s.outcomes(key, "all entered delivered")
	}
}

// BenchmarkOutcomeLog drains one backlog through a stored destination, which records
// its outcomes, and a webhook, which does not. Each is timed from its first request.
func BenchmarkOutcomeLog(b *testing.B) {
	s := startNode(b, b.TempDir())
	s.applyCart()
	r := receive(b, nil)
	drain := func(start func() (stop func())) time.Duration {
		var began time.Time
		left, done := *backlog, make(chan time.Duration, 1)
		r.set(func(c *call) int {
			if left == *backlog {
				began = time.Now()
			}
			if left -= len(c.Batch); left == 0 {
				done <- time.Since(began)
			}
			return http.StatusAccepted
		})
		defer start()()
		return <-done
	}
	e := s.webhook(s.client, preset.Config{To: "segment", URL: r.URL, Credentials: "${KEY}"})
	s.apply("destination: stored\naudience: cart\nto: segment\nurl: %s\ncredentials: ${KEY}", r.URL)
	s.await("stored", is(destination.StateRunning))
	var with, without time.Duration
	for round := 0; b.Loop(); round++ {
		testutil.Must(s, s.service.Pause(b.Context(), "stored"))
		s.until("the pause has taken effect", func() bool { return !s.pulled() })
		fill(s, fmt.Sprint("r", round, "u"), *backlog, 0)
		without += drain(func() func() { return s.background(e.Run) })
		with += drain(func() func() {
			testutil.Must(s, s.service.Resume(b.Context(), "stored"))
			return func() {}
		})
	}
	b.ReportMetric(with.Seconds()/without.Seconds(), "time-with/without")
}

// pulled reports whether any consumer of the transitions has a process that waits for them.
func (s *site) pulled() bool {
	all, err := s.node.Conn().Durables(s.Context(), subject.StreamTransitions)
	testutil.Must(s, err)
	return slices.ContainsFunc(all, func(c *jetstream.ConsumerInfo) bool { return c.NumWaiting > 0 })
}
