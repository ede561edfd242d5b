package node

import (
	"context"
	"fmt"

	"github.com/usher-audiences/usher/actors/session"
	"github.com/usher-audiences/usher/internal/control"
	"github.com/usher-audiences/usher/internal/destination/catalog"
	"github.com/usher-audiences/usher/internal/destination/outbound"
	"github.com/usher-audiences/usher/internal/destination/preset"
	"github.com/usher-audiences/usher/rules"
)

// reachable returns a test of whether a channel has a user's address and consent, or nil without a channel.
func (s *services) reachable(ctx context.Context, channel string) (func(*session.Session, int64) bool, error) {
	if channel == "" {
		return nil, nil
	}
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
	p, ev := cfg.Policy, rules.NewEvaluator()
	return func(user *session.Session, now int64) bool {
		c, _ := user.Contact(ev, now, session.ContactQuery{Channel: channel, Address: p.Address.Trait, Consent: p.Consent}) // it names no audience
		_, usable := p.Usable(c.Address)
		return usable && !outbound.IsBlank(c.Address) && (p.Consent == preset.NoConsent || c.Consents)
	}, nil
}
