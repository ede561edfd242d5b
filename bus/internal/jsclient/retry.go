package jsclient

import (
	"context"
	"log/slog"
	"math/bits"
	"time"

	"github.com/usher-audiences/usher/internal/base/retry"
)

const (
	// BackoffMin is the delay after the first failure.
	BackoffMin = 50 * time.Millisecond
	backoffMax = time.Second
)

// Backoff returns the delay after a number of failed attempts.
func Backoff(attempts int) time.Duration {
	return retry.Backoff(attempts, BackoffMin, backoffMax)
}

// placementTimeout is how long to retry while no server has storage for a stream. A server that has just
// started counts as full until it reports its usage, which it does every ten seconds.
const placementTimeout = 15 * time.Second

// Retry calls try with backoff until it succeeds or fails permanently. Transient failures include a missing
// leader, a starting server and a timeout. It returns the last error after the timeout, or after
// [placementTimeout] without storage. try must be idempotent, because a response may be lost.
func Retry(ctx context.Context, log *slog.Logger, timeout time.Duration, what string, try func() error) error {
	deadline := time.Now().Add(timeout)
	storageDeadline := deadline // when to give up for lack of storage
	for attempts := 1; ; attempts++ {
		err := try()
		if err == nil || ctx.Err() != nil || !IsTransient(err) || !time.Now().Before(deadline) {
			return err
		}
		switch now := time.Now(); {
		case !AllPeersFull(err):
			storageDeadline = deadline
		case storageDeadline.Equal(deadline):
			storageDeadline = now.Add(placementTimeout)
		case !now.Before(storageDeadline):
			return err
		}
		raced := attempts == 1 && IsCode(err, CodeConflict) // as all partitions do at the first start
		if bits.OnesCount(uint(attempts)) == 1 && !raced {
			log.Warn("retrying", "what", what, "attempts", attempts, "err", err)
		}
		if err := retry.Sleep(ctx, Backoff(attempts)); err != nil {
			return err
		}
	}
}
