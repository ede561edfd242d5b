package actors

import (
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/usher-audiences/usher/actors/partition"
	"github.com/usher-audiences/usher/rules/membership"
)

// seen is an audience with a backfill of one hour.
const seen = `
audience: seen
when: {event: Seen, within: lifetime}
backfill: {replay: 1h}
`

// TestBackfill defines an audience that reaches back an hour. Users seen in that hour enter at once, active
// or not.
func TestBackfill(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newTestBus(t, 2, soon)
		c := config(b, 2)
		c.SessionsMax = 4
		n := begin(t, c)
		early, late := userKeys(60)[:20], userKeys(60)[20:]
		for _, key := range early {
			b.event(t, key, "Seen")
		}
		pass(time.Hour)
		for _, key := range late {
			b.event(t, key, "Seen")
		}
		pass(time.Minute)
		b.define(t, soon+"---"+seen)
		pass(time.Second) // the backfill is paced
		for _, p := range n.Status().Partitions {
			if p.Revision != 2 {
				t.Errorf("partition %d: revision %d in force, want 2", p.Partition, p.Revision)
			}
		}
		got := b.byKey()
		for i, key := range append(early, late...) {
			want := 2 // an entry, and an exit when the window passed
			if i >= len(early) {
				want = 3
			}
			ts := got[key]
			if len(ts) != want {
				t.Errorf("%s: got %d transitions, want %d", key, len(ts), want)
			} else if want == 3 && (ts[0].Audience != "seen" || ts[0].Cause != membership.CauseRuleChanged) {
				t.Errorf("%s: the first transition by audience is %s by %s, want seen by %s", key, ts[0].Audience, ts[0].Cause, membership.CauseRuleChanged)
			}
		}
		drain(t, n)
	})
}

// TestSuperseded checks that a partition restarts when its machine finds another owner ahead.
func TestSuperseded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		keys := userKeys(10)
		b := newTestBus(t, 1, toggle)
		n := startWrapped(t, config(b, 1), func(life int, m stepper, in partition.Input) []partition.Effect {
			if msg, ok := in.(*partition.Message); ok && life == 1 && msg.Seq == 5 {
				return []partition.Effect{partition.Superseded{}}
			}
			return m.Step(in)
		})
		synctest.Wait()
		for i := range 2 {
			for _, key := range keys {
				b.setTrait(t, key, i == 0)
			}
		}
		pass(time.Second)
		b.checkToggled(t, keys, 2)
		if s := n.Status(); s.Total.Restarts != 1 || !s.Ready {
			t.Errorf("got %d restarts, ready %t, want 1, true", s.Total.Restarts, s.Ready)
		}
		drain(t, n)
	})
}

// TestPlansAreCached checks that partitions share the plan for the same pair of rule sets.
func TestPlansAreCached(t *testing.T) {
	var p planCache
	none, first := compiled(t, 0, ""), compiled(t, 1, seen)
	plan := p.plan(none, first)
	if plan == nil || plan.Set != first {
		t.Fatalf("the plan of a first audience is %+v, want one that reads the log for it", plan)
	}
	if again := p.plan(none, first); again != plan {
		t.Error("another partition was made another plan")
	}
	if other := p.plan(first, compiled(t, 2, seen)); other != nil {
		t.Errorf("audiences that stay as they are have a plan: %+v", other)
	}
	if again := p.plan(none, first); again == nil || again.Set != first {
		t.Errorf("after another change the plan is %+v", again)
	}
}

// TestEditLoadsOnlyAffectedUsers applies edits to stored users, with a restart after each.
func TestEditLoadsOnlyAffectedUsers(t *testing.T) {
	t.Parallel()
	const stored, lit = 300, 30
	const dormant = "---\naudience: lit-fans\nwhen: {all: [{trait: lamp, eq: true}, {event: Liked, within: 7d}]}\n"
	synctest.Test(t, func(t *testing.T) {
		b := newTestBus(t, 1, soon)
		keys := userKeys(stored)
		for i, key := range keys {
			b.setTrait(t, key, i < lit)
		}
		drain(t, begin(t, config(b, 1)))
		pass(3 * time.Hour) // the trait updates are older than any backfill
		for _, c := range []struct {
			name, documents string
			audience        membership.AudienceKey
			members, loads  int
		}{
			{"an event audience", soon + dormant + "backfill: {replay: 1m}\n", "lit-fans", 0, 0},
			{"a trait audience", soon + "---" + toggle, "switched-on", lit, lit},
			{"its deletion", soon, "switched-on", 0, lit},
			{"its recreation", soon + "---" + toggle + dormant + "backfill: {replay: 1m}\n", "switched-on", lit, lit},
		} {
			n := begin(t, config(b, 1))
			b.define(t, c.documents)
			pass(time.Minute)
			if members, loads := n.Attendance()[c.audience].Members, n.Status().Total.Loads; members != c.members || loads != uint64(c.loads) {
				t.Errorf("%s: got %d members after %d loads, want %d after %d", c.name, members, loads, c.members, c.loads)
			}
			drain(t, n)
		}

		n := begin(t, config(b, 1))
		skipped := keys[stored-1]
		b.event(t, skipped, "Liked")
		b.setTrait(t, skipped, true)
		pass(time.Second)
		if got := n.Attendance(); got["lit-fans"].Members != 1 || got["switched-on"].Members != lit+1 {
			t.Errorf("after a skipped user's return: got %+v, want them in both audiences", got)
		}
		drain(t, n)
	})
}

// TestSweepServesMembersFirst counts the users that a sweep has loaded when it decides its last transition. Every
// user has a backfill, and the members' events are spread over the log.
func TestSweepServesMembersFirst(t *testing.T) {
	t.Parallel()
	const stored, every = 600, 50
	const fans = "audience: fans\nwhen: {event: Liked, count: 3, within: 1d}\n"
	for name, c := range map[string]struct {
		before, after string
		sessionsMax   int
	}{
		"entries from a stored backfill":    {soon, soon + "---\n" + fans, 256},
		"entries from a backfill in memory": {soon, soon + "---\n" + fans, 100_000},
		"exits from an edited audience":     {fans, "audience: fans\nwhen: {event: [Liked, Loved], count: 4, within: 1d}\n", 256},
	} {
		synctest.Test(t, func(t *testing.T) {
			b := newTestBus(t, 1, c.before)
			first := begin(t, config(b, 1))
			for i, key := range userKeys(stored) {
				b.event(t, key, "Liked")
				if i%every == every-1 {
					b.event(t, key, "Liked")
					b.event(t, key, "Liked")
				}
			}
			pass(time.Minute)
			drain(t, first)

			cfg := config(b, 1)
			cfg.SessionsMax = c.sessionsMax
			var loads, loadsBefore, transitions atomic.Int64
			n := startWrapped(t, cfg, func(_ int, m stepper, in partition.Input) []partition.Effect {
				effects := m.Step(in)
				for _, e := range effects {
					switch e.(type) {
					case partition.ReadSnapshot:
						loads.Add(1)
					case partition.Publish:
						transitions.Add(1)
						loadsBefore.Store(loads.Load())
					}
				}
				return effects
			})
			pass(time.Minute)
			b.define(t, c.after)
			pass(time.Minute)
			const members = stored / every
			if transitions.Load() != members || loads.Load() < stored || loadsBefore.Load() > 3*members {
				t.Errorf("%s: got %d transitions within %d of %d loads, want %d within %d of at least %d",
					name, transitions.Load(), loadsBefore.Load(), loads.Load(), members, 3*members, stored)
			}
			drain(t, n)
		})
	}
}
