package actors

import (
	"context"
	"errors"
	"math/rand/v2"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/asynkron/protoactor-go/actor"

	"github.com/usher-audiences/usher/actors/partition"
	"github.com/usher-audiences/usher/cluster/placement"
	"github.com/usher-audiences/usher/rules/membership"
)

// startManual starts a node whose partitions the test assigns.
func startManual(t testing.TB, b *testBus, change func(*Config)) (*Node, *fakeCluster) {
	t.Helper()
	c := config(b, b.partitions)
	own := newFakeCluster(b.partitions)
	own.manual = true
	c.Cluster = own
	if change != nil {
		change(&c)
	}
	n, err := Start(context.Background(), c)
	if err != nil {
		t.Fatal(err)
	}
	return n, own
}

// lateBus holds back the responses to checkpoint reads until the test releases them.
type lateBus struct {
	*testBus
	begin chan struct{}
}

func (l *lateBus) ReadCheckpoint(p int, done func(partition.CheckpointRead)) {
	go func() {
		<-l.begin
		l.testBus.ReadCheckpoint(p, done)
	}()
}

// ownedPartitions lists the partitions in a node's status.
func ownedPartitions(n *Node) []int {
	var have []int
	for _, p := range n.Status().Partitions {
		have = append(have, p.Partition)
	}
	return have
}

// releaseCounter counts how often a partition was released.
type releaseCounter struct{ times int }

func (l *releaseCounter) released() { l.times++ }

func TestHandOver(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		keys := userKeys(40)
		b := newTestBus(t, 2, toggle)
		begin := make(chan struct{})
		first, one := startManual(t, b, func(c *Config) { c.Bus = &lateBus{b, begin} })
		second, two := startManual(t, b, nil)
		if !first.Ready() || ownedPartitions(first) != nil {
			t.Errorf("a member without partitions: ready %t, has %v, want true, none", first.Ready(), ownedPartitions(first))
		}
		one.holder.Take(0)
		one.holder.Take(1)
		if first.Ready() {
			t.Error("ready before a partition that was given has begun")
		}
		close(begin)
		synctest.Wait()
		for i := range 4 {
			for _, key := range keys {
				b.setTrait(t, key, i%2 == 0)
			}
			if i == 1 {
				one.holder.HandOver(0, func() { two.holder.Take(0) })
			}
		}
		synctest.Wait()
		b.checkToggled(t, keys, 4)
		if got, want := ownedPartitions(first), []int{1}; !slices.Equal(got, want) || !first.Ready() {
			t.Errorf("the one that handed over: has %v, ready %t, want %v, true", got, first.Ready(), want)
		}
		if got, want := ownedPartitions(second), []int{0}; !slices.Equal(got, want) || !second.Ready() {
			t.Errorf("the one that took: has %v, ready %t, want %v, true", got, second.Ready(), want)
		}
		s := first.Status()
		if s.LastHandOver == nil || s.LastHandOver.Partition != 0 || s.Total.HandOvers != 1 || s.Total.Takeovers != 2 {
			t.Errorf("last hand-over %+v, counted %d and %d takeovers, want partition 0, 1, 2", s.LastHandOver, s.Total.HandOvers, s.Total.Takeovers)
		}
		if got := s.Total.Transitions + second.Status().Total.Transitions; got != uint64(4*len(keys)) {
			t.Errorf("both count %d transitions, want %d: what a partition counted stays when it goes", got, 4*len(keys))
		}
		drain(t, first)
		drain(t, second)
	})
}

// TestHandOverSavesFirst checks that a partition is served until nearly everything is saved: reading stops
// with few users left to save.
func TestHandOverSavesFirst(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newTestBus(t, 1, toggle)
		n, c := startManual(t, b, nil)
		c.holder.Take(0)
		synctest.Wait()
		keys := userKeys(500)
		for _, key := range keys {
			b.setTrait(t, key, true)
		}
		synctest.Wait()
		var handed releaseCounter
		c.holder.HandOver(0, handed.released)
		synctest.Wait()
		if handed.times != 1 || b.snapshots(0) != len(keys) || b.checkpoint(0).Seq != uint64(len(b.log(0))) {
			t.Errorf("released %d times with %d snapshots and the checkpoint at %d, want once, %d, %d",
				handed.times, b.snapshots(0), b.checkpoint(0).Seq, len(keys), len(b.log(0)))
		}
		before := b.delivered.Load()
		c.holder.Take(0)
		synctest.Wait()
		if b.delivered.Load() != before {
			t.Errorf("the next life read %d messages again", b.delivered.Load()-before)
		}
		drain(t, n)
	})
}

