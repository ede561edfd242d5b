package cluster

import (
	"errors"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/usher-audiences/usher/cluster/placement"
)

// script drives the coordinator of node "c" with two partitions.
type script struct {
	t   *testing.T
	d   *coordinator
	now time.Duration
}

const scriptLease = time.Second

// newScript starts with a coordinator that has listed the nodes and the owners.
func newScript(t *testing.T, members []string, owners ...Ownership) *script {
	t.Helper()
	s := &script{t: t, d: newCoordinator(Peer{Name: "c", ID: "c1"}, scriptLease, 2)}
	s.d.membership.onBeatStored(heartbeat{sent: 1000 * time.Hour}, 1)
	s.d.attachHolder()
	entries := []peerEntry{{"c", &Peer{Name: "c", ID: "c1"}, 1}}
	for i, name := range members {
		entries = append(entries, peerEntry{name, &Peer{Name: name, ID: name + "1"}, uint64(i + 2)})
	}
	s.d.membership.onPeersListed(0, entries, uint64(len(entries)))
	var records []ownerRecord
	for p, o := range owners {
		if o.Epoch > 0 {
			records = append(records, ownerRecord{p, o, uint64(p + 1)})
		}
	}
	s.d.onOwnersListed(0, records, uint64(len(owners)))
	return s
}

// want advances time and compares the effects, except heartbeats.
func (s *script) want(pass time.Duration, want ...string) {
	s.t.Helper()
	s.now += pass
	var got []string
	for _, e := range s.d.advance(s.now) {
		switch e := e.(type) {
		case heartbeat, rewatch:
		case claim:
			got = append(got, fmt.Sprintf("claim %d for %s at %d by %s", e.partition, e.record.ID, e.expected, e.record.Cause))
		case fence:
			got = append(got, "fence")
		default:
			got = append(got, fmt.Sprintf("%T %v", e, e))
		}
	}
	if !slices.Equal(got, want) {
		s.t.Errorf("at %v: got %q, want %q", s.now, got, want)
	}
}

// other returns a node name for which placement assigns partition 1 to that node and partition 0 to "c".
func other(t *testing.T) string {
	t.Helper()
	for i := range 1000 {
		name := fmt.Sprintf("b%d", i)
		ours, nobodys := []string{"c", "c"}, []string{"", ""}
		members, want := []string{"c", name}, []string{"c", name}
		if slices.Equal(placement.Assign(ours, members), want) && slices.Equal(placement.Assign(nobodys, members), want) {
			return name
		}
	}
	t.Fatal("no name found")
	return ""
}

// TestBounced: if two nodes disagree about the membership, a node serves a partition for a while instead of
// handing it straight back.
func TestBounced(t *testing.T) {
	t.Parallel()
	b := other(t)
	s := newScript(t, []string{b}, owned("c1"), owned(b+"1"))
	s.want(0, "cluster.take {0}")
	s.d.onOwnerChanged(s.now, ownerRecord{1, Ownership{Owner: "c", ID: "c1", Epoch: 2, From: b}, 9})
	s.want(0, "cluster.take {1}")
	s.want(scriptLease/2 - 1)
	s.want(1, "cluster.handOver {1 1}")
	s.d.onReleased(1, 1)
	s.want(0, fmt.Sprintf("claim 1 for %s1 at 9 by join", b))

	s = newScript(t, []string{b}, owned("c1"), owned(b+"1"))
	s.want(0, "cluster.take {0}")
	s.d.onOwnerChanged(s.now, ownerRecord{1, Ownership{Owner: "c", ID: "c1", Epoch: 2, From: "z"}, 9})
	s.want(0, fmt.Sprintf("claim 1 for %s1 at 9 by join", b))
}

// TestOtherEvaluationGetsNothing: a node of another evaluation version is assigned no partitions.
func TestOtherEvaluationGetsNothing(t *testing.T) {
	t.Parallel()
	b := other(t)
	s := newScript(t, nil)
	s.want(0, "claim 0 for c1 at 0 by first", "claim 1 for c1 at 0 by first")
	for p := range 2 {
		s.d.onClaimStored(0, claim{partition: p, record: owned("c1")}, uint64(p+1))
	}
	s.want(0, "cluster.take {0}", "cluster.take {1}")
	s.d.membership.onPeerChanged(s.now, peerEntry{b, &Peer{Name: b, ID: b + "1", Evaluation: 1}, 9})
	s.want(time.Second)
	s.want(handOverTimeout)
}

