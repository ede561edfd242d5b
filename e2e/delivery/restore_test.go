package delivery

import (
	"errors"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/nats-io/nats.go/jetstream"

	"github.com/usher-audiences/usher/bus"
	"github.com/usher-audiences/usher/bus/backup"
	"github.com/usher-audiences/usher/bus/embedded"
	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/internal/control"
	"github.com/usher-audiences/usher/internal/destination"
	"github.com/usher-audiences/usher/internal/destination/preset"
	"github.com/usher-audiences/usher/internal/testutil"
)

const abandoned = "{audience: cart, when: {sequence: [{event: Product Added}, {absent: Order Completed, for: 2s}], lasts: 1d}}"

func (s *site) backup() string {
	s.Helper()
	file, err := os.Create(filepath.Join(s.TempDir(), "backup"))
	testutil.Must(s, err)
	_, err = backup.Write(s.Context(), s.node.Conn(), file, func(backup.Progress) {})
	testutil.Must(s, errors.Join(err, file.Close()))
	return file.Name()
}

// TestRestorePausesTriggers restores a backup in which a user's deadline is still ahead.
func TestRestorePausesTriggers(t *testing.T) {
	t.Parallel()
	push, hook, mirror := receive(t, always(http.StatusOK)), receive(t, always(http.StatusOK)), receive(t, always(http.StatusOK))
	webhook := preset.Config{URL: hook.URL, Mode: preset.Trigger}
	s := startSite(t, t.TempDir())
	s.applyFirst(abandoned)
	s.apply("{destination: push, audience: cart, mode: trigger, url: '%s'}\n---\n{destination: mirror, audience: cart, url: '%s'}", push.URL, mirror.URL)
	s.webhook(s.client, webhook)
	s.add("ann")
	file := s.backup()
	s.until("the original installation has sent its message", func() bool { return len(push.got()) == 1 })
	s.stop()

	// start returns a restored site whose triggers are paused, and its running webhook.
	start := func() (runningSite, *destination.Engine, func()) {
		s := startSite(t, restore(s.site, file))
		e := s.webhook(s.client, webhook)
		stop := s.background(e.Run)
		for _, name := range []string{"push", "crm"} {
			s.await(name, func(s *destination.Status) bool {
				return s.State == destination.StatePaused && s.Restored && s.Pending == 1
			})
		}
		testutil.Must(s, s.service.Resume(t.Context(), "mirror"))
		s.await("mirror", func(s *destination.Status) bool { return s.Delivered == 1 })
		return s, e, stop
	}
	s, e, stop := start()
	if err := s.service.SkipAs(t.Context(), control.Actor{Name: "test"}, "mirror"); control.CodeOf(err) != control.CodeInvalid {
		t.Errorf("skipping for a mirror returned %v", err)
	}
	testutil.Must(s, s.service.SkipAs(t.Context(), control.Actor{Name: "test"}, "push"))
	testutil.Must(s, s.service.Pause(t.Context(), "push")) // pausing and resuming must not undo the skip
	testutil.Must(s, s.service.Resume(t.Context(), "push"))
	_, err := e.Resume(t.Context(), true)
	testutil.Must(s, err)
	s.add("bob")
	for _, name := range []string{"push", "crm"} {
		s.await(name, func(s *destination.Status) bool { return s.Pending == 0 && s.Skipped[destination.SkipDiscarded] == 1 })
	}
	s.until("the later entry is sent", func() bool {
		return slices.Contains(push.got(), "bob entered") && slices.Contains(hook.got(), "bob entered")
	})
	if len(push.got()) != 2 || len(hook.got()) != 1 {
		t.Fatalf("after skipping, the receivers have %v and %v", push.got(), hook.got())
	}
	stop()
	s.stop()

	s, e, _ = start()
	s.apply("{destination: new, audience: cart, mode: trigger, url: '%s'}", mirror.URL)
	s.await("new", is(destination.StateRunning))
	testutil.Must(s, s.service.Resume(t.Context(), "push"))
	_, err = e.Resume(t.Context(), false)
	testutil.Must(s, err)
	s.until("the restored entry is sent", func() bool { return len(push.got()) == 3 && len(hook.got()) == 2 })
}

