package node

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/usher-audiences/usher/actors"
	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/internal/base/retry"
	"github.com/usher-audiences/usher/internal/broker/natslink"
)

// Ready returns nil if the node has a valid lease and serves all of its partitions, and otherwise the reason.
func (n *Node) Ready() error {
	if err := n.caughtUp(); err != nil {
		return err
	}
	return n.storing()
}

// responsive returns nil if a load balancer should send requests to the node, and otherwise the reason.
//
// Until the node has served, this is [Node.Ready] without the wait for an upgrade's re-evaluation. Afterwards it
// ignores a failover, which affects all healthy nodes at once and would leave a load balancer with none. So the node
// stays responsive while it takes over partitions, and while NATS elects its leaders, even if it must then rejoin.
// Look-ups wait meanwhile.
func (n *Node) responsive() error {
	if !n.served.Load() {
		if err := n.serving(); err != nil {
			return err
		}
		return n.storing()
	}
	if n.stopping.Load() {
		return errors.New("draining")
	}
	clustered := n.conn.NATS().ConnectedClusterName() != "" // false while it is disconnected
	if clustered && time.Since(*n.lastStored.Load()) < natslink.ElectionMax {
		return n.Err()
	}
	if _, err := n.currentTerm(); err != nil {
		return err
	}
	return n.storing()
}

// noteStoring keeps n.lastStored current until ctx ends.
func (n *Node) noteStoring(ctx context.Context) {
	for now := range retry.Ticks(ctx, time.Second) {
		if n.storing() == nil {
			n.lastStored.Store(&now)
		}
	}
}

// storing returns nil if NATS stores the node's heartbeats and its partitions' ticks.
func (n *Node) storing() error {
	if m := n.term.Load(); m == nil || !m.member.Leased() {
		return errors.New("the lease has expired: NATS does not store this node's heartbeats")
	}
	for _, p := range n.Status().Partitions {
		if p.Stalled {
			return fmt.Errorf("the log of partition %d rejects writes (full or unavailable): timed entries and exits are delayed", p.Partition)
		}
	}
	return nil
}

// currentTerm returns the membership of a node that has not failed and is connected.
func (n *Node) currentTerm() (*memberTerm, error) {
	if err := n.Err(); err != nil {
		return nil, err
	}
	if err := n.conn.Connected(); err != nil {
		return nil, err
	}
	m := n.term.Load()
	if m == nil {
		return nil, errors.New("not a member of the cluster")
	}
	return m, nil
}

// caughtUp returns nil once the node has read the logs of all its partitions.
func (n *Node) caughtUp() error { return n.checkPartitions((*actors.Node).Ready) }

// serving is caughtUp that does not wait for an upgrade's re-evaluation.
func (n *Node) serving() error { return n.checkPartitions((*actors.Node).Serving) }

// checkPartitions returns nil if the node has its partitions, and they are ready and have its start-up definitions.
func (n *Node) checkPartitions(ready func(*actors.Node) bool) error {
	m, err := n.currentTerm()
	switch {
	case err != nil:
		return err
	case !n.settled(m):
		return errors.New("waiting for partitions to be handed over to this node")
	case !ready(m.actors):
		return errors.New("partitions are catching up with their logs, or draining")
	}
	for _, p := range m.actors.Status().Partitions {
		if p.Revision < n.revision { // an event sent now would not count for a new audience
			return fmt.Errorf("partition %d has not activated revision %d yet", p.Partition, n.revision)
		}
	}
	return nil
}

// Alive returns nil unless the process has failed and must be restarted.
func (n *Node) Alive() error {
	if err := n.Err(); err != nil {
		return err
	}
	for _, p := range n.Status().Partitions {
		if p.State == "failed" {
			return fmt.Errorf("partition %d failed too often", p.Partition)
		}
	}
	return nil
}

// reachCluster checks that a connection reaches the leader of NATS and the other nodes. Two servers that
// have lost their route may both reach the leader, but NATS does not relay messages between them. Their nodes
// then move to the server that reaches both.
func (n *Node) reachCluster(ctx context.Context, nc *nats.Conn) error {
	if err := natslink.ReachLeader(ctx, nc); err != nil {
		return err
	}
	m := n.term.Load()
	if m == nil || !m.member.Leased() { // its list of nodes may be stale
		return nil
	}
	for _, peer := range m.member.Peers() {
		_, err := nc.RequestWithContext(ctx, subject.NodeRequest(peer.ID, "ping"), nil)
		if errors.Is(err, nats.ErrNoResponders) { // a timeout may only mean that the node is busy
			return fmt.Errorf("reach node %s: %w", peer.Name, err)
		}
	}
	return nil
}
