//go:build linux

package bench_test

import (
	"encoding/json"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"syscall"
	"testing"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"
	"github.com/prometheus/procfs"

	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/e2e/program"
	"github.com/usher-audiences/usher/e2e/servers"
	"github.com/usher-audiences/usher/internal/ops/workload"
	"github.com/usher-audiences/usher/internal/testutil"
)

var (
	visitorsBinary = flag.String("visitors.binary", "", "the usher binary that BenchmarkVisitors measures, instead of this source")
	visitorsWindow = flag.Duration("visitors.window", time.Second, "the short audience's window in BenchmarkVisitors")
	visitorsMemory = flag.String("visitors.memory", "512MiB", "GOMEMLIMIT of the node in BenchmarkVisitors")
	visitorsPprof  = flag.String("visitors.pprof", "", "the address at which the node in BenchmarkVisitors serves profiles")
)

// BenchmarkVisitors publishes one event for each of b.N anonymous visitors at full speed to a
// separate server. Each enters two audiences and leaves one by a deadline. It reports the
// node's peak resident memory, CPU time and reads. Use -benchtime 400000x -visitors.window 20s.
func BenchmarkVisitors(b *testing.B) {
	binary := *visitorsBinary
	if binary == "" {
		binary = buildUsher(b)
	}
	cluster := servers.Start(b, servers.Config{})
	operator := cluster.Connect(b, "operator")
	window, pprof := *visitorsWindow, *visitorsPprof
	if b.N == 1 { // the testing package's trial run
		window, pprof = min(window, time.Second), ""
	}
	file := filepath.Join(b.TempDir(), "visitors.yaml")
	testutil.Must(b, os.WriteFile(file, fmt.Appendf(nil, `
- {audience: week, when: {event: Product Viewed, within: 7d}}
- {audience: moment, when: {event: Product Viewed, within: %dms}}`, window.Milliseconds()), 0o600))
	c := program.NodeConfig{
		Binary: binary, NATS: cluster.URL(), HTTP: pprof, Env: append(os.Environ(), "GOMEMLIMIT="+*visitorsMemory),
		Flags: []string{"--idle", "1m", "--sessions-max", "50000", "--audiences", file},
	}
	if pprof != "" {
		c.Flags = append(c.Flags, "--pprof")
	}
	node := program.StartNode(b, c)

	events := make([]workload.Event, b.N)
	for i := range events {
		id := fmt.Sprintf("%08x-7b1d-4c52-9e3a-5f60c8d2a417", i)
		events[i] = workload.Event{Subject: "events." + id, Payload: fmt.Appendf(nil,
			`{"type":"track","event":"Product Viewed","anonymousId":%q,"messageId":"m-%[1]s","properties":{"product_id":"p-%d"}}`, id, i%1000)}
	}
	nc := cluster.Connect(b, "usher")
	js, err := jetstream.New(nc, jetstream.WithDefaultTimeout(time.Minute))
	testutil.Must(b, err)
	transitions, err := js.Stream(b.Context(), subject.StreamTransitions)
	testutil.Must(b, err)
	b.ResetTimer()
	publishAll(b, nc, events)
	poll := time.NewTicker(100 * time.Millisecond)
	defer poll.Stop()
	var last uint64
	progressed := time.Now()
	// The nodes' counter leaves out a transition that was stored after its publish timed out.
	for want := uint64(3 * b.N); ; <-poll.C {
		info, err := transitions.Info(b.Context())
		testutil.Must(b, err)
		got := info.State.LastSeq
		if got >= want {
			break
		}
		if got != last {
			last, progressed = got, time.Now()
		}
		if !node.Running() || time.Since(progressed) > awaitMax {
			b.Fatalf("the node ended or stalled after %d of %d transitions\n%s", got, want, node.Err)
		}
	}
	b.StopTimer()

	process, err := procfs.NewProc(node.Cmd.Process.Pid)
	testutil.Must(b, err)
	status, err := process.NewStatus()
	testutil.Must(b, err)
	stat, err := process.Stat()
	testutil.Must(b, err)
	b.ReportMetric(float64(status.VmHWM)/1e6, "node-peak-MB")
	b.ReportMetric(stat.CPUTime(), "node-cpu-s")
	reportReads(b, operator)
	node.Signal(b, syscall.SIGKILL)
}

// reportReads reports the snapshots and membership records that the nodes read per visitor.
func reportReads(b *testing.B, nc *nats.Conn) {
	b.Helper()
	m, err := nc.Request("usher.status", nil, time.Minute)
	testutil.Must(b, err)
	var s struct {
		Total struct{ Loads, RegisterReads, Activations, Doubts float64 }
	}
	testutil.Must(b, json.Unmarshal(m.Data, &s))
	b.ReportMetric(s.Total.Loads/float64(b.N), "snapshot-reads/op")
	b.ReportMetric(s.Total.RegisterReads/float64(b.N), "record-reads/op")
	b.ReportMetric(s.Total.Activations/float64(b.N), "activations/op")
	b.ReportMetric(s.Total.Doubts/float64(b.N), "timeouts/op")
}