// TestOtherEvaluationIsRefused: a node does not start beside one of another evaluation version, but first
// waits for that one to stop.
func TestOtherEvaluationIsRefused(t *testing.T) {
	t.Parallel()
	b := other(t)
	joining := func() *script {
		s := newScript(t, []string{b})
		s.d.hasHolder, s.d.membership.self.Evaluation, s.d.membership.versionWaitMax = false, 1, 5*time.Second
		s.want(0)
		s.want(4 * time.Second)
		return s
	}
	s := joining()
	if s.d.membership.admitted {
		t.Error("it begins beside a member of another evaluation")
	}
	s.want(time.Second)
	s.want(0, "fence")
	if err := s.d.membership.fenced; !errors.Is(err, ErrEvaluation) || errors.Is(err, ErrFenced) {
		t.Errorf("it ends with %v, want %v", err, ErrEvaluation)
	}

	s = joining()
	s.d.membership.onPeerChanged(s.now, peerEntry{b, nil, 9})
	s.d.attachHolder()
	s.want(0, "claim 0 for c1 at 0 by first", "claim 1 for c1 at 0 by first")
	s.d.membership.onPeerChanged(s.now, peerEntry{b, &Peer{Name: b, ID: b + "2"}, 10})
	s.want(time.Minute)
	if s.d.membership.fenced != nil {
		t.Errorf("who had begun ends with %v when one of another evaluation comes", s.d.membership.fenced)
	}
}

func owned(id string) Ownership { return Ownership{Owner: id[:len(id)-1], ID: id, Epoch: 1} }

func TestClaimsUnowned(t *testing.T) {
	t.Parallel()
	s := newScript(t, nil)
	s.want(0, "claim 0 for c1 at 0 by first", "claim 1 for c1 at 0 by first")
	s.want(time.Hour)
	s.d.onClaimStored(s.now, claim{partition: 0, record: owned("c1")}, 7)
	s.want(0, "cluster.take {0}")
	s.d.onClaimConflict(1)
	s.want(0, "cluster.readRecord {1}")
	s.d.onOwnerReadFailed(s.now, 1)
	s.want(0)
	s.want(scriptLease, "cluster.readRecord {1}")
	s.d.onOwnerRead(s.now, ownerRecord{1, owned("c1"), 8}) // it had been stored after all
	s.want(0, "cluster.take {1}")
}

func TestHandsOverToPreferred(t *testing.T) {
	t.Parallel()
	b := other(t)
	s := newScript(t, nil, owned("c1"), owned("c1"))
	s.want(0, "cluster.take {0}", "cluster.take {1}")
	s.d.membership.onPeerChanged(s.now, peerEntry{b, &Peer{Name: b, ID: b + "1"}, 5})
	s.want(0) // a partition that has just arrived stays for a while
	s.want(scriptLease/2, "cluster.handOver {1 1}")
	s.d.onReleased(1, 9) // of another handover
	s.want(0)
	s.d.onReleased(1, 1)
	s.want(0, "claim 1 for "+b+"1 at 2 by join")
	s.d.onClaimStored(s.now, claim{partition: 1, record: owned(b + "1")}, 6)
	s.want(time.Hour)
}

// TestStartingNodeWaits: a node gets its partition when it serves, or when no other node can keep it.
func TestStartingNodeWaits(t *testing.T) {
	t.Parallel()
	b := other(t)
	for _, leaves := range []bool{false, true} {
		s := newScript(t, nil, owned("c1"), owned("c1"))
		s.want(0, "cluster.take {0}", "cluster.take {1}")
		s.d.membership.onPeerChanged(s.now, peerEntry{b, &Peer{Name: b, ID: b + "1", Starting: true}, 5})
		s.want(scriptLease / 2)
		if leaves {
			s.d.leave(s.now)
			s.d.membership.leaveAnnounced = true
			s.want(0, "cluster.handOver {0 1}", "cluster.handOver {1 1}")
			s.d.onReleased(1, 1)
		} else {
			s.d.membership.onPeerChanged(s.now, peerEntry{b, &Peer{Name: b, ID: b + "1"}, 6})
			s.want(0, "cluster.handOver {1 1}")
			s.d.onReleased(1, 1)
		}
		if s.d.advance(s.now); s.d.preferred[1] != b {
			t.Errorf("partition 1 goes to %q, want %q", s.d.preferred[1], b)
		}
	}
}

