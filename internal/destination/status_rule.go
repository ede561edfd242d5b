package destination

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"github.com/usher-audiences/usher"
	"github.com/usher-audiences/usher/rules/audience"
)

// pausedRules is the audiences that have the status paused in one revision.
type pausedRules struct {
	revision uint64
	keys     map[usher.AudienceKey]bool
}

// markPausedRules reports a campaign as paused if its audience is, so that it has one state.
func (s *Service) markPausedRules(ctx context.Context, statuses []Status) {
	if !slices.ContainsFunc(statuses, func(status Status) bool { return status.Channel != "" }) {
		return
	}
	paused, err := s.pausedAudiences(ctx)
	if err != nil { // destinations can be managed by a build that cannot read the definitions
		s.log.Debug("the campaigns' states ignore their audiences", "err", err)
		return
	}
	for i := range statuses {
		if status := &statuses[i]; status.Channel != "" && paused[status.Audience] {
			status.State, status.Starting, status.rulePaused = StatePaused, false, true
			status.Problem = cmp.Or(status.Problem, fmt.Sprintf("its audience is paused, so nobody enters: apply %s without `status: paused`", status.Audience))
		}
	}
}

func (s *Service) pausedAudiences(ctx context.Context) (map[usher.AudienceKey]bool, error) {
	revision, err := s.conn.Definitions().Newest(ctx)
	if err != nil {
		return nil, err
	}
	if before := s.paused.Load(); before != nil && before.revision == revision {
		return before.keys, nil
	}
	_, all, err := s.conn.Definitions().Revision(ctx, revision)
	if err != nil {
		return nil, err
	}
	now := &pausedRules{revision: revision, keys: make(map[usher.AudienceKey]bool)}
	for _, d := range all {
		if d.Status == audience.Paused {
			now.keys[d.Audience] = true
		}
	}
	s.paused.Store(now)
	return now.keys, nil
}
