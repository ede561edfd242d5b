package bus_test

import (
	"bytes"
	"context"
	"fmt"
	"maps"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strconv"
	"testing"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"github.com/usher-audiences/usher/actors/partition"
	"github.com/usher-audiences/usher/bus"
	"github.com/usher-audiences/usher/bus/bustest"
	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/internal/testutil"
	"github.com/usher-audiences/usher/internal/testutil/disksearch"
	"github.com/usher-audiences/usher/rules/membership"
)

// copier is a node's bus with a local copy of partition 0.
type copier struct {
	*bus.Bus
	s   *site
	dir string
}

func (s *site) newCopier() *copier {
	c := &copier{s: s, dir: filepath.Join(s.t.TempDir(), "copy")}
	c.start()
	return c
}

func (c *copier) start() {
	var err error
	c.Bus, err = c.s.conn.Open(context.Background())
	testutil.Must(c.s.t, err)
	c.s.t.Cleanup(c.Close)
	testutil.Must(c.s.t, c.KeepLocalCopy(c.s.t.Context(), bus.LocalCopy{Dir: c.dir, Wanted: func() []int { return []int{0} }}))
}

// holds reports whether a text is in the copy's files.
func (c *copier) holds(text string) bool {
	n, _, err := disksearch.Count(c.dir, text)
	testutil.Must(c.s.t, err)
	return n > 0
}

func readSnapshot(b *bus.Bus, key membership.UserKey) partition.SnapshotRead {
	done := make(chan partition.SnapshotRead, 1)
	b.ReadSnapshot(0, partition.ReadSnapshot{Key: key}, func(in partition.SnapshotRead) { done <- in })
	return <-done
}

// saveSnapshot stores a snapshot whose position and deadline are n, as an owner does: after a failure it reads again.
func saveSnapshot(t testing.TB, b *bus.Bus, key membership.UserKey, n int64, state []byte) {
	t.Helper()
	data := partition.EncodeSnapshot(&partition.Snapshot{AppliedAt: n, AppliedSeq: uint64(n), Next: n, State: state})
	done := make(chan partition.SnapshotSaved, 1)
	refusals := 0 // in a row; a save that timed out may be stored late, and cause one
	testutil.Eventually(t, func() error {
		b.SaveSnapshot(0, partition.SaveSnapshot{Key: key, Data: data, Revision: readSnapshot(b, key).Revision}, func(in partition.SnapshotSaved) { done <- in })
		switch (<-done).Outcome {
		case partition.Stored:
			return nil
		case partition.Doubt:
			refusals = 0
		case partition.Refused:
			refusals++
		}
		if refusals == 2 {
			t.Fatalf("the save of %s was refused twice", key)
		}
		return fmt.Errorf("the save of %s was not acknowledged", key)
	})
}

// scanDeadlines scans partition 0.
func scanDeadlines(b *bus.Bus) map[membership.UserKey]int64 {
	found, done := make(map[membership.UserKey]int64), make(chan struct{})
	b.ScanSnapshots(0, partition.ScanSnapshots{Scan: 1}, func(in partition.SnapshotsScanned) {
		for _, h := range in.Heads {
			found[h.Key] = h.Next
		}
		if in.Done {
			close(done)
		}
	})
	<-done
	return found
}

// takeOver checks that a scan and the reads after it agree with the stream.
func (c *copier) takeOver(want map[membership.UserKey]int64) {
	c.s.t.Helper()
	if got := scanDeadlines(c.Bus); !maps.Equal(got, want) {
		c.s.t.Fatalf("scanned %v, want %v", got, want)
	}
	for key := range want {
		if got, stored := readSnapshot(c.Bus, key), readSnapshot(c.s.bus, key); got.Revision != stored.Revision || !bytes.Equal(got.Data, stored.Data) {
			c.s.t.Fatalf("read %s at sequence %d, want %d", key, got.Revision, stored.Revision)
		}
	}
}

func TestConformanceWithLocalCopy(t *testing.T) {
	t.Parallel()
	bustest.Run(t, func(t *testing.T) *bustest.Fixture {
		s := newSite(t, bustest.Partitions)
		if err := s.bus.KeepLocalCopy(t.Context(), bus.LocalCopy{Dir: t.TempDir(), Wanted: func() []int { return nil }}); err != nil {
			t.Fatal(err)
		}
		return s.fixture()
	})
}

