package node

import (
	"testing"
	"time"

	"github.com/usher-audiences/usher/bus"
	"github.com/usher-audiences/usher/bus/embedded"
	"github.com/usher-audiences/usher/internal/testutil"
)

// TestReadyWithPartitions: a node that has just joined is not ready until it has its partitions, in a new
// installation and in one that already knows its name.
func TestReadyWithPartitions(t *testing.T) {
	t.Parallel()
	const partitions = 64
	c := Config{
		Name: "a", Server: embedded.Config{Data: t.TempDir(), Listen: "127.0.0.1:0", Partitions: partitions},
		Installation: bus.Installation{Partitions: partitions}, Audiences: definitions(t, buyersText),
	}
	for _, start := range []string{"new", "again"} {
		n, err := Start(t.Context(), c)
		if err != nil {
			t.Fatal(err)
		}
		look := time.NewTicker(time.Millisecond)
		deadline := time.Now().Add(testutil.Timeout)
		for n.Ready() != nil && n.Err() == nil { // without backoff, to see the first moment of readiness
			if now := <-look.C; now.After(deadline) {
				t.Errorf("%s: not ready: %v", start, n.Ready())
				break
			}
		}
		look.Stop()
		if s := n.Status(); len(s.Partitions) != partitions || !s.Ready {
			t.Errorf("%s: ready with %d partitions of %d, its status says ready: %t", start, len(s.Partitions), partitions, s.Ready)
		}
		if err := n.Stop(t.Context()); err != nil {
			t.Error(err)
		}
	}
}

// TestReadyWithoutPartitions: a node that is assigned no partitions becomes ready.
func TestReadyWithoutPartitions(t *testing.T) {
	t.Parallel()
	first := startForTest(t, func(c *Config) { c.Name, c.Installation.Partitions = "a", 1 })
	second := startForTest(t, func(c *Config) {
		c.Name, c.NATS, c.Installation.Partitions = "b", &bus.Config{URL: first.URL()}, 1
	})
	if s := second.Status(); len(s.Partitions) != 0 || !s.Ready {
		t.Errorf("it has %d partitions, ready: %t, want none, true", len(s.Partitions), s.Ready)
	}
}
