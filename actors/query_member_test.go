package actors

import (
	"errors"
	"maps"
	"testing"
	"testing/synctest"
	"time"

	"github.com/usher-audiences/usher/actors/partition"
	"github.com/usher-audiences/usher/internal/testutil"
	"github.com/usher-audiences/usher/rules"
	"github.com/usher-audiences/usher/rules/membership"
)

// slowScanBus holds back snapshot scans until scan is closed.
type slowScanBus struct {
	*testBus
	scan    chan struct{}
	upgrade bool // the checkpoint is of the previous evaluation version
}

func (b *slowScanBus) ScanSnapshots(p int, s partition.ScanSnapshots, each func(partition.SnapshotsScanned)) {
	go func() {
		<-b.scan
		b.testBus.ScanSnapshots(p, s, each)
	}()
}

func (b *slowScanBus) ReadCheckpoint(p int, done func(partition.CheckpointRead)) {
	stored := *b.checkpoint(p)
	if b.upgrade {
		stored.Evaluation = rules.EvaluationVersion - 1
	}
	done(partition.CheckpointRead{Checkpoint: &stored})
}

// restartBeforeScan stores users, of whom all but the first have their lamp on. A minute later, it starts a node whose
// scan waits for finish.
func restartBeforeScan(t *testing.T, keys []membership.UserKey, upgrade bool) (n *Node, finish func()) {
	t.Helper()
	b := newTestBus(t, 1, toggle+"---"+soon+`---
audience: shadowed
status: shadow
when: {trait: lamp, eq: true}
---
audience: measured
when: {trait: lamp, eq: true}
holdout: {percent: 50}
`)
	n = begin(t, config(b, 1))
	for _, key := range keys {
		b.setTrait(t, key, true)
		b.event(t, key, "Seen")
		pass(time.Millisecond)
	}
	b.setTrait(t, keys[0], false)
	synctest.Wait()
	drain(t, n)
	pass(time.Minute)
	slow := &slowScanBus{testBus: b, scan: make(chan struct{}), upgrade: upgrade}
	n, err := Start(t.Context(), config(slow, 1))
	testutil.Must(t, err)
	synctest.Wait()
	return n, func() {
		close(slow.scan)
		pass(time.Second)
	}
}

// loadEntries returns the times of the users' entries, by audience and key.
func loadEntries(t *testing.T, n *Node, keys []membership.UserKey) map[string]int64 {
	t.Helper()
	entries := make(map[string]int64)
	for _, audience := range []membership.AudienceKey{"seen-lately", "switched-on", "shadowed", "measured"} {
		for _, key := range keys {
			since, err := n.LoadMember(t.Context(), audience, key)
			if err != nil {
				t.Errorf("%s in %s: %v", key, audience, err)
			}
			if since != 0 {
				entries[string(audience)+"/"+string(key)] = since
			}
		}
	}
	return entries
}

func TestLoadMemberAgreesWithIndexBeforeScan(t *testing.T) {
	t.Parallel()
	for name, upgrade := range map[string]bool{"takeover": false, "upgrade": true} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				const members = 20
				keys := userKeys(members + 2) // one has exited, and one is unknown
				n, finish := restartBeforeScan(t, keys[:members+1], upgrade)
				defer drain(t, n)
				early := loadEntries(t, n, keys)
				if _, err := n.LoadMember(t.Context(), "unknown", keys[1]); !errors.Is(err, ErrAudience) {
					t.Errorf("an unknown audience: got %v, want %v", err, ErrAudience)
				}
				if _, err := n.Counts([]int{0}, false); !errors.Is(err, ErrUnavailable) {
					t.Errorf("counts before the scan: got %v, want %v", err, ErrUnavailable)
				}
				finish()
				counts, err := n.Counts([]int{0}, false)
				testutil.Must(t, err)
				if got := counts["measured"].Members; got == 0 || got == members {
					t.Errorf("got %d members beside the holdout, want some of %d", got, members)
				}
				if indexed := loadEntries(t, n, keys); !maps.Equal(early, indexed) {
					t.Errorf("before the scan: got %v, want %v", early, indexed)
				}
			})
		})
	}
}

func TestUpgradingNodeServesBeforeItIsReady(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		n, finish := restartBeforeScan(t, userKeys(2), true)
		want := func(when string, serving, ready bool) {
			if n.Serving() != serving || n.Ready() != ready {
				t.Errorf("%s: got serving %t and ready %t, want %t and %t", when, n.Serving(), n.Ready(), serving, ready)
			}
		}
		want("during the upgrade", true, false)
		finish()
		want("after it", true, true)
		drain(t, n)
		want("after a drain", false, false)
	})
}

// slowLoadBus also holds back the reads of single snapshots, until load is closed.
type slowLoadBus struct {
	slowScanBus
	load chan struct{}
}

func (b *slowLoadBus) ReadSnapshot(p int, r partition.ReadSnapshot, done func(partition.SnapshotRead)) {
	go func() {
		<-b.load
		b.testBus.ReadSnapshot(p, r, done)
	}()
}

func TestMemberWhoLoadsDuringTheScanIsInTheIndex(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		b := newTestBus(t, 1, toggle)
		n := begin(t, config(b, 1))
		b.setTrait(t, "ann", true)
		synctest.Wait()
		drain(t, n)

		slow := &slowLoadBus{slowScanBus: slowScanBus{testBus: b, scan: make(chan struct{})}, load: make(chan struct{})}
		n, err := Start(t.Context(), config(slow, 1))
		testutil.Must(t, err)
		defer drain(t, n)
		wantMember := func(when string, want bool) {
			t.Helper()
			synctest.Wait()
			if since, err := n.Member("switched-on", "ann"); err != nil || (since != 0) != want {
				t.Errorf("%s: got an entry at %d, %v, want a member: %t", when, since, err, want)
			}
		}
		synctest.Wait()
		b.setTrait(t, "ann", false)
		synctest.Wait()
		close(slow.scan)
		pass(time.Second)
		wantMember("while she loads", true)
		close(slow.load)
		wantMember("after her exit", false)
	})
}

