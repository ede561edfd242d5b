package delivery

import (
	"fmt"
	"net/http"
	"slices"
	"testing"

	"github.com/usher-audiences/usher"
	"github.com/usher-audiences/usher/cluster/node"
	"github.com/usher-audiences/usher/internal/control"
	"github.com/usher-audiences/usher/internal/destination"
	"github.com/usher-audiences/usher/internal/report/funnel"
	"github.com/usher-audiences/usher/internal/testutil"
	"github.com/usher-audiences/usher/internal/testutil/testnode"
)

const welcome = `- {audience: welcome, when: {event: Signed Up, since: Closed}}
- {destination: welcome, audience: welcome, channel: email}
`

// awaitDelivery waits until a key's page shows its latest message as wanted: its skip reason or outcome, and "open".
func (s *site) awaitDelivery(key, want string) {
	s.Helper()
	testutil.Eventually(s, func() error {
		all, err := s.service.Deliveries(s.Context(), []usher.UserKey{usher.UserKey(key)})
		if err != nil || len(all) == 0 {
			return fmt.Errorf("the deliveries of %s: got none, %w", key, err)
		}
		got := string(all[0].Outcome)
		if all[0].Outcome == destination.OutcomeSkipped {
			got = all[0].Reason
		}
		if !all[0].OpenUntil.IsZero() {
			got += " open"
		}
		if got != want {
			return fmt.Errorf("the delivery of %s: got %s, want %s", key, got, want)
		}
		return nil
	})
}

func (s *site) funnel(audience usher.AudienceKey) funnel.Stages {
	s.Helper()
	report, err := funnel.Read(s.Context(), s.control.Conn(), s.service, audience)
	testutil.Must(s, err)
	return report.Overall
}

func mailTo(audience string, users []string) (lines []string) {
	for _, user := range users {
		lines = append(lines, audience+" "+user+"@")
	}
	return lines
}

func TestLateAddressGetsItsMessageOnce(t *testing.T) {
	t.Parallel()
	for name, interrupt := range map[string]func(*testing.T, *testnode.Node, *site) *site{
		"undisturbed": func(_ *testing.T, _ *testnode.Node, s *site) *site { return s },
		"restart on a purged log": func(t *testing.T, n *testnode.Node, _ *site) *site {
			t.Helper()
			n.Age()
			return connect(t, n)
		},
		"pause": func(t *testing.T, _ *testnode.Node, s *site) *site {
			t.Helper()
			s.pause("welcome")
			s.subscribe("u0")
			testutil.Must(s, s.service.Resume(t.Context(), "welcome"))
			return s
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			n, r, users := testnode.Start(t, node.Config{OpenDestination: open}), receive(t, always(http.StatusOK)), names("u", 20)
			s, others := connect(t, n), []string{"leaves", "opts-out", "erased", "silent"}
			s.applyActive(channelRules+welcome, r.URL, oneADay)
			testutil.Must(s, s.client.UpdateTraits(t.Context(), "opts-out", map[string]any{"newsletter": true}))
			s.send("u1", `{"type":"identify","userId":"u1","traits":{"email":"u1@","newsletter":false}}`) // never asked
			s.track("Signed Up", slices.Concat(users, others)...)
			s.await("welcome", func(s *destination.Status) bool { return s.SkippedTotal() == 24 && s.Pending == 0 })
			s.awaitDelivery("u1", "no_consent open")
			s.track("Closed", "leaves")
			testutil.Must(s, s.client.UpdateTraits(t.Context(), "opts-out", map[string]any{"email": "opts-out@", "newsletter": false}))
			s.erase("erased")

			s = interrupt(t, n, s)
			s.subscribe(append(users, "leaves", "erased")...)
			s.awaitDelivery("leaves", "left")
			s.awaitDelivery("opts-out", "no_consent")
			s.subscribe("opts-out")
			for _, user := range users {
				s.awaitDelivery(user, "delivered")
			}
			if got := s.funnel("welcome"); got.Delivered != 20 || got.NoAddress != 1 || got.Open != 1 || len(got.Skipped) != 2 {
				t.Errorf("the funnel: got %+v, want 20 delivered, one open without an address, and two skipped", got)
			}

			n.Restart()
			s = connect(t, n)
			s.subscribe("silent")
			s.awaitDelivery("silent", "delivered")
			s.wantMail(r, mailTo("welcome", append(users, "silent"))...)
		})
	}
}

func TestRequireDecidesOnceTheProfileHasArrived(t *testing.T) {
	t.Parallel()
	s, r := start(t), receive(t, always(http.StatusOK))
	s.applyActive(channelRules+`- {audience: adult, when: {trait: adult, eq: true}}
- {audience: welcome, when: {event: Signed Up, within: 1d}}
- {destination: welcome, audience: welcome, channel: email, require: adult}`, r.URL, "")
	s.subscribe("complete")
	s.track("Signed Up", "ann", "bob", "complete")
	s.awaitDelivery("complete", "not_required_member")
	s.awaitDelivery("ann", "not_required_member open")
	s.awaitDelivery("bob", "not_required_member open")

	s.send("ann", `{"type":"identify","userId":"ann","traits":{"email":"ann@","newsletter":true,"adult":true}}`)
	s.subscribe("bob")
	s.awaitDelivery("ann", "delivered")
	s.awaitDelivery("bob", "not_required_member")
	s.wantMail(r, "welcome ann@")
}

