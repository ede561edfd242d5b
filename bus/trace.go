package bus

import (
	"cmp"
	"strings"

	"github.com/nats-io/nats.go"

	"github.com/usher-audiences/usher/actors/partition"
	"github.com/usher-audiences/usher/bus/subject"
)

// Tracer creates spans for a message's path from the log to the transitions that it causes. It is called only
// for messages with a sampled traceparent header. Its methods may be called from any goroutine and must not
// block.
type Tracer interface {
	// Read is called for a message just read from partition p. It continues the producer's trace, and returns
	// the context that travels with the message, or nil to leave it untraced.
	Read(p int, m partition.Message, producer partition.Trace) *partition.Trace
	// Publish is called before publishing a transition that a traced message of partition p caused. It
	// returns the headers from which subscribers continue the trace, and a function that is called once with
	// the outcome, unless the bus is closed first.
	Publish(p int, e partition.Publish) (onward partition.Trace, end func(partition.Outcome))
}

// readTrace returns a message's trace context, or nil unless its producer samples it. An untraced message
// costs only a header lookup.
func (b *Bus) readTrace(p int, m partition.Message, h nats.Header) *partition.Trace {
	if b.cfg.Tracer == nil {
		return nil
	}
	// NATS headers are case-sensitive, and HTTP libraries capitalize the names.
	parent := cmp.Or(h.Get(subject.HeaderTraceParent), h.Get("Traceparent"))
	if !sampled(parent) {
		return nil
	}
	return b.cfg.Tracer.Read(p, m, partition.Trace{Parent: parent, State: cmp.Or(h.Get(subject.HeaderTraceState), h.Get("Tracestate"))})
}

// sampled reports whether a traceparent, such as 00-4bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b7-01, has
// the sampled flag, its lowest bit. The tracer validates the rest.
func sampled(parent string) bool {
	const flags = len("00-4bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b7-0")
	return len(parent) > flags && strings.ContainsRune("13579bdf", rune(parent[flags]))
}

// publishTrace starts the span of a publish and sets its headers. It returns done, wrapped to end the span.
func (b *Bus) publishTrace(p partition.Publish, m *nats.Msg, done func(partition.Published)) func(partition.Published) {
	if p.Trace == nil || b.cfg.Tracer == nil {
		return done
	}
	number := subject.Partition(mustToken(p.Register.Key), b.inst.Partitions)
	onward, end := b.cfg.Tracer.Publish(number, p)
	m.Header[subject.HeaderTraceParent] = []string{onward.Parent}
	if onward.State != "" {
		m.Header[subject.HeaderTraceState] = []string{onward.State}
	}
	return func(in partition.Published) {
		end(in.Outcome)
		done(in)
	}
}