// A subscriber can receive a transition, and look its user up, before the owner has the acknowledgement.
func TestLoadMemberIncludesUnacknowledgedTransition(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		b := newTestBus(t, 1, toggle)
		acks := make(chan func(), 1)
		b.latePublish = func(ack func()) { acks <- ack }
		n := begin(t, config(b, 1))
		defer drain(t, n)
		lookUp := func(key membership.UserKey, want bool, within time.Duration) {
			t.Helper()
			began := time.Now()
			since, err := n.LoadMember(t.Context(), "switched-on", key)
			if took := time.Since(began); err != nil || (since != 0) != want || took > within {
				t.Errorf("%s: got an entry at %d, %v after %v, want a member: %t within %v", key, since, err, took, want, within)
			}
		}
		for _, member := range []bool{true, false} {
			b.setTrait(t, "ann", member)
			ack := <-acks
			lookUp("bob", false, 0)
			lookUp("ann", member, 100*time.Millisecond)

			time.AfterFunc(2*time.Millisecond, ack)
			lookUp("ann", member, 10*time.Millisecond)
			if count, _, err := n.Page([]int{0}, Whom{Audience: "switched-on"}, "", 1); err != nil || (count == 1) != member {
				t.Errorf("after the look-up: got %d members, %v, want a member: %t", count, err, member)
			}
			lookUp("ann", member, 0)
			pass(time.Second)
		}
	})
}

func TestLoadMemberPrefersWhatWasStoredWhileItWaited(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		keys := userKeys(1)
		n, finish := restartBeforeScan(t, keys, false)
		defer drain(t, n)
		defer finish()
		b := n.config.Bus.(*slowScanBus)
		b.latePublish = func(ack func()) { time.AfterFunc(ackWaitMax+10*time.Millisecond, ack) }
		b.setTrait(t, keys[0], true)
		b.setTrait(t, keys[0], false)
		synctest.Wait()
		if since, err := n.LoadMember(t.Context(), "switched-on", keys[0]); err != nil || since != 0 {
			t.Errorf("got an entry at %d, %v, want the exit that followed it", since, err)
		}
	})
}

// deferringBus holds back one deferrable publish until it is expedited.
type deferringBus struct {
	*testBus
	deferred chan func()
}

func (b *deferringBus) Publish(p partition.Publish, done func(partition.Published)) {
	if p.Deferrable {
		b.deferred <- func() { b.testBus.Publish(p, done) }
		return
	}
	b.testBus.Publish(p, done)
}

func (b *deferringBus) Expedite(partition.Expedite) { (<-b.deferred)() }

func TestLoadMemberExpeditesDeferredTransition(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		b := &deferringBus{testBus: newTestBus(t, 1, toggle), deferred: make(chan func(), 1)}
		n := begin(t, config(b, 1))
		defer drain(t, n)
		b.setTrait(t, "ann", true)
		b.setTrait(t, "ann", false)
		synctest.Wait()
		if len(b.deferred) != 1 {
			t.Fatal("the exit is not deferred")
		}
		since, err := n.LoadMember(t.Context(), "switched-on", "ann")
		if stored := len(b.transitions()); err != nil || since != 0 || stored != 2 {
			t.Errorf("got an entry at %d, %v and %d transitions, want the exit stored as the second", since, err, stored)
		}
	})
}

func TestMemberStaysWhileACarriedValueChanges(t *testing.T) {
	t.Parallel()
	for name, scanned := range map[string]bool{"from the index": true, "before the scan": false} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) { testChangeOfCarriedValue(t, scanned) })
		})
	}
}

func testChangeOfCarriedValue(t *testing.T, scanned bool) {
	b := newTestBus(t, 1, "{audience: lamps, when: {trait: lamp, exists: true}, carry: {lit: {trait: lamp, on_change: true}}}")
	n := begin(t, config(b, 1))
	b.setTrait(t, "ann", true)
	synctest.Wait()
	drain(t, n)

	acks := make(chan func(), 1)
	b.latePublish = func(ack func()) { acks <- ack }
	slow := &slowScanBus{testBus: b, scan: make(chan struct{})}
	n, err := Start(t.Context(), config(slow, 1))
	testutil.Must(t, err)
	defer drain(t, n)
	if scanned {
		close(slow.scan)
	} else {
		defer close(slow.scan)
	}
	pass(time.Second)

	b.setTrait(t, "ann", false)
	exit := <-acks
	wantMember := func(when string) {
		t.Helper()
		if since, err := n.LoadMember(t.Context(), "lamps", "ann"); err != nil || since == 0 {
			t.Errorf("%s: got an entry at %d, %v, want a member", when, since, err)
		}
	}
	wantMember("while the exit is in flight")
	time.AfterFunc(time.Millisecond, exit)
	wantMember("when the exit is acknowledged")
	entry := <-acks
	if got, want := n.Attendance()["lamps"], (AudienceCounts{Members: 1, Exited: 1}); got != want {
		t.Errorf("before the entry: got %+v, want %+v", got, want)
	}
	entry()
	wantMember("after the entry")
}
