package actors

import (
	"encoding/json"
	"errors"
	"fmt"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/usher-audiences/usher/actors/partition"
	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/rules/membership"
)

func TestInspect(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newTestBus(t, 4, toggle)
		n := begin(t, config(b, 4))
		for i := range 3 {
			b.setTrait(t, "user 1", i%2 == 0)
		}
		synctest.Wait()
		in, err := n.Inspect(t.Context(), "user 1")
		if err != nil {
			t.Fatal(err)
		}
		if in.Key != "user 1" || in.Partition != b.partition(t, "user 1") || in.Traits["lamp"] != true {
			t.Errorf("got %+v", in)
		}
		if len(in.Memberships) != 1 || in.Memberships[0].Audience != "switched-on" {
			t.Errorf("memberships: got %+v, want switched-on", in.Memberships)
		}
		if len(in.Registers) != 1 || in.Registers[0].Type != "entered" || in.Registers[0].N != 3 || in.Registers[0].Sequence != 3 {
			t.Errorf("registers: got %+v, want entered with n 3", in.Registers)
		}
		if _, err := json.Marshal(in); err != nil {
			t.Error(err)
		}
		unknown, err := n.Inspect(t.Context(), "nobody")
		if err != nil || unknown.Key != "nobody" || len(unknown.Registers)+len(unknown.Memberships) != 0 {
			t.Errorf("inspect of nobody: got %+v, %v", unknown, err)
		}
		drain(t, n)
	})
}

func TestUserProgress(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newTestBus(t, 1, toggle)
		n := begin(t, config(b, 1))
		b.setTrait(t, "user", true)
		synctest.Wait()
		read := n.Status().Partitions[0].Seq
		for _, c := range []struct {
			seq  uint64
			now  int64
			want Progress
		}{{read, 0, CaughtUp}, {read + 1, 0, PartitionBehind}, {read, membership.Never, UserBehind}} {
			if got, err := n.UserProgress(t.Context(), "user", c.seq, c.now); err != nil || got != c.want {
				t.Errorf("%+v: got %v, %v", c, got, err)
			}
		}
		drain(t, n)
	})
}

// TestInspectSeesWhatWasRead queries a user while their snapshot is being loaded.
func TestInspectSeesWhatWasRead(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newTestBus(t, 1, toggle)
		c := config(b, 1)
		c.SessionsMax = 1
		n := begin(t, c)
		for i := range 20 {
			b.setTrait(t, "user", i%2 == 0)
			b.setTrait(t, "other", i%2 == 0)
			synctest.Wait()
			in, err := n.Inspect(t.Context(), "user")
			if err != nil {
				t.Fatal(err)
			}
			if got, want := len(in.Memberships), 1-i%2; got != want || len(in.Registers) != 1 || in.Registers[0].N != uint64(i+1) {
				t.Errorf("after %d messages: got %d memberships, want %d; registers %+v", i+1, got, want, in.Registers)
			}
		}
		drain(t, n)
	})
}

// noCheckpointBus never returns a checkpoint, so that no partition is ever served.
type noCheckpointBus struct{ *testBus }

func (noCheckpointBus) ReadCheckpoint(int, func(partition.CheckpointRead)) {}

func TestQueriesFailFast(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n, err := Start(t.Context(), config(noCheckpointBus{newTestBus(t, 1, toggle)}, 1))
		if err != nil {
			t.Fatal(err)
		}
		start := time.Now()
		if in, err := n.Inspect(t.Context(), "user"); !errors.Is(err, ErrUnavailable) {
			t.Errorf("inspect: got %v, %v, want ErrUnavailable", in, err)
		}
		if err := n.Forget(t.Context(), "user"); !errors.Is(err, ErrUnavailable) {
			t.Errorf("forget: got %v, want ErrUnavailable", err)
		}
		if got := time.Since(start); got != 0 {
			t.Errorf("waited %v, want an answer at once", got)
		}
		drain(t, n)
	})
}

func TestInvalidKey(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := begin(t, config(newTestBus(t, 1, ""), 1))
		if in, err := n.Inspect(t.Context(), ""); !errors.Is(err, subject.ErrNoKey) {
			t.Errorf("inspect: got %v, %v, want ErrNoKey", in, err)
		}
		drain(t, n)
	})
}

// TestQueryDuringARestart fails the queried partition. It responds as unavailable until it has restarted.
func TestQueryDuringARestart(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newTestBus(t, 1, toggle)
		n := startWrapped(t, config(b, 1), func(life int, m stepper, in partition.Input) []partition.Effect {
			if _, ok := in.(partition.Query); ok && life == 1 {
				panic("broken on purpose")
			}
			return m.Step(in)
		})
		synctest.Wait()
		b.setTrait(t, "user", true)
		synctest.Wait()
		if in, err := n.Inspect(t.Context(), "user"); !errors.Is(err, ErrUnavailable) {
			t.Errorf("while it breaks: got %+v, %v, want ErrUnavailable", in, err)
		}
		pass(time.Second)
		in, err := n.Inspect(t.Context(), "user")
		if err != nil || len(in.Memberships) != 1 {
			t.Errorf("got %+v, %v, want one membership", in, err)
		}
		drain(t, n)
	})
}

