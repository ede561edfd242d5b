package node

import (
	"context"
	"fmt"

	"github.com/usher-audiences/usher/actors/session"
	"github.com/usher-audiences/usher/internal/control"
	"github.com/usher-audiences/usher/internal/destination/catalog"
	"github.com/usher-audiences/usher/internal/destination/preset"
)

// reachable returns a test of whether a channel can use a user's address, or nil without a channel.
func (s *services) reachable(ctx context.Context, channel string) (func(*session.Session, int64) bool, error) {
	if channel == "" {
		return nil, nil
	}
	policy, err := s.channelPolicy(ctx, channel)
	if err != nil {
		return nil, err
	}
	return func(user *session.Session, now int64) bool {
		_, usable := policy.Usable(user.UserTraits(now).Trusted(policy.Address.Trait))
		return usable
	}, nil
}

// channelPolicy returns whom a stored channel may reach, and how often.
func (s *services) channelPolicy(ctx context.Context, channel string) (*preset.Policy, error) {
	stored, err := s.node.Control().Resource(ctx, control.KindChannel, channel)
	if control.CodeOf(err) != "" {
		return nil, fmt.Errorf("%w: %s", errRequest, err.Error())
	}
	if err != nil {
		return nil, err
	}
	cfg, err := catalog.OnChannel(preset.Config{}, stored.Spec)
	if err != nil {
		return nil, fmt.Errorf("%w: %w", errRequest, err)
	}
	return cfg.Policy, nil
}
