package delivery

import (
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/usher-audiences/usher"
	"github.com/usher-audiences/usher/bus"
	"github.com/usher-audiences/usher/cluster/node"
	"github.com/usher-audiences/usher/internal/destination"
	"github.com/usher-audiences/usher/internal/destination/outbound"
	"github.com/usher-audiences/usher/internal/destination/preset"
	"github.com/usher-audiences/usher/internal/testutil"
	"github.com/usher-audiences/usher/internal/testutil/testnode"
)

// TestTriggerStartsWithItsRule narrows a definition to the users with the trait vip, and has two users enter under
// the previous one.
func TestTriggerStartsWithItsRule(t *testing.T) {
	t.Parallel()
	const (
		before = `- {audience: eligible, when: {trait: newsletter, eq: true}}
- {audience: a, when: {all: [{event: a, within: 1d}, {audience: eligible}]}}
- {audience: b, when: {event: a, within: 1d}}
`
		narrowAudience = "- {audience: a, when: {all: [{event: a, within: 1d}, {trait: vip, eq: true}]}, linger: 1h}\n"
		narrowEligible = "- {audience: eligible, when: {trait: vip, eq: true}}\n"
		campaign       = "- {destination: offer, audience: a, channel: email}\n"
	)
	for name, c := range map[string]struct {
		running string
		applies []string
		want    []string
	}{
		"one apply":      {"", []string{narrowAudience + campaign}, []string{"a later@"}},
		"two applies":    {"", []string{narrowAudience, campaign}, []string{"a later@"}},
		"other audience": {"- {destination: offer, audience: b, channel: email}", []string{narrowAudience + campaign}, []string{"a later@"}},
		"a reference":    {"", []string{narrowEligible + campaign}, []string{"a vip@", "a later@"}},
		"require":        {"", []string{narrowEligible + "- {destination: offer, audience: b, channel: email, require: eligible}"}, []string{"b vip@", "b later@"}},
		"the exclusion":  {"", []string{"- {audience: blocked, when: {not: {trait: vip, eq: true}}}\n" + campaign}, []string{"a vip@", "a later@"}},
		"a new message":  {campaign, []string{narrowEligible + "- {destination: offer, audience: a, channel: email, map: {coupon: 50, audience: a}}"}, []string{"a vip@", "a later@"}},
		"without a channel": {
			"", []string{narrowEligible + "- {destination: offer, audience: a, mode: trigger, url: 'URL', map: {to: {formula: 'userId + \"@\"'}, audience: a}}"},
			[]string{"a vip@", "a later@"},
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s, r := start(t), receive(t, always(http.StatusOK))
			s.subscribe("plain", "vip", "later")
			for _, user := range []usher.UserKey{"vip", "later"} {
				testutil.Must(s, s.client.UpdateTraits(t.Context(), user, map[string]any{"vip": true}))
			}
			s.applyActive(channelRules+before+c.running, r.URL, "")
			release := s.holdBackfill()
			for _, documents := range c.applies {
				s.apply("%s", strings.ReplaceAll(documents, "URL", r.URL))
			}
			s.awaitRestart("offer")
			s.track("a", "plain", "vip")
			s.await("offer", func(s *destination.Status) bool { return s.LagSeconds > 1 || s.SkippedTotal()+s.Delivered == 2 })

			release()
			s.applyActive(`{audience: last, when: {trait: last, eq: true}}`)
			s.track("a", "later")
			s.await("offer", func(s *destination.Status) bool { return s.SkippedTotal()+s.Delivered == 3 })
			s.wantMail(r, c.want...)
		})
	}
}

// awaitRestart waits until a destination runs its newest document.
func (s *site) awaitRestart(name string) {
	s.Helper()
	s.pause(name)
	testutil.Must(s, s.service.Resume(s.Context(), name))
	s.await(name, is(destination.StateRunning))
}

func TestUnrelatedBackfillHoldsNoCampaign(t *testing.T) {
	t.Parallel()
	s, r := start(t), receive(t, always(http.StatusOK))
	s.subscribe("ann", "bob")
	s.applyActive(channelRules+campaigns("a")+"- {audience: b, when: {event: b, within: 1d}}", r.URL, "")
	s.holdBackfill()
	s.apply("{audience: a, when: {event: a, within: 1h}}")
	s.apply("- {destination: a, audience: a, channel: email, map: {text: new}}\n- {destination: b, audience: b, channel: email}")
	s.awaitRestart("a")
	s.enter("a", "ann", "delivered")
	s.enter("b", "bob", "delivered")
}

// TestThreeNodesKeepWithinAChannelsRate has only a lower bound on the time, which a slow machine cannot break.
func TestThreeNodesKeepWithinAChannelsRate(t *testing.T) {
	t.Parallel()
	url, _ := startServers(&site{TB: t})
	all := []string{"a", "b", "c"}
	var s *site
	for _, name := range all {
		s = connect(t, testnode.Start(t, node.Config{
			Name: name, NATS: &bus.Config{URL: url, User: "usher", Password: "usher"},
			OpenDestination: func(d preset.Config) (preset.Sender, error) {
				if d.Name != name {
					return nil, outbound.ErrSecret
				}
				return open(d)
			},
		}))
	}
	const rate = 12
	var times []time.Time
	r, users := receive(t, func(*call) int {
		times = append(times, time.Now())
		return http.StatusOK
	}), names("u", rate)
	s.applyActive(channelRules+campaigns(all...), r.URL, fmt.Sprint("rate: ", rate, "/s"))
	s.subscribe(users...)
	for _, name := range all {
		s.await(name, is(destination.StateRunning))
	}
	began := time.Now()
	for _, name := range all {
		s.track(name, users...)
	}
	s.until("all are sent", func() bool { return r.count() == 3*rate })
	if got := times[len(times)-1].Sub(began); got < 2*time.Second {
		t.Errorf("%d requests at %d a second: got %v, want about 3s", len(times), rate, got)
	}
}
