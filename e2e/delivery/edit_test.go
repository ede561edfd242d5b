package delivery

import (
	"context"
	"fmt"
	"net/http"
	"slices"
	"testing"

	"github.com/nats-io/nats.go/jetstream"

	"github.com/usher-audiences/usher"
	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/internal/control"
	"github.com/usher-audiences/usher/internal/destination"
	"github.com/usher-audiences/usher/internal/testutil"
)

const trial = "audience: trial\nwhen: {event: Trial Started}\n"

// startTrials makes users enter trial, which then has a total of members.
func (s *site) startTrials(total int, users ...string) {
	s.Helper()
	s.track("Trial Started", users...)
	s.until(fmt.Sprint(total, " are on trial"), func() bool {
		members, err := s.client.Members(s.Context(), "trial")
		return err == nil && len(members) == total
	})
}

// drops returns what applying a document would drop, as "PENDING DEAD_LETTERS" for each destination.
func (s *site) drops(format string, args ...any) string {
	s.Helper()
	documents, err := kinds().Parse(map[string][]byte{"test.yaml": fmt.Appendf(nil, format, args...)})
	testutil.Must(s, err)
	plan, err := s.control.Apply(s.Context(), control.Actor{}, &control.Request{Documents: documents, DryRun: true})
	testutil.Must(s, err)
	counts := ""
	for _, d := range destination.Drops(s.Context(), s.node.Conn(), plan) {
		if d.Partial {
			s.Fatal(d.Problem)
		}
		counts += fmt.Sprint(d.Pending, d.DeadLetters)
	}
	return counts
}

// consumer returns the consumer of the only destination.
func (s *site) consumer() *jetstream.ConsumerInfo {
	s.Helper()
	all, err := s.node.Conn().Durables(s.Context(), subject.StreamTransitions)
	testutil.Must(s, err)
	if len(all) != 1 {
		s.Fatalf("got %d consumers, want 1", len(all))
	}
	return all[0]
}

func keysOf(calls []call) (keys []string) {
	for _, c := range calls {
		keys = append(keys, c.Key)
	}
	slices.Sort(keys)
	return keys
}

func TestWidenedDestinationKeepsItsBacklog(t *testing.T) {
	t.Parallel()
	s := start(t)
	r := receive(t, func(c *call) int {
		if c.Key == "refused" {
			return http.StatusBadRequest
		}
		return http.StatusOK
	})
	const crm = "{destination: crm, url: '%s', %s}"
	s.apply(trial+"---\n"+crm, r.URL, "audience: cart")
	s.add("sent", "refused")
	s.await("crm", func(s *destination.Status) bool { return s.Delivered == 1 && s.DeadLetters == 1 })
	testutil.Must(t, s.service.Pause(t.Context(), "crm"))
	s.until("no node reads for it", func() bool { return s.consumer().NumWaiting == 0 })
	s.startTrials(1, "earlier")
	s.add("waiting")
	s.members(3)

	if got := s.drops(crm, r.URL, ""); got != "" {
		t.Errorf("widening drops %q, want nothing", got)
	}
	s.apply(crm, r.URL, "")
	s.startTrials(2, "later")
	testutil.Must(t, s.service.Resume(t.Context(), "crm"))
	status := s.await("crm", func(s *destination.Status) bool { return s.Delivered >= 3 && s.Pending == 0 })
	if got, want := keysOf(r.calls()), []string{"later", "sent", "waiting"}; !slices.Equal(got, want) || status.DeadLetters != 1 {
		t.Errorf("got %v and %d dead letters, want %v and 1", got, status.DeadLetters, want)
	}
	if got, err := s.service.Deliveries(t.Context(), []usher.UserKey{"earlier"}); err != nil || len(got) > 0 {
		t.Errorf("the deliveries of a user from before the edit: got %v, %v, want none", got, err)
	}
}

// A running consumer passes over other audiences' transitions until a node has changed its subjects.
func TestWidenedMirrorGetsAnAudienceOfTheSameChange(t *testing.T) {
	t.Parallel()
	s := start(t)
	r := receive(t, always(http.StatusOK))
	s.apply("{destination: crm, url: '%s', audience: cart}", r.URL)
	s.track("Trial Started", names("t", 20)...)
	stop := s.background(func(ctx context.Context) error { // keeps the consumer moving
		for n := 0; ctx.Err() == nil; n++ {
			_ = s.client.Publish(ctx, usher.Event{Event: "Product Added", UserID: fmt.Sprint("c", n)}) // it ends with ctx
		}
		return nil
	})
	s.until("the mirror runs", func() bool { return r.count() > 0 })
	s.apply(trial+"---\n{destination: crm, url: '%s'}", r.URL)
	if got := s.consumer().Config.FilterSubjects; !slices.Contains(got, subject.TransitionsAll) {
		t.Errorf("when the change returns, the consumer reads %v, want all audiences", got)
	}
	stop()
	s.until("all members of trial have arrived", func() bool {
		return len(slices.DeleteFunc(r.calls(), func(c call) bool { return c.Audience != "trial" })) == 20
	})
}

func TestNarrowedGroupKeepsWhatMatches(t *testing.T) {
	t.Parallel()
	s := start(t)
	const mailer = "{destination: mailer, to: workers, %s}"
	s.apply(trial)
	s.startTrials(1, "first") // so the change of definitions causes no later entry
	s.apply(mailer, "")
	g := &group{site: s, name: "mailer", subscriber: s.client}
	s.startTrials(2, "discarded")
	g.expect(g.take("discarded entered"), "+TERM", "")
	s.await("mailer", func(s *destination.Status) bool { return s.DeadLetters == 1 })
	_, err := s.service.DiscardAs(t.Context(), control.Actor{Name: "test"}, "mailer")
	testutil.Must(t, err)
	s.startTrials(3, "refused")
	g.expect(g.take("refused entered"), "+TERM", "")
	s.startTrials(6, names("t", 3)...)
	s.add(names("c", 5)...)
	s.pay("c0")
	s.await("mailer", func(s *destination.Status) bool { return s.Pending == 9 && s.DeadLetters == 1 })

	for edit, want := range map[string]string{
		"audience: cart": "3 1", "audience: trial": "6 0", "mode: trigger": "1 0", "users: known": "", "ack_wait: 1m": "",
	} {
		if got := s.drops(mailer, edit); got != want {
			t.Errorf("%s: got the drops %q, want %q", edit, got, want)
		}
	}
	s.apply(mailer, "audience: cart")
	s.await("mailer", func(s *destination.Status) bool { return s.Pending == 6 })
	if got := s.drops(mailer, "audience: trial"); got != "6 1" {
		t.Errorf("another audience: got the drops %q, want all 6 and the dead letter", got)
	}
	g.work(2, func(_ context.Context, got usher.Transition) error {
		if got.Audience != "cart" {
			t.Errorf("a worker got %s of %s", got.Key, got.Audience)
		}
		return nil
	})
	s.await("mailer", func(s *destination.Status) bool { return s.Delivered == 6 && s.Pending == 0 })
}
