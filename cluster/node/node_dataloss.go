package node

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"time"

	"github.com/usher-audiences/usher/actors"
	"github.com/usher-audiences/usher/bus"
	"github.com/usher-audiences/usher/bus/subject"
)

const (
	// streamCheckEvery is how often the node checks the streams.
	streamCheckEvery = time.Second
	// missedMax is how many consecutive checks must miss a stream, because the servers of a starting cluster
	// may not know every stream yet.
	missedMax = 3
)

// watchStreams fails the node when the installation has lost a stream. Writers would otherwise retry forever,
// and only a restart recreates the streams for which that is safe.
func (n *Node) watchStreams(ctx context.Context) {
	poll := time.NewTicker(streamCheckEvery)
	defer poll.Stop()
	for missed := 0; missed < missedMax; {
		select {
		case <-ctx.Done():
			return
		case <-poll.C:
		}
		err := n.conn.CheckWhole(ctx, n.installation)
		if !errors.Is(err, bus.ErrIncomplete) { // other users of the connection report the other errors
			missed = 0
			continue
		}
		if missed++; missed == missedMax {
			n.fail(err)
		}
	}
}

// noteDataLoss requests a reconciliation, because a stored transition is missing.
func (n *Node) noteDataLoss() {
	select {
	case n.dataLost <- struct{}{}:
	default: // already requested
	}
}

// keepReconciled reconciles all membership records with the users' states when transitions are lost while the
// nodes run. A partition that misses a transition reconciles only its own records, and a purge of the whole
// stream could go unnoticed for long. stored is the stream's extent at start, or nil.
func (n *Node) keepReconciled(ctx context.Context, stored *bus.Extent) {
	poll := time.NewTicker(streamCheckEvery)
	defer poll.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-n.dataLost:
		case <-poll.C:
			now, err := n.conn.Transitions(ctx)
			if err != nil { // other users of the connection report the error
				continue
			}
			purged := now.Purged(stored)
			if stored = now; !purged {
				continue
			}
		}
		ended, err := Reconcile(ctx, n.conn.NATS())
		if err != nil && ctx.Err() == nil {
			n.log.Warn("data loss detected, and reconciliation did not finish: run `usher reconcile`", "err", err)
			continue
		}
		if ended > 0 { // otherwise the transitions were deleted on purpose
			n.log.Info("data loss detected; all memberships were reconciled", "mended", ended)
		}
	}
}

// reconcileTimeout bounds the reconciliation of a partition, which reads all membership records.
const reconcileTimeout = 2 * time.Minute

func reconcileRoute() ownerRoute {
	return ownerRoute{"reconcile", reconcileTimeout, func(body []byte) (ownerQuery, error) {
		var request partitionRequest
		if err := json.Unmarshal(body, &request); err != nil || request.Partition < 0 || request.Partition >= subject.PartitionsMax {
			return ownerQuery{}, fmt.Errorf("%w: want {\"partition\": ...}", errRequest)
		}
		return ownerQuery{partition: request.Partition, serve: func(ctx context.Context, n *actors.Node) (any, error) {
			ended, err := n.Reconcile(ctx, request.Partition)
			return reconcileAnswer{ended}, err
		}}, nil
	}}
}
