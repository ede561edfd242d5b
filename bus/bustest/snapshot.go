package bustest

import (
	"bytes"
	"fmt"
	"reflect"

	"github.com/usher-audiences/usher/actors/partition"
	"github.com/usher-audiences/usher/rules/audience"
	"github.com/usher-audiences/usher/rules/membership"
)

func snapshotData(next int64, revision uint64) []byte {
	return partition.EncodeSnapshot(&partition.Snapshot{
		AppliedAt: 1, AppliedSeq: 2, Next: next, Revision: revision, State: []byte("state"),
	})
}

func (t *tester) save(p int, key membership.UserKey, data []byte, revision uint64) partition.SnapshotSaved {
	t.Helper()
	s := partition.SaveSnapshot{Key: key, Data: data, Revision: revision}
	got := await(t, "the snapshot", func(done func(partition.SnapshotSaved)) { t.Bus.SaveSnapshot(p, s, done) })
	if got.Key != key {
		t.Fatalf("the answer is for key %q, want %q", got.Key, key)
	}
	return got
}

func (t *tester) snapshot(p int, key membership.UserKey) partition.SnapshotRead {
	t.Helper()
	got := await(t, "the snapshot", func(done func(partition.SnapshotRead)) {
		t.Bus.ReadSnapshot(p, partition.ReadSnapshot{Key: key}, done)
	})
	if got.Key != key {
		t.Fatalf("the answer is for key %q, want %q", got.Key, key)
	}
	return got
}

func snapshotIsCompareAndSet(t *tester) {
	const key = "ada lovelace*>.%"
	if got := t.snapshot(0, key); got.Data != nil || got.Revision != 0 {
		t.Errorf("a key without a snapshot has %d bytes at revision %d", len(got.Data), got.Revision)
	}
	one, two := snapshotData(1, 1), snapshotData(2, 1)
	first := t.save(0, key, one, 0)
	if first.Outcome != partition.Stored || first.Revision == 0 {
		t.Fatalf("the first save ended with %+v, want stored", first)
	}
	if got := t.save(0, key, two, 0); got.Outcome != partition.Refused {
		t.Errorf("a second first save ended with outcome %d, want refused", got.Outcome)
	}
	if got := t.snapshot(0, key); !bytes.Equal(got.Data, one) || got.Revision != first.Revision {
		t.Errorf("got %x at revision %d, want %x at %d", got.Data, got.Revision, one, first.Revision)
	}
	second := t.save(0, key, two, first.Revision)
	if second.Outcome != partition.Stored || second.Revision == first.Revision {
		t.Fatalf("the second save ended with %+v, want stored at another revision than %d", second, first.Revision)
	}
	if got := t.save(0, key, one, first.Revision); got.Outcome != partition.Refused {
		t.Errorf("a save over the one before the last ended with outcome %d, want refused", got.Outcome)
	}
	if got := t.snapshot(0, key); !bytes.Equal(got.Data, two) || got.Revision != second.Revision {
		t.Errorf("got %x at revision %d, want %x at %d", got.Data, got.Revision, two, second.Revision)
	}
}

func snapshotsOfPartitionsAreApart(t *tester) {
	t.save(0, "ada", snapshotData(1, 1), 0)
	if got := t.snapshot(1, "ada"); got.Data != nil {
		t.Errorf("another partition has %d bytes", len(got.Data))
	}
	if heads, _ := t.scan(1); len(heads) != 0 {
		t.Errorf("a scan of another partition tells %v", heads)
	}
}

// scan returns the heads by key, and how many were reported.
func (t *tester) scan(p int) (map[membership.UserKey]partition.SnapshotHead, int) {
	t.Helper()
	return t.scanWith(p, false)
}

