//go:build alerts

package alerts

import (
	"fmt"
	"testing"

	"github.com/usher-audiences/usher/bus"
	"github.com/usher-audiences/usher/internal/ops/aged"
	"github.com/usher-audiences/usher/internal/ops/aged/agedtest"
	"github.com/usher-audiences/usher/internal/testutil"
)

// BenchmarkHealthCheck measures the periodic check of servers, streams and nodes on aged installations of two sizes.
func BenchmarkHealthCheck(b *testing.B) {
	for _, events := range []int{aged.EventsMin, 10 * aged.EventsMin} {
		b.Run(fmt.Sprint(events), func(b *testing.B) {
			in := agedtest.Start(b, agedtest.Config{Events: events})
			in.AwaitEvaluated()
			conn, err := bus.Connect(b.Context(), bus.Config{URL: in.URL}) // without the node's other traffic
			testutil.Must(b, err)
			defer conn.Close()
			before := conn.NATS().Stats()
			for b.Loop() {
				found := conn.Health(b.Context())
				if !has(found, bus.Fine, "members", "") || has(found, bus.Failure, "", "") {
					b.Fatalf("got %v, want a healthy node", found)
				}
			}
			after := conn.NATS().Stats()
			b.ReportMetric(float64(after.OutMsgs-before.OutMsgs)/float64(b.N), "requests/op")
			b.ReportMetric(float64(after.InBytes-before.InBytes)/float64(b.N), "read-B/op")
			b.ReportMetric(float64(in.Node.Installation().Partitions), "partitions")
		})
	}
}
