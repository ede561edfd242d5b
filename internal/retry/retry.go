// Package retry has the waits between attempts: exponential backoff, and a sleep that a context interrupts.
package retry

import (
	"context"
	"time"
)

// Backoff returns the delay before a retry. It is first for retry 0, and doubles with each retry up to limit.
func Backoff(retry int, first, limit time.Duration) time.Duration {
	if retry = max(retry, 0); first > limit>>retry {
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
