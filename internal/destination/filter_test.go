package destination

import (
	"context"
	"maps"
	"net/http"
	"slices"
	"testing"
	"time"

	"github.com/usher-audiences/usher"
	"github.com/usher-audiences/usher/internal/control"
	"github.com/usher-audiences/usher/internal/destination/preset"
)

func TestTriggerSkips(t *testing.T) {
	simulate(t, func(t *testing.T) {
		cfg := storedConfig(preset.Config{Mode: preset.Trigger, KnownOnly: true, MaxAge: 10 * time.Minute})
		r := newRig(t, cfg, preset.Limits{}, always(http.StatusServiceUnavailable))
		r.toggle("old")
		pass(9 * time.Minute)
		r.toggle("pays", "erased", "stays", "returns", "anon")
		r.move("edited", usher.CauseRuleChanged, "")
		r.move("repaired", "reconciled", "")
		pass(time.Second)
		r.toggle("pays", "returns", "returns")
		r.mu.Lock()
		delete(r.last, "transitions.cart.erased")
		r.mu.Unlock()
		pass(2 * time.Minute)
		r.setResponse(always(http.StatusOK))
		pass(5 * time.Minute)
		_, delivered := r.seen()
		if slices.Sort(delivered); !slices.Equal(delivered, []string{"returns entered", "stays entered"}) {
			t.Errorf("delivered %v", delivered)
		}
		want := map[Skip]uint64{SkipExpired: 1, SkipLeft: 2, SkipErased: 1, SkipAnonymous: 1, SkipRuleChanged: 1, SkipReconciled: 1}
		if got := r.tally.snapshot().Skipped; !maps.Equal(got, want) {
			t.Errorf("skipped %v", got)
		}
	})
}

func TestImportedEntriesReachOnlyMirrors(t *testing.T) {
	t.Parallel()
	entry, err := newRecord("transitions.cart.u", 1, time.Now(), nil,
		[]byte(`{"type":"entered","audience":"cart","key":"u","n":1,"position":"1-1-0","at":"2026-01-01T00:00:00Z","cause":"event","imported":true}`))
	if err != nil {
		t.Fatal(err)
	}
	if skip := (&filter{cfg: &preset.Config{Mode: preset.Trigger}}).onArrival(entry); skip != SkipImported {
		t.Errorf("a trigger: got %q, want %q", skip, SkipImported)
	}
	if skip := (&filter{cfg: &preset.Config{}}).onArrival(entry); skip != "" {
		t.Errorf("a mirror skips it as %q", skip)
	}
}

// A mirror can be edited into a trigger while it is still sending the existing members.
func TestTriggerSkipsInitialEntries(t *testing.T) {
	t.Parallel()
	entry, err := newRecord("transitions.cart.u", 1, time.Now(), nil,
		[]byte(`{"type":"entered","audience":"cart","key":"u","n":1,"position":"1-1-0","at":"2026-01-01T00:00:00Z","cause":"event"}`))
	if err != nil {
		t.Fatal(err)
	}
	f := &filter{cfg: &preset.Config{Mode: preset.Trigger}, read: func(context.Context, query) (*record, error) { return entry, nil }}
	f.barrier = func(context.Context, CaughtUpRequest) (uint64, error) { return 0, nil }
	for initial, want := range map[bool]verdict{false: {send: entry}, true: {skip: SkipRuleChanged}} {
		if got, err := f.trigger(t.Context(), &delivery{record: entry, initial: initial}); err != nil || got != want {
			t.Errorf("initial %t: got %+v, %v", initial, got, err)
		}
	}
}

// play runs the steps of a sign-in, each followed by a pause of 100 ms.
func (r *rig) play(steps ...string) {
	for _, step := range steps {
		switch step {
		case "anon", "user":
			r.toggle(step)
		case "anon by edit":
			r.move("anon", usher.CauseRuleChanged, "")
		case "anon merges":
			r.move("anon", usher.CauseMerge, "user")
		case "user merges":
			r.move("user", usher.CauseMerge, "anon")
		case "renamed":
			r.move("user", usher.CauseMerge, "new")
			r.move("new", usher.CauseMerge, "user")
		case "down":
			r.setResponse(always(http.StatusBadGateway))
		case "up":
			r.setResponse(always(http.StatusOK))
		default:
			d, _ := time.ParseDuration(step)
			pass(d)
		}
		pass(100 * time.Millisecond)
	}
	r.setResponse(always(http.StatusOK))
	pass(10 * time.Minute)
}

