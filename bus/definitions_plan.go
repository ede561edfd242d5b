package bus

import (
	"context"

	"github.com/usher-audiences/usher/rules/membership"
)

// PlanDelete is a dry run of [Definitions.Delete], whose result [Definitions.Make] stores.
func (d *Definitions) PlanDelete(ctx context.Context, keys ...membership.AudienceKey) (Change, error) {
	return d.remove(ctx, ApplyOptions{DryRun: true}, keys)
}