func TestSuccessorSendsTheOpenEntriesOfAKilledNode(t *testing.T) {
	t.Parallel()
	s, r, users := &site{TB: t}, receive(t, always(http.StatusOK)), names("u", 20)
	url, _ := startServers(s)
	nodes := startNodes(t, s, url)
	nodes[1].Kill(t)
	s.applyActive(channelRules+welcome, r.URL, oneADay)
	s.track("Signed Up", users...)
	s.await("welcome", func(s *destination.Status) bool { return s.SkippedTotal() == 20 && s.Pending == 0 })
	startProcess(t, url)
	nodes[0].Kill(t)
	s.subscribe(users...)
	s.await("welcome", func(s *destination.Status) bool { return s.Delivered == 20 })
	s.wantMail(r, mailTo("welcome", users)...)
}

// TestSignInTakesOverAGuestsOpenEntry lets a guest's own address race with their sign-in, at several of the checks.
func TestSignInTakesOverAGuestsOpenEntry(t *testing.T) {
	t.Parallel()
	s, r, users := start(t), receive(t, always(http.StatusOK)), names("u", 20)
	s.applyActive(channelRules+welcome, r.URL, "")
	for _, user := range users {
		s.send(user+"-device", `{"event":"Signed Up","anonymousId":"%s-device","origin":"public"}`, user)
	}
	s.awaitDelivery("u19-device", "no_address open")
	entry, err := s.client.Members(t.Context(), "welcome")
	testutil.Must(s, err)
	for _, user := range users[:10] {
		s.send(user+"-device", `{"type":"identify","anonymousId":"%s-device","traits":{"email":"%[1]s@","newsletter":true}}`, user)
	}
	s.until("a guest has their message", func() bool { return r.count() > 0 })
	for _, user := range users {
		s.signIn(user+"-device", user)
	}
	s.subscribe(users...)
	s.awaitDelivery("u19-device", "no_address")
	s.await("welcome", func(s *destination.Status) bool { return s.Delivered >= 20 && s.Pending == 0 })
	if got := s.funnel("welcome"); got.Delivered != 20 || got.Open != 0 {
		t.Errorf("the funnel: got %+v, want 20 delivered and none open", got)
	}
	s.wantMail(r, mailTo("welcome", users)...)
	for _, c := range r.calls() {
		if !slices.ContainsFunc(entry, func(guest usher.Transition) bool { return guest.ID() == c.ID }) {
			t.Errorf("the ID of the message to %s: got %s, want that of the guest's entry", c.To, c.ID)
		}
	}
}

func TestOrderIsSentOnceItsBuyerHasAnAddress(t *testing.T) {
	t.Parallel()
	s, r := start(t), receive(t, always(http.StatusOK))
	s.applyActive(channelRules+`- {entity: order, id: id, events: [Ordered], owned: true, created_by: Ordered}
- {audience: thanks, scope: order, when: {event: Ordered, within: 1d}}
- {destination: thanks, audience: thanks, channel: email}`, r.URL, "")
	s.send("ann", `{"event":"Ordered","userId":"ann","properties":{"id":1}}`)
	s.send("phone", `{"event":"Ordered","anonymousId":"phone","properties":{"id":2}}`)
	s.awaitDelivery("order:1", "no_address open")
	s.awaitDelivery("order:2", "no_address open")
	s.subscribe("ann", "bob")
	s.signIn("phone", "bob")
	s.awaitDelivery("order:1", "delivered")
	s.awaitDelivery("order:2", "delivered")
	s.wantMail(r, "thanks ann@", "thanks bob@")
}

func TestRefusedRetryBecomesADeadLetter(t *testing.T) {
	t.Parallel()
	s, r := start(t), receive(t, always(http.StatusBadRequest))
	s.applyActive(channelRules+welcome, r.URL, oneADay)
	s.track("Signed Up", "ann")
	s.awaitDelivery("ann", "no_address open")
	s.subscribe("ann")
	s.awaitDelivery("ann", "failed")
	s.await("welcome", func(s *destination.Status) bool { return s.DeadLetters == 1 })
	r.set(always(http.StatusOK))
	if got, err := s.service.Redrive(t.Context(), "welcome"); err != nil || got.Sent != 1 {
		t.Errorf("the redrive: got %+v, %v; want one sent", got, err)
	}
	s.wantMail(r, "welcome ann@")
}

func TestSkipAndMaxAgeCloseEntriesAndReleaseThePin(t *testing.T) {
	t.Parallel()
	s, r := start(t), receive(t, always(http.StatusOK))
	s.applyActive(channelRules+welcome, r.URL, "")
	s.track("Signed Up", "ann")
	s.awaitDelivery("ann", "no_address open")
	testutil.Must(s, s.service.SkipAs(t.Context(), control.Actor{Name: "test"}, "welcome"))
	s.awaitDelivery("ann", "no_address")

	s.apply("{destination: welcome, audience: welcome, channel: email, max_age: 1s}")
	s.awaitRestart("welcome")
	s.track("Signed Up", "bob")
	s.until("bob's entry has an outcome", func() bool {
		all, _ := s.service.Deliveries(t.Context(), []usher.UserKey{"bob"})
		return len(all) > 0 && all[0].Outcome == destination.OutcomeSkipped
	})
	s.subscribe("ann")
	s.until("the campaign is idle", func() bool { return s.idle(1) })
	s.wantMail(r)
}