// TestLocalCopySparesNATS counts the messages that the server sends to a restarted node.
func TestLocalCopySparesNATS(t *testing.T) {
	t.Parallel()
	s := newSite(t, 1)
	c, want := s.newCopier(), make(map[membership.UserKey]int64)
	for n := range int64(200) {
		key := membership.UserKey(fmt.Sprint("u", n))
		want[key] = n + 1
		saveSnapshot(t, s.bus, key, n+1, []byte("a state"))
	}
	c.takeOver(want)
	c.Close()
	scanDeadlines(s.bus) // an owner without a copy leaves the others' valid
	want["u7"] = 1000
	saveSnapshot(t, s.bus, "u7", 1000, []byte("a state"))
	before := s.conn.NATS().Stats().InMsgs
	c.start()
	if got := scanDeadlines(c.Bus); !maps.Equal(got, want) {
		t.Fatalf("scanned %v, want %v", got, want)
	}
	for key, n := range want {
		if h, err := partition.DecodeSnapshotHead(readSnapshot(c.Bus, key).Data); err != nil || h.Next != n {
			t.Errorf("%s has the deadline %d, want %d (%v)", key, h.Next, n, err)
		}
	}
	if received := s.conn.NATS().Stats().InMsgs - before; received >= uint64(len(want)/2) {
		t.Errorf("received %d messages, with %d of %d snapshots in the copy", received, len(want)-1, len(want))
	}
}

func TestCopyDeletedWhileOpenReturns(t *testing.T) {
	t.Parallel()
	c, want := newSite(t, 1).newCopier(), map[membership.UserKey]int64{"ann": 1}
	saveSnapshot(t, c.Bus, "ann", 1, []byte("her address"))
	c.takeOver(want)
	testutil.Must(t, os.RemoveAll(c.dir))
	if c.takeOver(want); !c.holds("her address") {
		t.Error("the copy was not filled again")
	}
}

// TestLocalCopyAgreesWithStream moves a partition between two nodes, and loses, truncates and rolls back
// their copies and the stream.
func TestLocalCopyAgreesWithStream(t *testing.T) {
	t.Parallel()
	s, random := newSite(t, 1), rand.New(rand.NewPCG(1, 2))
	nodes := []*copier{s.newCopier(), s.newCopier()}
	want, n := make(map[membership.UserKey]int64), int64(0)
	work := func(c *copier) {
		c.takeOver(want)
		for range 1 + random.IntN(8) {
			n++
			key, state := membership.UserKey("u"+strconv.Itoa(random.IntN(12))), []byte("state")
			if n%50 == 0 {
				state = make([]byte, s.conn.NATS().MaxPayload()) // in parts
			}
			want[key] = n
			saveSnapshot(t, c.Bus, key, n, state)
		}
	}
	for round := range 48 {
		c := nodes[random.IntN(2)]
		work(c)
		file := filepath.Join(c.dir, "0-0.snapshots")
		old, err := os.ReadFile(file)
		testutil.Must(t, err)
		work(nodes[random.IntN(2)])
		work(c)
		stopped := round/4%2 == 0
		if stopped {
			c.Close()
		}
		switch round % 4 {
		case 0:
			testutil.Must(t, os.RemoveAll(c.dir))
		case 1:
			testutil.Must(t, os.Truncate(file, random.Int64N(int64(len(old)))))
		case 2:
			testutil.Must(t, os.WriteFile(file, old, 0o600))
		}
		if stopped {
			c.start()
		}
		if round%16 >= 14 { // the stream loses saves, and others get their sequences
			rollBack, earlier := s.mark(), maps.Clone(want)
			work(c)
			if round%2 == 0 {
				work(c)
			}
			rollBack()
			want = earlier
			for range 20 {
				n++
				want["other"] = n
				saveSnapshot(t, s.bus, "other", n, nil)
			}
		}
		c.takeOver(want)
	}
}

