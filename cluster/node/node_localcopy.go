package node

import (
	"context"
	"errors"
	"path/filepath"
	"slices"
	"time"

	"github.com/usher-audiences/usher/bus"
	"github.com/usher-audiences/usher/cluster"
	"github.com/usher-audiences/usher/cluster/placement"
)

// LocalCopyOff is the [Config.LocalCopy] of a node that reads all snapshots from NATS.
const LocalCopyOff = "off"

// keepLocalCopy gives a term's bus its local copy. The node works without one, so a failure is a warning.
func (n *Node) keepLocalCopy(ctx context.Context, m *memberTerm) {
	var err error
	dir := n.config.LocalCopy
	if usual := filepath.Join(n.config.Server.Data, bus.LocalCopyDir); n.server != nil {
		if dir == "" {
			dir = usual
		} else if !samePath(dir, usual) { // no erasure would reach it
			err = bus.RemoveLocalCopy(usual)
		}
	}
	if dir != "" && dir != LocalCopyOff {
		wanted := func() []int { return mayOwn(m.member.Name(), m.member.Owners(), m.member.Peers()) }
		err = errors.Join(err, m.bus.KeepLocalCopy(ctx, bus.LocalCopy{Dir: dir, Wanted: wanted}))
	}
	if err != nil && ctx.Err() == nil {
		n.log.Warn("cannot use the local copy of the snapshots; returning users and takeovers are slower", "dir", dir, "err", err)
	}
}

// fillWaitMax bounds how long a new node leaves its partitions with the others while it fills its local copy.
const fillWaitMax = time.Minute

// fillsFirst reports whether the node was given a directory for its local copy, as those of a cluster are.
func (n *Node) fillsFirst() bool {
	return n.config.LocalCopy != "" && n.config.LocalCopy != LocalCopyOff
}

// fillAndServe asks for the node's partitions once its local copy has them. Their returning users would
// otherwise wait for NATS, which is busy filling the copy. Without another serving node there is no choice.
func (n *Node) fillAndServe(ctx context.Context, m *memberTerm) {
	if slices.ContainsFunc(m.member.Peers(), func(p cluster.Peer) bool { return !p.Starting && !p.Leaving }) {
		filled := make(chan struct{})
		go func() {
			defer close(filled)
			m.bus.FillLocalCopy(ctx)
		}()
		select {
		case <-filled:
		case <-time.After(fillWaitMax):
		}
	}
	now := time.Now()
	m.serving.Store(&now)
	m.member.Serve()
}

// mayOwn returns the partitions that a node owns, is about to receive, or would receive if one other node left.
func mayOwn(self string, owners []string, peers []cluster.Peer) (partitions []int) {
	var names []string
	for _, p := range peers {
		if !p.Leaving {
			names = append(names, p.Name)
		}
	}
	futures := [][]string{owners, placement.Assign(owners, names)}
	for i, name := range names {
		if name != self {
			futures = append(futures, placement.Assign(futures[1], slices.Delete(slices.Clone(names), i, i+1)))
		}
	}
	for p := range owners {
		if slices.ContainsFunc(futures, func(future []string) bool { return future[p] == self }) {
			partitions = append(partitions, p)
		}
	}
	return partitions
}

func samePath(a, b string) bool {
	a, errA := filepath.Abs(a)
	b, errB := filepath.Abs(b)
	return a == b && errA == nil && errB == nil
}