func TestDropsLostPartition(t *testing.T) {
	t.Parallel()
	s := newScript(t, nil, owned("c1"), owned("c1"))
	s.want(0, "cluster.take {0}", "cluster.take {1}")
	s.d.onOwnerChanged(s.now, ownerRecord{1, owned("x1"), 9})
	s.want(0, "cluster.drop {1}")
	s.d.onOwnerChanged(s.now, ownerRecord{1, owned("c1"), 2}) // an old one
	s.want(0)
}

// TestClaimWaitsForOwner: the wait before a claim depends on the owner's known state.
func TestClaimWaitsForOwner(t *testing.T) {
	t.Parallel()
	b := other(t)
	const first = "claim 0 for c1 at 1 by "
	t.Run("live", func(t *testing.T) {
		s := newScript(t, []string{b}, owned(b+"1"), owned(b+"1"))
		s.want(0)
		s.want(handOverTimeout-1, []string{}...)
		s.want(1, first+"forced")
	})
	t.Run("live and handing over", func(t *testing.T) {
		s := newScript(t, []string{b}, owned(b+"1"), owned(b+"1"))
		s.want(0)
		s.want(handOverTimeout-1, []string{}...)
		s.d.onOwnerChanged(s.now, ownerRecord{1, owned(b + "0"), 5})
		s.want(1)
		s.want(handOverTimeout-1, first+"forced")
	})
	t.Run("vanished", func(t *testing.T) {
		s := newScript(t, []string{b}, owned(b+"1"), owned(b+"1"))
		s.want(0)
		s.d.membership.onPeerChanged(s.now, peerEntry{b, nil, 9})
		s.want(0, first+"evicted", "claim 1 for c1 at 2 by evicted")
	})
	t.Run("came back as another", func(t *testing.T) {
		s := newScript(t, []string{b}, owned(b+"1"), owned(b+"1"))
		s.want(0)
		s.d.membership.onPeerChanged(s.now, peerEntry{b, &Peer{Name: b, ID: b + "2"}, 9})
		s.want(0, first+"evicted")
	})
	t.Run("never seen", func(t *testing.T) {
		s := newScript(t, []string{b}, owned("x1"), owned(b+"1"))
		s.want(0)
		s.want(silenceMax(scriptLease)) // no node records are delivered either
		heard := func() {
			s.d.membership.alive(s.now, s.now+scriptLease)
			s.d.membership.onPeerChanged(s.now, peerEntry{b, &Peer{Name: b, ID: b + "1"}, 100})
		}
		heard()
		s.want(0, first+"evicted")
		s = newScript(t, []string{b}, owned("x1"), owned(b+"1"))
		s.want(0)
		heard()
		s.want(silenceMax(scriptLease)-1, []string{}...)
		s.want(1, first+"evicted")
	})
	t.Run("of this name", func(t *testing.T) {
		s := newScript(t, []string{b}, owned("c0"), owned(b+"1"))
		s.want(0, first+"evicted")
	})
	t.Run("given back", func(t *testing.T) {
		s := newScript(t, []string{b}, Ownership{Epoch: 3}, owned(b+"1"))
		s.want(0, first+"join")
	})
	t.Run("of before the server's start", func(t *testing.T) {
		s := newScript(t, []string{b}, owned("x1"), owned(b+"1"))
		s.d.fresh = true
		s.want(0, first+"evicted")
	})
}

// TestClaimsNothingWithoutALease: a long pause does not count as time spent waiting for the owner.
func TestClaimsNothingWithoutALease(t *testing.T) {
	t.Parallel()
	b := other(t)
	s := newScript(t, []string{b}, owned(b+"1"), owned(b+"1"))
	s.want(0)
	s.d.membership.leaseEnd = 0
	s.want(handOverTimeout)
	s.d.membership.leaseEnd = time.Hour
	s.want(0)
	s.want(handOverTimeout, "claim 0 for c1 at 1 by forced")
}

func TestRetires(t *testing.T) {
	t.Parallel()
	b := other(t)
	s := newScript(t, []string{b}, owned("c1"), owned(b+"1"))
	s.want(0, "cluster.take {0}")
	s.d.leave(s.now)
	s.want(0) // the others do not know yet
	s.d.membership.onBeatStored(heartbeat{peer: Peer{Leaving: true}, sent: s.now}, 6)
	s.want(0, "cluster.handOver {0 1}")
	s.d.onReleased(0, 1)
	s.want(0, "claim 0 for "+b+"1 at 1 by leave")
	s.d.onClaimStored(s.now, claim{partition: 0, record: owned(b + "1")}, 7)
	s.want(0, "cluster.retired {}")
	s.d.onOwnerChanged(s.now, ownerRecord{0, owned("c1"), 8}) // b had not seen that c leaves
	s.want(0, "claim 0 for "+b+"1 at 8 by leave")
}

