package control

import (
	"context"
)

// renumberRules corrects the [Rule] of a plan's resources after a model's load has taken the revision that the plan
// expected. They would otherwise wait only for that load. It returns the corrected writes that were stored before the
// revision, and have to be repeated.
func (s *Service) renumberRules(ctx context.Context, plan *Plan, expected uint64) ([]resourceWrite, error) {
	if plan.Definitions.Empty() || plan.Definitions.Revision == expected {
		return nil, nil
	}
	var repeated []resourceWrite
	for _, w := range plan.writes {
		if w.next.Rule.Revision != expected {
			continue
		}
		w.next.Rule.Revision = plan.Definitions.Revision
		if !w.widens() {
			continue
		}
		stored, revision, err := s.readResource(ctx, w.item.Kind, w.item.Name)
		if err != nil {
			return nil, err
		}
		if stored.Version == w.next.Version { // otherwise a later edit has its own rule
			w.revision = revision
			repeated = append(repeated, w)
		}
	}
	return repeated, nil
}
