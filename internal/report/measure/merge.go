package measure

import (
	"context"

	"github.com/nats-io/nats.go/jetstream"

	"github.com/usher-audiences/usher/actors/partition"
	"github.com/usher-audiences/usher/bus"
	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/internal/broker/logform"
	"github.com/usher-audiences/usher/internal/replay"
	"github.com/usher-audiences/usher/rules"
	"github.com/usher-audiences/usher/rules/membership"
)

// merge is an enrollment that an identity merge moves to another key. The two keys are saved at different times, so
// both of their snapshots may have it, or neither.
type merge struct {
	from, to       membership.UserKey
	sent, received membership.Position // each in its key's log
	enrollment     rules.Enrollment
}

// readMerges returns the merges that a snapshot may lack, given the checkpoints from before the snapshots were read.
func (c *collector) readMerges(ctx context.Context, conn *bus.Conn, checkpoints []*partition.Checkpoint) (merges []merge, err error) {
	erased := conn.BlockedKeys()
	if err := erased.Refresh(ctx); err != nil {
		return nil, err
	}
	for p, checkpoint := range checkpoints {
		var decoder replay.Decoder
		recent := bus.Range{Filters: []string{subject.Log(p, subject.KindTransfers)}, Since: c.savedUntil}
		err := conn.Scan(ctx, subject.LogStream(p), recent, func(m *jetstream.RawStreamMsg) error {
			logged := replay.Logged(m, logform.End{}) // a transfer has one form
			in := decoder.Decode(logged)
			if in.Kind != rules.TransferInput || in.Recalled > 0 {
				return nil
			}
			head, e := rules.DecodeMovedEnrollment(in.Body, c.firstRevision, c.measurement, c.within)
			if head != nil && !erased.Hides(head.To, &logged) {
				sent := membership.Position{At: in.Origin.At.At, Seq: in.Origin.At.Seq}
				merges = append(merges, merge{head.From, head.To, sent, receivedAt(in, checkpoint), e})
			}
			return nil
		})
		if err != nil {
			return nil, err
		}
	}
	return merges, nil
}

// receivedAt returns a transfer's position in its log, or the log's start if the checkpoint has it or an earlier copy.
func receivedAt(m *replay.Message, checkpoint *partition.Checkpoint) membership.Position {
	for _, taken := range checkpoint.Taken {
		if taken.Sender == m.Origin.Sender && taken.Position.Compare(m.Origin.At) >= 0 {
			return membership.Position{}
		}
	}
	return membership.Position{At: m.At, Seq: m.Seq}
}

// saved reports whether a key's snapshot reflects its step at a position.
func (c *collector) saved(key membership.UserKey, p membership.Position) bool {
	return p.At < c.savedUntil || c.applied[c.hash(key)].Compare(p) >= 0
}

// dropDoubled removes each enrollment that its recipient has from a sender that still has it. It repeats, because that
// sender has then received its own earlier merges.
func (c *collector) dropDoubled(merges []merge) {
	for again := true; again; {
		again = false
		for _, m := range merges {
			if !c.saved(m.to, m.received) || c.saved(m.from, m.sent) {
				continue
			}
			c.set(m.from, m.enrollment, false)
			c.applied[c.hash(m.from)], again = m.sent, true
			if c.traced != nil && c.traced(m.from, m.sent.At) {
				c.Merged[m.from] = m.to
			}
		}
	}
}

// addMissed adds each enrollment that has left its sender and not reached its recipient. It stays separate from the
// recipient's own, as before the merge.
func (c *collector) addMissed(merges []merge) {
	for _, m := range merges {
		if !c.saved(m.from, m.sent) || c.saved(m.to, m.received) {
			continue
		}
		if _, enrolled := c.Of(m.to); !enrolled {
			c.set(m.to, m.enrollment, true)
		} else if _, enrolled := c.Of(m.from); !enrolled {
			c.set(m.from, m.enrollment, true)
		} else {
			c.enrollments = append(c.enrollments, m.enrollment)
		}
	}
}
