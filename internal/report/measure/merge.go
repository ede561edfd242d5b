package measure

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"github.com/usher-audiences/usher/actors/partition"
	"github.com/usher-audiences/usher/bus"
	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/rules"
	"github.com/usher-audiences/usher/rules/membership"
)

// merge is an enrollment that an identity merge moves to another key.
type merge struct {
	*rules.Transfer
	enrollment rules.Enrollment
	logged     time.Time
}

// addMerges applies the identity merges since an instant. The two keys of one are saved at different times, so that
// both of their snapshots may have its enrollment, or neither.
func (c *collector) addMerges(ctx context.Context, conn *bus.Conn, since time.Time) error {
	partitions, err := conn.Partitions(ctx)
	erased := conn.BlockedKeys()
	if err == nil {
		err = erased.Refresh(ctx)
	}
	var merges []merge
	for p := 0; p < partitions && err == nil; p++ {
		recent := bus.Range{Filters: []string{subject.Log(p, subject.KindTransfers)}, Since: since.UnixMilli()}
		err = conn.Scan(ctx, subject.LogStream(p), recent, func(m *jetstream.RawStreamMsg) error {
			logged := partition.Message{Seq: m.Sequence, Time: m.Time.UnixNano(), Kind: partition.TransferMessage, Payload: m.Data}
			if t, err := partition.DecodeTransfer(m.Data); err == nil && t.Recalled() == 0 {
				head, e := rules.DecodeMovedEnrollment(t.Payload, c.firstRevision, c.measurement, c.within)
				if head != nil && !erased.Hides(head.To, &logged) {
					merges = append(merges, merge{head, e, m.Time})
				}
			}
			return nil
		})
	}
	c.move(merges)
	return err
}

// move applies merges in causal order. A key keeps the earlier of two enrollments.
func (c *collector) move(merges []merge) {
	slices.SortFunc(merges, func(a, b merge) int { return cmp.Or(cmp.Compare(a.Link.Rank, b.Link.Rank), a.logged.Compare(b.logged)) })
	received := make(map[membership.UserKey]bool)
	for _, m := range merges {
		// Any other enrollment of the sender is that of a device's next visitor.
		if own, enrolled := c.Of(m.From); !enrolled || own.At == m.enrollment.At || received[m.From] {
			c.set(m.From, own, false)
			if c.traced != nil && c.traced(m.From) {
				c.Merged[m.From] = m.To
			}
		}
		if own, enrolled := c.Of(m.To); !enrolled || m.enrollment.At < own.At {
			c.set(m.To, m.enrollment, true)
			received[m.To] = true
		}
	}
}