func TestRetiresAlone(t *testing.T) {
	t.Parallel()
	s := newScript(t, nil, owned("c1"), owned("c1"))
	s.want(0, "cluster.take {0}", "cluster.take {1}")
	s.d.leave(s.now)
	s.want(0, "cluster.handOver {0 1}", "cluster.handOver {1 1}")
	s.d.onReleased(1, 1)
	s.want(0, "claim 1 for  at 2 by leave")
	s.d.onReleased(0, 1)
	s.d.onClaimStored(s.now, claim{partition: 1, record: Ownership{Epoch: 2}}, 7)
	s.want(0, "claim 0 for  at 1 by leave")
	s.d.onClaimStored(s.now, claim{partition: 0, record: Ownership{Epoch: 2}}, 8)
	s.want(0, "cluster.retired {}")
	s.want(time.Hour)
}

// TestNothingAfterTheEnd: a fenced coordinator emits no further effects.
func TestNothingAfterTheEnd(t *testing.T) {
	t.Parallel()
	s := newScript(t, nil, owned("c1"), owned("c1"))
	s.want(0, "cluster.take {0}", "cluster.take {1}")
	s.d.membership.onPeerChanged(s.now, peerEntry{"c", nil, 9})
	s.want(0, "fence")
	s.d.onOwnerChanged(s.now, ownerRecord{1, owned("x1"), 9})
	s.want(time.Hour)
	if !errors.Is(s.d.membership.fenced, ErrFenced) || s.d.membership.leased(0) {
		t.Errorf("fenced for %v, leased %v", s.d.membership.fenced, s.d.membership.leased(0))
	}
}

// TestBucketThatLostItsEnd: cached records are read again after the bucket loses its latest writes.
func TestBucketThatLostItsEnd(t *testing.T) {
	t.Parallel()
	s := newScript(t, nil, owned("c1"), owned("c1"))
	s.want(0, "cluster.take {0}", "cluster.take {1}")
	s.d.onOwnersListed(s.now, nil, 1)
	s.want(0, "cluster.readRecord {0}", "cluster.readRecord {1}")
	s.d.onOwnerRead(s.now, ownerRecord{0, owned("c1"), 1})
	s.d.onOwnerRead(s.now, ownerRecord{1, Ownership{}, 0})
	s.want(0, "cluster.drop {1}")
	s.want(0, "claim 1 for c1 at 0 by first")
}

// TestFailedClaimIsNoSpin: a claim that fails at once is retried only after a delay.
func TestFailedClaimIsNoSpin(t *testing.T) {
	t.Parallel()
	s := newScript(t, []string{other(t)})
	s.want(0, "claim 0 for c1 at 0 by first")
	s.d.onClaimUnknown(s.now, 0)
	s.want(0)
	s.want(s.d.retryDelay() - 1)
	s.want(1, "cluster.readRecord {0}")
	s.d.onOwnerRead(s.now, ownerRecord{partition: 0})
	s.want(0, "claim 0 for c1 at 0 by first")
}

// TestChangesOfOwnerAreReported stores three changes, two of them in one step, and expects each to be
// reported once.
func TestChangesOfOwnerAreReported(t *testing.T) {
	t.Parallel()
	var told []HandOver
	m, err := New(Config{Name: "a", Partitions: 2, Recorded: func(h HandOver) { told = append(told, h) }})
	if err != nil {
		t.Fatal(err)
	}
	d := newCoordinator(Peer{Name: "a", ID: "1"}, time.Second, 2)
	change := func(p int, cause Cause, revision uint64) {
		d.onClaimStored(0, claim{partition: p, record: Ownership{Owner: "a", ID: "1", Epoch: revision, Cause: cause}}, revision)
	}
	change(0, First, 1)
	change(1, Evicted, 2)
	m.publishView(d)
	m.publishView(d)
	change(0, Forced, 3)
	m.publishView(d)
	var got []Cause
	for _, h := range told {
		if h.To != "a" {
			t.Errorf("partition %d went to %q, want a", h.Partition, h.To)
		}
		got = append(got, h.Cause)
	}
	if want := []Cause{First, Evicted, Forced}; !slices.Equal(got, want) {
		t.Errorf("told of changes by %v, want %v", got, want)
	}
}
