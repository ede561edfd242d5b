package delivery

import (
	"context"
	"encoding/json"
	"net/http"
	"slices"
	"sync"
	"testing"

	"github.com/nats-io/nats.go/jetstream"

	"github.com/usher-audiences/usher"
	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/internal/destination"
	"github.com/usher-audiences/usher/internal/destination/preset"
	"github.com/usher-audiences/usher/internal/testutil"
)

// gapSite has an audience that users enter by a wait or by an event.
type gapSite struct {
	*site
	js jetstream.JetStream
}

func startGapSite(t *testing.T) *gapSite {
	t.Helper()
	t.Parallel()
	url, _ := startServers(&site{TB: t})
	n := joinNode(t, url, "only", open)
	client, err := usher.Connect(url, usher.WithUser("operator", "operator"))
	testutil.Must(t, err)
	t.Cleanup(client.Close)
	g := &gapSite{site: siteOf(t, n, client)}
	g.js, err = jetstream.New(n.Conn().NATS())
	testutil.Must(t, err)
	g.apply("{audience: cart, when: {any: [{held: {event: Product Added, since: Order Completed, within: 1d}, for: 1s}, {event: Help Asked}]}}")
	g.until("the audience is live", func() bool {
		_, err := client.Count(t.Context(), "cart")
		return err == nil
	})
	return g
}

func (g *gapSite) editStream(name string, edit func(*jetstream.StreamConfig)) {
	g.Helper()
	stream, err := g.js.Stream(g.Context(), name)
	testutil.Must(g, err)
	config := stream.CachedInfo().Config
	edit(&config)
	_, err = g.js.UpdateStream(g.Context(), config)
	testutil.Must(g, err)
}

// openGap fills log 1, and returns once the node has noticed.
func (g *gapSite) openGap() {
	g.Helper()
	g.editStream(subject.LogStream(1), func(c *jetstream.StreamConfig) { c.MaxBytes = 16 << 10 })
	filler := inPartition("filler", 1, 1)[0]
	for err := error(nil); err == nil; {
		_, err = g.js.Publish(g.Context(), "events."+filler, []byte(`{"event": "Page Viewed", "userId": "`+filler+`"}`))
	}
	g.until("a gap is open", func() bool {
		var response destination.CaughtUp
		m, err := g.client.Conn().Request(destination.SubjectCaughtUp, []byte(`{"key": "`+filler+`"}`), testutil.Timeout)
		return err == nil && json.Unmarshal(m.Data, &response) == nil && response.Gaps != nil && !response.Gaps.OpenSince.IsZero()
	})
}

func TestRemindersWaitForOrdersAfterAGap(t *testing.T) {
	g := startGapSite(t)
	push, hook := receive(t, always(http.StatusOK)), receive(t, always(http.StatusOK))
	g.apply("{destination: push, audience: cart, mode: trigger, url: '%s'}\n---\n"+
		"{destination: mailer, audience: cart, mode: trigger, to: workers}", push.URL)
	g.background(g.webhook(g.client, preset.Config{URL: hook.URL, Mode: preset.Trigger}).Run)
	var mu sync.Mutex
	var worked []string
	g.background(func(ctx context.Context) error {
		return g.client.Work(ctx, "mailer", func(_ context.Context, entry usher.Transition) error {
			mu.Lock()
			defer mu.Unlock()
			worked = append(worked, string(entry.Key)+" entered")
			return nil
		})
	})
	got := map[string]func() []string{"push": push.got, "crm": hook.got, "mailer": func() []string {
		mu.Lock()
		defer mu.Unlock()
		return slices.Clone(worked)
	}}
	g.await("push", is(destination.StateRunning))
	g.openGap()

	users := inPartition("u", 0, 12)
	asker, leaver, buyers := users[0], users[1], users[2:]
	g.add(users[1:]...)
	g.members(11)
	g.track("Help Asked", asker)
	for name, got := range got {
		g.until(name+" gets the entry that an event caused", func() bool { return slices.Contains(got(), asker+" entered") })
	}
	g.pay(buyers...)
	g.editStream(subject.LogStream(1), func(c *jetstream.StreamConfig) { c.MaxBytes = -1 })
	for name, got := range got {
		g.await(name, func(s *destination.Status) bool { return s.Pending == 0 })
		if want := []string{asker + " entered", leaver + " entered"}; !slices.Equal(got(), want) {
			t.Errorf("%s got %v, want %v", name, got(), want)
		}
	}
}

func TestHeldEntriesDoNotFillTheWindow(t *testing.T) {
	g := startGapSite(t)
	g.editStream(subject.StreamTransitions, func(c *jetstream.StreamConfig) { c.ConsumerLimits.MaxAckPending = 40 })
	push := receive(t, always(http.StatusOK))
	g.apply("{destination: push, audience: cart, mode: trigger, url: '%s'}", push.URL)
	g.await("push", is(destination.StateRunning))
	g.openGap()

	users := inPartition("u", 0, 61)
	g.add(users[1:]...)
	g.members(60)
	g.track("Help Asked", users[0])
	g.until("the entry that an event caused arrives", func() bool { return slices.Contains(push.got(), users[0]+" entered") })
	g.await("push", func(s *destination.Status) bool { return s.Pending == 30 })
}
