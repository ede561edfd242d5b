package control

import (
	"context"

	"github.com/usher-audiences/usher/bus"
	"github.com/usher-audiences/usher/rules/audience"
	"github.com/usher-audiences/usher/rules/membership"
)

// endedMeasurements returns the audiences whose measurement a planned change ends.
func (s *Service) endedMeasurements(ctx context.Context, r *Request, change *bus.Change) ([]membership.AudienceKey, error) {
	next := make(map[membership.AudienceKey]*audience.Definition, len(change.Changed)+len(change.Removed))
	for _, e := range change.Removed {
		next[e.Key] = &audience.Definition{}
	}
	if len(next)+len(change.Changed) == 0 {
		return nil, nil
	}
	if r.Documents != nil {
		for _, d := range r.Documents.Definitions {
			next[d.Audience] = d
		}
	}
	_, stored, err := s.conn.Definitions().Revision(ctx, change.Revision)
	var ended []membership.AudienceKey
	for _, old := range stored {
		if d := next[old.Audience]; d != nil && old.Measured() && d.Measurement() != old.Measurement() {
			ended = append(ended, old.Audience)
		}
	}
	return ended, err
}
