package intake

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/usher-audiences/usher/bus"
	"github.com/usher-audiences/usher/bus/embedded"
	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/internal/testutil"
	"github.com/usher-audiences/usher/internal/testutil/testserver"
)

// site is an installation without nodes. Its watchers' clock can differ from the server's.
type site struct {
	t     *testing.T
	nc    *nats.Conn
	js    jetstream.JetStream
	shift atomic.Int64
}

func newSite(t *testing.T) *site {
	t.Helper()
	t.Parallel()
	conn := testserver.Start(t, embedded.Config{}).Connect()
	_, err := conn.Install(t.Context(), bus.Installation{Partitions: 2})
	testutil.Must(t, err)
	s := &site{t: t, nc: conn.NATS()}
	s.js, _ = jetstream.New(s.nc)
	return s
}

func (s *site) now() time.Time { return time.Now().Add(time.Duration(s.shift.Load())) }

func (s *site) watcher() *Watcher {
	return NewWatcher(s.t.Context(), s.nc, Config{Partitions: 2, Now: s.now, Serving: func() bool { return true }})
}

// step moves the clock, and lets a watcher refresh once.
func (s *site) step(w *Watcher, by time.Duration) *State {
	s.t.Helper()
	s.shift.Add(int64(by))
	current, err := w.refresh(s.t.Context())
	testutil.Must(s.t, err)
	if current != nil {
		w.adopt(current)
	}
	return w.State()
}

func (s *site) publish(to string, size int) error {
	_, err := s.js.Publish(s.t.Context(), to, make([]byte, size))
	return err
}

// expectPast allows for the time that the test itself takes.
func expectPast(t *testing.T, got *State, atLeast, below time.Duration) {
	t.Helper()
	if got == nil || !got.OpenSince.IsZero() || got.Past.length() < atLeast || got.Past.length() >= below {
		t.Fatalf("got %+v, want only a past gap of at least %v and below %v", got, atLeast, below)
	}
}

func TestRestartIsAGapForEveryNode(t *testing.T) {
	s := newSite(t)
	if got := s.step(s.watcher(), 0); got != nil {
		t.Fatalf("a new installation has the gap %+v", got)
	}
	starting, serving := s.watcher(), false
	starting.cfg.Serving = func() bool { return serving }
	if got := s.step(starting, time.Hour); got == nil || got.OpenSince.IsZero() {
		t.Fatalf("before the node serves: got %+v, want an open gap", got)
	}
	serving = true
	expectPast(t, s.step(starting, 0), WaitMax, time.Hour)
	expectPast(t, s.step(s.watcher(), 0), WaitMax, time.Hour)
}

func TestUpgradeIsAGap(t *testing.T) {
	s := newSite(t)
	testutil.Must(t, s.publish("$KV."+subject.BucketMembers+".old", 1))
	expectPast(t, s.step(s.watcher(), 2*time.Minute), time.Minute, 3*time.Minute)
}

// A restore brings the checkpoints, but neither the record nor heartbeats.
func TestRestoreIsAGapAlsoForTheSecondNode(t *testing.T) {
	s := newSite(t)
	testutil.Must(t, s.publish("$KV."+subject.BucketCheckpoints+".0", 1))
	checkpointed := s.watcher().known.Renewed
	testutil.Must(t, s.publish("$KV."+subject.BucketMembers+".first", 1))
	second := s.watcher()
	stored, _, err := second.read(t.Context())
	testutil.Must(t, err)
	if !stored.Renewed.Equal(checkpointed) {
		t.Errorf("got the last run at %v, want the checkpoint's time %v", stored.Renewed, checkpointed)
	}
	expectPast(t, s.step(second, 2*time.Minute), time.Minute, 3*time.Minute)
}

func TestBackendsEventsDoNotShortenATimeWithoutANode(t *testing.T) {
	s := newSite(t)
	s.step(s.watcher(), -3*time.Minute)
	testutil.Must(t, s.publish(subject.Log(1, subject.KindEvents), 1))
	got := s.step(s.watcher(), 4*time.Minute)
	expectPast(t, got, 230*time.Second, 6*time.Minute)
	if !got.Resumed.Equal(got.Past.Ended) {
		t.Errorf("got the nodes resumed at %v, want %v", got.Resumed, got.Past.Ended)
	}
}