// TestSkipCoversUnnoticedDeadlines skips before any node has run on the restored log.
func TestSkipCoversUnnoticedDeadlines(t *testing.T) {
	t.Parallel()
	r := receive(t, always(http.StatusOK))
	s := startSite(t, t.TempDir())
	s.applyFirst(abandoned)
	s.apply("{destination: push, audience: cart, mode: trigger, url: '%s'}", r.URL)
	s.add("ann")
	file := s.backup()
	s.until("the deadline has passed", func() bool { return r.count() == 1 })
	s.stop()
	data := restore(s.site, file)
	server, err := embedded.Start(embedded.Config{Data: data, Partitions: 2})
	testutil.Must(s, err)
	conn, err := bus.Connect(t.Context(), bus.Config{InProcess: server.InProcess()})
	testutil.Must(s, err)
	err = destination.NewService(conn, destination.ServiceConfig{}).SkipAs(t.Context(), control.Actor{Name: "test"}, "push")
	conn.Close()
	testutil.Must(s, errors.Join(err, server.Shutdown()))
	s = startSite(t, data)
	s.await("push", func(s *destination.Status) bool { return s.Skipped[destination.SkipDiscarded] == 1 })
	if r.count() != 1 {
		t.Errorf("the receiver got %v", r.got())
	}
}

// TestRestoredMirrorAddsNobodyWhoLeft restores 21 pending entries, and resends the exits of 20.
func TestRestoredMirrorAddsNobodyWhoLeft(t *testing.T) {
	t.Parallel()
	list, hook := receive(t, always(http.StatusServiceUnavailable)), receive(t, always(http.StatusOK))
	s, leavers := startSite(t, t.TempDir()), names("u", 20)
	s.applyCart()
	s.add("earlier") // than the mirrors, which therefore never send it
	s.members(1)
	s.apply("{destination: list, audience: cart, url: '%s'}", list.URL)
	s.webhook(s.client, preset.Config{URL: hook.URL})
	s.add(leavers...)
	s.add("stays")
	s.await("list", func(s *destination.Status) bool { return s.Pending == 21 })
	file := s.backup()
	s.stop()

	list.set(always(http.StatusOK))
	s = startSite(t, restore(s.site, file))
	e := s.webhook(s.client, preset.Config{URL: hook.URL})
	s.background(e.Run)
	if _, err := e.Resume(t.Context(), true); !errors.Is(err, control.ErrUnchanged) {
		t.Errorf("skipping for a mirror: got %v, want %v", err, control.ErrUnchanged)
	}
	s.pay(leavers...)
	for _, name := range []string{"list", "crm"} {
		s.await(name, func(s *destination.Status) bool { return s.Restored && s.Pending == 41 })
		found := s.service.Examine(t.Context())
		if !slices.ContainsFunc(found, func(f bus.Finding) bool { return f.About == name && f.Severity == bus.Warning }) {
			t.Errorf("doctor: got %v, want a warning about %s", found, name)
		}
	}
	testutil.Must(s, s.service.Resume(t.Context(), "list"))
	_, err := e.Resume(t.Context(), false)
	testutil.Must(s, err)
	want := []string{"stays entered"}
	for _, user := range leavers {
		want = append(want, user+" exited")
	}
	slices.Sort(want)
	for name, r := range map[string]*receiver{"list": list, "crm": hook} {
		s.await(name, func(s *destination.Status) bool { return !s.Restored && s.Pending == 0 })
		if got := slices.Sorted(slices.Values(r.got())); !slices.Equal(got, want) {
			t.Errorf("%s: got %v, want %v", name, got, want)
		}
	}
}

// TestSkipOutlastsConcurrentReport stores a configuration that was read before the skip, as a running webhook may.
func TestSkipOutlastsConcurrentReport(t *testing.T) {
	t.Parallel()
	s, r := start(t), receive(t, always(http.StatusOK))
	e := s.webhook(s.client, preset.Config{URL: r.URL, Mode: preset.Trigger})
	s.background(e.Run)
	s.await("crm", is(destination.StateRunning))
	js, err := jetstream.New(s.client.Conn())
	testutil.Must(s, err)
	read := func() jetstream.ConsumerConfig {
		consumer, err := js.Consumer(t.Context(), subject.StreamTransitions, "crm_cart")
		testutil.Must(s, err)
		return consumer.CachedInfo().Config
	}
	stale, done := read(), make(chan error, 1)
	go func() {
		_, err := e.Resume(t.Context(), true)
		done <- err
	}()
	const key = "usher_skip_until"
	var want string
	s.until("the skip is stored", func() bool {
		want = read().Metadata[key]
		return want != ""
	})
	_, err = js.UpdateConsumer(t.Context(), subject.StreamTransitions, stale)
	testutil.Must(s, err)
	testutil.Must(s, <-done)
	if got := read().Metadata[key]; got != want {
		t.Errorf("got a skip until %q, want %q", got, want)
	}
}

