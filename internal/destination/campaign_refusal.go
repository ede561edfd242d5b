package destination

import (
	"context"

	"github.com/usher-audiences/usher"
)

// Refusal is why a channel would skip a message. It is zero if nothing is against the message.
type Refusal struct {
	Skip     Skip
	OptedOut bool // as in a [Recipient]
}

// Refusal applies the checks of a campaign's channel to the present state of a user, or of an entity's owner. It
// takes no slot. It leaves out the limit and require, which time alone can change. Only a node can call it.
//
// The request has no message, so [SkipDuplicateAddress] may also stand for an attempt of this very key.
func (s *Service) Refusal(ctx context.Context, name string, key usher.UserKey, isEntity bool) (Refusal, error) {
	d, err := s.find(ctx, name)
	if err != nil || d.Destination.Policy == nil {
		return Refusal{}, err
	}
	policy := *d.Destination.Policy
	policy.Limit = 0
	to, err := s.recipient(ctx, RecipientRequest{
		Key: key, Entity: isEntity, Channel: d.Destination.Channel, Policy: &policy,
		Generation: d.generation(), Audience: d.Destination.Audience,
	})
	switch {
	case err != nil:
		return Refusal{}, err
	case to.Behind:
		return Refusal{}, errBehind
	}
	return Refusal{Skip: to.Skip, OptedOut: to.OptedOut}, nil
}
