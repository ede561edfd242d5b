package destination

import (
	"errors"
	"testing"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/usher-audiences/usher/internal/destination/catalog"
	"github.com/usher-audiences/usher/internal/testutil"
	"github.com/usher-audiences/usher/internal/testutil/testserver"
)

// Rule 40a.
func TestNewEngineStartsWhenTheOldOneHasEnded(t *testing.T) {
	withTermSite(t, func(t *testing.T, s *termSite) {
		s.apply(`"audience": "cart"`)
		a := s.start("a", stopGrace)
		s.toggle("cart", "ann")
		s.wantAfter(time.Second, "a: ann entered")
		s.apply(`"audience": "cart", "concurrency": 2`)
		s.toggle("cart", "ann")
		s.wantAfter(stopGrace - 2*time.Second)
		if got := a.engines.Load(); got != 1 {
			t.Errorf("engines started during the request: got %d, want 1", got)
		}
		s.wantAfter(pinTimeout, "a: ann exited")
		if got := a.engines.Load(); got != 2 {
			t.Errorf("engines started after the request: got %d, want 2", got)
		}
	})
}

// Rule 40a.
func TestPausedDestinationKeepsItsTransitions(t *testing.T) {
	withTermSite(t, func(t *testing.T, s *termSite) {
		s.apply(`"audience": "cart"`)
		testutil.Must(t, s.admin.Pause(t.Context(), termDestination))
		s.start("a", 0)
		s.toggle("cart", "ann")
		s.wantAfter(time.Second)
		if info := s.consumer(); info.NumPending != 1 || info.NumWaiting != 0 {
			t.Errorf("got %d pending and %d pulls, want 1 and 0", info.NumPending, info.NumWaiting)
		}
		testutil.Must(t, s.admin.Resume(t.Context(), termDestination))
		s.wantAfter(time.Second, "a: ann entered")
	})
}

// Rule 40b.
func TestTriggerObeysAPauseBeforeItsNodeNotices(t *testing.T) {
	withTermSite(t, func(t *testing.T, s *termSite) {
		_, err := s.admin.conn.NATS().Subscribe(SubjectCaughtUp, func(m *nats.Msg) { _ = m.Respond([]byte("{}")) })
		testutil.Must(t, err)
		s.apply(`"audience": "cart", "mode": "trigger"`)
		s.start("a", 0)
		s.toggle("cart", "ann")
		s.wantAfter(time.Second, "a: ann entered")
		testutil.Must(t, s.admin.Pause(t.Context(), termDestination))
		s.toggle("cart", "bob")
		s.wantAfter(pinTimeout)
		testutil.Must(t, s.admin.Resume(t.Context(), termDestination))
		s.wantAfter(pinTimeout, "a: bob entered")
	})
}

// Rule 40c.
func TestLateNodeKeepsWhatAnEditHasAdded(t *testing.T) {
	withTermSite(t, func(t *testing.T, s *termSite) {
		s.apply(`"audience": "cart"`)
		s.start("late", 0)
		outdated := s.destination()
		s.apply(`"description": "all audiences"`)
		_, _, err := s.admin.prepare(t.Context(), s.destination()) // as the first node that notices does
		testutil.Must(t, err)
		if _, _, err := s.admin.prepare(t.Context(), outdated); !errors.Is(err, errEdited) {
			t.Errorf("changing the subjects back: got %v, want %v", err, errEdited)
		}
		s.toggle("trial", "ann")
		s.wantAfter(pinTimeout, "late: ann entered")
	})
}

func TestRunningDestinationSendsFormsOnceFinalized(t *testing.T) {
	withTermSite(t, func(t *testing.T, s *termSite) {
		nc := s.admin.conn.NATS()
		testserver.KeepBaseLevel(t, nc)
		s.apply(`"headers": {"Content-Type": "application/x-www-form-urlencoded"}, "map": {"a": "b"}`)
		n := s.start("a", 0)
		want := func(form bool, engines int32) {
			t.Helper()
			all, err := n.all(t.Context()) // as a status does, before the runner's next poll
			testutil.Must(t, err)
			cfg, err := catalog.Parse("draft", s.document.Spec)
			testutil.Must(t, err)
			draft, err := n.draft(t.Context(), cfg)
			testutil.Must(t, err)
			pass(10 * time.Second)
			if got := all[0].Destination.Form; got != form || draft.Destination.Form != form {
				t.Errorf("got a form: %t, in a preview: %t, want %t", got, draft.Destination.Form, form)
			}
			if got := n.engines.Load(); got != engines {
				t.Errorf("got %d engines, want %d", got, engines)
			}
		}
		want(false, 1)
		_, err := nc.Request("$KV.usher_definitions.head", []byte(`{"revision":0,"evaluation":23}`), time.Second)
		testutil.Must(t, err)
		want(true, 2)
	})
}