// A start time would be wrong on a replica that is still catching up after a restore.
func TestNewDestinationStartsAtTheLeadersSequence(t *testing.T) {
	t.Parallel()
	s, r := start(t), receive(t, always(http.StatusOK))
	s.apply("{destination: before, audience: cart, url: '%s'}", r.URL)
	s.add("earlier")
	s.await("before", func(s *destination.Status) bool { return s.Delivered == 1 })
	stored, err := s.node.Conn().Transitions(t.Context())
	testutil.Must(s, err)
	s.apply("{destination: after, audience: cart, url: '%s'}", r.URL)
	s.add("later")
	var got uint64
	s.awaitConsumer("after", func(c *jetstream.ConsumerInfo) bool {
		got = c.Config.OptStartSeq
		return true
	})
	if want := stored.Last + 1; got != want {
		t.Errorf("start sequence: got %d, want %d", got, want)
	}
	s.await("after", func(s *destination.Status) bool { return s.Delivered == 1 })
}

// TestOldMarkDoesNotPauseRunningMirror gives a webhook the mark that 0.3.0 never removes from a mirror.
func TestOldMarkDoesNotPauseRunningMirror(t *testing.T) {
	t.Parallel()
	s, r := start(t), receive(t, always(http.StatusOK))
	e := s.webhook(s.client, preset.Config{URL: r.URL})
	js, err := jetstream.New(s.client.Conn())
	testutil.Must(s, err)
	consumer, err := js.Consumer(t.Context(), subject.StreamTransitions, "crm_cart")
	testutil.Must(s, err)
	config := consumer.CachedInfo().Config
	config.Metadata[bus.RestoredKey] = "2026-01-01T00:00:00Z"
	_, err = js.UpdateConsumer(t.Context(), subject.StreamTransitions, config)
	testutil.Must(s, err)
	s.background(e.Run)
	s.add("ann")
	s.await("crm", func(s *destination.Status) bool { return s.Delivered == 1 })
}

// TestRestorePausesWebhooksWithoutReport restores the consumer of a webhook as 0.1.0 left it: that of the Go SDK's Consume.
func TestRestorePausesWebhooksWithoutReport(t *testing.T) {
	t.Parallel()
	for _, mode := range []preset.Mode{preset.Mirror, preset.Trigger} {
		r := receive(t, always(http.StatusOK))
		webhook := preset.Config{URL: r.URL, Mode: mode}
		s := startSite(t, t.TempDir())
		s.applyFirst("{audience: cart, when: {event: Product Added, within: 1d}}")
		s.webhook(s.client, webhook)
		js, err := jetstream.New(s.client.Conn())
		testutil.Must(s, err)
		consumer, err := js.Consumer(t.Context(), subject.StreamTransitions, "crm_cart")
		testutil.Must(s, err)
		config := consumer.CachedInfo().Config
		delete(config.Metadata, bus.DestinationKey)
		_, err = js.UpdateConsumer(t.Context(), subject.StreamTransitions, config)
		testutil.Must(s, err)
		s.add("ann")
		file := s.backup()
		s.stop()

		s = startSite(t, restore(s.site, file))
		e := s.webhook(s.client, webhook)
		stop := s.background(e.Run)
		status := s.await("crm", func(s *destination.Status) bool { return s.Restored && s.Pending == 1 || s.Delivered > 0 })
		if status.State != destination.StatePaused || len(r.got()) > 0 {
			t.Fatalf("%s: got the state %s and the requests %v, want a pause", mode, status.State, r.got())
		}
		_, err = e.Resume(t.Context(), false)
		testutil.Must(s, err)
		s.until("the restored entry is sent", func() bool { return len(r.got()) == 1 })
		stop()
	}
}

func TestRetryDuringABackupRepeatsNoLaterMessage(t *testing.T) {
	t.Parallel()
	r := receive(t, func(c *call) int {
		if c.Key == "ann" {
			return http.StatusServiceUnavailable
		}
		return http.StatusOK
	})
	s, later := startSite(t, t.TempDir()), names("u", 100)
	s.applyCart()
	s.apply("{destination: push, audience: cart, mode: trigger, url: '%s'}", r.URL)
	s.add("ann")
	s.until("her first attempt", func() bool { return r.count() > 0 })
	s.add(later...)
	s.until("the later outcomes are stored", func() bool {
		activity, err := s.service.Activity(t.Context(), "push")
		testutil.Must(s, err)
		delivered := 0
		for _, period := range activity.Periods {
			delivered += period.Delivered
		}
		return delivered == len(later)
	})
	file := s.backup()
	s.stop()

	r.set(always(http.StatusOK))
	s = startSite(t, restore(s.site, file))
	s.await("push", func(s *destination.Status) bool { return s.Pending == 101 })
	testutil.Must(s, s.service.Resume(t.Context(), "push"))
	s.await("push", func(s *destination.Status) bool { return s.Pending == 0 })
	if got, want := r.got()[len(later):], []string{"ann entered"}; !slices.Equal(got, want) {
		t.Errorf("after the restore: got %q, want %q", got, want)
	}
}
