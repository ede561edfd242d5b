//go:build linux && cgroups

package bench_test

import (
	"fmt"
	"slices"
	"syscall"
	"testing"
	"time"

	"github.com/usher-audiences/usher/e2e/program"
	"github.com/usher-audiences/usher/e2e/stored"
	"github.com/usher-audiences/usher/internal/ops/workload"
	"github.com/usher-audiences/usher/internal/testutil"
	"github.com/usher-audiences/usher/rules/audience"
)

const (
	// nodeCores is each node's cap. Beside eight nodes, two cores have room for the server.
	nodeCores    = 0.1
	usersPerNode = 2500
	// suspendedLease outlasts the storing of a backlog, so that the suspended nodes keep their partitions.
	suspendedLease = "8s"
)

// BenchmarkCappedNodes measures the throughput of clusters whose nodes each have a tenth of a core. A cluster gets
// b.N events per node, so that all run about equally long and include the same periodic work. Run it with
// `make scaling`.
func BenchmarkCappedNodes(b *testing.B) {
	binary := buildUsher(b)
	var rateOfOne float64
	for _, nodes := range []int{1, 2, 4, 8} {
		b.Run(fmt.Sprint("nodes=", nodes), func(b *testing.B) {
			load := workload.NewLoad(1, nodes*usersPerNode)
			var events []workload.Event
			for b.Loop() {
				events = append(events, load.Draw(nodes)...)
			}
			c := startScaled(b, binary, nodes, "--lease", suspendedLease)
			awaitCluster(b, c.operator, func(s *clusterStatus) error { return s.balanced(nodes) })
			release := c.capNodes()
			c.storeBacklog(events)
			before := c.read()
			rate := float64(len(events)) / c.timeBacklog(len(events)).Seconds()
			reportCores(b, before, c.read())
			release()
			c.audit(len(events))

			b.ReportMetric(0, "ns/op")
			b.ReportMetric(rate, "events/s")
			if nodes == 1 {
				rateOfOne = rate
			}
			if rateOfOne > 0 { // -bench may have left it out
				b.ReportMetric(rate/rateOfOne, "ratio")
			}
		})
	}
}

// balanced returns an error unless that many nodes serve equally many partitions.
func (s *clusterStatus) balanced(nodes int) error {
	owned := make(map[string]int)
	for _, p := range s.Partitions {
		owned[p.Owner]++
		if owned[p.Owner] > partitions/nodes {
			return fmt.Errorf("%s has more than its share of the partitions", p.Owner)
		}
	}
	return s.shared(nodes)
}

// capNodes limits each node to nodeCores, until release gives it a whole core.
func (c *scaled) capNodes() (release func()) {
	var groups []cgroup
	for _, n := range c.nodes {
		g := newCgroup(c.b, n.Program)
		g.limit(c.b, nodeCores)
		groups = append(groups, g)
	}
	return func() {
		for _, g := range groups {
			g.limit(c.b, 1)
		}
	}
}

// storeBacklog suspends the nodes and stores events. Eight running nodes would wait for the producer.
func (c *scaled) storeBacklog(events []workload.Event) {
	for _, n := range c.nodes {
		n.Signal(c.b, syscall.SIGSTOP)
		testutil.Must(c.b, program.AwaitStopped(n.Cmd.Process.Pid))
	}
	publishAll(c.b, c.servers.Connect(c.b, "usher"), events)
}

// timeBacklog resumes the nodes, and waits until they have evaluated all events. It returns the time until the last
// transition that an event caused, which is more exact than the polls.
func (c *scaled) timeBacklog(events int) time.Duration {
	b := c.b
	subscriber, err := workload.Subscribe(c.servers.Connect(b, "usher"))
	testutil.Must(b, err)

	began := time.Now()
	for _, n := range c.nodes {
		n.Signal(b, syscall.SIGCONT)
	}
	pollCluster(b, c.operator, scalingPollEvery, func(s *clusterStatus) error {
		if err := s.shared(len(c.nodes)); err != nil {
			return err
		}
		if got := uint64(subscriber.Len()); got < s.Total.Transitions {
			return fmt.Errorf("%d of %d transitions have arrived", got, s.Total.Transitions)
		}
		return s.done(events)
	})

	arrivals, err := subscriber.Arrivals()
	testutil.Must(b, err)
	for _, a := range slices.Backward(arrivals) {
		if a.EventID != "" {
			return a.At.Sub(began)
		}
	}
	b.Fatal("no event caused a transition: send more of them")
	return 0
}

// reportCores reports the CPU use of the busiest node and of the server, and fails if a cap had no effect.
func reportCores(b *testing.B, before, after reading) {
	b.Helper()
	elapsed := float64(after.at.Sub(before.at).Milliseconds())
	busiest := func(unit string) (cores float64) {
		for i, used := range after.used[unit] {
			cores = max(cores, (used-before.used[unit][i])/elapsed)
		}
		return cores
	}
	const tolerance = 1.5 // a short run gains up to one period's quota, and CPU time is counted in ticks
	cores := busiest("cpu-ms")
	if cores > tolerance*nodeCores {
		b.Fatalf("a node used %.3f cores, want at most %v", cores, nodeCores)
	}
	b.ReportMetric(cores, "max-node-cores")
	b.ReportMetric(busiest("server-cpu-ms"), "server-cores")
}

// audit stops the nodes, and compares the stored transitions with those that the auditor derives from the logs.
func (c *scaled) audit(sent int) {
	b := c.b
	for _, n := range c.nodes {
		n.Stop(b)
	}
	var defs []audience.Versioned
	for _, d := range benchmarkSet(b) {
		defs = append(defs, audience.Versioned{Definition: d, Version: 1})
	}
	logged := 0
	verdict, err := stored.Judge(b.Context(), c.servers.Connect(b, "usher"), stored.Installation{
		Partitions: partitions,
		Revisions:  map[uint64][]audience.Versioned{1: defs},
		Event:      func([]byte) { logged++ },
	})
	testutil.Must(b, err)
	if logged != sent {
		b.Fatalf("got %d events in the logs, want %d", logged, sent)
	}
	if len(verdict.Shown) > 0 || verdict.Uncertain > 0 {
		b.Fatalf("the auditor does not confirm the transitions: %v\n%q", verdict, verdict.Shown)
	}
	b.ReportMetric(float64(verdict.Transitions), "transitions")
}
