//go:build alerts

package alerts

import (
	"strings"
	"testing"
	"time"

	"github.com/usher-audiences/usher/e2e/servers"
	"github.com/usher-audiences/usher/internal/testutil"
)

// BenchmarkLeases runs clusters side by side that differ only in their lease, and counts their evictions and
// failed readiness checks. An iteration takes a second. Run it on a busy machine.
func BenchmarkLeases(b *testing.B) {
	const nodes, eventsPerSecond = 3, 20
	leases := []string{"1s", "3s", "5s"}
	var steps []func(second int)
	var clusters []*installation
	unready := make([]int, len(leases))
	for i, lease := range leases {
		in := startServers(b, servers.Config{Servers: 3, Partitions: 64})
		for range nodes {
			in.addNode("--lease", lease)
		}
		in.apply(buyers)
		producer := in.servers.Connect(b, "producer")
		clusters = append(clusters, in)
		steps = append(steps, func(second int) {
			for event := range eventsPerSecond {
				testutil.Must(b, producer.Publish(order(second*eventsPerSecond+event)))
			}
			// Unlike /readyz, the metric shows even a brief expiry of the lease.
			if _, metrics := get("http://" + in.nodes[second%nodes].http + "/metrics"); !strings.Contains(metrics, "\nusher_ready 1\n") {
				unready[i]++
			}
		})
	}
	var before []int
	for _, in := range clusters {
		before = append(before, in.evictions())
	}
	tick := time.Tick(time.Second)
	for second := 0; b.Loop(); second++ {
		<-tick
		for _, step := range steps {
			step(second)
		}
	}
	for i, in := range clusters {
		b.ReportMetric(float64(in.evictions()-before[i]), "evictions-"+leases[i])
		b.ReportMetric(float64(unready[i]), "unready-"+leases[i])
	}
}

// evictions returns how often the nodes have lost their membership and rejoined.
func (in *installation) evictions() (count int) {
	for _, n := range in.nodes {
		if !n.Running() {
			in.t.Fatalf("a node has exited:\n%s", n.Err)
		}
		count += strings.Count(n.Err.String(), "rejoined the cluster")
	}
	return count
}