// TestErasureReachesEveryCopy has an owner, a node that follows the partition, and a stopped one.
func TestErasureReachesEveryCopy(t *testing.T) {
	t.Parallel()
	const key, secret = "ann@example.com", "her address"
	s := newSite(t, 1)
	owner, standby, stopped := s.newCopier(), s.newCopier(), s.newCopier()
	saveSnapshot(t, owner.Bus, key, 1, []byte(secret))
	saveSnapshot(t, owner.Bus, "bob", 2, []byte("his address"))
	want := map[membership.UserKey]int64{key: 1, "bob": 2}
	for _, c := range []*copier{owner, standby, stopped} {
		if c.takeOver(want); !c.holds(key) || !c.holds(secret) {
			t.Fatal("the user was not copied")
		}
	}
	stopped.Close()
	done := make(chan struct{}, 1)
	owner.ReadErasures(0, func(in partition.ErasuresRead) {
		tombstone := partition.Tombstone{Hash: partition.NewErasureList(in.Secrets, nil).Hashes(key)[0], Seq: 5, Time: 5, LogTime: 5}
		owner.StoreTombstones(0, partition.StoreTombstones{Tombstones: []partition.Tombstone{tombstone}}, func(partition.TombstonesStored) { done <- struct{}{} })
	})
	<-done
	if stopped.start(); stopped.holds(key) || stopped.holds(secret) {
		t.Error("a node has started with the erased user on its disk")
	}
	stopped.takeOver(want) // a new owner must meet the key to finish the erasure
	owner.Erase(0, partition.Erase{Key: key, Before: membership.Position{At: 5, Seq: 5}}, func(partition.Erased) { done <- struct{}{} })
	if <-done; owner.holds(key) || readSnapshot(owner.Bus, key).Data != nil {
		t.Error("the owner still has the erased user")
	}
	stream, err := s.js.Stream(t.Context(), subject.SnapshotLayout(1).Stream(0))
	testutil.Must(t, err)
	testutil.Must(t, stream.Purge(t.Context(), jetstream.WithPurgeSubject(subject.SnapshotLayout(1).Prefix(0)+"Ym9i")))
	if readSnapshot(owner.Bus, "bob").Data == nil {
		t.Error("after the erasure another user was read from NATS, want the local copy")
	}
	saveSnapshot(t, s.bus, "bob", 2, []byte("his address"))
	for poll, end := time.Tick(10*time.Millisecond), time.Now().Add(time.Minute); standby.holds(key); <-poll {
		if time.Now().After(end) {
			t.Fatal("the standby keeps the erased user")
		}
	}
	delete(want, key)
	for i, c := range []*copier{owner, standby, stopped} {
		if c.takeOver(want); c.holds(key) || c.holds(secret) || !c.holds("his address") || readSnapshot(c.Bus, key).Data != nil {
			t.Errorf("copy %d has the erased user, or lacks the other", i)
		}
	}
}

// A node that does not own the partition learns only the key's hash.
func TestErasureOverwritesACopyInPlace(t *testing.T) {
	t.Parallel()
	const key = "ann@example.com"
	s := newSite(t, 1)
	c := s.newCopier()
	saveSnapshot(t, s.bus, "bob", 1, []byte("his address"))
	for n := range int64(3) {
		saveSnapshot(t, s.bus, key, n+1, []byte("her address"))
		c.takeOver(map[membership.UserKey]int64{key: n + 1, "bob": 1})
	}
	old := filepath.Join(c.dir, "0-0.snapshots")
	link := filepath.Join(t.TempDir(), "link") // so that no new file gets its identity
	testutil.Must(t, os.Link(old, link))
	before, err := os.Stat(link)
	testutil.Must(t, err)
	in := call(func(done func(partition.ErasuresRead)) { s.bus.ReadErasures(0, done) })
	tombstone := partition.Tombstone{Hash: partition.NewErasureList(in.Secrets, nil).Hashes(key)[0], Seq: 5, Time: 5, LogTime: 5}
	call(func(done func(partition.TombstonesStored)) {
		s.bus.StoreTombstones(0, partition.StoreTombstones{Tombstones: []partition.Tombstone{tombstone}}, done)
	})
	var names []string
	testutil.Eventually(t, func() error {
		names, _ = filepath.Glob(filepath.Join(c.dir, "*.snapshots"))
		if len(names) != 1 || names[0] == old {
			return fmt.Errorf("got the files %v, want one with a later revision", names)
		}
		return nil
	})
	after, err := os.Stat(names[0])
	testutil.Must(t, err)
	if !os.SameFile(before, after) || c.holds(key) || c.holds("her address") || !c.holds("his address") {
		t.Errorf("the same file: got %t, want it without ann and with bob", os.SameFile(before, after))
	}

	// A crash before the file has its new name may have left any of the records.
	c.Close()
	testutil.Must(t, os.Rename(names[0], old))
	c.start()
	if c.holds("his address") {
		t.Error("a file with an unfinished erasure was kept, want it deleted")
	}
	c.takeOver(map[membership.UserKey]int64{key: 3, "bob": 1}) // NATS still has her
	if c.holds(key) {
		t.Error("the new file has the erased user")
	}
}

// TestRestoreDiscardsCopies removes a record unseen, as a restore does.
func TestRestoreDiscardsCopies(t *testing.T) {
	t.Parallel()
	s := newSite(t, 1)
	c := s.newCopier()
	saveSnapshot(t, c.Bus, "ann", 1, nil)
	c.takeOver(map[membership.UserKey]int64{"ann": 1})
	c.Close()
	stream, err := s.js.Stream(t.Context(), subject.SnapshotLayout(1).Stream(0))
	testutil.Must(t, err)
	testutil.Must(t, stream.Purge(t.Context(), jetstream.WithPurgeSubject(subject.SnapshotLayout(1).Prefix(0)+"YW5u")))
	testutil.Must(t, s.conn.Restoration().DiscardLocalCopies(t.Context()))
	c.start()
	c.takeOver(map[membership.UserKey]int64{})
}

