package bus

import (
	"context"
	"time"

	"github.com/usher-audiences/usher/rules/audience"
)

// ForgetKeys deletes the snapshots of p's expired users, who had been inactive for the given time at the
// checkpoint ([partition.Forgettable]). It returns their number.
//
// It cleans the whole shard, so all its other snapshots get a new revision, and it may wait about a minute for the
// local copies. [Bus.Retain] removes the same users at far less cost.
func (b *Bus) ForgetKeys(ctx context.Context, p int, inactive audience.Millis) (forgotten int, err error) {
	return retried(ctx, b.Conn, "purge expired users", func() (int, error) {
		c, err := b.newFullCleaning(ctx, b.inst.Snapshots().Shard(p))
		if err != nil {
			return 0, err
		}
		if err := c.expire(ctx, p, inactive); err != nil {
			return 0, err
		}
		if err := c.copyForward(ctx); err != nil {
			return 0, err
		}
		if err := c.finish(ctx, time.Now().Add(flushWait)); err != nil {
			return 0, err
		}
		return c.dropped, nil
	})
}

// messageRef identifies a message in a stream.
type messageRef struct {
	subject string
	seq     uint64
}
