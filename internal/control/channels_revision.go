package control

import (
	"context"

	"github.com/usher-audiences/usher/bus"
	"github.com/usher-audiences/usher/rules"
)

// planChannelList makes the plan's revision list its channels. If only that list changes, the plan gets a revision for it.
func (s *Service) planChannelList(ctx context.Context, plan *Plan) (err error) {
	channels := map[string]*rules.Channel{}
	for _, item := range plan.Resources {
		if item.Kind == KindChannel && item.Change == Removed {
			channels[item.Name] = nil
		}
	}
	if plan.Documents != nil {
		for _, doc := range plan.Documents.Resources {
			if doc.Kind == KindChannel {
				channels[doc.Name] = doc.Spec.Listed
			}
		}
	}
	if len(channels) > 0 {
		plan.Definitions, err = s.conn.Definitions().PlanChannels(ctx, plan.Definitions, channels)
	}
	return err
}

// ListChannels stores a revision with the stored channels that the newest lacks, as after an upgrade from a release
// whose revisions listed none. kind is that of channels.
func (s *Service) ListChannels(ctx context.Context, actor Actor, kind Kind) (bus.Change, error) {
	stored, err := s.Resources(ctx, KindChannel)
	if err != nil || len(stored) == 0 {
		return bus.Change{}, err
	}
	channels := map[string]*rules.Channel{}
	for i := range stored {
		if spec, err := kind.Parse(stored[i].Name, stored[i].Spec); err == nil { // an invalid one sends nothing
			channels[stored[i].Name] = spec.Listed
		}
	}
	change, err := s.conn.Definitions().AddChannels(ctx, channels)
	if err == nil && !change.Empty() {
		s.sign(ctx, actor, change.Revision)
	}
	return change, err
}
