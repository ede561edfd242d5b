package bus

import (
	"context"
	"time"
)

// SetAhead overrides the offset of the servers' clock.
func (c *Conn) SetAhead(d time.Duration) { c.offset.Store(int64(d)) }

// CleanRows cleans the models' rows as if it were a given time.
func (b *Bus) CleanRows(ctx context.Context, now time.Time) error {
	return b.cleanRows(ctx, now, ownerPauseMax)
}

// BeginCleaning makes a boundary in the first shard, and returns a function that cleans up to it. That returns the
// number of dropped records.
func (b *Bus) BeginCleaning(ctx context.Context) (func() (int, error), error) {
	c, err := b.newFullCleaning(ctx, 0)
	return func() (int, error) {
		err := b.clean(ctx, []*cleaning{c})
		return c.dropped, err
	}, err
}