// scanWith is scan, optionally with the records.
func (t *tester) scanWith(p int, records bool) (map[membership.UserKey]partition.SnapshotHead, int) {
	t.Helper()
	isLast := func(s partition.SnapshotsScanned) bool { return s.Done }
	batches := awaitBatches(t, "the scan to end", isLast, func(each func(partition.SnapshotsScanned)) {
		t.Bus.ScanSnapshots(p, partition.ScanSnapshots{Scan: 4, Records: records}, each)
	})
	heads, n := map[membership.UserKey]partition.SnapshotHead{}, 0
	for i, s := range batches {
		if last := i == len(batches)-1; s.Scan != 4 || s.Done != last {
			t.Errorf("batch %d is of scan %d with Done %t, want 4 and %t", i, s.Scan, s.Done, last)
		}
		if s.Done && !s.All {
			t.Error("the scan may have missed keys, although nobody writes meanwhile")
		}
		for _, h := range s.Heads {
			heads[h.Key] = h
			n++
		}
	}
	return heads, n
}

func snapshotsAreScanned(t *tester) {
	if heads, n := t.scan(0); n != 0 {
		t.Errorf("a scan of nothing tells %v", heads)
	}
	want, applied := map[membership.UserKey]partition.SnapshotHead{}, membership.Position{At: 1, Seq: 2}
	for i := range 2345 { // more than two batches
		key := membership.UserKey(fmt.Sprintf("key %d", i))
		head := partition.SnapshotHead{Key: key, Next: int64(i), Revision: uint64(i % 7), Applied: applied}
		if i%3 == 0 {
			head.Next = membership.Never
		}
		if got := t.save(0, key, snapshotData(head.Next, head.Revision), 0); got.Outcome != partition.Stored {
			t.Fatalf("saving %q ended with outcome %d", key, got.Outcome)
		}
		want[key] = head
	}
	heads, n := t.scan(0)
	if n != len(want) || !reflect.DeepEqual(heads, want) {
		t.Errorf("a scan tells %d heads of %d keys, want each of %d once with its deadline", n, len(heads), len(want))
	}
	// An overwritten record is reported once, in its current state.
	read := t.snapshot(0, "key 1")
	t.save(0, "key 1", snapshotData(99, 99), read.Revision)
	want["key 1"] = partition.SnapshotHead{Key: "key 1", Next: 99, Revision: 99, Applied: applied}
	if heads, n := t.scan(0); n != len(want) || !reflect.DeepEqual(heads, want) {
		t.Errorf("after a save a scan tells %d heads, %+v for the key saved; want %d", n, heads["key 1"], len(want))
	}
	for key, head := range want {
		head.Record = snapshotData(head.Next, head.Revision)
		want[key] = head
	}
	if heads, n := t.scanWith(0, true); n != len(want) || !reflect.DeepEqual(heads, want) {
		t.Errorf("a scan with records reports %d heads, %+v for the key saved; want %d with their records", n, heads["key 1"], len(want))
	}
}

func scanReportsDamaged(t *tester) {
	t.save(0, "ada", snapshotData(1, 1), 0)
	t.Damage(0, "bob")
	heads, n := t.scan(0)
	if n != 2 || heads["ada"].Unusable || !heads["bob"].Unusable {
		t.Errorf("a scan tells %v, want ada's, and bob's as one that cannot be used", heads)
	}
	if got := t.snapshot(0, "bob"); got.Data == nil || got.Revision == 0 {
		t.Errorf("the damaged record reads as %d bytes at revision %d, want it as it is", len(got.Data), got.Revision)
	}
}

