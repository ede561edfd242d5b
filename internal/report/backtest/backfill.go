package backtest

import (
	"context"
	"fmt"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"github.com/usher-audiences/usher/bus"
	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/rules/audience"
)

// CheckBackfill reports definitions whose backfill reaches further back than the retained
// logs. A log that was never purged is complete.
func CheckBackfill(ctx context.Context, conn *bus.Conn, definitions []*audience.Definition, now time.Time) (audience.Diagnostics, error) {
	longest := audience.Millis(0)
	for _, def := range definitions {
		longest = max(longest, def.Backfill)
	}
	if longest == 0 {
		return nil, nil
	}
	reach, err := logReach(ctx, conn, now)
	if err != nil {
		return nil, err
	}
	var found audience.Diagnostics
	for _, def := range definitions {
		if def.Backfill > reach {
			found = append(found, audience.Diagnostic{
				Place:   def.BackfillAt,
				Message: fmt.Sprintf("backfill requests %s, but the log only holds %s", def.Backfill, reach),
				Remedy:  "new conditions are backfilled from the retained log; `usher serve --retention` sets its length",
			})
		}
	}
	return found, nil
}

// logReach returns the shortest period that a purged log still covers, in whole seconds, or
// audience.DurationMax if no log was purged.
func logReach(ctx context.Context, conn *bus.Conn, now time.Time) (audience.Millis, error) {
	installation, err := conn.Installation(ctx)
	if err != nil {
		return 0, err
	}
	streams, err := jetstream.New(conn.NATS())
	if err != nil {
		return 0, err
	}
	reach := audience.DurationMax
	for p := range installation.Partitions {
		stream, err := streams.Stream(ctx, subject.LogStream(p))
		if err != nil {
			return 0, fmt.Errorf("look up %s: %w", subject.LogStream(p), err)
		}
		state := stream.CachedInfo().State
		if state.FirstSeq > 1 && state.Msgs > 0 {
			reach = min(reach, audience.Millis(now.Sub(state.FirstTime).Truncate(time.Second).Milliseconds()))
		}
	}
	return reach, nil
}
