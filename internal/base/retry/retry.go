// Package retry has the waits between attempts: exponential backoff, and a sleep and ticks that a context interrupts.
package retry

import (
	"context"
	"iter"
	"sync"
	"time"
)

// Backoff returns the delay before a retry. It is first for retry 0, and doubles with each retry up to limit.
func Backoff(retry int, first, limit time.Duration) time.Duration {
	retry = max(retry, 0)
	if first > limit>>retry {
		return limit
	}
	return first << retry
}

// Sleep waits for d or until the context ends. It returns the cause of a context that has ended, and
// otherwise nil.
func Sleep(ctx context.Context, d time.Duration) error {
	if d > 0 {
		select {
		case <-time.After(d):
		case <-ctx.Done():
		}
	}
	return context.Cause(ctx)
}

// Ticks yields the time at each interval until the context ends. Like a [time.Ticker], it drops ticks for a slow loop.
func Ticks(ctx context.Context, interval time.Duration) iter.Seq[time.Time] {
	return func(yield func(time.Time) bool) {
		for tick := time.Tick(interval); ; {
			select {
			case <-ctx.Done():
				return
			case now := <-tick:
				if !yield(now) {
					return
				}
			}
		}
	}
}

// Every calls do at each interval, in a goroutine. The returned function stops it, and waits for a running call.
func Every(interval time.Duration, do func(now time.Time)) (stop func()) {
	ctx, cancel := context.WithCancel(context.Background())
	var running sync.WaitGroup
	running.Go(func() {
		for now := range Ticks(ctx, interval) {
			do(now)
		}
	})
	return func() {
		cancel()
		running.Wait()
	}
}
