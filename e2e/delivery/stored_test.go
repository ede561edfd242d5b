package delivery

import (
	"context"
	"errors"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/nats-io/nats.go/jetstream"

	"github.com/usher-audiences/usher"
	"github.com/usher-audiences/usher/bus"
	"github.com/usher-audiences/usher/bus/backup"
	"github.com/usher-audiences/usher/bus/embedded"
	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/cluster/node"
	"github.com/usher-audiences/usher/internal/control"
	"github.com/usher-audiences/usher/internal/destination"
	"github.com/usher-audiences/usher/internal/testutil"
)

// runningSite is a site that a test can stop early.
type runningSite struct {
	*site
	stop func()
}

func startSite(tb testing.TB, data string, changes ...func(*node.Config)) runningSite {
	tb.Helper()
	c := node.Config{
		Server: embedded.Config{Data: data, Listen: "127.0.0.1:0"}, Installation: bus.Installation{Partitions: 2}, OpenDestination: open,
	}
	for _, change := range changes {
		change(&c)
	}
	n, err := node.Start(tb.Context(), c)
	if err != nil {
		tb.Fatal(err)
	}
	stop := sync.OnceFunc(func() {
		if err := n.Stop(context.Background()); err != nil {
			tb.Error(err)
		}
	})
	tb.Cleanup(stop)
	client, err := usher.Connect(n.URL(), usher.WithUser(c.Server.User, c.Server.Password))
	if err = errors.Join(err, n.AwaitReady(tb.Context())); err != nil {
		tb.Fatal(err)
	}
	tb.Cleanup(client.Close)
	return runningSite{siteOf(tb, n, client), stop}
}

func startNode(tb testing.TB, data string, changes ...func(*node.Config)) *site {
	tb.Helper()
	return startSite(tb, data, changes...).site
}

func (s *site) applyCart() {
	s.Helper()
	s.applyFirst(cart)
}

// applyFirst applies the first audience and waits until it is active.
func (s *site) applyFirst(definition string) {
	s.Helper()
	s.apply("%s", definition)
	s.until("the audience is active", func() bool {
		status, err := node.Status(s.Context(), s.client.Conn())
		return err == nil && status.InForce(1)
	})
}

func TestInitialSync(t *testing.T) {
	t.Parallel()
	s := start(t)
	synced, plain, trigger := receive(t, always(http.StatusOK)), receive(t, always(http.StatusOK)), receive(t, always(http.StatusOK))
	s.add(names("u", 300)...)
	s.members(300)
	s.pay(names("u", 50)...)
	s.members(250)
	s.apply("{destination: synced, audience: cart, from: members, url: '%s'}\n---\n{destination: plain, audience: cart, url: '%s'}\n---\n"+
		"{audience: added, when: {event: Product Added}}\n---\n{destination: push, audience: added, mode: trigger, url: '%s'}",
		synced.URL, plain.URL, trigger.URL)
	s.add("new") // at once: no node has noticed the destinations yet
	s.await("synced", func(s *destination.Status) bool { return s.Pending == 0 && s.Delivered == 251 })
	s.await("plain", func(s *destination.Status) bool { return s.Pending == 0 && s.Delivered == 1 })
	s.await("push", func(s *destination.Status) bool { return s.Skipped[destination.SkipRuleChanged] >= 300 })
	if got := slices.Concat(plain.got(), trigger.got()); slices.ContainsFunc(got, func(line string) bool { return line != "new entered" }) {
		t.Errorf("existing members were sent: %v", got)
	}
	s.apply("{destination: plain, audience: cart, from: members, url: '%s'}", plain.URL)
	s.await("plain", func(s *destination.Status) bool { return s.State == destination.StateRunning && s.Problem != "" })
}

func TestPauseDisableAndDelete(t *testing.T) {
	t.Parallel()
	s, r := start(t), receive(t, always(http.StatusGone))
	s.apply("{destination: push, audience: cart, mode: trigger, url: '%s'}\n---\n"+
		"{destination: broken, url: '%[1]s', secret: '${MISSING}'}", r.URL)
	s.add("buyer")
	s.await("push", is(destination.StateDisabled))
	s.await("broken", func(s *destination.Status) bool {
		return s.State == destination.StateStopped && s.Problem != "" && s.Pending == 1
	})
	testutil.Must(s, s.service.Pause(t.Context(), "push"))
	s.await("push", is(destination.StatePaused))
	s.add("stays")
	s.pay("buyer")
	s.await("broken", func(s *destination.Status) bool { return s.Pending == 3 })
	r.set(always(http.StatusOK))
	testutil.Must(s, s.service.Resume(t.Context(), "push"))
	s.await("push", func(s *destination.Status) bool { return s.Delivered == 1 && s.Skipped[destination.SkipLeft] == 1 })
	if got := r.got(); !slices.Equal(got, []string{"stays entered"}) || r.count() != 2 {
		t.Errorf("the receiver got %v in %d requests", got, r.count())
	}
	_, err := s.control.Apply(t.Context(), control.Actor{Name: "test"}, &control.Request{Delete: []control.Ref{{Kind: "destination", Name: "push"}}})
	testutil.Must(s, err)
	js, err := jetstream.New(s.client.Conn())
	testutil.Must(s, err)
	stream, err := js.Stream(t.Context(), subject.StreamTransitions)
	testutil.Must(s, err)
	s.until("its consumer is deleted", func() bool {
		found := false
		for name := range stream.ConsumerNames(t.Context()).Name() {
			found = found || strings.HasPrefix(name, "_push")
		}
		return !found
	})
}

