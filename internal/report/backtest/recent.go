package backtest

import (
	"context"
	"errors"
	"time"

	"github.com/usher-audiences/usher/bus"
	"github.com/usher-audiences/usher/cluster/recorded"
	"github.com/usher-audiences/usher/rules"
	"github.com/usher-audiences/usher/rules/audience"
)

const (
	// RecentWindow is how far back [CheckRecent] reads.
	RecentWindow = 6 * time.Hour
	// recentTimeout bounds its reading, because a user is waiting.
	recentTimeout = 2 * time.Second
)

// CheckRecent reports conditions that no recent event satisfies, and values that cannot be
// compared. It reads one partition after another until its time is up, and returns how many
// events it read.
func CheckRecent(ctx context.Context, conn *bus.Conn, definitions []*audience.Definition, now time.Time) (found audience.Diagnostics, events int, err error) {
	r, err := recorded.Of(ctx, conn)
	if err != nil {
		return nil, 0, err
	}
	set, err := rules.Compile(0, nil)
	if err != nil {
		return nil, 0, err
	}
	s := rules.NewSightings(definitions)
	for p := range r.Settings.Partitions {
		routed := r.Part(p, nil).Routed
		err := r.LogFrom(ctx, p, now.Add(-RecentWindow).UnixMilli(), func(m *recorded.Message) error {
			if time.Since(now) > recentTimeout {
				return recorded.ErrEnough
			}
			if sight(s, set, m.Message, m.At, routed) == nil && m.Kind == rules.EventInput { // skip invalid messages
				events++
			}
			return nil
		})
		if errors.Is(err, recorded.ErrEnough) {
			break
		}
		if err != nil {
			return nil, 0, err
		}
	}
	if events == 0 {
		return nil, 0, nil // without events, every finding would be spurious
	}
	return s.Findings(), events, nil
}
