package actors

import (
	"context"
	"fmt"

	"github.com/asynkron/protoactor-go/actor"

	"github.com/usher-audiences/usher/actors/partition"
)

// listUnsaved asks a partition for its [partition.Unsaved].
type listUnsaved struct{ partition int }

// Unsaved returns the keys of a partition whose stored snapshots may be out of date.
// The errors are those of [Node.Inspect].
func (n *Node) Unsaved(ctx context.Context, number int) (*partition.Unsaved, error) {
	response, err := n.request(ctx, n.door, &listUnsaved{number})
	if err != nil {
		return nil, fmt.Errorf("list the unsaved users of partition %d: %w", number, err)
	}
	u, ok := response.(*partition.Unsaved)
	if !ok {
		return nil, fmt.Errorf("list the unsaved users of partition %d: unexpected response %T", number, response)
	}
	return u, nil
}

func (a *partitionActor) listUnsaved(ctx actor.Context) {
	if u := a.machine.Unsaved(); u != nil && !a.over {
		ctx.Respond(u)
		return
	}
	ctx.Respond(unavailable{})
}
