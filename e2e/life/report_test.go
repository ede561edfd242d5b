//go:build life

package life

import (
	"fmt"
	"io"
	"slices"
	"text/tabwriter"
	"time"

	"github.com/usher-audiences/usher/internal/ops/workload"
	"github.com/usher-audiences/usher/internal/testutil"
)

// A span is the days from first to last, inclusive.
type span struct{ first, last int }

// steadySpan returns the days over which a phase's cost is averaged. Rewrites are rare, so theirs consists of whole
// cycles: it ends with the last rewrite, and begins after an earlier one.
func (in *installation) steadySpan(p phase) span {
	if p != rewriting {
		return span{days - steadyDays + 1, days}
	}
	last := 0
	for day := days; day > 0; day-- {
		switch {
		case !in.days[day].rewritten:
		case last == 0:
			last = day
		case last-day >= steadyDays:
			return span{day + 1, last}
		}
	}
	in.b.Fatalf("%s: got no two rewrites that are %d days apart, want a whole cycle", in.name, steadyDays)
	return span{}
}

// figure is a measurement of a shop, and the same of its empty installation.
type figure struct{ shop, empty float64 }

func (f figure) beyondEmpty() float64 { return f.shop - f.empty }

// cpuPerVisitor returns the microseconds that phases take in the steady state.
func (c *comparison) cpuPerVisitor(of *contender, phases ...phase) (sum figure) {
	for _, p := range phases {
		var shop, empty time.Duration
		visits, s := 0, of.shop.steadySpan(p)
		for day := s.first; day <= s.last; day++ {
			shop += of.shop.days[day].cpu[p]
			empty += of.empty.days[day].cpu[p]
			visits += c.history[day].visits
		}
		sum.shop += float64(shop.Microseconds()) / float64(visits)
		sum.empty += float64(empty.Microseconds()) / float64(visits)
	}
	return sum
}

func (c *comparison) report(out io.Writer) {
	fmt.Fprintf(out, "\n%d visitors a day, %d customers, %d days. A ratio is this build's figure over that of %s.\n",
		*visitors, c.this.shop.customers, days, *base)
	for _, each := range c.both() {
		s := each.shop.steadySpan(rewriting)
		fmt.Fprintf(out, "%s: rewrites are averaged over days %d to %d.\n", each.shop.name, s.first, s.last)
	}
	table := tabwriter.NewWriter(out, 0, 0, 2, ' ', 0)
	c.reportSteadyState(table)
	c.reportErasures(table)
	c.reportLatencies(table)
	testutil.Must(c.b, table.Flush())
}

// ratio formats this build's value over the base's. It is also a metric of the benchmark, if that has a name.
func (c *comparison) ratio(metric string, this, base float64) string {
	if this <= 0 || base <= 0 { // the difference from the empty installation is within the noise
		return "-"
	}
	if metric != "" {
		c.b.ReportMetric(this/base, metric+"-ratio")
	}
	return fmt.Sprintf("%.2f", this/base)
}

func (c *comparison) reportSteadyState(table io.Writer) {
	fmt.Fprintf(table, "\nSteady state\t%s\tbeyond empty\tthis build\tbeyond empty\tratio beyond empty\n", *base)
	row := func(name, metric string, decimals int, of func(*contender) figure) {
		base, this := of(c.base), of(c.this)
		fmt.Fprint(table, name)
		for _, value := range []float64{base.shop, base.beyondEmpty(), this.shop, this.beyondEmpty()} {
			fmt.Fprintf(table, "\t%.*f", decimals, value)
		}
		fmt.Fprintf(table, "\t%s\n", c.ratio(metric, this.beyondEmpty(), base.beyondEmpty()))
	}
	phases := []phase{visiting, deadlines, purging, rewriting, between}
	row("CPU of a visitor's whole life, µs", "life-cpu", 0, func(of *contender) figure { return c.cpuPerVisitor(of, phases...) })
	for _, p := range phases {
		row("  "+string(p), "", 0, func(of *contender) figure { return c.cpuPerVisitor(of, p) })
	}
	stored := func(name, metric string, decimals int, value func(footprint) float64) {
		row(name, metric, decimals, func(of *contender) figure { return figure{value(of.stored), value(of.storedEmpty)} })
	}
	stored("Subjects", "subjects", 0, func(f footprint) float64 { return f.subjects })
	stored("NATS's heap, MB", "nats-heap", 1, func(f footprint) float64 { return f.serverHeap / 1e6 })
	stored("The node's own heap, MB", "", 1, func(f footprint) float64 { return f.nodeHeap / 1e6 })
	stored("Disk besides the log, MB", "disk", 1, func(f footprint) float64 { return f.disk / 1e6 })
	stored("Disk of the log, MB", "", 1, func(f footprint) float64 { return f.logDisk / 1e6 })
	stored("Crash restart, s", "restart", 2, func(f footprint) float64 { return f.restart.Seconds() })
	stored("  its CPU, s", "restart-cpu", 2, func(f footprint) float64 { return f.restartCPU.Seconds() })
}

func (c *comparison) reportErasures(table io.Writer) {
	fmt.Fprintf(table, "\nCPU of erasures, s\t%s\tthis build\tratio\n", *base)
	row := func(name, metric string, base, this time.Duration) {
		fmt.Fprintf(table, "%s\t%.2f\t%.2f\t%s\n", name, base.Seconds(), this.Seconds(), c.ratio(metric, this.Seconds(), base.Seconds()))
	}
	row(fmt.Sprintf("Until one of %d users is confirmed", usersPerErasure), "erasure", c.base.erasures.confirmed, c.this.erasures.confirmed)
	row(fmt.Sprintf("A day with %d, scaled from %d", erasuresPerDay, *erasures), "erasure-day", c.base.erasures.day, c.this.erasures.day)
}

func (c *comparison) reportLatencies(table io.Writer) {
	fmt.Fprintf(table, "\nLive p99, ms\t%s\tevents\tthis build\tevents\n", *base)
	row := func(name string, base, this []time.Duration) {
		fmt.Fprint(table, name)
		for _, took := range [][]time.Duration{base, this} {
			slices.Sort(took)
			fmt.Fprintf(table, "\t%.1f\t%d", workload.Percentile(took, 99).Seconds()*1000, len(took))
		}
		fmt.Fprintln(table)
	}
	base, this := c.base.latencies, c.this.latencies
	row("Baseline", base.baseline, this.baseline)
	row("During purges", base.purges, this.purges)
	row("During a rewrite", base.rewrites, this.rewrites)
}
