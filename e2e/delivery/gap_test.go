package delivery

import (
	"context"
	"encoding/json"
	"errors"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"github.com/usher-audiences/usher"
	"github.com/usher-audiences/usher/bus"
	"github.com/usher-audiences/usher/bus/backup"
	"github.com/usher-audiences/usher/bus/embedded"
	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/internal/broker/intake"
	"github.com/usher-audiences/usher/internal/control"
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

func (s *site) wantFinding(severity bus.Severity, text string) {
	s.Helper()
	s.until("doctor reports: "+text, func() bool {
		return slices.ContainsFunc(s.service.Examine(s.Context()), func(f bus.Finding) bool {
			return f.Severity == severity && strings.Contains(f.Found+"; "+f.Remedy, text)
		})
	})
}

func TestStoppedForwardersHoldIsReportedUntilItIsRetired(t *testing.T) {
	const forwarder = "ORDERS/usher-forward"
	g := startGapSite(t)
	push, hook := receive(t, always(http.StatusOK)), receive(t, always(http.StatusOK))
	g.apply("{destination: push, audience: cart, mode: trigger, max_age: 4m, url: '%s'}", push.URL)
	g.background(g.webhook(g.client, preset.Config{URL: hook.URL, Mode: preset.Trigger}).Run)
	testutil.Must(t, g.client.Conn().Publish(intake.SubjectForwarding, []byte(forwarder)))
	g.wantFinding(bus.Note, "triggers will hold the entries that follow a wait, because the forwarder "+forwarder)

	g.add("ann")
	isHeld := func(s *destination.Status) bool { return s.Hold != nil && s.Hold.Forwarder == forwarder }
	g.await("crm", isHeld)
	status := g.await("push", isHeld)
	g.wantFinding(bus.Warning, status.HoldText()+"; start that forwarder; if it is no longer needed, run `usher destinations retire-forwarder "+forwarder)
	_, entries, err := g.service.Entries(t.Context(), "push", []usher.UserKey{"ann"})
	testutil.Must(t, err)
	if len(entries) != 1 || entries[0].Hold == nil || *entries[0].Hold != *status.Hold {
		t.Fatalf("got the entries %+v, want one with the status's hold %+v", entries, status.Hold)
	}
	if got := status.Hold.Until.Sub(entries[0].At); got < 2*time.Minute || got > 3*time.Minute {
		t.Errorf("got a hold of %v, want half of max_age", got)
	}

	testutil.Must(t, g.service.Pause(t.Context(), "push"))
	g.await("push", func(s *destination.Status) bool { return s.Paused && s.Hold == nil })
	testutil.Must(t, g.service.Resume(t.Context(), "push"))
	g.track("Help Asked", "bob")
	g.until("a later entry has passed the held one", func() bool { return slices.Equal(push.got(), []string{"bob entered"}) })
	g.await("push", isHeld)

	if err := g.service.RetireForwarderAs(t.Context(), control.Actor{}, "ORDERS"); control.CodeOf(err) != control.CodeNotFound {
		t.Errorf("retiring an unknown forwarder: got %v, want a refusal", err)
	}
	_, err = g.client.Conn().Request(destination.SubjectRetireForwarder, []byte(`{"name": "`+forwarder+`"}`), testutil.Timeout)
	testutil.Must(t, err)
	g.until("the held entries arrive", func() bool { return push.count() == 2 && hook.count() == 2 })
}

// withServer calls do with a connection to a data directory on which no node runs.
func (s *site) withServer(data string, do func(*bus.Conn) error) {
	s.Helper()
	server, err := embedded.Start(embedded.Config{Data: data, Partitions: 2})
	testutil.Must(s, err)
	conn, err := bus.Connect(s.Context(), bus.Config{InProcess: server.InProcess()})
	testutil.Must(s, err)
	err = do(conn)
	conn.Close()
	testutil.Must(s, errors.Join(err, server.Shutdown()))
}

// move does what `usher backup --stopped` and `usher restore --moved` do, and returns the new directory.
func (s *site) move(from string) (to string) {
	s.Helper()
	out, err := os.Create(filepath.Join(s.TempDir(), "move.zip"))
	testutil.Must(s, err)
	s.withServer(from, func(conn *bus.Conn) error {
		_, err := backup.WriteStopped(s.Context(), conn, out, func(backup.Progress) {})
		return errors.Join(err, out.Close())
	})
	file, err := backup.Open(out.Name())
	testutil.Must(s, err)
	file.Moved, to = true, s.TempDir()
	s.withServer(to, func(conn *bus.Conn) error { return errors.Join(file.Restore(s.Context(), conn, nil), file.Close()) })
	return to
}

// Ann's wait ends while no node runs, and her order arrives only after the entry.
func TestMoveIsAGap(t *testing.T) {
	t.Parallel()
	push := receive(t, always(http.StatusOK))
	data := t.TempDir()
	s := startSite(t, data)
	s.applyFirst("{audience: cart, when: {event: Product Added, since: Order Completed, within: 1d}, hold_for: 5s}")
	s.apply("{destination: push, audience: cart, mode: trigger, url: '%s'}", push.URL)
	s.await("push", is(destination.StateRunning))
	s.add("ann", "bob")
	due := time.Now().Add(5 * time.Second)
	s.stop()
	moved := s.move(data)
	s.until("the waits have ended", func() bool { return time.Now().After(due) })

	s = startSite(t, moved)
	s.await("push", func(s *destination.Status) bool {
		return s.Delivered > 0 || s.Hold != nil && strings.Contains(s.Hold.Reason, "no node reported")
	})
	s.pay("ann")
	s.await("push", func(s *destination.Status) bool { return s.Pending == 0 })
	if got, want := push.got(), []string{"bob entered"}; !slices.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}
