package bus

import (
	"context"
	"time"

	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/internal/base/retry"
)

const (
	// clockEvery is how often the servers' clock is read.
	clockEvery = 5 * time.Second
	// clockMax is the timeout of one such request.
	clockMax = 2 * time.Second
)

// Now returns an estimate of the servers' clock, which timestamps every message. See [Conn.KeepTime].
func (c *Conn) Now() time.Time { return time.Now().Add(c.Ahead()) }

// Ahead returns the clock offset: how far the servers' clock is ahead of this machine's.
func (c *Conn) Ahead() time.Duration { return time.Duration(c.offset.Load()) }

// KeepTime updates the clock offset every few seconds, until ctx ends.
func (c *Conn) KeepTime(ctx context.Context) {
	for range retry.Ticks(ctx, clockEvery) {
		c.ReadClock(ctx)
	}
}

// ReadClock updates the clock offset once, from the timestamp in a stream leader's response. A failed request
// leaves the offset unchanged.
func (c *Conn) ReadClock(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, clockMax)
	defer cancel()
	sent := time.Now()
	response, err := c.client.StreamInfo(ctx, subject.StreamTransitions)
	if err != nil || response.At.IsZero() {
		return
	}
	c.offset.Store(int64(clockOffset(c.Ahead(), response.At, sent, time.Now())))
}

// clockOffset returns the offset nearest to known that is consistent with a response which the server stamped
// at some time between sent and received.
func clockOffset(known time.Duration, at, sent, received time.Time) time.Duration {
	return min(max(known, at.Sub(received)), at.Sub(sent))
}
