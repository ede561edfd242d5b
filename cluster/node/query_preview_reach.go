package node

import (
	"context"
	"fmt"

	"github.com/usher-audiences/usher/actors/session"
	"github.com/usher-audiences/usher/cluster/recorded"
	"github.com/usher-audiences/usher/internal/control"
	"github.com/usher-audiences/usher/internal/destination/catalog"
	"github.com/usher-audiences/usher/internal/destination/preset"
	"github.com/usher-audiences/usher/internal/wire/address"
)

// The author of a campaign names its channel in an impact preview, to learn how many people it can reach. For example,
// a member without a usable phone number gets no text message. This file reads the channel's policy for that preview.

// setChannel tells a preview which addresses a channel can use, and its hours. The name may be empty.
func (s *services) setChannel(ctx context.Context, preview *recorded.Preview, channel string) error {
	if channel == "" {
		return nil
	}
	policy, err := s.channelPolicy(ctx, channel)
	if err != nil {
		return err
	}
	preview.Hours = policy.Hours
	preview.Reachable = func(user *session.Session, now int64) bool {
		value := user.UserTraits(now).Trusted(policy.Address.Trait)
		_, usable := policy.Usable(value)
		return usable && !address.IsBlank(value)
	}
	return nil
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
