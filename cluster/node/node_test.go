package node

import (
	"context"
	"encoding/base64"
	"errors"
	"fmt"
	"testing"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/usher-audiences/usher/actors"
	"github.com/usher-audiences/usher/bus"
	"github.com/usher-audiences/usher/bus/embedded"
	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/cluster"
	"github.com/usher-audiences/usher/internal/testutil"
	"github.com/usher-audiences/usher/rules"
	"github.com/usher-audiences/usher/rules/audience"
)

const buyersText = `audience: buyers
when: {event: Order Completed, within: lifetime}
`

func definitions(t *testing.T, text string) []*audience.Definition {
	t.Helper()
	parsed, err := rules.Parse("test.yaml", []byte(text))
	if err != nil {
		t.Fatal(err)
	}
	return parsed
}

// startForTest starts a node of two partitions on a free port and waits until
// it is ready. It is stopped at the end of the test.
func startForTest(t *testing.T, change func(*Config)) *Node {
	t.Helper()
	c := Config{Server: embedded.Config{Data: t.TempDir(), Listen: "127.0.0.1:0"}, Installation: bus.Installation{Partitions: 2}}
	if change != nil {
		change(&c)
	}
	n, err := Start(t.Context(), c)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		ctx, cancel := context.WithTimeout(context.Background(), testutil.Timeout)
		defer cancel()
		if err := n.Stop(ctx); err != nil {
			t.Errorf("stop: %v", err)
		}
	})
	if err := n.AwaitReady(t.Context()); err != nil {
		t.Fatal(err)
	}
	return n
}

func connect(t *testing.T, n *Node) *nats.Conn {
	t.Helper()
	nc, err := nats.Connect(n.URL())
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(nc.Close)
	return nc
}

// TestEvictedWhileStopping deletes a node's record, as an eviction does, and then stops the node. That is not
// an error: other nodes take over the partitions.
func TestEvictedWhileStopping(t *testing.T) {
	t.Parallel()
	n := startForTest(t, func(c *Config) { c.Name = "a" })
	evict(t, n, "a") // it may notice before or during the handover
}

func TestEvicted(t *testing.T) {
	t.Parallel()
	handOver := fmt.Errorf("%w: %w", actors.ErrNotDrained, fmt.Errorf("hand over the partitions: %w", cluster.ErrFenced))
	for _, tt := range []struct {
		err  error
		want bool
	}{
		{nil, false},
		{handOver, true},
		{fmt.Errorf("%w: %w", actors.ErrNotDrained, context.DeadlineExceeded), false},
		{errors.Join(handOver, fmt.Errorf("%w: %w", actors.ErrNotDrained, actors.ErrRunning)), false},
	} {
		if got := evicted(tt.err); got != tt.want {
			t.Errorf("%v: evicted %t, want %t", tt.err, got, tt.want)
		}
	}
}

func evict(t *testing.T, n *Node, name string) {
	t.Helper()
	js, err := jetstream.New(n.conn.NATS())
	if err != nil {
		t.Fatal(err)
	}
	members, err := js.KeyValue(t.Context(), subject.BucketMembers)
	if err != nil {
		t.Fatal(err)
	}
	if err := members.Delete(t.Context(), base64.RawURLEncoding.EncodeToString([]byte(name))); err != nil {
		t.Fatal(err)
	}
}

func TestStopTwice(t *testing.T) {
	t.Parallel()
	n := startForTest(t, nil)
	for range 2 {
		if err := n.Stop(t.Context()); err != nil {
			t.Error(err)
		}
	}
}
