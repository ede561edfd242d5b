package source

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"
)

// ErrIdle is returned when a source has sent no row for [Table.IdleTimeout].
var ErrIdle = errors.New("the source sent no row")

// idleChecks is how often the rows are counted within one timeout. Resetting a timer for each row would be slow.
const idleChecks = 16

// withIdleTimeout cancels a read that stalls, such as a query that waits for a lock.
func withIdleTimeout(read Reader) Reader {
	return func(ctx context.Context, t Table, each func(Row) error) ([]string, error) {
		if t.IdleTimeout <= 0 {
			return read(ctx, t, each)
		}
		var watcher sync.WaitGroup
		defer watcher.Wait()
		ctx, cancel := context.WithCancelCause(ctx)
		defer cancel(nil)
		var rows atomic.Int64
		watcher.Go(func() {
			awaitStall(ctx, &rows, t.IdleTimeout)
			cancel(fmt.Errorf("%w for %v", ErrIdle, t.IdleTimeout))
		})
		names, err := read(ctx, t, func(row Row) error {
			rows.Add(1)
			return each(row)
		})
		if cause := context.Cause(ctx); err != nil && errors.Is(cause, ErrIdle) {
			return nil, cause
		}
		return names, err
	}
}

// awaitStall returns once count has not changed for the timeout, or ctx has ended.
func awaitStall(ctx context.Context, count *atomic.Int64, timeout time.Duration) {
	tick := time.NewTicker(max(timeout/idleChecks, time.Millisecond))
	defer tick.Stop()
	for seen, since := int64(0), time.Now(); time.Since(since) < timeout; {
		select {
		case <-ctx.Done():
			return
		case <-tick.C:
		}
		if n := count.Load(); n != seen {
			seen, since = n, time.Now()
		}
	}
}
