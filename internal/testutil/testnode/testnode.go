// Package testnode runs a node in a test's process, and can restart it and age its installation.
package testnode

import (
	"cmp"
	"context"
	"testing"
	"time"

	"github.com/usher-audiences/usher/bus"
	"github.com/usher-audiences/usher/cluster/node"
	"github.com/usher-audiences/usher/internal/testutil"
	"github.com/usher-audiences/usher/rules"
)

// Node is a running node. The methods that this package adds fail the test on an error or after
// [testutil.Timeout].
type Node struct {
	*node.Node // replaced by each restart
	tb         testing.TB
	config     node.Config
}

// Start starts a node and waits until it is ready. It stops when the test ends. By default it has two
// partitions, and an embedded server with a temporary directory and a free loopback port.
func Start(tb testing.TB, c node.Config) *Node {
	tb.Helper()
	if c.NATS == nil {
		c.Server.Data = cmp.Or(c.Server.Data, tb.TempDir())
		c.Server.Listen = cmp.Or(c.Server.Listen, "127.0.0.1:0")
	}
	c.Installation.Partitions = cmp.Or(c.Installation.Partitions, 2)
	n := &Node{tb: tb, config: c}
	tb.Cleanup(n.Stop)
	n.start()
	n.config.Audiences = nil // a restart must not undo later changes
	return n
}

func (n *Node) start() {
	n.tb.Helper()
	started, err := node.Start(n.tb.Context(), n.config)
	testutil.Must(n.tb, err)
	n.Node = started
	ctx, cancel := context.WithTimeout(n.tb.Context(), testutil.Timeout)
	defer cancel()
	testutil.Must(n.tb, n.AwaitReady(ctx))
}

// Stop saves all users, writes the checkpoints and shuts the node down. It may be called again.
func (n *Node) Stop() {
	n.tb.Helper()
	if n.Node == nil {
		return // it failed to start
	}
	ctx, cancel := context.WithTimeout(context.Background(), testutil.Timeout)
	defer cancel()
	if err := n.Node.Stop(ctx); err != nil {
		n.tb.Errorf("stop the node: %v", err)
	}
}

// Restart stops the node and starts it on the same data. An embedded server on a free port gets a new URL.
func (n *Node) Restart() {
	n.tb.Helper()
	n.Stop()
	n.start()
}

// Age purges the logs as if the retention had passed, so that users' state is older than their log. Each log
// keeps the last message that the node has processed, and any later ones. Age restarts the node.
func (n *Node) Age() {
	n.tb.Helper()
	n.Restart() // a purge ends at the checkpoint
	b, err := n.Conn().Open(n.tb.Context())
	testutil.Must(n.tb, err)
	for p := range n.Installation().Partitions {
		if _, err := b.PurgeLog(n.tb.Context(), p, time.Now().Add(time.Hour)); err != nil {
			n.tb.Errorf("purge log %d: %v", p, err)
		}
	}
	b.Close()
	n.Restart()
}

// Apply stores definitions in YAML, waits for their transitions and returns their revision.
func (n *Node) Apply(definitions string) uint64 {
	n.tb.Helper()
	ctx, cancel := context.WithTimeout(n.tb.Context(), testutil.Timeout)
	defer cancel()
	parsed, err := rules.Parse("definitions", []byte(definitions))
	testutil.Must(n.tb, err)
	change, err := n.Conn().Definitions().Apply(ctx, parsed, bus.ApplyOptions{})
	testutil.Must(n.tb, err)
	_, err = node.AwaitApplied(ctx, n.Conn().NATS(), change.Revision)
	testutil.Must(n.tb, err)
	return change.Revision
}
