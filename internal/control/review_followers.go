package control

import (
	"context"
	"fmt"

	"github.com/usher-audiences/usher/rules/audience"
)

// copiedCarryWarnings names the campaigns that keep their copy of a carry which a plan edits.
func (s *Service) copiedCarryWarnings(ctx context.Context, plan *Plan) (found audience.Diagnostics, err error) {
	if len(plan.Definitions.Changed) == 0 {
		return nil, nil
	}
	_, stored, err := s.conn.Definitions().Revision(ctx, plan.Definitions.Revision)
	before, given := byKey(stored), byKey(plan.Documents.Definitions)
	for _, follower := range stored {
		original := given[follower.Followed()]
		if original == nil {
			continue
		}
		touched := versionIn(plan.Definitions.Changed, follower.Audience)+versionIn(plan.Definitions.Removed, follower.Audience) > 0
		if touched || sameCarry(original, before[original.Audience]) || sameCarry(original, follower) {
			continue
		}
		found = append(found, audience.Diagnostic{
			Place:   original.Place,
			Message: fmt.Sprintf("the campaign %s keeps its own copy of the data that %s carries", follower.Audience, original.Audience),
			Remedy:  "if its message should change too, edit the campaign",
		})
	}
	return found, err
}

func sameCarry(a, b *audience.Definition) bool {
	other := *a
	other.Carry = b.Carry
	return other.Digest() == a.Digest()
}