func TestRepeatedPauseAndResume(t *testing.T) {
	t.Parallel()
	s, r := start(t), receive(t, always(http.StatusGone))
	s.apply("{destination: crm, url: '%s'}", r.URL)
	twice := func(change func(context.Context, string) error) {
		t.Helper()
		testutil.Must(s, change(t.Context(), "crm"))
		if err := change(t.Context(), "crm"); !errors.Is(err, control.ErrUnchanged) {
			t.Fatalf("the second call returned %v", err)
		}
	}
	s.add("ann")
	s.await("crm", is(destination.StateDisabled))
	r.set(always(http.StatusOK))
	twice(s.service.Resume)
	s.await("crm", func(s *destination.Status) bool { return s.Delivered == 1 })
	twice(s.service.Pause)
	twice(s.service.Resume)
}

func TestMonitoring(t *testing.T) {
	t.Parallel()
	s, r := start(t), receive(t, always(http.StatusBadRequest))
	s.apply("{destination: crm, url: '%s'}", r.URL)
	s.add(names("u", 30)...)
	s.await("crm", func(s *destination.Status) bool { return s.DeadLetters == 30 })
	r.set(always(http.StatusUnauthorized))
	s.add("waits")
	s.await("crm", func(s *destination.Status) bool { return s.State == destination.StateBlocked && s.LagSeconds > 0 })

	s.until("the node's status has the counts", func() bool { // it omits destinations that are slow to list
		status, err := node.Status(t.Context(), s.client.Conn())
		testutil.Must(s, err)
		d := status.Destinations
		return len(d) == 1 && d[0].DeadLetters == 30 && d[0].Pending == 1 && d[0].Failures >= 31
	})
	var severities []bus.Severity
	for _, f := range s.node.Examine(t.Context()) {
		if f.Check == "destinations" && f.About == "crm" {
			severities = append(severities, f.Severity)
		}
	}
	if !slices.Equal(severities, []bus.Severity{bus.Failure, bus.Warning}) {
		t.Errorf("doctor finds %v", severities)
	}
	metrics := httptest.NewRecorder()
	s.node.Operators().ServeHTTP(metrics, httptest.NewRequestWithContext(t.Context(), http.MethodGet, "/metrics", nil))
	for _, want := range []string{
		`usher_destination_dead_letters{audience="",destination="crm",kind="stored"} 30`,
		`usher_destination_state{audience="",destination="crm",kind="stored",state="blocked"} 1`,
	} {
		if !strings.Contains(metrics.Body.String(), want) {
			t.Errorf("the metrics lack %s", want)
		}
	}
}

func TestRestartAndRestore(t *testing.T) {
	t.Parallel()
	r := receive(t, func(c *call) int {
		return map[string]int{"done": http.StatusOK, "parked": http.StatusBadRequest, "held": http.StatusUnauthorized}[c.Key]
	})
	data := t.TempDir()
	s := startSite(t, data)
	s.applyCart()
	s.apply("{destination: crm, audience: cart, url: '%s'}", r.URL)
	s.add("done", "parked")
	s.await("crm", func(s *destination.Status) bool { return s.Delivered == 1 && s.DeadLetters == 1 && s.Pending == 0 })
	s.add("held")
	s.await("crm", is(destination.StateBlocked))
	file := s.backup()
	s.stop()

	r.set(always(http.StatusOK))
	want := r.got()
	for _, dir := range []string{data, restore(s.site, file)} {
		s = startSite(t, dir)
		if dir != data {
			testutil.Must(s, s.service.Resume(t.Context(), "crm"))
		}
		s.await("crm", func(s *destination.Status) bool { return s.Delivered == 2 && s.DeadLetters == 1 && s.Pending == 0 })
		_, err := s.service.Redrive(t.Context(), "crm")
		if want = append(want, "held entered", "parked entered"); err != nil || !slices.Equal(r.got(), want) {
			t.Fatalf("the receiver got %v, %v", r.got(), err)
		}
		s.stop()
	}
}

// restore returns a new data directory with the contents of a backup.
func restore(s *site, path string) string {
	s.Helper()
	data := s.TempDir()
	server, err := embedded.Start(embedded.Config{Data: data, Partitions: 2})
	testutil.Must(s, err)
	conn, err := bus.Connect(s.Context(), bus.Config{InProcess: server.InProcess()})
	testutil.Must(s, err)
	file, err := backup.Open(path)
	testutil.Must(s, err)
	err = file.Restore(s.Context(), conn, func(backup.Progress) {})
	conn.Close()
	testutil.Must(s, errors.Join(err, file.Close(), server.Shutdown()))
	return data
}
