package bench_test

import (
	"encoding/json"
	"errors"
	"fmt"
	"strconv"
	"testing"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/usher-audiences/usher/e2e/program"
)

func serveAll(b *testing.B, binary, url string, nodes int) []*program.Program {
	b.Helper()
	var running []*program.Program
	for i := range nodes {
		n := program.StartNode(b, program.NodeConfig{Binary: binary, NATS: url, Flags: []string{"--name", "node" + strconv.Itoa(i+1)}})
		running = append(running, n.Program)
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
	pollCluster(b, nc, 20*time.Millisecond, so)
}

func pollCluster(b *testing.B, nc *nats.Conn, every time.Duration, so func(*clusterStatus) error) {
	b.Helper()
	deadline := time.Now().Add(awaitMax)
	tick := time.NewTicker(every)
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
