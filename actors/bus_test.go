package actors

import (
	"cmp"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/usher-audiences/usher/actors/partition"
	"github.com/usher-audiences/usher/bus/memory"
	"github.com/usher-audiences/usher/rules"
	"github.com/usher-audiences/usher/rules/audience"
	"github.com/usher-audiences/usher/rules/membership"
)

// testBus is an in-memory bus for real actors on real goroutines.
type testBus struct {
	*memory.Shared
	partitions  int
	delivered   atomic.Int64        // messages given to readers
	latePublish func(answer func()) // if set, controls when publishes are acknowledged
	ahead       atomic.Int64        // the bus clock's lead over the node's, in nanoseconds
}

func newTestBus(t testing.TB, partitions int, documents string) *testBus {
	t.Helper()
	b := &testBus{partitions: partitions}
	b.Shared = memory.Share(memory.New(partitions, func() int64 { return b.now().UnixNano() }))
	if documents != "" {
		b.define(t, documents)
	}
	return b
}

// now is the time by the bus's clock.
func (b *testBus) now() time.Time { return time.Now().Add(time.Duration(b.ahead.Load())) }

// define stores the next revision.
func (b *testBus) define(t testing.TB, documents string) {
	t.Helper()
	defs := versioned(t, documents)
	b.Do(func(b *memory.Bus) { b.Define(defs) })
}

// versioned returns the documents' definitions, each at its first version.
func versioned(t testing.TB, documents string) (defs []audience.Versioned) {
	t.Helper()
	docs, err := rules.Parse("test.yaml", []byte(documents))
	if err != nil {
		t.Fatal(err)
	}
	for _, d := range docs {
		defs = append(defs, audience.Versioned{Definition: d, Version: 1})
	}
	return defs
}

// compiled compiles the documents as a revision.
func compiled(t testing.TB, revision uint64, documents string) *rules.RuleSet {
	t.Helper()
	set, err := rules.Compile(revision, versioned(t, documents))
	if err != nil {
		t.Fatal(err)
	}
	return set
}

// append stores a message as a producer would.
func (b *testBus) append(p int, kind partition.MessageKind, payload []byte) {
	b.Do(func(b *memory.Bus) { b.Append(p, kind, membership.JSON, payload) })
}

func (b *testBus) Read(p int, r partition.Read, deliver func(partition.Input)) partition.Reader {
	return b.Shared.Read(p, r, func(in partition.Input) {
		if _, ok := in.(*partition.Message); ok {
			b.delivered.Add(1)
		}
		deliver(in)
	})
}

func (b *testBus) Publish(p partition.Publish, done func(partition.Published)) {
	late := b.latePublish
	if late == nil {
		b.Shared.Publish(p, done)
		return
	}
	b.Shared.Publish(p, func(in partition.Published) { late(func() { done(in) }) })
}

func (b *testBus) log(p int) (messages []partition.Message) {
	b.Do(func(b *memory.Bus) { messages = b.Log(p) })
	return messages
}

func (b *testBus) rejected(p int) (rejected []partition.Reject) {
	b.Do(func(b *memory.Bus) { rejected = b.Rejected(p) })
	return rejected
}

func (b *testBus) checkpoint(p int) (c *partition.Checkpoint) {
	b.ReadCheckpoint(p, func(in partition.CheckpointRead) { c = in.Checkpoint })
	return c
}

func (b *testBus) snapshot(p int, key membership.UserKey) (found partition.SnapshotRead) {
	b.ReadSnapshot(p, partition.ReadSnapshot{Key: key}, func(in partition.SnapshotRead) { found = in })
	return found
}

// snapshots returns the number of snapshots in partition p.
func (b *testBus) snapshots(p int) (n int) {
	b.ScanSnapshots(p, partition.ScanSnapshots{}, func(in partition.SnapshotsScanned) { n += len(in.Heads) })
	return n
}

func (b *testBus) transitions() (stored []memory.Transition) {
	b.Do(func(b *memory.Bus) { stored = b.Transitions() })
	return stored
}

// byKey returns the transitions of each key, by audience and in the order
// they were stored.
func (b *testBus) byKey() map[membership.UserKey][]membership.Published {
	out := make(map[membership.UserKey][]membership.Published)
	for _, t := range b.transitions() {
		out[t.Key] = append(out[t.Key], t.Published)
	}
	for _, ts := range out {
		slices.SortStableFunc(ts, func(a, b membership.Published) int { return cmp.Compare(a.Audience, b.Audience) })
	}
	return out
}
