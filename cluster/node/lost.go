package node

import (
	"context"
	"time"

	"github.com/usher-audiences/usher/bus"
)

// noteDataLoss requests a reconciliation, because a stored transition is missing.
func (n *Node) lose() {
	select {
	case n.lost <- struct{}{}:
	default: // already requested
	}
}

// keepReconciled reconciles all membership records with the users' states when transitions are lost while the
// nodes run. A partition that misses a transition reconciles only its own records, and a purge of the whole
// stream could go unnoticed for long. stored is the stream's extent at start, or nil.
func (n *Node) keepReconciled(ctx context.Context, stored *bus.Extent) {
	look := time.NewTicker(wholePause)
	defer look.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-n.lost:
		case <-look.C:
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