func checkpointGoesForwardOnly(t *tester) {
	read := func(p int) *partition.Checkpoint {
		return await(t, "the checkpoint", func(done func(partition.CheckpointRead)) { t.Bus.ReadCheckpoint(p, done) }).Checkpoint
	}
	if got := read(0); got != nil {
		t.Fatalf("a new partition has checkpoint %+v", got)
	}
	c := partition.Checkpoint{Seq: 10, Time: 1_000_000_007, LogTime: 1000, Revision: 3, Losses: 2}
	later := partition.Checkpoint{Seq: 11, Time: 999_000_000, LogTime: 1000, Revision: 3, Transition: partition.StoredTransition{
		Sequence: 77, Register: partition.RegisterKey{Audience: "vip", Key: "a.b", Shadow: true},
		Position: membership.Position{At: 5, Seq: 6, Order: 7},
	}, Erasing: []partition.Erase{{Key: "a b", Before: membership.Position{At: 1000, Seq: 10}}},
		Taken:  []partition.Taken{{Sender: 0, Position: membership.Position{At: 7, Seq: 8, Order: 1}}, {Sender: 63, Position: membership.Position{At: 9, Seq: 1}}},
		Nobody: []partition.Nobody{{Hash: 1, At: 900}, {Hash: 1<<64 - 1, At: 800}},
	}
	for _, step := range []struct {
		save partition.Checkpoint
		want partition.Outcome
		read partition.Checkpoint
	}{
		{c, partition.Stored, c},
		{c, partition.Stored, c},
		{later, partition.Stored, later},
		{c, partition.Refused, later},
		{partition.Checkpoint{Seq: 500, LogTime: 999}, partition.Refused, later},
		{partition.Checkpoint{Seq: 5, LogTime: 1001}, partition.Stored, partition.Checkpoint{Seq: 5, LogTime: 1001}},
	} {
		t.saveCheckpoint(0, step.save, step.want)
		if got := read(0); got == nil || !reflect.DeepEqual(*got, step.read) {
			t.Errorf("read %+v, want %+v", got, step.read)
		}
	}
	if got := read(1); got != nil {
		t.Errorf("another partition has checkpoint %+v", got)
	}
}

// inactiveSince returns a snapshot, taken at 5000, of a user last active at the given time.
func inactiveSince(at int64) []byte {
	return partition.EncodeSnapshot(&partition.Snapshot{AppliedAt: 5000, AppliedSeq: 9, Next: membership.Never, Silent: at, State: []byte("state")})
}

func inactiveUsersExpire(t *tester) {
	const many = 10
	for i := range many {
		t.save(0, membership.UserKey(fmt.Sprintf("key %d", i)), inactiveSince(int64(i+1)), 0)
	}
	t.save(0, "held", inactiveSince(membership.Never), 0)
	t.save(0, "younger", inactiveSince(3001), 0)
	t.save(1, "another", inactiveSince(1), 0)
	t.Damage(0, "damaged")
	t.scan(0) // leaves a marker among the snapshots
	if n := t.ForgetKeys(0, 1000); n != 0 {
		t.Errorf("forgot %d keys of a partition without a checkpoint", n)
	}
	t.saveCheckpoint(0, partition.Checkpoint{Seq: 10, LogTime: 4000}, partition.Stored)
	for _, step := range []struct {
		silent audience.Millis
		gone   int
	}{{4000, 0}, {3999, 1}, {1000, many - 1}, {1000, 0}} {
		if n := t.ForgetKeys(0, step.silent); n != step.gone {
			t.Errorf("forgot %d keys that were silent for %d ms, want %d", n, step.silent, step.gone)
		}
	}
	heads, _ := t.scan(0)
	if _, damaged := heads["damaged"]; len(heads) != 3 || !damaged {
		t.Errorf("%d snapshots are left, want 3, the damaged one among them", len(heads))
	}
	for key, want := range map[membership.UserKey][]byte{"held": inactiveSince(membership.Never), "younger": inactiveSince(3001), "key 7": nil} {
		if got := t.snapshot(0, key).Data; !bytes.Equal(got, want) {
			t.Errorf("the snapshot of %q: got %q, want %q", key, got, want)
		}
	}
	if t.snapshot(1, "another").Data == nil {
		t.Error("another partition's key was forgotten")
	}
	if got := t.save(0, "key 7", inactiveSince(1), 0); got.Outcome != partition.Stored {
		t.Errorf("saving a forgotten key again ended with outcome %d", got.Outcome)
	}
}
