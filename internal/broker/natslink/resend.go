package natslink

import (
	"context"
	"time"

	"github.com/nats-io/nats.go"
)

// resendAfter is the wait before the first resend. Each further wait is twice as long, which bounds the added
// load on nodes that are only slow.
const resendAfter = 500 * time.Millisecond

// Request sends an idempotent request to any node, with the resends of [Resend].
func Request(ctx context.Context, nc *nats.Conn, subject string, body []byte) (*nats.Msg, error) {
	return Resend(ctx, func(ctx context.Context) (*nats.Msg, error) {
		return nc.RequestWithContext(ctx, subject, body)
	})
}

// Resend repeats an idempotent request while it has no result, because a frozen node keeps its share of the
// requests for [ClientSilenceMax]. Earlier attempts stay open, and the first result counts, even an error.
// The request must return when its context ends.
func Resend[T any](ctx context.Context, request func(context.Context) (T, error)) (T, error) {
	return resend(ctx, resendAfter, request)
}

// resend makes its attempt on the caller's goroutine, so a prompt response costs only a timer.
func resend[T any](ctx context.Context, wait time.Duration, request func(context.Context) (T, error)) (T, error) {
	ctx, cancel := context.WithCancel(ctx)
	var later T
	var laterErr error
	laterDone := make(chan struct{})
	timer := time.AfterFunc(wait, func() {
		defer close(laterDone)
		defer cancel()
		later, laterErr = resend(ctx, 2*wait, request)
	})
	result, err := request(ctx)
	interrupted := err != nil && ctx.Err() != nil
	cancel()
	if timer.Stop() {
		return result, err
	}
	<-laterDone
	if interrupted {
		return later, laterErr
	}
	return result, err
}
