package main

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/usher-audiences/usher/bus"
	"github.com/usher-audiences/usher/internal/destination"
	"github.com/usher-audiences/usher/internal/history"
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

// examineDestinations adds doctor's findings about destinations, if the
// examination got as far as the nodes.
func examineDestinations(ctx context.Context, cfg bus.Config, findings []bus.Finding) []bus.Finding {
	if !slices.ContainsFunc(findings, func(f bus.Finding) bool { return f.Check == "members" }) {
		return findings
	}
	conn, err := bus.Connect(ctx, cfg)
	if err != nil {
		return append(findings, bus.Finding{Severity: bus.Note, Check: "destinations", Found: "not checked: " + err.Error()})
	}
	defer conn.Close()
	return slices.Concat(findings, destination.NewService(conn, destination.ServiceConfig{}).Examine(ctx), history.Examine(ctx, conn))
}
