package recorded

import (
	"context"
	"math"

	"github.com/usher-audiences/usher/actors/partition"
	"github.com/usher-audiences/usher/rules"
)

// erasures are the users who were erased from one partition.
type erasures struct {
	list   *partition.ErasureList
	nobody []partition.Nobody // erased by a release without the list
}

func (r *Installation) erasures(ctx context.Context, p int) (gone erasures, err error) {
	checkpoint, err := r.conn.Checkpoint(ctx, p)
	if err != nil {
		return gone, err
	}
	if checkpoint != nil {
		gone.nobody = checkpoint.Nobody
	}
	gone.list, err = r.conn.ErasureList(ctx, p)
	return gone, err
}

// dropsTransfer reports whether a transfer's recipient has been erased since its link.
func (e erasures) dropsTransfer(payload []byte) bool {
	t, err := rules.DecodeHead(payload)
	return err == nil && (t.Link.At <= partition.ErasedAt(e.nobody, t.To) || e.list.DropsTransfer(t, math.MaxUint64))
}
