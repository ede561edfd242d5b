package node

import (
	"cmp"
	"context"
	"errors"
	"time"

	"github.com/usher-audiences/usher/bus"
)

var errNoActivityChanged = errors.New("another node has changed --no-activity since this one started; start it again")

// planInstall plans all but a requested change of the non-activity events.
func (n *Node) planInstall(ctx context.Context) (*bus.InstallPlan, error) {
	want := n.config.wantedInstallation()
	plan, err := n.conn.PlanInstall(ctx, want)
	if errors.Is(err, bus.ErrFixed) && n.config.ChangeNoActivity {
		want.NoActivity = nil
		return n.conn.PlanInstall(ctx, want)
	}
	return plan, err
}

// changeNoActivity carries out [Config.ChangeNoActivity]. It can refuse the node, so it precedes all other writes.
func (n *Node) changeNoActivity(ctx context.Context, plan *bus.InstallPlan) error {
	if !n.config.ChangeNoActivity || plan.Before.Partitions == 0 {
		return nil
	}
	return n.conn.ChangeNoActivity(ctx, n.config.Installation.NoActivity, cmp.Or(n.config.Lease, time.Second))
}

// checkNoActivity refuses a node that has missed a change, because it was starting or cut off. Call it after
// joining: from then on, the node's heartbeats prevent a change.
func (n *Node) checkNoActivity(ctx context.Context) error {
	stored, err := n.conn.Installation(ctx)
	if err == nil && len(stored.NoActivityBefore) != len(n.installation.NoActivityBefore) {
		return errNoActivityChanged
	}
	return err
}
