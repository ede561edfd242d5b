//go:build linux

package bench_test

import (
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/usher-audiences/usher/bus"
	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/e2e/program"
	"github.com/usher-audiences/usher/e2e/servers"
	"github.com/usher-audiences/usher/internal/ops/workload"
	"github.com/usher-audiences/usher/internal/testutil"
)

const (
	// scalingRate, in events a second, leaves two cores some room with eight nodes.
	scalingRate = 4000
	// scalingPollEvery is long, because a request for the status is work for every node.
	scalingPollEvery = 500 * time.Millisecond
)

// BenchmarkScalingOut sends the same b.N events to clusters of several sizes, until they are evaluated and their
// users are saved. It reports what a node uses beyond idling. Give -benchtime as a count of at least 48000.
func BenchmarkScalingOut(b *testing.B) {
	binary := buildUsher(b)
	for _, nodes := range []int{1, 2, 4, 8} {
		b.Run(fmt.Sprint("nodes=", nodes), func(b *testing.B) {
			load := workload.NewLoad(1, users)
			var events []workload.Event
			for b.Loop() {
				events = append(events, load.Next())
			}
			c := startScaled(b, binary, nodes)
			// The periods without events are part of the measurement. They shrink with a trial's size.
			sending := time.Duration(len(events)) * time.Second / scalingRate
			<-time.After(sending / 6) // the jobs of a start end
			started := c.read()
			<-time.After(sending / 3)
			rested := c.read()
			transitions := c.process(events)
			<-time.After(sending / 2) // the local copies catch up, which they do every 5 s
			reportScaling(b, started, rested, c.read())
			b.ReportMetric(float64(transitions), "transitions")
		})
	}
}

// scaled is a server and its nodes, which have local copies.
type scaled struct {
	b        *testing.B
	servers  *servers.Cluster
	nodes    []*program.Node
	operator *nats.Conn
}

func startScaled(b *testing.B, binary string, nodes int, flags ...string) *scaled {
	b.Helper()
	c := &scaled{b: b, servers: servers.Start(b, servers.Config{Partitions: partitions})}
	c.operator = c.servers.Connect(b, "operator")
	audiences := b.TempDir()
	testutil.Must(b, os.WriteFile(filepath.Join(audiences, "set.yaml"), []byte(workload.Audiences), 0o600))
	config := program.NodeConfig{Binary: binary, NATS: c.servers.URL()}
	for i := range nodes {
		config.Flags = []string{"--name", fmt.Sprint("node", i), "--local-copy", b.TempDir(), "--audiences", audiences}
		config.Flags = append(config.Flags, flags...)
		c.nodes = append(c.nodes, program.StartNode(b, config))
	}
	// A node goes on copying the partitions that it has handed over for five minutes, unless it restarts.
	for _, n := range c.nodes[:nodes-1] {
		n.Restart(b)
	}
	awaitCluster(b, c.operator, func(s *clusterStatus) error { return s.shared(nodes) })
	return c
}

// process sends the events, waits for a checkpoint after them, and returns the number of transitions.
func (c *scaled) process(events []workload.Event) uint64 {
	b := c.b
	producer, err := workload.Plain(c.servers.Connect(b, "usher"))
	testutil.Must(b, err)
	_, err = workload.Pace(b.Context(), producer, events, scalingRate)
	testutil.Must(b, err)
	testutil.Must(b, producer.Flush(b.Context()))
	var evaluated *clusterStatus
	pollCluster(b, c.operator, scalingPollEvery, func(s *clusterStatus) error {
		evaluated = s
		return s.done(len(events))
	})
	// A revision that affects no user brings the checkpoints forward.
	revise := exec.Command(c.nodes[0].Config.Binary, "placeholders", "--add", "unused", "--wait", "0",
		"--nats", c.servers.URL(), "--user", "operator", "--password", "operator")
	if out, err := revise.CombinedOutput(); err != nil {
		b.Fatalf("%v: %s", err, out)
	}
	pollCluster(b, c.operator, scalingPollEvery, func(s *clusterStatus) error {
		for p, now := range s.Partitions {
			if now.Owner != evaluated.Partitions[p].Owner {
				b.Fatalf("partition %d has moved", p)
			}
			if now.Checkpoint < evaluated.Partitions[p].Seq {
				return fmt.Errorf("partition %d has unsaved users", p)
			}
		}
		return nil
	})
	return evaluated.Total.Transitions
}

// reading has what each process has used so far, by unit. The processes keep their order from one to the next.
type reading struct {
	at   time.Time
	used map[string][]float64
}

func (c *scaled) read() reading {
	b := c.b
	used := make(map[string][]float64)
	for _, n := range c.nodes {
		used["cpu-ms"] = append(used["cpu-ms"], float64(n.CPU(b).Milliseconds()))
		used["MB"] = append(used["MB"], float64(n.Resident(b))/1e6)
	}
	server, err := program.UsageOf(c.servers.Server(0).Pid())
	testutil.Must(b, err)
	used["server-cpu-ms"] = []float64{float64(server.CPU.Milliseconds())}

	response, err := c.operator.Request(subject.Connections, []byte(`{"sort": "cid"}`), testutil.Timeout)
	testutil.Must(b, err)
	var list struct {
		Data struct {
			Connections []struct {
				Name string
				In   float64 `json:"in_msgs"`
				Out  float64 `json:"out_msgs"`
			}
		}
	}
	testutil.Must(b, json.Unmarshal(response.Data, &list))
	for _, conn := range list.Data.Connections {
		if conn.Name == bus.NodeName {
			used["sent"] = append(used["sent"], conn.In)
			used["received"] = append(used["received"], conn.Out)
		}
	}
	if got := len(used["sent"]); got != len(c.nodes) {
		b.Fatalf("got %d connections of nodes, want %d", got, len(c.nodes))
	}
	return reading{at: time.Now(), used: used}
}

// reportScaling reports each unit's mean and maximum, net of idling, and the mean of idling itself.
func reportScaling(b *testing.B, started, rested, done reading) {
	b.ReportMetric(0, "ns/op")
	idled, worked := rested.at.Sub(started.at).Seconds(), done.at.Sub(rested.at).Seconds()
	b.ReportMetric(worked, "s")
	for unit, before := range rested.used {
		var idle, net []float64
		idleUnit := "idle-" + unit
		for i := range before {
			net = append(net, done.used[unit][i]-before[i])
		}
		if unit == "MB" { // a level, not a counter
			idle = before
		} else {
			idleUnit += "/s"
			for i := range before {
				idle = append(idle, (before[i]-started.used[unit][i])/idled)
				net[i] -= idle[i] * worked
			}
		}
		b.ReportMetric(meanOf(idle), idleUnit)
		b.ReportMetric(meanOf(net), unit)
		if len(net) > 1 {
			b.ReportMetric(slices.Max(net), "max-"+unit)
		}
	}
}

func meanOf(values []float64) float64 {
	var sum float64
	for _, v := range values {
		sum += v
	}
	return sum / float64(len(values))
}
