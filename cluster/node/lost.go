package node

import (
	"context"
	"time"

	"github.com/usher-audiences/usher/bus"
)

// lose notes that something stored is gone.
func (n *Node) lose() {
	select {
	case n.lost <- struct{}{}:
	default: // it is noted
	}
}

// keepReconciled has all registers compared with their sessions when transitions were lost
// while the nodes run: when one of them is missed, or when the whole stream was purged, which
// nobody may notice for long. A partition that misses one compares only its own. Stored is
// what there was when the node began, or nil.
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
			if err != nil { // it is told by whoever needs the servers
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
		if ended > 0 { // else they were removed on purpose
			n.log.Info("data loss detected; all memberships were reconciled", "mended", ended)
		}
	}
}
