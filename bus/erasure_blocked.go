package bus

import (
	"context"
	"fmt"
	"math"

	"github.com/usher-audiences/usher/actors/partition"
	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/rules/membership"
)

// BlockedKeys is the set of erased users who accept no trait updates. A producer that stores keys calls
// Refresh after each write and removes those that are blocked by then; the erasure removes all others. It is
// not safe for concurrent use.
type BlockedKeys struct {
	conn     *Conn
	revision uint64
	lists    []*partition.ErasureList // by partition
}

// BlockedKeys returns a set that is empty until its first Refresh.
func (c *Conn) BlockedKeys() *BlockedKeys { return &BlockedKeys{conn: c} }

// Refresh reads the erasure list if it has changed.
func (b *BlockedKeys) Refresh(ctx context.Context) error {
	c := b.conn
	return c.retry(ctx, c.cfg.Patience, "read the erasure list", func() error {
		last, err := c.getMessageWait(ctx, erasuresStream(), getQuery{Last: bucketSubject(subject.BucketInstallation, "erasures.*.*.*")})
		if err != nil || last == nil || last.Seq == b.revision {
			return err
		}
		inst, _, err := c.readInstallation(ctx)
		lists := make([]*partition.ErasureList, inst.Partitions)
		for p := 0; p < len(lists) && err == nil; p++ {
			lists[p], err = c.ErasureList(ctx, p)
		}
		if err != nil {
			return fmt.Errorf("look for erased users: %w", err)
		}
		b.lists, b.revision = lists, last.Seq
		return nil
	})
}

// Has reports whether a key was blocked at the last Refresh.
func (b *BlockedKeys) Has(key membership.UserKey) bool {
	t, erased := b.listOf(key).Find(key, math.MaxUint64)
	return erased && !t.Open
}

// listOf returns the erasure list of a key's partition, or nil.
func (b *BlockedKeys) listOf(key membership.UserKey) *partition.ErasureList {
	if b == nil || len(b.lists) == 0 {
		return nil
	}
	token, err := subject.Encode(string(key))
	if err != nil {
		return nil
	}
	return b.lists[subject.Partition(token, len(b.lists))]
}
