package bus

import (
	"context"
	"testing"

	"github.com/nats-io/nats.go"

	"github.com/usher-audiences/usher/actors/partition"
	"github.com/usher-audiences/usher/bus/internal/jsclient"
)

// mute is a tracer that must never be called.
type mute struct{ asked int }

func (m *mute) Read(int, partition.Message, partition.Trace) *partition.Trace {
	m.asked++
	return nil
}

func (m *mute) Publish(int, partition.Publish) (partition.Trace, func(partition.Outcome)) {
	m.asked++
	return partition.Trace{}, nil
}

const unsampled = "00-4bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b7-00"

// TestTracingIsFree checks that reading an event and publishing a transition allocate the same without a
// tracer, without a trace, and with an unsampled trace.
func TestTracingIsFree(t *testing.T) {
	plain := nats.Header{"Other": {"1"}}
	cases := []struct {
		name   string
		tracer Tracer
		header nats.Header
	}{
		{"off", nil, plain},
		{"off, with a trace", nil, nats.Header{"traceparent": {unsampled[:len(unsampled)-1] + "1"}}},
		{"on, without a trace", &mute{}, plain},
		{"on, not sampled", &mute{}, nats.Header{"traceparent": {unsampled}}},
	}
	for _, tt := range cases {
		b := &Bus{Conn: &Conn{cfg: Config{Tracer: tt.tracer}}}
		m := &nats.Msg{Subject: "usher.log.0.events", Data: []byte("{}"), Header: tt.header}
		if n := testing.AllocsPerRun(100, func() {
			if b.readTrace(0, partition.Message{Seq: 1}, m.Header) != nil {
				t.Errorf("%s: a message is traced", tt.name)
			}
		}); n != 0 {
			t.Errorf("%s: looking for a trace allocates %v times, want 0", tt.name, n)
		}
		done := func(partition.Published) {}
		if n := testing.AllocsPerRun(100, func() { b.publishTrace(partition.Publish{}, m, done) }); n != 0 {
			t.Errorf("%s: publishing what is not traced allocates %v times more, want 0", tt.name, n)
		}
		if m, ok := tt.tracer.(*mute); ok && m.asked > 0 {
			t.Errorf("%s: the tracer was asked %d times, want never", tt.name, m.asked)
		}
	}
}

// BenchmarkReadMessage measures the reader's work for one delivered message, with and without tracing.
func BenchmarkReadMessage(b *testing.B) {
	for _, bb := range []struct {
		name   string
		tracer Tracer
		header nats.Header
	}{
		{"off", nil, nats.Header{"Other": {"1"}}},
		{"unsampled", &mute{}, nats.Header{"traceparent": {unsampled}}},
	} {
		b.Run(bb.name, func(b *testing.B) {
			delivered := uint64(0)
			r := &reader{
				bus: &Bus{Conn: &Conn{cfg: Config{Tracer: bb.tracer}}}, ctx: context.Background(),
				deliver: func(in partition.Input) { delivered = in.(*partition.Message).Seq },
			}
			m := &nats.Msg{Subject: "usher.log.0.events", Data: []byte("{}"), Header: bb.header}
			seq := uint64(0)
			b.ReportAllocs()
			for b.Loop() {
				seq++
				r.message(m, jsclient.Metadata{Seq: seq})
			}
			if delivered != seq {
				b.Fatalf("delivered up to %d, want %d", delivered, seq)
			}
		})
	}
}
