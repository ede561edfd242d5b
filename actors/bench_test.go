package actors

import (
	"fmt"
	"runtime"
	"runtime/metrics"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/usher-audiences/usher/actors/partition"
	"github.com/usher-audiences/usher/actors/session"
	"github.com/usher-audiences/usher/internal/testutil"
	"github.com/usher-audiences/usher/rules"
	"github.com/usher-audiences/usher/rules/membership"
)

// benchAudiences matches every message, and about one in ten causes a transition.
const benchAudiences = `
audience: looking
when: {event: Product Viewed, where: {brand: acme}, count: {gte: 3}, within: 1h}
---
audience: cart
when: {event: Product Added, count: {gte: 10}, within: lifetime}
---
audience: switched-on
when: {trait: lamp, eq: true}
`

const benchKeys = 20_000

// manualBus lets a benchmark deliver messages one by one. Everything else goes to the in-memory bus.
type manualBus struct {
	*testBus
	deliver func(partition.Input)
	at      atomic.Uint64
	bodies  [][]byte
}

func (h *manualBus) Read(_ int, r partition.Read, deliver func(partition.Input)) partition.Reader {
	h.deliver = deliver
	deliver(partition.LogOpened{Reading: r.Reading, First: 1, Intact: true})
	return h
}

func (h *manualBus) Pause()  {}
func (h *manualBus) Resume() {}
func (h *manualBus) Stop()   {}

func (h *manualBus) End() uint64 { return h.at.Load() }

// AppendRules reads the revision back at once.
func (h *manualBus) AppendRules(_ int, r partition.AppendRules, done func(partition.RulesAppended)) {
	h.send(partition.RulesMessage, partition.EncodeRules(r.Revision, ""))
	done(partition.RulesAppended{Revision: r.Revision, Outcome: partition.Stored})
}

func (h *manualBus) send(kind partition.MessageKind, payload []byte) {
	h.deliver(h.message(kind, payload))
}

func (h *manualBus) message(kind partition.MessageKind, payload []byte) *partition.Message {
	return &partition.Message{Reading: 1, Seq: h.at.Add(1), Time: time.Now().UnixNano(), Kind: kind, Payload: payload}
}

// next returns the benchmark's next message. Each key in turn gets nine events, then a trait update that
// changes a membership.
func (h *manualBus) next(i int) (partition.MessageKind, []byte) {
	if i%10 == 9 {
		key := i % benchKeys
		return partition.TraitsMessage, fmt.Appendf(nil, `{"userId":"user-%d","traits":{"lamp":%t}}`, key, i/benchKeys%2 == 0)
	}
	return partition.EventMessage, h.bodies[i%len(h.bodies)]
}

func newHandBus(b *testing.B) *manualBus {
	h := &manualBus{testBus: newTestBus(b, 1, benchAudiences)}
	for i := range benchKeys {
		name := []string{"Product Viewed", "Product Added", "Cart Viewed"}[i%3]
		h.bodies = append(h.bodies, fmt.Appendf(nil,
			`{"type":"track","event":%q,"userId":"user-%d","messageId":"m-%d","properties":{"product_id":"p-%d","brand":%q,"price":%d.5,"currency":"USD"},"context":{"page":{"path":"/p/%d","url":"https://shop.example/p/%d"},"userAgent":"Mozilla/5.0"}}`,
			name, i, i, i%1000, []string{"acme", "other"}[i%2], i%100, i%1000, i%1000))
	}
	return h
}

