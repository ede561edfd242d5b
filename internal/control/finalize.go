package control

import (
	"context"
	"fmt"

	"github.com/usher-audiences/usher/bus"
	"github.com/usher-audiences/usher/internal/base/level"
	"github.com/usher-audiences/usher/rules/audience"
)

// Finalization says what [Service.Finalize] would do. It has no changes if the installation has the newest level.
type Finalization struct {
	From    level.Level `json:"from"`
	To      level.Level `json:"to"`
	Changes []string    `json:"changes"` // the release's, and then those of single stored resources
}

// PlanFinalize returns what finalizing the installation would change.
func (s *Service) PlanFinalize(ctx context.Context) (*Finalization, error) {
	at, err := s.conn.Definitions().Level(ctx)
	if err != nil {
		return nil, err
	}
	plan := &Finalization{From: at, To: level.Newest, Changes: []string{}}
	if at == level.Newest {
		return plan, nil
	}
	plan.Changes = append(plan.Changes, at.Pending()...)
	for _, kind := range s.kinds {
		resources, err := s.Resources(ctx, kind.Name)
		if err != nil {
			return nil, err
		}
		for i := range resources {
			r := &resources[i]
			spec, err := kind.Parse(r.Name, r.Spec)
			if err != nil || spec.OnFinalize == nil { // the status of an invalid one says so
				continue
			}
			if change := spec.OnFinalize(at); change != "" {
				plan.Changes = append(plan.Changes, fmt.Sprintf("The %s %s %s.", r.Kind, r.Name, change))
			}
		}
	}
	return plan, nil
}

// Finalize is [bus.Definitions.Finalize] with an audit record.
func (s *Service) Finalize(ctx context.Context, actor Actor) (bus.Change, error) {
	entry := &Entry{Action: "upgrade.finalize", Detail: fmt.Sprintf("level %d", level.Newest)}
	return s.revise(ctx, actor, entry, s.conn.Definitions().Finalize)
}

// checkLevel refuses the resources that need a later level than the installation has, because older nodes could not
// read them. The compiler does that for definitions.
func (s *Service) checkLevel(ctx context.Context, resources []*Document) error {
	for _, r := range resources {
		if r.Spec.CheckLevel == nil {
			continue
		}
		at, err := s.conn.Definitions().Level(ctx)
		if err != nil {
			return err
		}
		if err := r.Spec.CheckLevel(at); err != nil {
			return audience.Diagnostics{{Place: r.Place, Message: fmt.Sprintf("%s %q: %v", r.Kind, r.Name, err)}}
		}
	}
	return nil
}
