package control

import (
	"context"
	"slices"

	"github.com/usher-audiences/usher/internal/control/history"
	"github.com/usher-audiences/usher/rules/membership"
)

// Gaps returns the conditions with incomplete history in the definitions that a plan adds or
// changes. Call it from [Request.Confirm], before the plan is stored.
func (s *Service) Gaps(ctx context.Context, plan *Plan) ([]history.Condition, error) {
	var keys []membership.AudienceKey
	for _, e := range slices.Concat(plan.Definitions.Added, plan.Definitions.Changed) {
		keys = append(keys, e.Key)
	}
	if len(keys) == 0 {
		return nil, nil
	}
	next, err := s.conn.Definitions().Planned(ctx, &plan.Definitions)
	if err != nil || next == nil || len(next.Lookbacks()) == 0 {
		return nil, err
	}
	h, err := history.Load(ctx, s.conn)
	if err != nil {
		return nil, err
	}
	if err := h.Save(ctx, s.conn); err != nil {
		s.log.Warn("the history record was not updated", "err", err)
	}
	now := s.conn.Now()
	return h.After(next, now.UnixMilli()).Gaps(now, keys...), nil
}
