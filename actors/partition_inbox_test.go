package actors

import (
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/usher-audiences/usher/actors/partition"
	"github.com/usher-audiences/usher/rules/membership"
)

// TestInboxIsBounded checks that a sender blocks on a full inbox until it is emptied or closed, and that the
// order is kept.
func TestInboxIsBounded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const most, messages = 3, 10
		b := newInbox(most)
		told, put := 0, 0
		go func() {
			m := new(partition.Message) // reused, as a reader does
			for m.Seq < messages {
				m.Seq++
				if b.put(m) {
					told++
				}
				put++
			}
		}()
		want := uint64(0)
		for want < messages-1 {
			synctest.Wait()
			if left := put - int(want); left > most {
				t.Fatalf("%d wait, at most %d may", left, most)
			}
			for _, a := range b.take() {
				if want++; a.message.Seq != want {
					t.Fatalf("got message %d, want %d", a.message.Seq, want)
				}
			}
		}
		if synctest.Wait(); told != 4 {
			t.Errorf("told %d times, want once for each time that something was taken, and for the last", told)
		}
		for range most - 1 {
			b.put(partition.LogOpened{})
		}
		b.close()
		if b.put(partition.LogOpened{}) {
			t.Error("the actor is told when it takes nothing any more")
		}
	})
}

// TestBacklogStaysOutOfMemory counts the users in memory through a start behind a backlog, a
// restart, a burst of deadlines and a definition change, and the reads that these cost.
func TestBacklogStaysOutOfMemory(t *testing.T) {
	t.Parallel()
	const (
		visitors, sessionsMax = 5000, 100
		// Beyond the cache, a partition holds the minimum pending work at which it pauses, the deadlines that
		// one message may fire, and the users being saved for eviction.
		usersMax = sessionsMax + 3*512
	)
	synctest.Test(t, func(t *testing.T) {
		b := newTestBus(t, 1, soon)
		var peak atomic.Int64
		start := func() *Node {
			c := config(b, 1)
			c.SessionsMax = sessionsMax
			return startWrapped(t, c, func(_ int, m stepper, in partition.Input) []partition.Effect {
				effects := m.Step(in)
				peak.Store(max(peak.Load(), int64(m.Status().Sessions+m.Status().Packed)))
				return effects
			})
		}
		check := func(phase string, n *Node, audience membership.AudienceKey, members int, readsMax uint64) {
			t.Helper()
			total := n.Status().Total
			if got := n.Attendance()[audience].Members; got != members || total.Loads > readsMax || total.RegisterReads > 0 {
				t.Errorf("%s: got %d members after %d snapshot and %d record reads, want %d after at most %d and 0",
					phase, got, total.Loads, total.RegisterReads, members, readsMax)
			}
			if got := peak.Swap(0); got > usersMax {
				t.Errorf("%s: %d users were in memory, want at most %d", phase, got, usersMax)
			}
		}

		n := start()
		synctest.Wait()
		drain(t, n)
		for _, key := range userKeys(visitors) {
			b.event(t, key, "Seen")
		}
		n = start()
		synctest.Wait()
		check("backlog", n, "seen-lately", visitors, 0)
		drain(t, n)

		n = start()
		synctest.Wait()
		check("restart", n, "seen-lately", visitors, 0)
		pass(time.Minute)
		check("deadlines", n, "seen-lately", 0, visitors)
		b.define(t, soon+"---"+seen)
		pass(time.Minute)
		check("definition change", n, "seen", visitors, 2*visitors)
		drain(t, n)
	})
}
