package bus

import (
	"cmp"
	"context"
	"strings"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/usher-audiences/usher/actors/partition"
	"github.com/usher-audiences/usher/bus/internal/jsclient"
	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/internal/broker/logform"
)

const (
	// rangeMax and rangeBytesMax bound one batch of a range.
	rangeMax      = 4000
	rangeBytesMax = 8 << 20
	// clockStepMax is how far the server's clock may have stepped back within a log. The server searches by
	// time as if it were monotonic, so a range starts that much earlier.
	clockStepMax = 10 * time.Minute
)

// ReadRange reads a batch of p's log: see [partition.ReadRange].
func (b *Bus) ReadRange(p int, r partition.ReadRange, done func(partition.RangeRead)) {
	var in partition.RangeRead
	b.retryInBackground("reread a log", func(ctx context.Context) (err error) {
		in, err = b.readRange(ctx, p, r)
		return err
	}, func() { done(in) }, "partition", p)
}

func (b *Bus) readRange(ctx context.Context, p int, r partition.ReadRange) (partition.RangeRead, error) {
	in := partition.RangeRead{Range: r.Range}
	legacy, err := b.legacyEnd(ctx, p)
	if err != nil {
		return in, err
	}
	stream := subject.LogStream(p)
	state, err := b.client.StreamState(ctx, stream)
	if err != nil {
		return in, err
	}
	in.First = state.First
	cfg := jsclient.ConsumerConfig{StartSeq: r.After + 1}
	if r.After == 0 {
		since := time.UnixMilli(r.Since).Add(-clockStepMax).UTC()
		cfg = jsclient.ConsumerConfig{Start: &since}
	}
	size, full := 0, false
	most := cmp.Or(r.Max, rangeMax)
	cfg.Want = min(most, jsclient.PullMax) // live messages queue behind one pull on the connection
	err = b.client.Read(ctx, stream, cfg, min(state.Last, r.Below), func(m *nats.Msg, meta jsclient.Metadata) error {
		if meta.Seq <= r.After {
			return nil
		}
		if meta.Seq >= r.Below {
			return jsclient.ErrEnough
		}
		in.Messages = append(in.Messages, logMessage(m, meta, legacy))
		size += len(m.Data)
		if len(in.Messages) == most || size >= rangeBytesMax {
			full = true
			return jsclient.ErrEnough
		}
		return nil
	})
	// If the messages before the end are lost, none marks the end, so any batch that is not full is the last.
	in.Done = err == nil && !full
	return in, err
}

// logMessage converts a delivered message of a log, which has the earlier rules up to legacy.
func logMessage(m *nats.Msg, meta jsclient.Metadata, legacy logform.End) partition.Message {
	msg := partition.Message{Seq: meta.Seq, Time: meta.Time, Payload: m.Data}
	msg.Kind = partition.MessageKind(m.Subject[strings.LastIndexByte(m.Subject, '.')+1:])
	msg.Encoding, msg.PublishID = legacy.Read(meta.Seq, meta.Time, m.Header, m.Data)
	msg.WholeOnly = legacy.WholeOnly(meta.Seq, meta.Time)
	return msg
}