// The last heartbeat is recent, but the node has yet to read which gaps hold entries.
func TestQuickRestartReleasesNothing(t *testing.T) {
	s := newSite(t)
	testutil.Must(t, s.publish("$KV."+subject.BucketMembers+".old", 1))
	got := s.watcher().State()
	if got == nil || got.Hold(s.now().Add(-time.Hour)) == nil {
		t.Errorf("before the first read: got %+v, want an old entry held", got)
	}
}

func TestRetireReachesEveryNode(t *testing.T) {
	s := newSite(t)
	w := s.watcher()
	w.hear(&nats.Msg{Data: []byte("SHOP/a")})
	for range 5 {
		s.step(w, time.Second)
	}
	if got := Read(t.Context(), s.js, s.now()); got.OpenCause.Forwarder != "SHOP/a" {
		t.Fatalf("got %+v, want an open gap of SHOP/a", got)
	}
	if err := Retire(t.Context(), s.js, "SHOP/b", s.now()); !errors.Is(err, ErrNoForwarder) || !strings.Contains(err.Error(), "SHOP/a") {
		t.Errorf("another name: got %v, want a refusal that lists SHOP/a", err)
	}
	testutil.Must(t, Retire(t.Context(), s.js, "SHOP/a", s.now()))
	if got := s.step(w, time.Second); got != nil {
		t.Errorf("after the retirement: got %+v, want no gap", got)
	}
}

func TestClockThatJumpsIsNoGap(t *testing.T) {
	s := newSite(t)
	w := s.watcher()
	for _, by := range []time.Duration{0, time.Hour, -2 * time.Hour} {
		if got := s.step(w, by); got != nil {
			t.Errorf("after %v: got %+v, want no gap", by, got)
		}
	}
}

func TestFullLogIsAGap(t *testing.T) {
	s := newSite(t)
	log, err := s.js.Stream(t.Context(), subject.LogStream(1))
	testutil.Must(t, err)
	limited := log.CachedInfo().Config
	limited.MaxBytes = 64 << 10
	_, err = s.js.UpdateStream(t.Context(), limited)
	testutil.Must(t, err)
	w := s.watcher()
	if got := s.step(w, 0); got != nil {
		t.Fatalf("a log with room: got %+v, want no gap", got)
	}
	for s.publish(subject.Log(1, subject.KindEvents), 2000) == nil {
		continue
	}
	for range 30 {
		if got := s.step(w, time.Second); got == nil || got.OpenSince.IsZero() {
			t.Fatalf("a full log: got %+v, want an open gap", got)
		}
	}
	testutil.Must(t, log.Purge(t.Context()))
	expectPast(t, s.step(w, time.Second), 29*time.Second, 2*time.Minute)
}

func TestLogWithoutLeaderRefuses(t *testing.T) {
	t.Parallel()
	for leader, want := range map[string]bool{"": false, "a": true} {
		if got := accepts(&jetstream.StreamInfo{Cluster: &jetstream.ClusterInfo{RaftGroup: "g", Leader: leader}}); got != want {
			t.Errorf("leader %q: accepts = %t, want %t", leader, got, want)
		}
	}
}

func TestAnnouncementReachesTheRecord(t *testing.T) {
	s := newSite(t)
	w := s.watcher()
	ctx, cancel := context.WithCancel(t.Context())
	var running sync.WaitGroup
	running.Go(func() { w.Run(ctx) })
	defer running.Wait()
	defer cancel()
	testutil.Eventually(t, func() error {
		testutil.Must(t, s.nc.Publish(SubjectForwarding, make([]byte, nameMax+1)))
		testutil.Must(t, s.nc.Publish(SubjectForwarding, []byte("two\nlines")))
		testutil.Must(t, s.nc.Publish(SubjectForwarding, []byte("a")))
		r, _, err := w.read(ctx)
		if err != nil {
			return err
		}
		if _, ok := r.Forwarders["a"]; !ok || len(r.Forwarders) != 1 {
			return fmt.Errorf("got the forwarders %v, want only a", r.Forwarders)
		}
		return nil
	})
}
