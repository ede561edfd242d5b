package destination

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"github.com/usher-audiences/usher/internal/campaign"
	"github.com/usher-audiences/usher/internal/control"
	"github.com/usher-audiences/usher/rules/audience"
)

// revisionRules is the definitions of one revision.
type revisionRules struct {
	revision uint64
	byKey    control.Definitions
}

// markPausedRules reports a campaign as paused if nobody can enter its audience, so that it has one state.
func (s *Service) markPausedRules(ctx context.Context, statuses []Status) {
	if !slices.ContainsFunc(statuses, func(status Status) bool { return status.Channel != "" }) {
		return
	}
	all, err := s.newestRules(ctx)
	if err != nil { // destinations can be managed by a build that cannot read the definitions
		s.log.Debug("the campaigns' states ignore their audiences", "err", err)
		return
	}
	for i := range statuses {
		statuses[i].addRule(all)
	}
}

// addRule adds what a campaign's audience, and those that it follows, say about its state.
func (s *Status) addRule(all control.Definitions) {
	d := all[s.Audience]
	if s.Channel == "" || d == nil {
		return
	}
	s.Follows = d.Followed()
	var problem string
	switch original := campaign.InactiveOriginal(d, all); {
	case d.Status == audience.Paused:
		problem = fmt.Sprintf("its audience is paused, so nobody enters: apply %s without `status: paused`", s.Audience)
	case original != nil:
		s.SuspendedBy = original.Audience
		problem = fmt.Sprintf("it follows the audience %s, which is paused or a shadow, so nobody enters: apply %[1]s without `status`", s.SuspendedBy)
	default:
		return
	}
	s.State = StatePaused
	s.Starting = false
	s.rulePaused = true
	s.Problem = cmp.Or(s.Problem, problem)
}

func (s *Service) newestRules(ctx context.Context) (control.Definitions, error) {
	revision, err := s.conn.Definitions().Newest(ctx)
	if err != nil {
		return nil, err
	}
	if before := s.rules.Load(); before != nil && before.revision == revision {
		return before.byKey, nil
	}
	_, all, err := s.conn.Definitions().Revision(ctx, revision)
	if err != nil {
		return nil, err
	}
	now := &revisionRules{revision: revision, byKey: make(control.Definitions, len(all))}
	for _, d := range all {
		now.byKey[d.Audience] = d
	}
	s.rules.Store(now)
	return now.byKey, nil
}
