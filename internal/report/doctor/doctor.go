// Package doctor runs the checks of "usher doctor": those of the servers and the engine,
// then those of the product around it.
package doctor

import (
	"context"
	"slices"
	"strings"

	"github.com/usher-audiences/usher/bus"
	"github.com/usher-audiences/usher/internal/control"
	"github.com/usher-audiences/usher/internal/control/history"
	"github.com/usher-audiences/usher/internal/destination"
	"github.com/usher-audiences/usher/internal/source/syncs"
)

// Examine returns all findings. It skips the product's checks if the engine's did not get
// as far as the nodes.
func Examine(ctx context.Context, cfg bus.Config, kinds control.Kinds) []bus.Finding {
	latest := new(sample)
	findings := bus.ExamineWith(ctx, cfg, latest)
	if !slices.ContainsFunc(findings, func(f bus.Finding) bool { return f.Check == "members" }) {
		return findings
	}
	conn, err := bus.Connect(ctx, cfg)
	if err != nil {
		return append(findings, bus.Finding{Severity: bus.Warning, Check: "destinations", Found: "not checked: " + err.Error()})
	}
	defer conn.Close()
	destinations := destination.NewService(conn, destination.ServiceConfig{ModelSyncs: syncs.NewService(conn, syncs.Config{}).ByModel})
	findings = append(findings, ExamineProduct(ctx, conn, destinations)...)
	if slices.ContainsFunc(findings, func(f bus.Finding) bool { return f.Check == "permissions" && f.Severity == bus.Failure }) {
		return findings // a denied read would only time out
	}
	return append(findings, NewSite(control.New(conn, control.Config{Kinds: kinds})).findings(ctx, latest)...)
}

// ExamineProduct runs the checks that follow [bus.Examine], for the command and for a node.
// Add a new check here, and to the node's health check if it should alert.
func ExamineProduct(ctx context.Context, conn *bus.Conn, destinations *destination.Service) []bus.Finding {
	findings := slices.Concat(destinations.Examine(ctx), syncs.NewService(conn, syncs.Config{}).Examine(ctx), history.Examine(ctx, conn))
	findings = append(findings, destination.ExamineConsumers(ctx, conn.NATS())...)
	if r, _, _ := conn.Retention(ctx); r.ForgetExits == bus.ForgetExitsUnknown { // the other checks report an unreadable bucket
		findings = append(findings, bus.Finding{Severity: bus.Warning, Check: "installation",
			Found: "exits do not expire, because older releases did not record --forget-exits", Remedy: "restart the nodes with it; the default was 90d"})
	}
	return slices.Concat(findings, examineRepublishes(ctx, conn), ExamineForwarders(ctx, conn.NATS()), examineErasures(ctx, conn))
}

// CountSimilar returns how many consecutive findings, starting at i, differ only in the
// stream or server that they name.
func CountSimilar(findings []bus.Finding, i int) int {
	form := func(f *bus.Finding) string {
		text := f.Check + string(f.Severity) + f.Found
		if f.About != "" {
			text = strings.ReplaceAll(text, f.About, "")
		}
		return text
	}
	first := form(&findings[i])
	n := slices.IndexFunc(findings[i:], func(f bus.Finding) bool { return form(&f) != first })
	if n < 0 {
		return len(findings) - i
	}
	return n
}
