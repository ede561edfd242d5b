package actors

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/asynkron/protoactor-go/actor"

	"github.com/usher-audiences/usher/actors/partition"
	"github.com/usher-audiences/usher/bus/memory"
	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/cluster/placement"
	"github.com/usher-audiences/usher/rules"
	"github.com/usher-audiences/usher/rules/audience"
	"github.com/usher-audiences/usher/rules/membership"
)

// fakeCluster is a single-node cluster without a listener.
type fakeCluster struct {
	system     *actor.ActorSystem
	partitions int
	supervisor string
	left       int
	holder     placement.Holder
	unleased   atomic.Bool
	manual     bool // the test assigns the partitions
}

func newFakeCluster(partitions int) *fakeCluster {
	logger := slog.New(slog.DiscardHandler)
	return &fakeCluster{partitions: partitions, system: actor.NewActorSystem(
		actor.WithLoggerFactory(func(*actor.ActorSystem) *slog.Logger { return logger }))}
}

func (c *fakeCluster) Join(_ context.Context, _ string, _ *actor.Props, supervisor string) error {
	c.supervisor = supervisor
	return nil
}

func (c *fakeCluster) Leave()                     { c.left++; c.system.Shutdown() }
func (c *fakeCluster) System() *actor.ActorSystem { return c.system }
func (c *fakeCluster) Name() string               { return "me" }
func (c *fakeCluster) Leased() bool               { return !c.unleased.Load() }

func (c *fakeCluster) Hold(h placement.Holder) {
	c.holder = h
	for p := range c.partitions {
		if !c.manual {
			h.Take(p)
		}
	}
}

func (c *fakeCluster) Retire(ctx context.Context) error {
	var handing sync.WaitGroup
	for p := range c.partitions {
		handing.Add(1)
		c.holder.HandOver(p, handing.Done)
	}
	done := make(chan struct{})
	go func() {
		handing.Wait()
		close(done)
	}()
	select {
	case <-done:
		return nil
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}

func (c *fakeCluster) Locate(_, _ string) (*actor.PID, error) {
	return c.system.NewLocalPID(c.supervisor), nil
}

// toggle is an audience whose membership follows a trait. Every change of the trait is a transition, so the
// stored transitions show exactly which messages were applied, and in which order.
const toggle = `
audience: switched-on
when: {trait: lamp, eq: true}
`

// soon is an audience that a user leaves by time alone.
const soon = `
audience: seen-lately
when: {event: Seen, within: 25s}
`

func config(b partition.Bus, partitions int) Config {
	return Config{
		Bus: b, Cluster: newFakeCluster(partitions), Partitions: partitions,
	}
}

// begin starts a node in a synctest bubble and waits until it has caught up.
func begin(t testing.TB, c Config) *Node {
	t.Helper()
	n, err := Start(context.Background(), c)
	if err != nil {
		t.Fatal(err)
	}
	synctest.Wait()
	if !n.Ready() {
		t.Fatalf("the node is not ready: %+v", n.Status())
	}
	return n
}

// deadLetterPause is how long the library keeps a goroutine after a message to a terminated actor. A bubble
// ends only when all its goroutines have.
const deadLetterPause = 2 * time.Second

// drain drains a node, and fails the test unless that completes.
func drain(t testing.TB, n *Node) {
	t.Helper()
	if err := n.Drain(context.Background()); err != nil {
		t.Errorf("drain: %v", err)
	}
	pass(deadLetterPause)
}

// crash stops a node without saving.
func crash(t testing.TB, n *Node) {
	t.Helper()
	ctx, cancel := context.WithCancel(context.Background())
	cancel()
	if err := n.Drain(ctx); err == nil {
		t.Error("drain with no time: got no error")
	}
	pass(deadLetterPause)
}

// setTrait switches a key's trait, by a message in its partition's log.
func (b *testBus) setTrait(t testing.TB, key membership.UserKey, on bool) {
	t.Helper()
	b.append(b.partition(t, key), partition.TraitsMessage, fmt.Appendf(nil, `{"userId":%q,"traits":{"lamp":%t}}`, key, on))
}

// event publishes an event of a key.
func (b *testBus) event(t testing.TB, key membership.UserKey, name string) {
	t.Helper()
	b.append(b.partition(t, key), partition.EventMessage, fmt.Appendf(nil, `{"type":"track","event":%q,"userId":%q}`, name, key))
}

func (b *testBus) partition(t testing.TB, key membership.UserKey) int {
	t.Helper()
	token, err := subject.Encode(string(key))
	if err != nil {
		t.Fatal(err)
	}
	return subject.Partition(token, b.partitions)
}

// checkToggled compares each key's stored transitions with the log: one per message, in log order, with n
// counting from 1.
func (b *testBus) checkToggled(t testing.TB, keys []membership.UserKey, each int) {
	t.Helper()
	got := b.byKey()
	if len(got) != len(keys) {
		t.Errorf("keys with transitions: got %d, want %d", len(got), len(keys))
	}
	for _, key := range keys {
		if len(got[key]) != each {
			t.Errorf("%s: got %d transitions, want %d", key, len(got[key]), each)
			continue
		}
		var last uint64
		for i, tr := range got[key] {
			want := membership.Entered
			if i%2 == 1 {
				want = membership.Exited
			}
			if tr.Kind != want || tr.N != uint64(i+1) || tr.Position.Seq <= last {
				t.Errorf("%s: transition %d is %v n %d at %v, want %v n %d after message %d",
					key, i, tr.Kind, tr.N, tr.Position, want, i+1, last)
			}
			last = tr.Position.Seq
		}
	}
}

func userKeys(n int) []membership.UserKey {
	keys := make([]membership.UserKey, n)
	for i := range keys {
		keys[i] = membership.UserKey(fmt.Sprintf("user %d", i))
	}
	return keys
}

// pass advances the bubble's virtual time, and waits for the resulting work.
func pass(d time.Duration) {
	<-time.After(d)
	synctest.Wait()
}

// wrapped is a machine whose steps a test intercepts.
type wrapped struct {
	stepper
	step func(m stepper, in partition.Input) []partition.Effect
}

func (w *wrapped) Step(in partition.Input) []partition.Effect { return w.step(w.stepper, in) }

// startWrapped starts a node whose machines' steps go through step, which also receives the number of
// machines that the partition has had.
func startWrapped(t testing.TB, c Config, step func(generation int, m stepper, in partition.Input) []partition.Effect) *Node {
	t.Helper()
	c, err := c.validate()
	if err != nil {
		t.Fatal(err)
	}
	n := newNode(c)
	lives := make([]int, c.Partitions)
	n.newMachine = func(p int) stepper {
		lives[p]++
		generation := lives[p]
		return &wrapped{n.partitionMachine(p), func(m stepper, in partition.Input) []partition.Effect { return step(generation, m, in) }}
	}
	if err := n.start(context.Background()); err != nil {
		t.Fatal(err)
	}
	return n
}

func contextFor(d time.Duration) (context.Context, context.CancelFunc) {
	return context.WithTimeout(context.Background(), d)
}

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
