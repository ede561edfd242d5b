package syncs

import (
	"context"
	"time"

	"github.com/usher-audiences/usher/internal/control"
)

// ByModel returns the sync of each model that has one.
func (s *Service) ByModel(ctx context.Context) (map[string]control.ModelSync, error) {
	resources, err := s.control.Resources(ctx, Kind)
	if err != nil {
		return nil, err
	}
	byModel := make(map[string]control.ModelSync)
	for i := range resources {
		for _, key := range resources[i].Needs {
			needed := control.RefOf(key)
			if needed.Kind != control.KindModel {
				continue
			}
			sync := newStored(&resources[i])
			data, err := s.conn.Records(recordKind).Find(ctx, sync.Name)
			if err != nil {
				return nil, err
			}
			byModel[needed.Name] = control.ModelSync{Name: sync.Name, StaleAt: sync.staleAt(sync.own(decodeRecord(data)))}
		}
	}
	return byModel, nil
}

// LongestPause returns the longest time from the end of a run until the next is due, or 0 without a schedule. For
// "0 3 * * 1-5", that is the three days from Friday to Monday.
func (next Schedule) LongestPause() (longest time.Duration) {
	if next == nil {
		return 0
	}
	const runs = 8 * 24 * 60                                           // over a week of the most frequent cron expression
	at := next(time.Date(2028, time.January, 1, 0, 0, 0, 0, time.UTC)) // fixed, so that a check's result never changes
	for n, end := 0, at.AddDate(1, 0, 0); n < runs && at.Before(end); n++ {
		due := next(at)
		if due.IsZero() {
			break
		}
		longest = max(longest, due.Sub(at))
		at = due
	}
	return longest
}
