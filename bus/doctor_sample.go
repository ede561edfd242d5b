package bus

import (
	"context"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/usher-audiences/usher/actors/partition"
	"github.com/usher-audiences/usher/bus/internal/jsclient"
	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/internal/broker/logform"
	"github.com/usher-audiences/usher/internal/replay/logsample"
)

// SampleLogs passes the log messages that [Examine] checks to each: the latest, in equal shares from all partitions.
func (c *Conn) SampleLogs(ctx context.Context, partitions int, each func(*partition.Message)) error {
	return c.sampleLogs(ctx, partitions, c.cfg.Patience, func(m *partition.Message, _ int64) { each(m) })
}

// sampleVisitor gets a message, and the time since which the sample has all of its log, in Unix nanoseconds.
type sampleVisitor func(m *partition.Message, covered int64)

// sampleLogs retries transient errors for the timeout.
func (c *Conn) sampleLogs(ctx context.Context, partitions int, timeout time.Duration, visit sampleVisitor) error {
	var takeover logform.Cache
	if err := c.retry(ctx, timeout, "sample the logs", func() error { return c.loadTakeover(ctx, &takeover) }); err != nil {
		return err
	}
	share := uint64(logsample.Max / partitions)
	for p := range partitions {
		if err := c.sampleLog(ctx, p, share, takeover.End(p), timeout, visit); err != nil {
			return err
		}
	}
	return nil
}

// sampleLog visits the last n messages of a log.
func (c *Conn) sampleLog(ctx context.Context, p int, n uint64, legacy logform.End, timeout time.Duration, visit sampleVisitor) error {
	stream := subject.LogStream(p)
	var state jsclient.StreamState
	err := c.retry(ctx, timeout, "get the state of "+stream, func() (err error) {
		state, err = c.client.StreamState(ctx, stream)
		return err
	})
	if err != nil || state.Messages == 0 {
		return err
	}
	from := max(state.First, state.Last-min(state.Last, n)+1)
	s := jsclient.Scan{Stream: stream, After: from - 1, End: state.Last, Resume: jsclient.ResumeWithin(ctx, c.log, timeout, "sample "+stream)}
	var covered int64
	return c.client.Scan(ctx, &s, func(m *nats.Msg, meta jsclient.Metadata) error {
		if covered == 0 && from > 1 {
			covered = meta.Time
		}
		msg := logMessage(m, meta, legacy)
		visit(&msg, covered)
		return nil
	})
}
