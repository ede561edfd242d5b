package bench_test

import (
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"runtime"
	"strconv"
	"syscall"
	"testing"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/usher-audiences/usher/e2e/program"
	"github.com/usher-audiences/usher/e2e/servers"
	"github.com/usher-audiences/usher/internal/ops/workload"
)

// nodesMax is the greatest number of nodes that BenchmarkNodes shares the
// partitions among.
const nodesMax = 3

// BenchmarkNodes publishes b.N events at full speed to a real server with one, two and three node processes,
// and waits until all are evaluated. They share the machine's CPUs, so more nodes can show only their
// overhead, and that each one's CPU time falls with its share. Several nodes run both with the default
// GOMAXPROCS and limited to their share of the CPUs.
func BenchmarkNodes(b *testing.B) {
	binary := buildUsher(b)
	for nodes := 1; nodes <= nodesMax; nodes++ {
		n := strconv.Itoa(nodes)
		b.Run("nodes="+n, func(b *testing.B) { benchmarkNodes(b, binary, nodes) })
		if nodes > 1 {
			procs := strconv.Itoa(max(1, runtime.NumCPU()/nodes))
			b.Run("nodes="+n+"/GOMAXPROCS="+procs, func(b *testing.B) { benchmarkNodes(b, binary, nodes, "GOMAXPROCS="+procs) })
		}
	}
}

// benchmarkNodes measures one number of nodes, with extra environment variables.
func benchmarkNodes(b *testing.B, binary string, nodes int, env ...string) {
	cluster := servers.Start(b, servers.Config{})
	operator := cluster.Connect(b, "operator")
	running := serveAll(b, binary, cluster.URL(), nodes, env)
	awaitCluster(b, operator, func(s *clusterStatus) error { return s.shared(nodes) })
	if out, err := exec.Command(binary, "apply", "../../internal/ops/workload/audiences.yaml", "--nats", cluster.URL(),
		"--user", "operator", "--password", "operator").CombinedOutput(); err != nil {
		b.Fatalf("apply: %v\n%s", err, out)
	}
	producer := cluster.Connect(b, "usher") // avoids the server's cost of crossing accounts, which does not depend on the nodes
	events := workload.NewLoad(1, users).Draw(b.N)
	b.ResetTimer()
	publishAll(b, producer, events)
	awaitCluster(b, operator, func(s *clusterStatus) error { return s.done(b.N) })
	b.StopTimer()
	b.ReportMetric(float64(b.N)/b.Elapsed().Seconds(), "events/s")
	reportProcessors(b, running)
}

// reportProcessors stops the nodes and reports the highest and the lowest CPU time.
func reportProcessors(b *testing.B, running []*program.Program) {
	b.Helper()
	var least, most, all time.Duration
	for i, p := range running {
		p.Signal(b, syscall.SIGTERM)
		if code := p.End(b); code != 0 {
			b.Fatalf("node %d: exit code %d\n%s", i+1, code, p.Err)
		}
		used := p.Cmd.ProcessState.UserTime() + p.Cmd.ProcessState.SystemTime()
		all += used
		most = max(most, used)
		if i == 0 || used < least {
			least = used
		}
	}
	for unit, d := range map[string]time.Duration{"least": least, "most": most, "all": all} {
		b.ReportMetric(float64(d.Microseconds())/float64(b.N), unit+"-node-cpu-us/event")
	}
}

func serveAll(b *testing.B, binary, url string, nodes int, env []string) []*program.Program {
	b.Helper()
	var running []*program.Program
	for i := range nodes {
		cmd := exec.Command(binary, "serve", "--nats", url, "--user", "usher", "--password", "usher",
			"--name", "node"+strconv.Itoa(i+1), "--http", "")
		cmd.Env = append(os.Environ(), env...)
		p := program.Start(b, cmd)
		p.Await(b, p.Err, "usher is ready")
		running = append(running, p)
	}
	return running
}

// clusterStatus is the part of the cluster's status that the benchmarks read.
type clusterStatus struct {
	Members    []struct{}
	Partitions []struct {
		State, Owner    string
		Seq, Checkpoint uint64
	}
	Total struct{ Lag, Held, Unacknowledged, Messages, Transitions uint64 }
}

// shared returns an error unless that many nodes serve all partitions.
func (s *clusterStatus) shared(nodes int) error {
	owners := map[string]bool{}
	for _, p := range s.Partitions {
		if p.State != "serving" {
			return fmt.Errorf("a partition is %s", p.State)
		}
		owners[p.Owner] = true
	}
	if len(owners) != nodes || len(s.Members) != nodes {
		return fmt.Errorf("%d owners among %d members, want %d", len(owners), len(s.Members), nodes)
	}
	return nil
}

func (s *clusterStatus) done(events int) error {
	if s.Total.Messages < uint64(events) || s.Total.Held > 0 || s.Total.Unacknowledged > 0 {
		return fmt.Errorf("%d of %d events are read", s.Total.Messages, events)
	}
	return nil
}

// awaitMax bounds every wait of a benchmark.
const awaitMax = 10 * time.Minute

func awaitCluster(b *testing.B, nc *nats.Conn, so func(*clusterStatus) error) {
	b.Helper()
	deadline := time.Now().Add(awaitMax)
	tick := time.NewTicker(20 * time.Millisecond)
	defer tick.Stop()
	for {
		err := ask(nc, so)
		if err == nil {
			return
		}
		if time.Now().After(deadline) {
			b.Fatalf("waited %v: %v", awaitMax, err)
		}
		<-tick.C
	}
}

func ask(nc *nats.Conn, so func(*clusterStatus) error) error {
	m, err := nc.Request("usher.status", nil, 5*time.Second)
	if err != nil {
		return err
	}
	if why := m.Header.Get("Nats-Service-Error"); why != "" {
		return errors.New(why)
	}
	var s clusterStatus
	if err := json.Unmarshal(m.Data, &s); err != nil {
		return err
	}
	return so(&s)
}
