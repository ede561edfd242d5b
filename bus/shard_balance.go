package bus

import (
	"context"

	"github.com/usher-audiences/usher/internal/broker/replicas"
)

// balanceNewShards is [Restoration.BalanceShards] while the shards are empty and cheap to move.
func (c *Conn) balanceNewShards(ctx context.Context, inst *Installation) {
	if !c.clustered.Load() || inst.SnapshotShards < 2 {
		return
	}
	if state, err := c.StreamState(ctx, inst.Snapshots().Stream(0)); err == nil && state.Last == 0 {
		c.Restoration().BalanceShards(ctx, inst)
	}
}

// BalanceShards moves replicas of snapshot shards off servers that hold too many. A failure is
// only logged: the installation works either way, and [Examine] reports an imbalance.
//
// It leaves unreplicated shards alone. To move a restored one, NATS may begin its restore again, and stall.
func (r *Restoration) BalanceShards(ctx context.Context, inst *Installation) {
	if inst.Replicas == 1 || inst.SnapshotShards < 2 {
		return
	}
	if err := r.conn.balanceShards(ctx, inst); err != nil && ctx.Err() == nil {
		r.conn.log.Warn("the snapshot shards may be spread unevenly; `usher cluster spread` moves them", "err", err)
	}
}

// balanceShards limits each step, so that a stalled move does not keep a node from starting.
func (c *Conn) balanceShards(ctx context.Context, inst *Installation) error {
	shards := replicas.Shards(inst.Snapshots(), inst.Partitions)
	mover := replicas.Mover{JetStream: c.js, Streams: shards.Streams}
	settling, cancel := context.WithTimeout(ctx, c.cfg.Patience)
	defer cancel()
	placement, err := mover.Placement(settling)
	if err != nil || placement.Even(shards) { // then a server that is down does not delay the start
		return err
	}
	if placement, err = mover.Await(settling); err != nil {
		return err
	}
	_, err = placement.Balance(shards, func(_ *replicas.Placement, move replicas.Move) (*replicas.Placement, error) {
		c.log.Info("moving a stream to spread the snapshot shards evenly", "stream", move.Stream, "from", move.From)
		moving, cancel := context.WithTimeout(ctx, c.cfg.Patience)
		defer cancel()
		return mover.Move(moving, move)
	})
	return err
}
