package destination

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/nats-io/nats.go"
)

// RunWebhooks runs prepared engines until ctx ends or one of them fails, and returns the cause.
func RunWebhooks(ctx context.Context, engines []*Engine) error {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	var all sync.WaitGroup
	for _, e := range engines {
		all.Go(func() {
			if err := e.Run(ctx); err != nil {
				cancel(fmt.Errorf("webhook %s: %w", e.cfg.Destination.Name, err))
			}
		})
	}
	all.Wait()
	return context.Cause(ctx)
}

// WithWebhookNames replaces the unnamed sum of the webhooks in a node's status
// with the single ones, if the credentials may list consumers.
func WithWebhookNames(ctx context.Context, nc *nats.Conn, all []Status) []Status {
	i := slices.IndexFunc(all, func(s Status) bool { return s.Kind == KindWebhook })
	if i < 0 {
		return all
	}
	ctx, cancel := context.WithTimeout(ctx, 2*time.Second) // a denied request gets no response
	defer cancel()
	webhooks, err := Webhooks(ctx, nc)
	if err != nil {
		return all
	}
	return append(all[:i], webhooks...)
}
