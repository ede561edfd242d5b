package erasure

import (
	"context"

	"github.com/usher-audiences/usher/cluster/node"
	"github.com/usher-audiences/usher/internal/control"
)

// Compact has the nodes remove the old copies of all confirmed erasures from the servers' files now, and waits for
// that. It reports whether there were any, and calls begin before it waits.
func Compact(ctx context.Context, svc *control.Service, actor control.Actor, begin func()) (found bool, err error) {
	pending, err := svc.Conn().PendingCompaction(ctx)
	if err != nil || pending.Due.IsZero() {
		return false, err
	}
	if _, err := node.Status(ctx, svc.Conn().NATS()); err != nil { // without a node it would wait for ever
		return true, err
	}
	begin()
	return true, svc.Audited(ctx, actor, &control.Entry{Action: "erasures.compact"}, func() error { return svc.Conn().Compact(ctx) })
}
