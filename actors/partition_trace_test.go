package actors

import (
	"fmt"
	"sync"
	"testing"
	"testing/synctest"

	"github.com/usher-audiences/usher/actors/partition"
	"github.com/usher-audiences/usher/rules"
	"github.com/usher-audiences/usher/rules/membership"
)

// tracingBus gives every message of a kind a trace, as the tracer of a bus
// would.
type tracingBus struct {
	*testBus
	kind      partition.MessageKind
	mu        sync.Mutex
	published []*partition.Trace
}

func (b *tracingBus) Read(p int, r partition.Read, deliver func(partition.Input)) partition.Reader {
	return b.testBus.Read(p, r, func(in partition.Input) {
		if m, ok := in.(*partition.Message); ok && m.Kind == b.kind {
			m.Trace = &partition.Trace{Parent: fmt.Sprint("message ", m.Seq)}
		}
		deliver(in)
	})
}

func (b *tracingBus) Publish(p partition.Publish, done func(partition.Published)) {
	b.mu.Lock()
	b.published = append(b.published, p.Trace)
	b.mu.Unlock()
	b.testBus.Publish(p, done)
}

// steps is a tracer that records its calls.
type steps struct {
	mu   sync.Mutex
	told []TracedStep
}

func (s *steps) Step(t TracedStep) {
	s.mu.Lock()
	s.told = append(s.told, t)
	s.mu.Unlock()
}

// TestStepsAreTraced follows traced messages to their steps, each reported once, and to the resulting
// transitions.
func TestStepsAreTraced(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := &tracingBus{testBus: newTestBus(t, 1, toggle), kind: partition.TraitsMessage}
		tracer := &steps{}
		c := config(b, 1)
		c.Tracer = tracer
		n := begin(t, c)
		b.setTrait(t, "user", true) // waits for the user to be loaded
		b.event(t, "user", "Any")   // not traced
		b.setTrait(t, "user", false)
		b.append(0, partition.TraitsMessage, []byte("garbage")) // reaches no user
		b.setTrait(t, "user", false)                            // changes nothing
		synctest.Wait()
		want := []TracedStep{{Seq: 2, Transitions: 1}, {Seq: 4, Transitions: 1}, {Seq: 6}}
		if len(tracer.told) != len(want) {
			t.Fatalf("got steps %+v, want %d", tracer.told, len(want))
		}
		for i, got := range tracer.told {
			parent := fmt.Sprint("message ", want[i].Seq)
			if got.Seq != want[i].Seq || got.Transitions != want[i].Transitions || got.Key != "user" ||
				got.Trace.Parent != parent || got.Begin.IsZero() || got.End.Before(got.Begin) || got.Rejected || got.Skipped {
				t.Errorf("step %d: got %+v, want that of %s with %d transitions", i, got, parent, want[i].Transitions)
			}
		}
		for i, want := range []string{"message 2", "message 4"} {
			if got := b.published[i]; got == nil || got.Parent != want {
				t.Errorf("transition %d carries %v, want the trace of %s", i, got, want)
			}
		}
		drain(t, n)
	})
}

// TestTracedMessagesAreBounded checks that the oldest trace is dropped if messages reach no user.
func TestTracedMessagesAreBounded(t *testing.T) {
	a := &partitionActor{node: &Node{config: Config{Tracer: &steps{}}}}
	for seq := uint64(1); seq <= tracedMax+1; seq++ {
		a.rememberTrace(&partition.Message{Seq: seq, Trace: &partition.Trace{}})
	}
	step := func(seq uint64) *partition.Trace {
		return a.traced.take(rules.Input{Seq: seq, Event: &rules.Event{}})
	}
	if step(1) != nil {
		t.Error("the oldest was kept beyond the bound")
	}
	if step(2) == nil || step(tracedMax+1) == nil {
		t.Error("one within the bound was forgotten")
	}
	if step(2) != nil {
		t.Error("a message was taken twice")
	}
	if n := len(a.traced.waiting); n != tracedMax-2 {
		t.Errorf("%d wait, want %d", n, tracedMax-2)
	}
}

// TestNoTraceNoCost checks that an untraced message pays nothing for tracing.
func TestNoTraceNoCost(t *testing.T) {
	a := &partitionActor{node: &Node{config: Config{Tracer: &steps{}}}}
	m := partition.Message{Seq: 1}
	in := rules.Input{Seq: 1, Event: &rules.Event{}}
	if n := testing.AllocsPerRun(100, func() {
		a.rememberTrace(&m)
		if a.traced.take(in) != nil {
			t.Error("it is traced")
		}
	}); n != 0 {
		t.Errorf("a message that is not traced allocates %v times, want 0", n)
	}
}

// TestRejectionsByReason checks the counters of rejected messages.
func TestRejectionsByReason(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newTestBus(t, 1, toggle)
		n := begin(t, config(b, 1))
		b.append(0, partition.EventMessage, []byte("garbage"))
		b.append(0, partition.EventMessage, []byte(`{"type":"track","event":"E"}`))
		b.append(0, partition.EventMessage, []byte(`{"type":"track","event":"F"}`))
		synctest.Wait()
		s := n.Status()
		if got := s.RejectedBy; len(got) != 2 || got[membership.ReasonNotJSON] != 1 || got[membership.ReasonNoKey] != 2 || s.Total.Rejected != 3 {
			t.Errorf("got %d rejected, %v, want 3: one not_json and two no_key", s.Total.Rejected, got)
		}
		drain(t, n)
	})
}

// TestDuplicates checks the counter of duplicate events, summed over partitions.
func TestDuplicates(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newTestBus(t, 1, toggle)
		n := begin(t, config(b, 1))
		for _, id := range []string{"a", "b", "a", "a", "c"} {
			b.append(0, partition.EventMessage, fmt.Appendf(nil, `{"type":"track","event":"E","userId":"u","messageId":%q}`, id))
		}
		b.append(0, partition.EventMessage, []byte(`{"type":"track","event":"E","userId":"v","messageId":"a"}`))
		synctest.Wait()
		if s := n.Status(); s.Total.Duplicates != 2 || s.Partitions[0].Duplicates != 2 || s.Total.Messages != 6 {
			t.Errorf("got %d duplicates of %d messages, want 2 of 6", s.Total.Duplicates, s.Total.Messages)
		}
		drain(t, n)
	})
}
