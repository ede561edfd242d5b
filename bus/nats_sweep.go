package bus

import (
	"cmp"
	"context"
	"errors"
	"sync/atomic"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/usher-audiences/usher/internal/base/retry"
)

// errEnough ends a sweep early, without an error.
var errEnough = errors.New("enough")

// lagPause is how long a sweep waits for a lagging replica before it asks the leader again.
const lagPause = 50 * time.Millisecond

// sweepAttemptsMax bounds the consumers of one sweep.
const sweepAttemptsMax = 5

// sweep passes the messages that cfg selects to each, up to the sequence end and possibly beyond it, until
// each returns an error. [errEnough] ends it successfully. The caller gets end from the stream's leader.
//
// In a cluster, a new consumer may be unreachable. It is replaced if it has delivered nothing.
func (c *Conn) sweep(ctx context.Context, stream string, cfg consumerConfig, end uint64, each func(*nats.Msg, metadata) error) error {
	if ctx.Value(backgroundKey{}) != nil {
		c.pacedScans.Add(1)
		defer c.pacedScans.Add(-1)
		cfg.Want = pacedBatch
		each = c.paced(each)
	}
	for attempts := 1; ; attempts++ {
		delivered := false
		err := c.sweepOnce(ctx, stream, cfg, end, func(m *nats.Msg, meta metadata) error {
			delivered = true
			return each(m, meta)
		})
		timedOut := cfg.limiter == nil && errors.Is(err, errTimeout) // any other limiter has already resent the request
		unreachable := timedOut || errors.Is(err, errConsumerGone)
		if delivered || !unreachable || attempts == sweepAttemptsMax {
			return err
		}
		if err := retry.Sleep(ctx, backoff(attempts)); err != nil {
			return err
		}
	}
}

// sweepOnce is sweep with one consumer.
//
// The consumer may live on a lagging replica, and report no pending messages although the leader has more. So
// sweepOnce asks the leader whether any message remains between the last one seen and end, and waits for it. It
// also asks when nothing has arrived for a while, because a message that is deleted meanwhile was counted as
// pending and never arrives.
func (c *Conn) sweepOnce(ctx context.Context, stream string, cfg consumerConfig, end uint64, each func(*nats.Msg, metadata) error) error {
	reading, stop := context.WithCancelCause(ctx)
	defer stop(nil)
	var (
		paused  atomic.Bool
		seen    atomic.Uint64
		drained = make(chan struct{}, 1)
	)
	p, err := c.newPull(ctx, stream, cfg, &paused, func(m *nats.Msg, meta metadata) {
		if paused.Load() {
			return
		}
		if err := each(m, meta); err != nil {
			paused.Store(true)
			stop(err)
			return
		}
		seen.Store(meta.seq)
		if meta.pending == 0 {
			notify(drained)
		}
	})
	if err != nil {
		return err
	}
	defer p.stop()
	seen.Store(p.start - 1)
	if p.pending == 0 {
		notify(drained)
	}
	p.fill()
	go func() {
		if err := p.wait(reading); err != nil {
			stop(err)
		}
	}()
	idle, before := time.NewTicker(heartbeat), uint64(0)
	defer idle.Stop()
	for {
		select {
		case <-idle.C:
			if now := seen.Load(); now != before {
				before = now
				continue
			}
		case <-drained:
		case <-reading.Done():
			if err := context.Cause(reading); !errors.Is(err, errEnough) {
				return err
			}
			return nil
		}
		more, err := c.anyBetween(reading, &cfg, stream, seen.Load(), end)
		if reading.Err() == nil && (err != nil || !more) {
			return err
		}
		time.AfterFunc(lagPause, func() { notify(drained) })
	}
}

func notify(c chan<- struct{}) {
	select {
	case c <- struct{}{}:
	default:
	}
}

// anyBetween asks the stream's leader whether cfg's filters match a message after one sequence and up to
// another.
func (c *Conn) anyBetween(ctx context.Context, cfg *consumerConfig, stream string, after, end uint64) (bool, error) {
	if after >= end {
		return false, nil
	}
	filters := cfg.Filters
	if len(filters) == 0 {
		filters = []string{">"}
	}
	for _, filter := range filters {
		m, err := c.getLimitedWait(ctx, cmp.Or(cfg.limiter, &c.limiters.reads), stream, getQuery{Seq: after + 1, Next: filter})
		found := m != nil && m.Seq <= end
		if err != nil || found {
			return true, err
		}
	}
	return false, nil
}

// sweepTo is a [Conn.sweep] that passes no message before cfg.StartSeq or after end.
func (c *Conn) sweepTo(ctx context.Context, stream string, cfg consumerConfig, end uint64, each func(*nats.Msg, metadata) error) error {
	return c.sweep(ctx, stream, cfg, end, func(m *nats.Msg, meta metadata) (err error) {
		if cfg.StartSeq <= meta.seq && meta.seq <= end { // a lagging replica may start too early
			err = each(m, meta)
		}
		if err == nil && meta.seq >= end {
			return errEnough
		}
		return err
	})
}

// findAll returns the sequences of a stream's messages that match.
func (c *Conn) findAll(ctx context.Context, stream string, filters []string, match func(*nats.Msg, metadata) bool) ([]uint64, error) {
	state, err := c.streamState(ctx, stream)
	if err != nil {
		return nil, err
	}
	return c.find(ctx, stream, consumerConfig{Deliver: deliverAll, Filters: filters}, state.Last, match)
}

// find is findAll for the messages that cfg selects, up to the sequence end.
func (c *Conn) find(ctx context.Context, stream string, cfg consumerConfig, end uint64, match func(*nats.Msg, metadata) bool) ([]uint64, error) {
	var found []uint64
	err := c.sweepTo(ctx, stream, cfg, end, func(m *nats.Msg, meta metadata) error {
		if match(m, meta) {
			found = append(found, meta.seq)
		}
		return nil
	})
	if err != nil {
		return nil, err
	}
	return found, nil
}
