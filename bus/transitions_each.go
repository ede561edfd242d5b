package bus

import (
	"context"

	"github.com/nats-io/nats.go"

	"github.com/usher-audiences/usher/bus/subject"
)

// EachTransition visits the stored transitions after one sequence and up to another, in order and
// without their headers, until visit returns false. It creates a temporary consumer.
func (c *Conn) EachTransition(ctx context.Context, after, last uint64, visit func(Stored) bool) error {
	from := consumerConfig{Deliver: deliverFrom, StartSeq: after + 1}
	return c.sweep(ctx, subject.StreamTransitions, from, last, func(m *nats.Msg, meta metadata) error {
		if meta.seq <= after { // a lagging replica may start too early
			return nil
		}
		if meta.seq > last || !visit(Stored{Subject: m.Subject, Data: m.Data, Seq: meta.seq, Time: meta.time}) || meta.seq == last {
			return errEnough
		}
		return nil
	})
}