// TestReassignedWhileStopping reassigns a partition while its previous actor is still stopping.
func TestReassignedWhileStopping(t *testing.T) {
	for name, goes := range map[string]func(h placement.Holder, l *releaseCounter){
		"handed over":             func(h placement.Holder, l *releaseCounter) { h.HandOver(0, l.released) },
		"handed over twice":       func(h placement.Holder, l *releaseCounter) { h.HandOver(0, func() {}); h.HandOver(0, l.released) },
		"handed over and dropped": func(h placement.Holder, l *releaseCounter) { h.HandOver(0, l.released); h.Drop(0) },
		"dropped":                 func(h placement.Holder, l *releaseCounter) { h.Drop(0); l.released() },
		"dropped, handed over":    func(h placement.Holder, l *releaseCounter) { h.Drop(0); h.HandOver(0, l.released) },
		"taken and handed over":   func(h placement.Holder, l *releaseCounter) { h.Drop(0); h.Take(0); h.HandOver(0, l.released) },
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				keys := userKeys(30)
				b := newTestBus(t, 1, toggle)
				n, c := startManual(t, b, nil)
				c.holder.Take(0)
				synctest.Wait()
				for i := range 6 {
					for _, key := range keys {
						b.setTrait(t, key, i%2 == 0)
					}
					var handed releaseCounter
					goes(c.holder, &handed)
					c.holder.Take(0)
					synctest.Wait()
					if handed.times != 1 || !n.Ready() || !slices.Equal(ownedPartitions(n), []int{0}) {
						t.Fatalf("released %d times, ready %t, has %v, want once, true, partition 0", handed.times, n.Ready(), ownedPartitions(n))
					}
				}
				b.checkToggled(t, keys, 6)
				drain(t, n)
			})
		})
	}
}

// TestUnassignedBeforeRestart unassigns a partition between a failure and its restart.
func TestUnassignedBeforeRestart(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newTestBus(t, 1, toggle)
		c := config(b, 1)
		n := startWrapped(t, c, func(life int, m stepper, in partition.Input) []partition.Effect {
			if in, ok := in.(*partition.Message); ok && in.Kind == partition.TraitsMessage && life == 1 {
				panic("broken on purpose")
			}
			return m.Step(in)
		})
		h := c.Cluster.(*fakeCluster).holder
		synctest.Wait()
		b.setTrait(t, "user", true)
		synctest.Wait()
		if got := n.Status().Partitions[0].State; got != "broken" {
			t.Fatalf("state: got %s, want broken", got)
		}
		var handed releaseCounter
		h.HandOver(0, handed.released)
		synctest.Wait()
		if handed.times != 1 || ownedPartitions(n) != nil {
			t.Errorf("released %d times, has %v, want once, none", handed.times, ownedPartitions(n))
		}
		pass(time.Minute)
		if got := n.Status().Total.Restarts; got != 0 || ownedPartitions(n) != nil {
			t.Errorf("restarted %d times after it was handed over; has %v", got, ownedPartitions(n))
		}
		h.Take(0)
		synctest.Wait()
		b.checkToggled(t, []membership.UserKey{"user"}, 1)
		drain(t, n)
	})
}

// TestFailureDuringHandOver checks that a partition that fails during its drain is released, not restarted.
func TestFailureDuringHandOver(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newTestBus(t, 1, toggle)
		c := config(b, 1)
		n := startWrapped(t, c, func(life int, m stepper, in partition.Input) []partition.Effect {
			if _, ok := in.(partition.Drain); ok && life == 1 {
				panic("broken on purpose")
			}
			return m.Step(in)
		})
		h := c.Cluster.(*fakeCluster).holder
		synctest.Wait()
		b.setTrait(t, "user", true)
		synctest.Wait()
		var handed releaseCounter
		h.HandOver(0, handed.released)
		pass(time.Minute)
		if handed.times != 1 || ownedPartitions(n) != nil || n.Status().Total.Restarts != 0 {
			t.Errorf("released %d times, has %v, restarted %d times, want once, none, never", handed.times, ownedPartitions(n), n.Status().Total.Restarts)
		}
		h.Take(0)
		synctest.Wait()
		b.checkToggled(t, []membership.UserKey{"user"}, 1)
		drain(t, n)
	})
}

func TestFenced(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newTestBus(t, 2, toggle)
		n, c := startManual(t, b, nil)
		c.holder.Take(0)
		c.holder.Take(1)
		synctest.Wait()
		b.latePublish = func(func()) {} // so that a drain cannot finish
		b.setTrait(t, "user", true)
		synctest.Wait()
		cause := errors.New("evicted")
		c.holder.Fenced(cause)
		synctest.Wait()
		if n.Ready() || ownedPartitions(n) == nil {
			t.Errorf("fenced: ready %t, shows %v, want false, and what it had", n.Ready(), ownedPartitions(n))
		}
		if err := <-n.Failed(); !errors.Is(err, ErrFenced) || !errors.Is(err, cause) {
			t.Errorf("failed: got %v, want ErrFenced for the cause", err)
		}
		if _, err := n.Inspect(t.Context(), "user"); !errors.Is(err, ErrUnavailable) {
			t.Errorf("inspect: got %v, want ErrUnavailable", err)
		}
		drain(t, n)
		if c.left != 1 {
			t.Errorf("left the cluster %d times, want 1", c.left)
		}
		b.latePublish = nil
		n, c = startManual(t, b, nil)
		c.holder.Take(b.partition(t, "user"))
		synctest.Wait()
		b.checkToggled(t, []membership.UserKey{"user"}, 1)
		drain(t, n)
	})
}

