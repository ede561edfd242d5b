package source

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/usher-audiences/usher/internal/base/retry"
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
		ctx, cancel := context.WithCancelCause(ctx)
		defer cancel(nil)
		var rows atomic.Int64
		seen, since := int64(0), time.Now()
		stop := retry.Every(max(t.IdleTimeout/idleChecks, time.Millisecond), func(time.Time) {
			if n := rows.Load(); n != seen {
				seen, since = n, time.Now()
			} else if time.Since(since) >= t.IdleTimeout {
				cancel(fmt.Errorf("%w for %v", ErrIdle, t.IdleTimeout))
			}
		})
		defer stop()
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
