package actors

import (
	"errors"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/usher-audiences/usher/actors/partition"
	"github.com/usher-audiences/usher/rules/membership"
)

// TestOrderWhilePassivating has far more users than fit in memory, so that they are constantly evicted and
// reloaded, and compares every transition with the log.
func TestOrderWhilePassivating(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const partitions, rounds, burst = 3, 10, 2
		keys := userKeys(200)
		b := newTestBus(t, partitions, toggle)
		c := config(b, partitions)
		c.SessionsMax = 20
		n := begin(t, c)
		for range rounds {
			for i := range burst {
				for _, key := range keys {
					b.setTrait(t, key, i%2 == 0)
				}
			}
			synctest.Wait()
		}
		b.checkToggled(t, keys, rounds*burst)
		s := n.Status().Total
		if s.Passivations < 1000 || s.Sessions > c.SessionsMax {
			t.Errorf("got %d passivations and %d sessions, want >= 1000 and <= %d", s.Passivations, s.Sessions, c.SessionsMax)
		}
		if want := uint64(len(keys) * rounds * burst); s.Messages != want || s.Transitions != want {
			t.Errorf("got %d messages and %d transitions counted, want %d each", s.Messages, s.Transitions, want)
		}
		drain(t, n)
	})
}

func TestDrainSavesEverything(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		keys := userKeys(50)
		b := newTestBus(t, 2, toggle)
		c := config(b, 2)
		n := begin(t, c)
		for _, key := range keys {
			b.setTrait(t, key, true)
		}
		drain(t, n) // finishes the messages already read; the next owner gets the rest
		n = begin(t, config(b, 2))
		drain(t, n)
		for p := range b.partitions {
			if got, want := b.checkpoint(p).Seq, uint64(len(b.log(p))); got != want {
				t.Errorf("partition %d: checkpoint at %d, want %d", p, got, want)
			}
		}
		if got := b.snapshots(0) + b.snapshots(1); got != len(keys) {
			t.Errorf("got %d snapshots, want %d", got, len(keys))
		}
		b.checkToggled(t, keys, 1)
		before := b.delivered.Load()
		n = begin(t, config(b, 2))
		if b.delivered.Load() != before {
			t.Errorf("a start after a drain read %d messages again", b.delivered.Load()-before)
		}
		drain(t, n)
		if got := c.Cluster.(*fakeCluster).left; got != 1 {
			t.Errorf("left the cluster %d times, want 1", got)
		}
	})
}

// TestSilenceIsSaved checks that a snapshot records the start of its user's retention.
func TestSilenceIsSaved(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newTestBus(t, 1, toggle)
		n := begin(t, config(b, 1))
		b.setTrait(t, "member", true)
		b.setTrait(t, "guest", true)
		b.setTrait(t, "guest", false)
		synctest.Wait()
		heard := time.Now().UnixMilli()
		pass(time.Hour) // the sessions end
		drain(t, n)
		for key, want := range map[membership.UserKey]int64{"member": membership.Never, "guest": heard} {
			if s, err := partition.DecodeSnapshot(b.snapshot(0, key).Data); err != nil || s.Silent != want {
				t.Errorf("%s: got %+v, %v, want silent since %d", key, s, err, want)
			}
		}
	})
}

func TestCrashIsReplayed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		keys := userKeys(50)
		b := newTestBus(t, 2, toggle)
		n := begin(t, config(b, 2))
		b.latePublish = func(func()) {} // acknowledgements are lost: nothing is done, nothing saved
		for _, key := range keys {
			b.setTrait(t, key, true)
		}
		pass(time.Minute)
		if s := n.Status().Total; s.Unacknowledged != len(keys) {
			t.Errorf("got %d unacknowledged, want %d", s.Unacknowledged, len(keys))
		}
		crash(t, n)
		b.latePublish = nil
		n = begin(t, config(b, 2))
		for _, key := range keys {
			b.setTrait(t, key, false)
		}
		synctest.Wait()
		b.checkToggled(t, keys, 2)
		drain(t, n)
	})
}

func TestCrashIsAnError(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newTestBus(t, 2, toggle)
		n := begin(t, config(b, 2))
		b.latePublish = func(func()) {}
		b.setTrait(t, "user", true)
		synctest.Wait()
		ctx, cancel := contextFor(time.Second)
		defer cancel()
		if err := n.Drain(ctx); !errors.Is(err, ErrNotDrained) {
			t.Errorf("drain that cannot end: got %v, want ErrNotDrained", err)
		}
		if n.Ready() {
			t.Error("the node is ready after it was stopped")
		}
	})
}