// TestCacheIsDivided checks that SessionsMax is split among the node's current partitions.
func TestCacheIsDivided(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newTestBus(t, 2, toggle)
		n, c := startManual(t, b, func(c *Config) { c.SessionsMax = 20 })
		keys := userKeys(200)
		c.holder.Take(0)
		synctest.Wait()
		all := func(want int) {
			t.Helper()
			for _, key := range keys {
				b.event(t, key, "Seen")
			}
			synctest.Wait()
			for _, p := range n.Status().Partitions {
				if p.Sessions != want {
					t.Errorf("partition %d has %d sessions, want %d", p.Partition, p.Sessions, want)
				}
			}
		}
		all(20)
		c.holder.Take(1)
		synctest.Wait()
		if got := n.Status().Partitions[0].Sessions; got != 10 {
			t.Errorf("after another was taken: %d sessions, want 10", got)
		}
		all(10)
		c.holder.Drop(0)
		synctest.Wait()
		all(20)
		drain(t, n)
	})
}

// elsewhereCluster locates every key on another node.
type elsewhereCluster struct{ *fakeCluster }

func (elsewhereCluster) Locate(_, _ string) (*actor.PID, error) {
	return actor.NewPID("127.0.0.1:1", supervisorName), nil
}

func TestQueriesNeedOwnership(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newTestBus(t, 1, toggle)
		c := config(b, 1)
		own := newFakeCluster(1)
		c.Cluster = elsewhereCluster{own}
		n := begin(t, c)
		if _, err := n.Inspect(t.Context(), "user"); !errors.Is(err, ErrElsewhere) {
			t.Errorf("inspect what another owns: got %v, want ErrElsewhere", err)
		}
		drain(t, n)

		n = begin(t, config(b, 1))
		cluster := n.config.Cluster.(*fakeCluster)
		cluster.unleased.Store(true)
		if in, err := n.Inspect(t.Context(), "user"); !errors.Is(err, ErrUnavailable) {
			t.Errorf("inspect without a lease: got %+v, %v, want ErrUnavailable", in, err)
		}
		cluster.unleased.Store(false)
		if _, err := n.Inspect(t.Context(), "user"); err != nil {
			t.Errorf("inspect when the lease comes back: %v", err)
		}
		drain(t, n)
	})
}

// TestRandomAssignments assigns partitions to three nodes at random, as a cluster never would: a partition may have
// several owners or none, and handovers are cancelled. The published transitions must be unaffected.
func TestRandomAssignments(t *testing.T) {
	for seed := range uint64(30) {
		synctest.Test(t, func(t *testing.T) {
			const partitions, rounds = 3, 40
			random := rand.New(rand.NewPCG(seed, 1))
			keys := userKeys(12)
			b := newTestBus(t, partitions, toggle)
			var nodes []*Node
			var holders []placement.Holder
			for range 3 {
				n, c := startManual(t, b, func(c *Config) { c.SessionsMax = 6 })
				nodes, holders = append(nodes, n), append(holders, c.holder)
			}
			for p := range partitions { // so that the rules are active
				holders[0].Take(p)
			}
			synctest.Wait()
			var handed []*releaseCounter
			for round := range rounds {
				for _, key := range keys {
					b.setTrait(t, key, round%2 == 0)
				}
				for range random.IntN(6) {
					h, p := holders[random.IntN(3)], random.IntN(partitions)
					switch random.IntN(5) {
					case 0, 1, 2:
						h.Take(p)
					case 3:
						l := &releaseCounter{}
						handed = append(handed, l)
						h.HandOver(p, l.released)
					default:
						h.Drop(p)
					}
				}
				if random.IntN(3) > 0 {
					synctest.Wait()
				}
				if random.IntN(4) == 0 {
					pass(time.Duration(random.IntN(6000)) * time.Millisecond)
				}
			}
			for p := range partitions {
				holders[1].Drop(p)
				holders[2].Drop(p)
				holders[0].Take(p)
			}
			synctest.Wait()
			b.checkToggled(t, keys, rounds)
			for i, l := range handed {
				if l.times != 1 {
					t.Errorf("seed %d: hand-over %d was released %d times", seed, i, l.times)
				}
			}
			if !nodes[0].Ready() || len(ownedPartitions(nodes[0])) != partitions || ownedPartitions(nodes[1]) != nil || ownedPartitions(nodes[2]) != nil {
				t.Errorf("seed %d: the nodes have %v, %v, %v", seed, ownedPartitions(nodes[0]), ownedPartitions(nodes[1]), ownedPartitions(nodes[2]))
			}
			for _, n := range nodes {
				drain(t, n)
			}
		})
	}
}
