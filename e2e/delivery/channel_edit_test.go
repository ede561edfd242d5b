package delivery

import (
	"context"
	"net/http"
	"sync/atomic"
	"testing"

	"github.com/usher-audiences/usher/internal/destination"
	"github.com/usher-audiences/usher/internal/testutil"
)

// editRules take the receiver's URL, and further fields of the channel and of the campaign.
const editRules = `
- {audience: listed, when: {trait: email, eq: second@}}
- {audience: unlisted, when: {trait: email, eq: first@}}
- {channel: email, url: '%s', address: {trait: email}, consent: none, concurrency: 1, %s}
- {audience: a, when: {event: a, within: 7d}}
- {destination: a, audience: a, channel: email, %s}
`

// gate is a receiver's response that waits until it is opened.
type gate struct {
	begun  atomic.Bool
	opened context.Context
	open   context.CancelFunc
}

func newGate(t *testing.T) *gate {
	g := new(gate)
	g.opened, g.open = context.WithCancel(t.Context())
	return g
}

func (g *gate) respond(*call) int {
	g.begun.Store(true)
	<-g.opened.Done()
	return http.StatusOK
}

// The attempt that follows the edit comes before the node's next poll of the documents.
func TestEditAppliesToTheNextAttempt(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct{ channelBefore, channel, campaign, want string }{
		"a new exclusion":     {channel: "exclude: listed", want: "excluded"},
		"a removed exclusion": {channelBefore: "exclude: listed", want: "delivered"},
		"a new requirement":   {campaign: "require: unlisted", want: "not_required_member"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			g := newGate(t)
			s, r := start(t), receive(t, g.respond)
			s.applyActive(editRules, r.URL, c.channelBefore, "")
			s.subscribe("first", "second")
			s.track("a", "first")
			s.until("the first request has begun", g.begun.Load)
			s.track("a", "second")
			s.await("a", func(s *destination.Status) bool { return s.Pending == 2 })

			s.apply(editRules, r.URL, c.channel, c.campaign)
			g.open()
			s.ends("a", "second", c.want)
		})
	}
}

func TestEditOfAChannelStopsARunningRedrive(t *testing.T) {
	t.Parallel()
	s, r := start(t), receive(t, always(http.StatusBadRequest))
	s.applyActive(editRules, r.URL, "", "")
	s.subscribe("first", "second")
	s.enter("a", "first", "failed")
	s.enter("a", "second", "failed")
	s.await("a", func(s *destination.Status) bool { return s.DeadLetters == 2 })
	g := newGate(t)
	r.set(g.respond)
	redriven := make(chan error, 1)
	go func() {
		_, err := s.service.Redrive(t.Context(), "a")
		redriven <- err
	}()
	s.until("the first request has begun", g.begun.Load)

	s.apply(editRules, r.URL, "exclude: listed", "")
	g.open()
	testutil.Must(t, <-redriven)
	_, err := s.service.Redrive(t.Context(), "a")
	testutil.Must(t, err)
	s.wantMail(r, "a first@")
	s.await("a", func(s *destination.Status) bool { return s.DeadLetters == 0 })
}