// BenchmarkMessage measures a message from the log reader through the partition and user actors to
// completion. Publishes are acknowledged at once. The difference from BenchmarkMessageWithoutActors is the
// actors' overhead.
func BenchmarkMessage(b *testing.B) {
	h := newHandBus(b)
	c := config(h, 1)
	c.CheckpointEvery = time.Hour
	n, err := Start(b.Context(), c)
	if err != nil {
		b.Fatal(err)
	}
	await(b, n, func(s PartitionStatus) bool { return s.Revision == 1 })
	b.ReportAllocs()
	i := 0
	for b.Loop() {
		h.send(h.next(i))
		i++
	}
	await(b, n, func(s PartitionStatus) bool { return s.Seq == h.End() && s.Unacknowledged == 0 })
	s := n.Status().Total
	if s.Messages != uint64(i) || s.Rejected != 0 || i > benchKeys && s.Transitions < uint64(i/20) {
		b.Errorf("%d messages: %+v", i, s)
	}
	b.ReportMetric(float64(s.Transitions)/float64(s.Messages), "transitions/op")
	b.StopTimer()
	crashed(b, n)
}

// BenchmarkIdleSession reports the heap per user, for b.N users with ten events and three traits each: the
// machine's entry, timer and membership records, the actor and its state. Each user then gets another event,
// and the benchmark reports the garbage collector's pauses meanwhile.
func BenchmarkIdleSession(b *testing.B) {
	h := newHandBus(b)
	c := config(h, 1)
	c.CheckpointEvery = time.Hour
	c.SessionsMax = b.N + 1
	n, err := Start(b.Context(), c)
	if err != nil {
		b.Fatal(err)
	}
	await(b, n, func(s PartitionStatus) bool { return s.Revision == 1 })
	before := heap()
	for i := range b.N {
		h.send(partition.EventMessage, fmt.Appendf(nil, `{"type":"identify","userId":"user-%d","messageId":"i%d","traits":{"plan":"free","country":"NL","tier":"gold"}}`, i, i))
		for j := range 9 {
			h.send(partition.EventMessage, fmt.Appendf(nil, `{"type":"track","event":"Product Added","userId":"user-%d","messageId":"m%d-%d"}`, i, i, j))
		}
	}
	await(b, n, func(s PartitionStatus) bool { return s.Sessions == b.N && s.Seq == h.End() })
	b.ReportMetric(float64(heap()-before)/float64(b.N), "B/session")
	began := pauses(b)
	for i := range b.N {
		h.send(partition.EventMessage, fmt.Appendf(nil, `{"type":"track","event":"Product Added","userId":"user-%d","messageId":"again%d"}`, i, i))
	}
	await(b, n, func(s PartitionStatus) bool { return s.Seq == h.End() })
	runtime.GC() // at least one cycle marks all users
	made, p99 := pausesSince(began, pauses(b))
	b.ReportMetric(float64(made), "GC-pauses")
	b.ReportMetric(p99*1000, "ms-p99/GC-pause")
	b.StopTimer()
	crashed(b, n)
}

// pauses returns the histogram of the garbage collector's stop-the-world pauses.
func pauses(b *testing.B) *metrics.Float64Histogram {
	b.Helper()
	sample := []metrics.Sample{{Name: "/sched/pauses/total/gc:seconds"}}
	metrics.Read(sample)
	if sample[0].Value.Kind() != metrics.KindFloat64Histogram {
		b.Fatalf("the runtime does not tell of its pauses")
	}
	h := sample[0].Value.Float64Histogram()
	return &metrics.Float64Histogram{Counts: slices.Clone(h.Counts), Buckets: slices.Clone(h.Buckets)}
}

// pausesSince counts the new pauses, and returns the upper bound of their p99 bucket, in seconds.
func pausesSince(before, after *metrics.Float64Histogram) (made uint64, p99 float64) {
	for i := range after.Counts {
		made += after.Counts[i] - before.Counts[i]
	}
	var below uint64
	for i := range after.Counts {
		below += after.Counts[i] - before.Counts[i]
		if below > 0 && float64(below) >= 0.99*float64(made) {
			return made, after.Buckets[i+1]
		}
	}
	return made, 0
}

func heap() int64 {
	runtime.GC()
	runtime.GC()
	var m runtime.MemStats
	runtime.ReadMemStats(&m)
	return int64(m.HeapAlloc)
}

