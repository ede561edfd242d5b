package delivery

import (
	"context"
	"net/http"
	"sync/atomic"
	"testing"

	"github.com/usher-audiences/usher/cluster/node"
	"github.com/usher-audiences/usher/internal/control"
	"github.com/usher-audiences/usher/internal/destination"
	"github.com/usher-audiences/usher/internal/testutil"
	"github.com/usher-audiences/usher/internal/testutil/testnode"
)

// awaitWaiting waits until a campaign is paused with its channel, and has at least n pending transitions.
func (s *site) awaitWaiting(campaign string, n uint64) {
	s.Helper()
	s.await(campaign, func(s *destination.Status) bool {
		return s.State == destination.StatePaused && s.ChannelPaused && s.Pending >= n
	})
}

func TestPausedChannelHoldsEveryCampaignAndResumesWithCurrentChecks(t *testing.T) {
	t.Parallel()
	n, r := testnode.Start(t, node.Config{OpenDestination: open}), receive(t, always(http.StatusOK))
	s := connect(t, n)
	s.applyActive(channelRules+campaigns("a", "own")+`- {channel: sms, url: '%[1]s', address: {trait: email}, consent: none}
- {audience: text, when: {event: text, within: 7d}}
- {destination: text, audience: text, channel: sms}
- {audience: brief, when: {event: brief, within: 7d}}
- {destination: brief, audience: brief, channel: email, max_age: 1s}`, r.URL, "")
	s.subscribe("ann", "withdraws", "erased")
	s.enter("own", "withdraws", "delivered")

	testutil.Must(s, s.service.Pause(t.Context(), "own"))
	testutil.Must(s, s.service.PauseChannelAs(t.Context(), control.Actor{}, "email"))
	s.track("a", "ann", "withdraws", "erased") // before the node has noticed the pause
	s.track("own", "ann")
	s.track("brief", "ann")
	s.awaitWaiting("a", 3)
	s.applyActive(channelRules+campaigns("later"), r.URL, "description: edited")
	s.send("withdraws", `{"type":"identify","userId":"withdraws","traits":{"newsletter":false}}`)
	s.erase("erased")

	n.Restart()
	s = connect(t, n)
	s.track("later", "ann")
	s.enter("text", "ann", "delivered")
	s.awaitWaiting("later", 1)
	s.await("brief", func(s *destination.Status) bool { return s.LagSeconds > 1 })
	s.wantMail(r, "own withdraws@", "text ann@")

	testutil.Must(s, s.service.ResumeChannelAs(t.Context(), control.Actor{}, "email"))
	s.ends("a", "ann", "delivered")
	s.ends("a", "withdraws", "no_consent")
	s.ends("later", "ann", "delivered")
	s.ends("brief", "ann", "expired")
	s.await("a", func(s *destination.Status) bool { return s.Pending == 0 })
	s.await("own", func(s *destination.Status) bool { return s.Paused && !s.ChannelPaused && s.Pending > 0 })
	s.wantMail(r, "own withdraws@", "text ann@", "a ann@", "later ann@")
}

func TestPausedChannelRefusesARedriveAndCanSkipWhatWaits(t *testing.T) {
	t.Parallel()
	var status atomic.Int64
	status.Store(http.StatusBadRequest)
	s, r := start(t), receive(t, func(*call) int { return int(status.Load()) })
	s.applyActive(channelRules+campaigns("a"), r.URL, "")
	s.subscribe("failed", "waits", "next")
	s.enter("a", "failed", "failed")
	status.Store(http.StatusOK)

	testutil.Must(s, s.service.PauseChannelAs(t.Context(), control.Actor{}, "email"))
	if _, err := s.service.Redrive(t.Context(), "a"); control.CodeOf(err) != control.CodeInvalid {
		t.Errorf("a redrive during the pause: got %v, want a refusal", err)
	}
	testutil.Must(s, s.service.SkipAs(t.Context(), control.Actor{}, "a")) // an editor's resume does not end the channel's pause
	s.track("a", "waits")
	s.awaitWaiting("a", 1)
	testutil.Must(s, s.service.SkipChannelAs(t.Context(), control.Actor{}, "email"))
	s.ends("a", "waits", "discarded")
	s.enter("a", "next", "delivered")
	s.wantMail(r, "a next@")
}

// The attempt that follows the skip comes before the node's next poll of the switches.
func TestSkipOfAChannelStopsItsBacklogAtOnce(t *testing.T) {
	t.Parallel()
	var begun atomic.Bool
	skipped, release := context.WithCancel(t.Context())
	defer release()
	s, r := start(t), receive(t, func(*call) int {
		begun.Store(true)
		<-skipped.Done()
		return http.StatusOK
	})
	s.applyActive(channelRules+campaigns("a"), r.URL, "concurrency: 1")
	s.subscribe("first", "second")
	s.track("a", "first")
	s.until("the first request has begun", begun.Load)
	s.track("a", "second")
	s.await("a", func(s *destination.Status) bool { return s.Pending == 2 })

	testutil.Must(s, s.service.SkipChannelAs(t.Context(), control.Actor{}, "email"))
	release()
	s.ends("a", "second", "discarded")
}