func TestEraseWithoutALeaseReportsWhatItFound(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newTestBus(t, 1, toggle)
		n := begin(t, config(b, 1))
		b.setTrait(t, "user", true)
		pass(10 * time.Second)
		cluster := n.config.Cluster.(*fakeCluster)
		cluster.unleased.Store(true)
		if found, err := n.Erase(t.Context(), "user"); !found || !errors.Is(err, ErrUnavailable) {
			t.Errorf("without a lease: got %t, %v; want true and ErrUnavailable", found, err)
		}
		cluster.unleased.Store(false)
		if found, err := n.Erase(t.Context(), "user"); found || err != nil {
			t.Errorf("the repetition: got %t, %v; want nothing found", found, err)
		}
		drain(t, n)
	})
}

func TestForget(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newTestBus(t, 2, toggle)
		n := begin(t, config(b, 2))
		b.setTrait(t, "user", true)
		b.setTrait(t, "other", true)
		pass(10 * time.Second) // past a checkpoint, so that there are snapshots
		if err := n.Forget(t.Context(), "user"); err != nil {
			t.Fatal(err)
		}
		if b.snapshot(b.partition(t, "user"), "user").Data != nil || len(b.byKey()["user"]) != 0 {
			t.Error("something of the forgotten key is still stored")
		}
		in, err := n.Inspect(t.Context(), "user")
		if err != nil || len(in.Traits)+len(in.Memberships)+len(in.Registers) != 0 {
			t.Errorf("inspect after forgetting: got %+v, %v", in, err)
		}
		if in, err := n.Inspect(t.Context(), "other"); err != nil || len(in.Memberships) != 1 {
			t.Errorf("inspect another: got %+v, %v", in, err)
		}
		drain(t, n)
		start := time.Now()
		if in, err := n.Inspect(t.Context(), "other"); !errors.Is(err, ErrUnavailable) || time.Since(start) > time.Second {
			t.Errorf("inspect after the drain: got %v, %v after %v, want ErrUnavailable at once", in, err, time.Since(start))
		}
		pass(deadLetterPause)
	})
}

// slowEraser erases slowly, as with a long log.
type slowEraser struct {
	*testBus
	erasures atomic.Int32
}

func (b *slowEraser) Erase(p int, e partition.Erase, done func(partition.Erased)) {
	b.erasures.Add(1)
	time.AfterFunc(20*time.Second, func() { b.testBus.Erase(p, e, done) })
}

// TestSlowErasure checks that the caller waits for a slow erasure, and that it runs once.
func TestSlowErasure(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := &slowEraser{testBus: newTestBus(t, 1, toggle)}
		n := begin(t, config(b, 1))
		b.setTrait(t, "user", true)
		synctest.Wait()
		start := time.Now()
		if err := n.Forget(t.Context(), "user"); err != nil {
			t.Errorf("after %v: %v", time.Since(start), err)
		}
		pass(time.Minute)
		if got := b.erasures.Load(); got != 1 {
			t.Errorf("the key was erased %d times, want once", got)
		}
		drain(t, n)
	})
}

func TestExplain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newTestBus(t, 4, toggle)
		n := begin(t, config(b, 4))
		b.setTrait(t, "user 1", true)
		synctest.Wait()
		x, err := n.Explain(t.Context(), "user 1", "switched-on", time.Now().UnixMilli())
		if err != nil {
			t.Fatal(err)
		}
		if x.Key != "user 1" || x.Partition != b.partition(t, "user 1") || !x.Member || !x.When.True || x.When.Observed != true {
			t.Errorf("got %+v", x)
		}
		b.setTrait(t, "user 1", false)
		synctest.Wait()
		if x, err = n.Explain(t.Context(), "user 1", "switched-on", 0); err != nil || x.Member || x.When.Observed != false || x.At == 0 {
			t.Errorf("after the lamp went out: got %+v, %v", x, err)
		}
		if x, err = n.Explain(t.Context(), "nobody", "switched-on", 0); err != nil || x.Member || x.When.Observed != nil {
			t.Errorf("nobody: got %+v, %v", x, err)
		}
		if _, err := n.Explain(t.Context(), "user 1", "unknown", 0); !errors.Is(err, ErrAudience) {
			t.Errorf("got %v, want ErrAudience", err)
		}
		drain(t, n)
	})
}

func TestSignedInAsFailsLikeExplain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newTestBus(t, 1, toggle+`
---
{entity: account, id: context.groupId, events: [Seen]}
---
{audience: busy, scope: account, when: {event: Seen}}
`)
		n := begin(t, config(b, 1))
		for _, c := range []struct {
			audience membership.AudienceKey
			key      membership.UserKey
			want     error
		}{
			{"switched-on", "ann", nil}, {"busy", "account:acme", nil},
			{"unknown", "ann", ErrAudience}, {"busy", "ann", ErrScope}, {"switched-on", "account:acme", ErrScope},
		} {
			_, explained := n.Explain(t.Context(), c.key, c.audience, 0)
			user, err := n.SignedInAs(t.Context(), c.audience, c.key)
			if user != "" || !errors.Is(err, c.want) || fmt.Sprint(err) != fmt.Sprint(explained) {
				t.Errorf("%s in %s: got %q, %v, want %v as %v", c.key, c.audience, user, err, c.want, explained)
			}
		}
		drain(t, n)
	})
}
