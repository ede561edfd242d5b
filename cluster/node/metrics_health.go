package node

import (
	"context"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/usher-audiences/usher/bus"
	"github.com/usher-audiences/usher/internal/base/retry"
	"github.com/usher-audiences/usher/internal/report/doctor"
)

const (
	healthPause   = 15 * time.Second // the least time between two checks
	healthTimeout = time.Minute      // what a check has not seen by then is a finding
)

// health runs the checks of `usher doctor` that describe a present fault.
func (n *Node) health(ctx context.Context) []bus.Finding {
	ctx, cancel := context.WithTimeout(ctx, healthTimeout)
	defer cancel()
	return slices.Concat(n.destinations.Examine(ctx), n.syncs.Examine(ctx), n.conn.Health(ctx), doctor.ExamineForwarders(ctx, n.conn.NATS()))
}

// healthCollector exports the latest findings. A scrape requests the next check, and never waits for it.
type healthCollector struct {
	collector
	findings, age metric
	scraped       chan struct{} // capacity 1
	last          atomic.Pointer[Examination]
}

func newHealthCollector() *healthCollector {
	c := &healthCollector{scraped: make(chan struct{}, 1)}
	c.findings = c.declare(gauge, "doctor_findings", "Findings of the node's last health check; usher doctor prints them.", "check", "severity", "name")
	c.age = c.declare(gauge, "doctor_age_seconds", "Time since the node's last health check ended, or since it started.")
	c.collect = c.export
	c.record(nil)
	return c
}

func (c *healthCollector) record(findings []bus.Finding) {
	c.last.Store(&Examination{At: time.Now(), Findings: findings})
}

func (c *healthCollector) run(ctx context.Context, check func(context.Context) []bus.Finding) {
	for ctx.Err() == nil {
		select {
		case <-ctx.Done():
		case <-c.scraped:
			c.record(check(ctx))
			_ = retry.Sleep(ctx, healthPause) // the loop checks ctx
		}
	}
}

func (c *healthCollector) export(out scrape) {
	last := c.last.Load()
	counts := make(map[[3]string]float64)
	for _, f := range last.Findings {
		name := "" // one fault of many streams is one series
		if f.Check == "destinations" || f.Check == "syncs" || f.Check == "members" || f.Check == doctor.CheckForwarders {
			name = strings.ToValidUTF8(f.About, "?")
		}
		counts[[3]string{f.Check, string(f.Severity), name}]++
	}
	for labels, count := range counts {
		c.findings(out, count, labels[:]...)
	}
	c.age(out, time.Since(last.At).Seconds())
	select {
	case c.scraped <- struct{}{}:
	default: // already requested
	}
}
