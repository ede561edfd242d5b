package cluster

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/usher-audiences/usher/cluster/placement"
)

// errNotJoined indicates a programming error.
var errNotJoined = errors.New("cluster: Hold before Join")

// Hold starts assigning partitions to h. Call it once, after Join.
func (m *Member) Hold(h placement.Holder) {
	l := m.loop.Load()
	if l == nil {
		panic(errNotJoined)
	}
	l.hold(h)
}

// Retire hands over all of this node's partitions, and returns once it has none and will get none. The error
// wraps ctx's cause if ctx ends first, or [ErrFenced] if the membership is lost first.
func (m *Member) Retire(ctx context.Context) error {
	l := m.loop.Load()
	if l == nil {
		return nil
	}
	if err := l.retire(ctx); err != nil {
		return fmt.Errorf("hand over the partitions: %w", err)
	}
	return nil
}

// LeaseLeft returns how long the lease remains valid without another acknowledged heartbeat, or 0 if it has
// expired. A membership that needs no heartbeats has centuries left.
func (m *Member) LeaseLeft() time.Duration {
	l := m.loop.Load()
	if l == nil {
		return 0
	}
	return max(0, time.Duration(l.until.Load())-l.now())
}

// Leased reports whether this node's lease is valid now. If it is valid after an owner has read a partition's
// state, the read was current: no other node can have owned the partition meanwhile, unless it took over by
// force.
func (m *Member) Leased() bool {
	l := m.loop.Load()
	return l != nil && l.leased()
}
