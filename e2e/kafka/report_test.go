//go:build kafka && linux

package kafka

import (
	"fmt"
	"io"
	"time"

	"github.com/usher-audiences/usher/internal/ops/workload"
)

// report prints the table of docs/reference/benchmarks.md.
func report(out io.Writer, rows []*row, t *traffic) {
	size := 0
	for _, e := range t.events {
		size += len(e.Payload)
	}
	fmt.Fprintf(out, "\n%d events of %d bytes on average, and the same %d transitions in every row:\n\n",
		len(t.events), size/len(t.events), len(t.want))
	fmt.Fprintf(out, "| System | CPU per event | Left out: idling; JIT | p50 at %d events/s | p99 | Cores at that rate |\n", pacedRate)
	fmt.Fprintln(out, "|---|---|---|---|---|---|")
	for _, r := range rows {
		perEvent := func(d time.Duration) float64 { return d.Seconds() * 1e6 / float64(len(t.events)) }
		idle := time.Duration(r.idleCores * float64(r.fullSpeed.took))
		fmt.Fprintf(out, "| %s | %.1f µs | %.1f; %.1f µs | %s |\n",
			r.name, perEvent(r.fullSpeed.work-idle), perEvent(idle), perEvent(r.fullSpeed.jit), r.paced.cells())
		if r.tuned != nil {
			fmt.Fprintf(out, "| The same, tuned for latency | | | %s |\n", r.tuned.cells())
		}
	}
	fmt.Fprintln(out)
}

func (p *pacedResult) cells() string {
	if p == nil {
		return "| |"
	}
	ms := func(percent int) float64 { return workload.Percentile(p.latencies, percent).Seconds() * 1e3 }
	return fmt.Sprintf("%.1f ms | %.1f ms | %.2f", ms(50), ms(99), p.cost.cores())
}