func await(b testing.TB, n *Node, so func(PartitionStatus) bool) {
	b.Helper()
	poll := time.NewTicker(100 * time.Microsecond)
	defer poll.Stop()
	var seq uint64
	progressed := time.Now() // a benchmark may take longer than the timeout
	for s := n.Status().Partitions[0]; !so(s); s = n.Status().Partitions[0] {
		if s.Seq != seq {
			seq, progressed = s.Seq, time.Now()
		}
		if time.Since(progressed) > testutil.Timeout {
			b.Fatalf("after %v without progress: got %+v", testutil.Timeout, s)
		}
		<-poll.C
	}
}

func crashed(b testing.TB, n *Node) {
	b.Helper()
	ctx, cancel := contextFor(time.Millisecond)
	defer cancel()
	if err := n.Drain(ctx); err != nil {
		b.Logf("stopped: %v", err)
	}
}

// BenchmarkMessageWithoutActors drives the same machine and user states by direct calls.
func BenchmarkMessageWithoutActors(b *testing.B) {
	h := newHandBus(b)
	d := &direct{
		h: h, m: partition.New(partition.Config{Partitions: 1}), ev: rules.NewEvaluator(),
		sessions: make(map[membership.UserKey]*session.Session),
	}
	h.deliver = func(in partition.Input) { d.inputs = append(d.inputs, in) }
	d.feed(partition.Start{Now: time.Now().UnixMilli()})
	d.feed(partition.RevisionAvailable{Revision: 1})
	if got := d.m.Status().Revision; got != 1 {
		b.Fatalf("revision %d in force, want 1", got)
	}
	b.ReportAllocs()
	i := 0
	for b.Loop() {
		d.feed(h.message(h.next(i)))
		i++
	}
	if s := d.m.Status(); s.Seq != h.End() || s.Undone != 0 {
		b.Errorf("%d messages: %+v", i, s)
	}
}

// direct executes a machine's effects without actors.
type direct struct {
	h        *manualBus
	m        *partition.Machine
	ev       *rules.Evaluator
	sessions map[membership.UserKey]*session.Session
	inputs   []partition.Input
}

func (d *direct) feed(in partition.Input) {
	d.inputs = append(d.inputs, in)
	for i := 0; i < len(d.inputs); i++ {
		for _, e := range d.m.Step(d.inputs[i]) {
			d.carryOut(e)
		}
	}
	clear(d.inputs)
	d.inputs = d.inputs[:0]
}

func (d *direct) carryOut(e partition.Effect) {
	h := d.h
	switch e := e.(type) {
	case *partition.Deliver:
		out, err := d.sessions[e.Key].Step(d.ev, e.Input)
		if err != nil {
			panic(err)
		}
		d.inputs = append(d.inputs, &partition.Stepped{Key: e.Key, Skipped: out.Skipped, Transitions: out.Transitions, Next: out.Next})
	case partition.Activate:
		d.sessions[e.Key] = session.New(e.Key, e.Rules, session.Config{})
	case partition.Publish:
		h.Publish(e, func(in partition.Published) { h.deliver(in) })
	case partition.ReadSnapshot:
		h.ReadSnapshot(0, e, func(in partition.SnapshotRead) { h.deliver(in) })
	case partition.ReadCheckpoint:
		h.ReadCheckpoint(0, func(in partition.CheckpointRead) { h.deliver(in) })
	case partition.ReadRuleSet:
		h.ReadRuleSet(e, func(in partition.RuleSetRead) { h.deliver(in) })
	case partition.ScanSnapshots:
		h.ScanSnapshots(0, e, func(in partition.SnapshotsScanned) { h.deliver(in) })
	case partition.AppendRules:
		h.AppendRules(0, e, func(in partition.RulesAppended) { h.deliver(in) })
	case partition.Read:
		h.deliver(partition.LogOpened{Reading: e.Reading, First: 1, Intact: true})
	}
}