func TestSignIn(t *testing.T) {
	t.Parallel()
	trigger, known := preset.Config{Mode: preset.Trigger}, preset.Config{Mode: preset.Trigger, KnownOnly: true}
	type list = []string
	for name, c := range map[string]struct {
		cfg         preset.Config
		steps, want list
	}{
		"delivered before":           {trigger, list{"anon", "anon merges", "user merges"}, list{"anon entered"}},
		"the exit is stored last":    {trigger, list{"anon", "user merges", "anon merges"}, list{"anon entered"}},
		"undelivered":                {trigger, list{"down", "anon", "anon merges", "user merges"}, list{"user entered"}},
		"the entry is slow":          {trigger, list{"down", "anon", "anon merges", "up", "9s", "user merges"}, list{"user entered"}},
		"the entry is very slow":     {trigger, list{"down", "anon", "anon merges", "up", "40s", "user merges"}, list{"user entered"}},
		"undelivered, then pays":     {trigger, list{"down", "anon", "anon merges", "user merges", "user"}, nil},
		"undelivered, then renamed":  {trigger, list{"down", "anon", "anon merges", "user merges", "renamed"}, list{"new entered"}},
		"the user does not qualify":  {trigger, list{"down", "anon", "anon merges"}, nil},
		"the user is a member":       {trigger, list{"user", "down", "anon", "anon merges"}, list{"user entered"}},
		"only both histories match":  {trigger, list{"user merges"}, list{"user entered"}},
		"an earlier sign-in":         {trigger, list{"anon", "anon merges", "1h", "user merges"}, list{"anon entered", "user entered"}},
		"a member by an edit":        {trigger, list{"anon by edit", "anon merges", "user merges"}, nil},
		"known only":                 {known, list{"anon", "anon merges", "user merges"}, list{"user entered"}},
		"known only, by an edit":     {known, list{"anon by edit", "anon merges", "user merges"}, nil},
		"mirror":                     {preset.Config{}, list{"anon", "anon merges", "user merges"}, list{"anon entered", "user entered"}},
		"mirror, exit last":          {preset.Config{}, list{"anon", "user merges", "anon merges"}, list{"anon entered", "user entered"}},
		"mirror, not qualified":      {preset.Config{}, list{"anon", "anon merges"}, list{"anon entered", "anon exited"}},
		"mirror, retry after a sale": {preset.Config{}, list{"down", "anon", "anon merges", "up", "user merges", "user"}, list{"user entered", "user exited", "anon exited"}},
	} {
		t.Run(name, func(t *testing.T) {
			simulate(t, func(t *testing.T) {
				r := newRig(t, storedConfig(c.cfg), preset.Limits{JoinsIdentities: true}, always(http.StatusOK))
				r.play(c.steps...)
				if _, delivered := r.seen(); !slices.Equal(delivered, c.want) {
					t.Errorf("delivered %v, want %v", delivered, c.want)
				}
				if ids := slices.Compact(r.ids); name == "undelivered" && len(ids) != 1 {
					t.Errorf("the attempts have the IDs %v", ids)
				}
			})
		})
	}
}

// TestReplacementHasTheDeliverysID sends a later entry, stored without an id, in place of a waiting one.
func TestReplacementHasTheDeliverysID(t *testing.T) {
	const id = "0123456789abcdef0123456789abcdef"
	later := record{data: []byte(`{"type":"entered","audience":"cart","key":"u","n":3,"position":"3-3-0"}`)}
	sent, err := later.transitionAs(id)
	if err != nil {
		t.Fatal(err)
	}
	want := `{"type":"entered","audience":"cart","key":"u","n":3,"position":"3-3-0","id":"` + id + `"}`
	if got, err := sent.MarshalJSON(); err != nil || string(got) != want {
		t.Errorf("got %s, %v; want %s", got, err, want)
	}
}

// Rule 33.
func TestTriggerWaitsForItsRevisionAndSkipsEarlierVersions(t *testing.T) {
	t.Parallel()
	f := &filter{cfg: &preset.Config{Mode: preset.Trigger}, rule: control.Rule{Revision: 7, Version: 2}}
	f.barrier = func(_ context.Context, r CaughtUpRequest) (uint64, error) {
		if r.Revision != 7 {
			t.Errorf("the barrier's revision: got %d, want 7", r.Revision)
		}
		return 0, errBehind
	}
	for version, want := range map[uint64]Skip{1: SkipRuleChanged, 2: ""} {
		got, err := f.beforeAttempt(t.Context(), &delivery{record: &record{summary: summary{Version: version}}})
		if err != nil || got.send != nil || got.skip != want {
			t.Errorf("version %d: got %+v and %v, want nothing sent and the skip %q", version, got, err, want)
		}
	}
}

// Rule 38a.
func TestTriggerReadsTheRecordAfterTheBarrier(t *testing.T) {
	simulate(t, func(t *testing.T) {
		cfg := storedConfig(preset.Config{Mode: preset.Trigger, Attempts: 1})
		r := newRig(t, cfg, preset.Limits{}, always(http.StatusOK))
		r.filter.barrier = func(_ context.Context, request CaughtUpRequest) (uint64, error) {
			if want := request.Key == "anon"; request.Anonymous != want {
				t.Errorf("%s waits for all partitions: got %t, want %t", request.Key, request.Anonymous, want)
			}
			switch waited := time.Since(r.started); {
			case waited < 10*time.Second:
				return 0, context.DeadlineExceeded
			case waited < 20*time.Second:
				return 0, errBehind
			case request.Key == "buyer": // the order was the last of the backlog
				r.toggle("buyer")
			}
			return 0, nil
		}
		r.toggle("buyer", "anon")
		r.wantAfter(t, 19*time.Second)
		r.wantAfter(t, time.Minute, "anon entered")
	})
}
