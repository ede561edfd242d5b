package control

import (
	"context"

	"github.com/usher-audiences/usher/cluster/recorded"
	"github.com/usher-audiences/usher/internal/campaign/schedule"
	"github.com/usher-audiences/usher/rules/audience"
	"github.com/usher-audiences/usher/rules/membership"
)

// Schedules returns the present status of those definitions that have dates.
func (s *Service) Schedules(definitions []*audience.Definition) map[membership.AudienceKey]*schedule.Status {
	found := make(map[membership.AudienceKey]*schedule.Status)
	all, now := byKey(definitions), s.conn.Now().UnixMilli()
	for _, d := range definitions {
		if status := schedule.Of(d, all, now); status != nil {
			found[d.Audience] = status
		}
	}
	return found
}

// Schedule returns the status of one of the stored definitions, or nil if it has no dates. For a running announcement
// it also reads from the logs whether the start was missed. If that fails, the definition can still be shown.
func (s *Service) Schedule(ctx context.Context, d *audience.Definition, stored []*audience.Definition) *schedule.Status {
	if d.Announces() {
		s.conn.ReadClock(ctx)
	}
	status := schedule.Of(d, byKey(stored), s.conn.Now().UnixMilli())
	if d.Announces() && status.Is(schedule.Running) {
		var err error
		if status.MissedStart, err = s.missedStart(ctx, d, status.Start); err != nil {
			s.log.Warn("cannot tell whether the announcement was active at its start", "audience", d.Audience, "err", err)
		}
	}
	return status
}

// missedStart reports whether some partition lacked an announcement at its start. Those who qualified by then have
// entered with the change of definitions instead, which fires no trigger.
func (s *Service) missedStart(ctx context.Context, d *audience.Definition, start int64) (bool, error) {
	installation, err := recorded.Of(ctx, s.conn)
	if err != nil {
		return false, err
	}
	revisions, err := installation.RevisionsAt(ctx, start)
	if err != nil {
		return false, err
	}
	for _, revision := range revisions {
		_, definitions, err := s.conn.Definitions().Revision(ctx, revision)
		if err != nil {
			return false, err
		}
		all := byKey(definitions)
		if then := all[d.Audience]; !schedule.SameAnnouncement(then, d) || !schedule.IsActive(then, all) {
			return true, nil
		}
	}
	return false, nil
}
