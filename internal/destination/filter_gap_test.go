package destination

import (
	"context"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/usher-audiences/usher"
	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/internal/broker/intake"
	"github.com/usher-audiences/usher/internal/destination/preset"
	"github.com/usher-audiences/usher/internal/testutil"
)

// gapRig is a trigger whose barrier reports gaps.
type gapRig struct {
	*rig
	t     *testing.T
	state atomic.Pointer[intake.State]
	ahead time.Duration // of the servers' clock
	asked atomic.Int64
}

// newGapRig begins at the end of a gap of one minute.
func newGapRig(t *testing.T, cfg preset.Config) *gapRig {
	t.Helper()
	cfg.Mode = preset.Trigger
	g := &gapRig{rig: newRig(t, storedConfig(cfg), preset.Limits{}, always(http.StatusOK)), t: t}
	g.endGap(time.Minute)
	g.filter.barrier = func(context.Context, CaughtUpRequest) (uint64, error) {
		g.asked.Add(1)
		state := *g.state.Load()
		state.Now = time.Now().Add(g.ahead)
		g.filter.gaps.observe(&state)
		return 0, nil
	}
	return g
}

func (g *gapRig) endGap(length time.Duration) {
	now := time.Now().Add(g.ahead)
	g.state.Store(&intake.State{Resumed: now, Past: intake.Gap{Began: now.Add(-length), Ended: now}})
}

func (g *gapRig) endWait(keys ...string) {
	for _, key := range keys {
		g.move(key, usher.CauseDeadline, "")
	}
}

// enter passes on an entry of Ann's into any audience.
func (g *gapRig) enter(audience string, cause usher.Cause, expiresAt string) *delivery {
	g.mu.Lock()
	seq, now := uint64(len(g.stream)+1), time.Now()
	r, _ := newRecord("transitions."+audience+".ann", seq, now, nil, fmt.Appendf(nil,
		`{"type":"entered","audience":%q,"key":"ann","userId":"ann","n":1,"position":"1-%d-0","at":%q,"cause":%q,"expiresAt":%s}`,
		audience, seq, now.Format(time.RFC3339Nano), cause, expiresAt))
	g.stream[seq], g.last[r.subject] = r, r
	g.mu.Unlock()
	d := &delivery{record: r, arrived: now}
	g.add(d)
	return d
}

// expectAt lets the clock reach a time after the rig's start, and checks whose entries have been delivered.
func (g *gapRig) expectAt(at time.Duration, want ...string) {
	g.t.Helper()
	pass(time.Until(g.started.Add(at)))
	_, got := g.seen()
	got = slices.Clone(got)
	for i := range got {
		got[i] = strings.TrimSuffix(got[i], " entered")
	}
	if slices.Sort(got); !slices.Equal(got, want) {
		g.t.Fatalf("after %v: delivered %v, want %v", at, got, want)
	}
}

func TestGapHoldsOnlyEntriesThatFollowAWait(t *testing.T) {
	simulate(t, func(t *testing.T) {
		g := newGapRig(t, preset.Config{})
		g.endWait("buyer", "leaver")
		g.move("idle", usher.CauseSessionEnd, "")
		g.move("lapsed", usher.CauseWindow, "")
		g.toggle("clicker")
		g.expectAt(100*time.Millisecond, "clicker")
		pass(50 * time.Second)
		g.endWait("later")
		g.toggle("buyer")
		g.expectAt(59900*time.Millisecond, "clicker")
		g.expectAt(60100*time.Millisecond, "clicker", "idle", "lapsed", "later", "leaver")
		if got := g.tally.snapshot().Skipped[SkipLeft]; got != 1 {
			t.Errorf("%d were skipped as left, want 1", got)
		}
	})
}

func TestOpenGapHoldsUntilItHasEnded(t *testing.T) {
	simulate(t, func(t *testing.T) {
		g := newGapRig(t, preset.Config{})
		g.state.Store(&intake.State{OpenSince: time.Now()})
		g.endWait("ann")
		g.expectAt(20 * time.Second)
		g.endGap(20 * time.Second)
		g.expectAt(39900 * time.Millisecond)
		g.expectAt(40100*time.Millisecond, "ann")
	})
}

