package bench_test

import (
	"context"
	"testing"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/usher-audiences/usher/bus"
	"github.com/usher-audiences/usher/bus/embedded"
	"github.com/usher-audiences/usher/cluster/node"
	"github.com/usher-audiences/usher/internal/ops/workload"
	"github.com/usher-audiences/usher/internal/testutil"
	"github.com/usher-audiences/usher/rules"
	"github.com/usher-audiences/usher/rules/audience"
)

const partitions = 16

// site is a node in this process, with its server on disk, and a connection for
// publisher and subscriber over TCP.
type site struct {
	*node.Node
	client *nats.Conn
}

// start runs a node with the given audiences until the benchmark ends.
func start(b *testing.B, defs []*audience.Definition, idle audience.Millis, sessionsMax int) *site {
	b.Helper()
	return startNode(b, node.Config{Installation: bus.Installation{Partitions: partitions, Idle: idle}, Audiences: defs, SessionsMax: sessionsMax})
}

func startNode(b *testing.B, cfg node.Config) *site {
	b.Helper()
	cfg.Server = embedded.Config{Data: b.TempDir(), Listen: "127.0.0.1:0"}
	n, err := node.Start(b.Context(), cfg)
	testutil.Must(b, err)
	s := &site{Node: n}
	s.client, err = nats.Connect(n.URL())
	testutil.Must(b, err)
	b.Cleanup(func() {
		s.client.Close()
		ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
		defer cancel()
		testutil.Must(b, n.Stop(ctx))
	})
	testutil.Must(b, n.AwaitReady(b.Context()))
	_, err = node.AwaitRevision(b.Context(), s.client, 1)
	testutil.Must(b, err)
	return s
}

// await polls until a condition holds.
func (n *site) await(b *testing.B, so func() bool) {
	b.Helper()
	deadline := time.After(5 * time.Minute)
	poll := time.NewTicker(2 * time.Millisecond)
	defer poll.Stop()
	for !so() {
		select {
		case <-n.Failed():
			b.Fatalf("the node failed: %v", n.Err())
		case <-deadline:
			b.Fatalf("not so after five minutes: %+v", n.Status().Total)
		case <-poll.C:
		}
	}
}

func benchmarkSet(b *testing.B) []*audience.Definition {
	b.Helper()
	defs, err := rules.Parse("audiences.yaml", []byte(workload.Audiences))
	testutil.Must(b, err)
	if len(defs) != 100 {
		b.Fatalf("%d audiences in the benchmark set, want 100", len(defs))
	}
	return defs
}
