//go:build linux

package bench_test

import (
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"syscall"
	"testing"
	"time"

	"github.com/prometheus/procfs"

	"github.com/usher-audiences/usher/e2e/program"
	"github.com/usher-audiences/usher/e2e/servers"
)

var (
	visitorsBinary = flag.String("visitors.binary", "", "the usher binary that BenchmarkVisitors measures, instead of this source")
	visitorsWindow = flag.Duration("visitors.window", time.Second, "the short audience's window in BenchmarkVisitors")
	visitorsMemory = flag.String("visitors.memory", "512MiB", "GOMEMLIMIT of the node in BenchmarkVisitors")
)

// BenchmarkVisitors publishes one event for each of b.N anonymous visitors at full speed to a
// separate server. Each enters two audiences and leaves one by a deadline. It reports the
// node's peak resident memory and CPU time. Use -benchtime 400000x -visitors.window 20s.
func BenchmarkVisitors(b *testing.B) {
	binary := *visitorsBinary
	if binary == "" {
		var err error
		binary, err = program.Build("../../cmd/usher")
		check(b, err)
	}
	cluster := servers.Start(b, servers.Config{})
	operator := cluster.Connect(b, "operator")
	file := filepath.Join(b.TempDir(), "visitors.yaml")
	check(b, os.WriteFile(file, fmt.Appendf(nil, `
- {audience: week, when: {event: Product Viewed, within: 7d}}
- {audience: moment, when: {event: Product Viewed, within: %dms}}`, visitorsWindow.Milliseconds()), 0o600))
	cmd := exec.Command(binary, "serve", "--nats", cluster.URL(), "--user", "usher", "--password", "usher", "--http", "",
		"--idle", "1m", "--sessions-max", "50000", "--audiences", file)
	cmd.Env = append(os.Environ(), "GOMEMLIMIT="+*visitorsMemory)
	node := program.Start(b, cmd)
	node.Await(b, node.Err, "usher is ready")

	events := make([]event, b.N)
	for i := range events {
		id := fmt.Sprintf("%08x-7b1d-4c52-9e3a-5f60c8d2a417", i)
		events[i] = event{"events." + id, fmt.Appendf(nil,
			`{"type":"track","event":"Product Viewed","anonymousId":%q,"messageId":"m-%[1]s","properties":{"product_id":"p-%d"}}`, id, i%1000)}
	}
	b.ResetTimer()
	publish(b, cluster.Connect(b, "usher"), events)
	for want := uint64(3 * b.N); ; { //nolint:gosec // counts are not negative
		var got uint64
		awaitCluster(b, operator, func(s *clusterStatus) error {
			got = s.Total.Transitions
			return nil
		})
		if got >= want {
			break
		}
		if !node.Running() {
			b.Fatalf("the node ended after %d of %d transitions\n%s", got, want, node.Err)
		}
		<-time.After(100 * time.Millisecond)
	}
	b.StopTimer()

	process, err := procfs.NewProc(cmd.Process.Pid)
	check(b, err)
	status, err := process.NewStatus()
	check(b, err)
	stat, err := process.Stat()
	check(b, err)
	b.ReportMetric(float64(status.VmHWM)/1e6, "node-peak-MB")
	b.ReportMetric(stat.CPUTime(), "node-cpu-s")
	node.Signal(b, syscall.SIGKILL)
}