func TestGapWaitFollowsTheServersClock(t *testing.T) {
	simulate(t, func(t *testing.T) {
		g := newGapRig(t, preset.Config{})
		g.ahead = time.Hour
		g.endGap(time.Minute)
		g.endWait("ann")
		g.expectAt(59900 * time.Millisecond)
		g.expectAt(60100*time.Millisecond, "ann")
	})
}

func TestGapWaitTakesHalfOfMaxAge(t *testing.T) {
	simulate(t, func(t *testing.T) {
		g := newGapRig(t, preset.Config{MaxAge: 40 * time.Second})
		g.endWait("ann")
		g.expectAt(19900 * time.Millisecond)
		g.expectAt(20100*time.Millisecond, "ann")
	})
}

func TestGapWaitTakesHalfOfTheMembership(t *testing.T) {
	simulate(t, func(t *testing.T) {
		g := newGapRig(t, preset.Config{})
		g.enter("cart", usher.CauseDeadline, time.Now().Add(30*time.Second).Format(`"`+time.RFC3339+`"`))
		g.expectAt(14900 * time.Millisecond)
		g.expectAt(15100*time.Millisecond, "ann")
	})
}

func TestHeldEntryDoesNotDelayItsUser(t *testing.T) {
	simulate(t, func(t *testing.T) {
		g := newGapRig(t, preset.Config{})
		var entries []*delivery
		for _, audience := range []string{"a", "b", "c", "d"} {
			entries = append(entries, g.enter(audience, usher.CauseDeadline, "null"))
		}
		entries = slices.Insert(entries, 0, g.enter("welcome", usher.CauseEvent, "null"))
		g.expectAt(100*time.Millisecond, "ann")
		g.expectAt(61*time.Second, "ann", "ann", "ann", "ann", "ann")
		for i, d := range entries {
			if sent, _ := d.transition(); g.ids[i] != sent.ID() {
				t.Errorf("request %d is not the entry into %s", i, d.Audience)
			}
		}
	})
}

// Rule 38b.
func TestHeldEntriesEnlargeTheWindow(t *testing.T) {
	simulateJobs(t, jobFields+", mode: trigger", func(c *jobCluster) {
		began := time.Now()
		c.playBarrier(func() CaughtUp { return CaughtUp{Gaps: &intake.State{OpenSince: began, Now: time.Now()}} })
		a := c.start("a")
		c.cause = usher.CauseDeadline
		c.toggle("ann", "bob", "cy")
		c.expectNoWork(3 * time.Second)
		consumer, err := c.js.Consumer(c.Context(), subject.StreamTransitions, c.destination(a).durable())
		testutil.Must(c, err)
		if got, want := consumer.CachedInfo().Config.MaxAckPending, windowMin+3; got != want {
			c.Errorf("got a window of %d, want %d", got, want)
		}
	})
}

func TestHeldEntriesAskNoNodeEach(t *testing.T) {
	simulate(t, func(t *testing.T) {
		g := newGapRig(t, preset.Config{})
		for n := range 1000 {
			g.endWait(fmt.Sprint("u", n))
		}
		g.expectAt(59 * time.Second)
		if got := g.asked.Load(); got >= 1000 {
			t.Errorf("1000 held entries caused %d requests, want fewer", got)
		}
	})
}

func TestHeldEntriesLeaveRoomInTheLargestWindow(t *testing.T) {
	simulate(t, func(t *testing.T) {
		g := newGapRig(t, preset.Config{})
		window := map[uint64]*delivery{}
		enter := func(count int) {
			for range count {
				d := g.enter(fmt.Sprint("a", len(window)), usher.CauseDeadline, "null")
				window[d.seq] = d
			}
			pass(time.Second)
		}
		enter(4)
		if got := g.heldForGap(window, 8); got != 4 {
			t.Fatalf("%d are held, want 4", got)
		}
		enter(3)
		g.expectAt(3*time.Second, "ann")
		if got := g.heldForGap(window, 4); got != 3 {
			t.Fatalf("under the server's lower limit, %d are held, want 3", got)
		}
		g.expectAt(10*time.Second, "ann", "ann", "ann", "ann")
	})
}
