package jsclient

import (
	"cmp"
	"context"
	"errors"
	"sync/atomic"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/usher-audiences/usher/internal/base/retry"
)

// ErrEnough ends a read or a scan early, without an error.
var ErrEnough = errors.New("enough")

// lagPause is how long a read waits for a lagging replica before it asks the leader again.
const lagPause = 50 * time.Millisecond

// readAttemptsMax bounds the consumers of one read.
const readAttemptsMax = 5

// Read passes the messages that cfg selects to each, up to the sequence end and possibly beyond it, until
// each returns an error. [ErrEnough] ends it successfully. The caller gets end from the stream's leader.
//
// In a cluster, a new consumer may be unreachable. It is replaced if it has delivered nothing.
func (c *Client) Read(ctx context.Context, stream string, cfg ConsumerConfig, end uint64, each func(*nats.Msg, Metadata) error) error {
	if ctx.Value(backgroundKey{}) != nil {
		c.pacedScans.Add(1)
		defer c.pacedScans.Add(-1)
		cfg.Want = pacedBatch
		each = c.paced(each)
	}
	for attempts := 1; ; attempts++ {
		delivered := false
		err := c.readOnce(ctx, stream, cfg, end, func(m *nats.Msg, meta Metadata) error {
			delivered = true
			return each(m, meta)
		})
		timedOut := cfg.Via == nil && errors.Is(err, errTimeout) // any other requester has already resent the request
		unreachable := timedOut || errors.Is(err, errConsumerGone)
		if delivered || !unreachable || attempts == readAttemptsMax {
			return err
		}
		if err := retry.Sleep(ctx, Backoff(attempts)); err != nil {
			return err
		}
	}
}

// readOnce is [Client.Read] with one consumer.
//
// The consumer may live on a lagging replica, and report no pending messages although the leader has more. So
// readOnce asks the leader whether any message remains between the last one seen and end, and waits for it. It
// also asks when nothing has arrived for a while, because a message that is deleted meanwhile was counted as
// pending and never arrives.
func (c *Client) readOnce(ctx context.Context, stream string, cfg ConsumerConfig, end uint64, each func(*nats.Msg, Metadata) error) error {
	reading, stop := context.WithCancelCause(ctx)
	defer stop(nil)
	var (
		paused  atomic.Bool
		seen    atomic.Uint64
		drained = make(chan struct{}, 1)
	)
	p, err := c.NewPull(ctx, stream, cfg, &paused, func(m *nats.Msg, meta Metadata) {
		if paused.Load() {
			return
		}
		if err := each(m, meta); err != nil {
			paused.Store(true)
			stop(err)
			return
		}
		seen.Store(meta.Seq)
		if meta.Pending == 0 {
			notify(drained)
		}
	})
	if err != nil {
		return err
	}
	defer p.Stop()
	seen.Store(p.Start - 1)
	if p.Pending == 0 {
		notify(drained)
	}
	p.Fill()
	go func() {
		if err := p.Wait(reading); err != nil {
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
			if err := context.Cause(reading); !errors.Is(err, ErrEnough) {
				return err
			}
			return nil
		}
		more, err := c.AnyBetween(reading, stream, cfg, seen.Load(), end)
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

// AnyBetween asks the stream's leader whether cfg's filters match a message after one sequence and up to
// another.
func (c *Client) AnyBetween(ctx context.Context, stream string, cfg ConsumerConfig, after, end uint64) (bool, error) {
	if after >= end {
		return false, nil
	}
	filters := cfg.Filters
	if len(filters) == 0 {
		filters = []string{">"}
	}
	for _, filter := range filters {
		m, err := cmp.Or(cfg.Via, c.reads).Get(ctx, stream, Query{Seq: after + 1, Next: filter})
		found := m != nil && m.Seq <= end
		if err != nil || found {
			return true, err
		}
	}
	return false, nil
}

// ReadTo is a [Client.Read] that passes no message before cfg.StartSeq or after end.
func (c *Client) ReadTo(ctx context.Context, stream string, cfg ConsumerConfig, end uint64, each func(*nats.Msg, Metadata) error) error {
	return c.Read(ctx, stream, cfg, end, func(m *nats.Msg, meta Metadata) (err error) {
		if cfg.StartSeq <= meta.Seq && meta.Seq <= end { // a lagging replica may start too early
			err = each(m, meta)
		}
		if err == nil && meta.Seq >= end {
			return ErrEnough
		}
		return err
	})
}

// FindAll returns the sequences of a stream's messages that match.
func (c *Client) FindAll(ctx context.Context, stream string, filters []string, match func(*nats.Msg, Metadata) bool) ([]uint64, error) {
	state, err := c.StreamState(ctx, stream)
	if err != nil {
		return nil, err
	}
	return c.Find(ctx, stream, ConsumerConfig{Filters: filters}, state.Last, match)
}

// Find is [Client.FindAll] for the messages that cfg selects, up to the sequence end.
func (c *Client) Find(ctx context.Context, stream string, cfg ConsumerConfig, end uint64, match func(*nats.Msg, Metadata) bool) ([]uint64, error) {
	var found []uint64
	err := c.ReadTo(ctx, stream, cfg, end, func(m *nats.Msg, meta Metadata) error {
		if match(m, meta) {
			found = append(found, meta.Seq)
		}
		return nil
	})
	if err != nil {
		return nil, err
	}
	return found, nil
}