func TestCheckpointEvery(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newTestBus(t, 1, toggle)
		c := config(b, 1)
		c.CheckpointEvery, c.CheckpointWorth = 3*time.Second, 1
		n := begin(t, c)
		b.setTrait(t, "user", true)
		pass(2900 * time.Millisecond)
		if got := b.checkpoint(0); got == nil || got.Seq != 1 {
			t.Errorf("checkpoint before the second one's time: got %+v, want the first, of the definitions", got)
		}
		pass(200 * time.Millisecond)
		if got := b.checkpoint(0); got == nil || got.Seq != 2 {
			t.Errorf("checkpoint: got %+v, want one at 2", got)
		}
		b.setTrait(t, "user", false)
		pass(3 * time.Second)
		s := n.Status().Partitions[0]
		if s.CheckpointSeq != 3 || s.CheckpointAge != 100 || s.Seq != 3 || s.Lag != 0 {
			t.Errorf("got checkpoint %d of %d ms ago, read %d, lag %d, want 3 of 100 ms ago, 3, 0", s.CheckpointSeq, s.CheckpointAge, s.Seq, s.Lag)
		}
		drain(t, n)
	})
}

// TestDeadlineIsKept needs the timer to fire, and the tick to be appended and read. The deadline is further
// away than one sleep of the timer.
func TestDeadlineIsKept(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newTestBus(t, 1, soon)
		n := begin(t, config(b, 1))
		b.event(t, "user", "Seen")
		synctest.Wait()
		entered := b.byKey()["user"]
		if len(entered) != 1 {
			t.Fatalf("got %d transitions, want an entry", len(entered))
		}
		pass(25*time.Second - 2*time.Millisecond)
		if got := len(b.transitions()); got != 1 {
			t.Fatalf("got %d transitions before the deadline, want 1", got)
		}
		pass(10 * time.Millisecond)
		got := b.byKey()["user"]
		want := membership.Position{At: entered[0].Position.At + 25_000}
		if len(got) != 2 || got[1].Kind != membership.Exited || got[1].Position != want {
			t.Errorf("got %+v, want an exit at %v", got, want)
		}
		if ticks := len(b.log(0)) - 2; ticks != 1 {
			t.Errorf("got %d ticks in the log, want 1", ticks)
		}
		drain(t, n)
	})
}

func TestDefinitionsTakeEffect(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newTestBus(t, 16, toggle)
		n := begin(t, config(b, 16))
		b.define(t, soon)
		pass(time.Second) // the backfill is paced
		for _, p := range n.Status().Partitions {
			if p.Revision != 2 {
				t.Errorf("partition %d: revision %d in force, want 2", p.Partition, p.Revision)
			}
		}
		b.event(t, "user", "Seen")
		synctest.Wait()
		if got := b.byKey()["user"]; len(got) != 1 || got[0].Audience != "seen-lately" {
			t.Errorf("got %+v, want an entry to the new audience", got)
		}
		drain(t, n)
	})
}

func TestConfigRefused(t *testing.T) {
	b := newTestBus(t, 1, "")
	for name, c := range map[string]Config{
		"bus":        {Cluster: newFakeCluster(1), Partitions: 1},
		"cluster":    {Bus: b, Partitions: 1},
		"partitions": {Bus: b, Cluster: newFakeCluster(1)},
	} {
		if n, err := Start(t.Context(), c); err == nil {
			t.Errorf("start without %s: got %v, want an error", name, n)
		}
	}
}

// TestMailboxIsBounded blocks the machine. The reader must block at the limit, and a stop must release it.
func TestMailboxIsBounded(t *testing.T) {
	for _, stopped := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			const messages, mailboxMax = 100, 8
			b := newTestBus(t, 1, "")
			c := config(b, 1)
			c.MailboxMax = mailboxMax
			still := make(chan struct{})
			var seen []uint64
			n := startWrapped(t, c, func(_ int, m stepper, in partition.Input) []partition.Effect {
				if in, ok := in.(*partition.Message); ok {
					<-still
					seen = append(seen, in.Seq)
				}
				return m.Step(in)
			})
			synctest.Wait()
			for range messages {
				b.setTrait(t, "user", true)
			}
			synctest.Wait()
			// At most one full batch is with the machine, one is queued, and one message waits for room.
			if got := b.delivered.Load(); got < 1 || got > mailboxMax+mailboxMax+1 {
				t.Errorf("got %d messages delivered, want at most %d", got, mailboxMax+mailboxMax+1)
			}
			if stopped {
				go close(still)
				crash(t, n)
				return
			}
			if got := n.Status().Partitions[0]; got.Lag != messages || got.End != messages {
				t.Errorf("got lag %d of %d, want %d", got.Lag, got.End, messages)
			}
			close(still)
			synctest.Wait()
			if len(seen) != messages || !slices.IsSorted(seen) {
				t.Errorf("got messages %v, want 1 to %d", seen, messages)
			}
			drain(t, n)
		})
	}
}
