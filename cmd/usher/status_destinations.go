package main

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/usher-audiences/usher/internal/destination"
)

// withWebhookNames replaces the unnamed sum of the webhooks in a node's status
// with the single ones, if the credentials may list consumers.
func withWebhookNames(ctx context.Context, nc *nats.Conn, all []destination.Status) []destination.Status {
	i := slices.IndexFunc(all, func(s destination.Status) bool { return s.Kind == destination.KindWebhook })
	if i < 0 {
		return all
	}
	ctx, cancel := context.WithTimeout(ctx, 2*time.Second) // a denied request gets no response
	defer cancel()
	webhooks, err := destination.Webhooks(ctx, nc)
	if err != nil {
		return all
	}
	return append(all[:i], webhooks...)
}

func printDestinationStatus(con *console, all []destination.Status) {
	if len(all) == 0 {
		return
	}
	width := len("(all webhooks)")
	for i := range all {
		width = max(width, len(all[i].Name))
	}
	con.print("")
	con.print("%-*s %-7s %-9s %9s %9s %10s %9s %9s %12s", width,
		"DESTINATION", "KIND", "STATE", "PENDING", "LAG", "DELIVERED", "SKIPPED", "FAILURES", "DEAD LETTERS")
	for i := range all {
		s := &all[i]
		con.print("%-*s %-7s %-9s %9d %9v %10d %9d %9d %12d", width, cmp.Or(s.Name, "(all webhooks)"),
			s.Kind, s.State, s.Pending, s.Lag(), s.Delivered, s.SkippedTotal(), s.Failures, s.DeadLetters)
	}
}
