package bus_test

import (
	"context"
	"testing"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/usher-audiences/usher/actors/partition"
	"github.com/usher-audiences/usher/bus"
	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/rules/membership"
)

const (
	producersTrace = "00-4bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b7-01"
	notSampled     = "00-4bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b7-00"
	onwardTrace    = "00-4bf92f3577b34da6a3ce929d0e0e4736-53995c3f42cd8ad8-01"
)

// tracer records its calls, and traces everything.
type tracer struct {
	read   []partition.Trace
	number int // of the last publish's partition
	ended  chan partition.Outcome
}

func (t *tracer) Read(_ int, _ partition.Message, producer partition.Trace) *partition.Trace {
	t.read = append(t.read, producer)
	return &partition.Trace{Parent: onwardTrace}
}

func (t *tracer) Publish(number int, p partition.Publish) (partition.Trace, func(partition.Outcome)) {
	t.number = number
	return *p.Trace, func(o partition.Outcome) { t.ended <- o }
}

// traced opens the ports with a tracer on a connection of its own.
func (s *site) traced(cfg bus.Config) *bus.Bus {
	s.t.Helper()
	cfg.InProcess = s
	conn, err := bus.Connect(s.t.Context(), cfg)
	if err != nil {
		s.t.Fatal(err)
	}
	s.t.Cleanup(conn.Close)
	b, err := conn.Open(context.Background())
	if err != nil {
		s.t.Fatal(err)
	}
	s.t.Cleanup(b.Close)
	return b
}

// TestTraceOfAnEvent sends events with and without a sampled trace through the
// log, in either spelling of the header.
func TestTraceOfAnEvent(t *testing.T) {
	t.Parallel()
	s := newSite(t, 1)
	tr := &tracer{}
	b := s.traced(bus.Config{Tracer: tr})
	for _, h := range []nats.Header{
		nil,
		{"traceparent": {producersTrace}, "tracestate": {"vendor=1"}},
		{"traceparent": {notSampled}},
		{"Traceparent": {producersTrace}},
		{"traceparent": {"nonsense"}},
	} {
		s.publish(&nats.Msg{Subject: subject.Events("alice"), Data: []byte(`{}`), Header: h})
	}
	var traced []bool
	end := make(chan struct{})
	reader := b.Read(0, partition.Read{Reading: 1}, func(in partition.Input) {
		m, ok := in.(*partition.Message)
		if !ok {
			return
		}
		if m.Trace != nil && m.Trace.Parent != onwardTrace {
			t.Errorf("message %d goes along with %q, want what the tracer gave", m.Seq, m.Trace.Parent)
		}
		if traced = append(traced, m.Trace != nil); len(traced) == 5 {
			close(end)
		}
	})
	defer reader.Stop()
	<-end
	if got, want := traced, []bool{false, true, false, true, false}; !equal(got, want) {
		t.Errorf("traced: got %v, want %v", got, want)
	}
	want := []partition.Trace{{Parent: producersTrace, State: "vendor=1"}, {Parent: producersTrace}}
	if !equal(tr.read, want) {
		t.Errorf("the tracer was told %v, want %v", tr.read, want)
	}
}

func equal[T comparable](a, b []T) bool {
	for i := range a {
		if i >= len(b) || a[i] != b[i] {
			return false
		}
	}
	return len(a) == len(b)
}

// TestTraceOfATransition publishes a transition of a traced event and reads
// its headers where subscribers do.
func TestTraceOfATransition(t *testing.T) {
	t.Parallel()
	const partitions = 4
	s := newSite(t, partitions)
	tr := &tracer{ended: make(chan partition.Outcome, 1)}
	type acknowledged struct {
		at     membership.Position
		stored int64
	}
	told := make(chan acknowledged, 1)
	b := s.traced(bus.Config{Tracer: tr, Acknowledged: func(tr *membership.Transition, stored int64) { told <- acknowledged{tr.Position, stored} }})
	sub, err := s.conn.NATS().SubscribeSync(subject.AudiencesAll)
	if err != nil {
		t.Fatal(err)
	}
	if err := s.conn.NATS().Flush(); err != nil {
		t.Fatal(err)
	}
	p := published("alice", &partition.Trace{Parent: onwardTrace, State: "vendor=2"})
	b.Publish(p, func(partition.Published) {})
	m, err := sub.NextMsg(time.Minute)
	if err != nil {
		t.Fatal(err)
	}
	if got := m.Header.Get("traceparent"); got != onwardTrace {
		t.Errorf("traceparent of the transition: got %q, want %q", got, onwardTrace)
	}
	if got := m.Header.Get("tracestate"); got != "vendor=2" {
		t.Errorf("tracestate of the transition: got %q, want vendor=2", got)
	}
	if got := <-tr.ended; got != partition.Stored {
		t.Errorf("the span ended with outcome %d, want stored", got)
	}
	if want := subject.Partition("alice", partitions); tr.number != want {
		t.Errorf("the tracer was told of partition %d, want %d", tr.number, want)
	}
	if got, want := <-told, (acknowledged{p.Transition.Position, 42}); got != want {
		t.Errorf("acknowledged: got %v, want %v", got, want)
	}
	// Expected is 0 again, but the membership record has a transition: refused, and not acknowledged.
	b.Publish(p, func(partition.Published) {})
	if got := <-tr.ended; got != partition.Refused {
		t.Errorf("the second span ended with outcome %d, want refused", got)
	}
	if len(told) > 0 {
		t.Error("a refused transition was told as acknowledged")
	}
}

// published is a first transition of a key.
func published(key membership.UserKey, trace *partition.Trace) partition.Publish {
	return partition.Publish{
		Register: partition.RegisterKey{Audience: "vip", Key: key}, Attempt: 1, N: 1, Stored: 42, Trace: trace,
		Transition: &membership.Transition{
			Kind: membership.Entered, Audience: "vip", Key: key, UserID: string(key), Position: membership.Position{At: 7, Seq: 1},
			Cause: membership.CauseEvent, ExpiresAt: membership.Never,
		},
	}
}