func TestUnusableDirectory(t *testing.T) {
	t.Parallel()
	s := newSite(t, 1)
	c := s.newCopier()
	saveSnapshot(t, c.Bus, "ann", 1, []byte("her address"))
	c.takeOver(map[membership.UserKey]int64{"ann": 1})
	for _, dir := range []string{c.dir, filepath.Join(c.dir, "lock", "below a file")} {
		if err := s.bus.KeepLocalCopy(t.Context(), bus.LocalCopy{Dir: dir}); err == nil {
			t.Errorf("%s was accepted", dir)
		}
	}
	if !c.holds("her address") || readSnapshot(s.bus, "ann").Data == nil {
		t.Error("a refusal has harmed the other node's copy, or the bus")
	}
}

// TestExpiryReachesEveryCopy purges one user, and finds another already purged, as after an interruption. The
// copies lose both without being read again.
func TestExpiryReachesEveryCopy(t *testing.T) {
	t.Parallel()
	s := newSite(t, 1)
	owner, stopped, want := s.newCopier(), s.newCopier(), make(map[membership.UserKey]int64)
	save := func(key membership.UserKey, silent int64) {
		data := partition.EncodeSnapshot(&partition.Snapshot{Next: membership.Never, Silent: silent, State: []byte("state of " + key)})
		call(func(done func(partition.SnapshotSaved)) {
			owner.SaveSnapshot(0, partition.SaveSnapshot{Key: key, Data: data}, done)
		})
		want[key] = membership.Never
	}
	cleanings := make(map[membership.UserKey]func() (int, error))
	for _, key := range []membership.UserKey{"ann", "bob"} {
		save(key, 1000)
		var err error
		cleanings[key], err = owner.BeginCleaning(t.Context())
		testutil.Must(t, err)
	}
	for n := range 200 {
		save(membership.UserKey(fmt.Sprint("u", n)), membership.Never)
	}
	owner.takeOver(want)
	stopped.takeOver(want)
	stopped.Close()
	call(func(done func(partition.CheckpointSaved)) {
		owner.SaveCheckpoint(0, partition.SaveCheckpoint{Checkpoint: partition.Checkpoint{Seq: 1, LogTime: time.Now().UnixMilli()}}, done)
	})
	stream, err := s.js.Stream(t.Context(), subject.SnapshotLayout(1).Stream(0))
	testutil.Must(t, err)
	testutil.Must(t, stream.Purge(t.Context(), jetstream.WithPurgeSubject(subject.SnapshotLayout(1).Prefix(0)+"YW5u")))
	expire := func(c *copier, key membership.UserKey) {
		delete(want, key)
		before := s.conn.NATS().Stats().InMsgs
		if got := scanDeadlines(c.Bus); !maps.Equal(got, want) || c.holds("state of "+string(key)) || !c.holds("state of u7") {
			t.Errorf("%s is still in the copy, or others are not: %d users, want %d", key, len(got), len(want))
		}
		if received := s.conn.NATS().Stats().InMsgs - before; received >= uint64(len(want)/2) {
			t.Errorf("received %d messages after the expiry of %s", received, key)
		}
	}
	for purged, key := range []membership.UserKey{"ann", "bob"} {
		if n, err := cleanings[key](); n != purged || err != nil {
			t.Fatalf("purged %d users, %v; want %d", n, err, purged)
		}
		expire(owner, key)
	}
	stopped.start()
	expire(stopped, "ann")
}

// TestCopyThatMissedAPurgedSnapshot stops a node whose copy has a member. That user then exits and expires.
func TestCopyThatMissedAPurgedSnapshot(t *testing.T) {
	t.Parallel()
	s := newSite(t, 1)
	owner, stopped := s.newCopier(), s.newCopier()
	save := func(next, silent int64) {
		data := partition.EncodeSnapshot(&partition.Snapshot{Next: next, Silent: silent, State: []byte("state")})
		call(func(done func(partition.SnapshotSaved)) {
			owner.SaveSnapshot(0, partition.SaveSnapshot{Key: "ann", Data: data, Revision: readSnapshot(owner.Bus, "ann").Revision}, done)
		})
	}
	save(1000, membership.Never)
	stopped.takeOver(map[membership.UserKey]int64{"ann": 1000})
	stopped.Close()
	save(membership.Never, 1000)
	owner.takeOver(map[membership.UserKey]int64{"ann": membership.Never})
	call(func(done func(partition.CheckpointSaved)) {
		owner.SaveCheckpoint(0, partition.SaveCheckpoint{Checkpoint: partition.Checkpoint{Seq: 1, LogTime: 5000}}, done)
	})
	owner.SetAhead(time.Hour) // so the stopped node is overdue
	if n, err := owner.ForgetKeys(t.Context(), 0, 1000); n != 1 || err != nil {
		t.Errorf("purged %d users, %v; want 1", n, err)
	}
	owner.takeOver(nil)
	stopped.start()
	stopped.takeOver(nil)
}
