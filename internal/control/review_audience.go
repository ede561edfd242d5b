package control

import (
	"context"
	"fmt"
	"slices"

	"github.com/usher-audiences/usher/rules/audience"
)

// audienceChangeWarnings warns of the resources with a [Kind.AudienceChangeRisk] that a plan gives another audience.
func (s *Service) audienceChangeWarnings(ctx context.Context, plan *Plan) (found audience.Diagnostics) {
	for _, doc := range plan.Documents.Resources {
		kind, err := s.kinds.Find(doc.Kind)
		edits := func(item Item) bool { return item.Change == Changed && item.Ref() == Ref{doc.Kind, doc.Name} }
		if err != nil || kind.AudienceChangeRisk == "" || !slices.ContainsFunc(plan.Resources, edits) {
			continue
		}
		stored, err := s.Resource(ctx, doc.Kind, doc.Name)
		if err != nil {
			s.log.Warn("a resource's audience was not reviewed", "name", doc.Name, "err", err)
			continue
		}
		if !slices.Equal(stored.Audiences, doc.Spec.Audiences) {
			found = append(found, audience.Diagnostic{
				Place:   doc.Place,
				Message: fmt.Sprintf("changing the audience of %s %s %s", doc.Kind, doc.Name, kind.AudienceChangeRisk),
				Remedy:  fmt.Sprintf("to avoid that, add a %s with another name", doc.Kind),
			})
		}
	}
	return found
}
