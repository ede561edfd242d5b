package node

import (
	"context"
	"time"

	"github.com/usher-audiences/usher/internal/control"
)

// activationTimeout bounds how long [Node.Activated] waits.
const activationTimeout = 10 * time.Second

// Control returns the installation's write path on the node's connection.
func (n *Node) Control() *control.Service {
	return control.New(n.conn, control.Config{Kinds: n.config.Kinds, Logger: n.log})
}

// Activated waits up to 10 s for every partition to activate a revision, and reports
// whether all did.
func (n *Node) Activated(ctx context.Context, revision uint64) bool {
	ctx, cancel := context.WithTimeout(ctx, activationTimeout)
	defer cancel()
	_, err := AwaitRevision(ctx, n.conn.NATS(), revision)
	return err == nil
}

// define applies the start-up settings and definitions, if there are any.
func (n *Node) define(ctx context.Context) error {
	if err := n.settleForgetAnonymous(ctx); err != nil {
		return err
	}
	documents := n.config.Documents
	if documents == nil {
		if n.config.Audiences == nil {
			return nil
		}
		documents = &control.Documents{Definitions: n.config.Audiences}
	}
	actor := control.Actor{Name: n.config.Name, Kind: "node", Via: control.ViaServe}
	plan, err := n.Control().Apply(ctx, actor, &control.Request{Documents: documents, Prune: n.config.Prune})
	if err != nil {
		return err
	}
	change := &plan.Definitions
	n.revision = change.Revision
	n.log.Info("audiences applied", "revision", change.Revision, "added", len(change.Added),
		"changed", len(change.Changed), "removed", len(change.Removed), "unchanged", len(change.Unchanged))
	return nil
}

// recordDirect adds to the audit log an erasure request that a NATS client sent itself.
// It runs after the change, so that attempts during a failover leave no records.
func (s *services) recordDirect(ctx context.Context, r *erasureRequest, entry *control.Entry) error {
	if r.Recorded {
		return nil
	}
	return s.node.Control().Record(ctx, control.Actor{Via: control.ViaNATS}, entry)
}
