package node

import (
	"context"

	"github.com/usher-audiences/usher/actors/session"
	"github.com/usher-audiences/usher/internal/destination"
)

// A campaign about an entity, such as an order, can reach an address that the entity has itself. For example, a guest
// checks out with an e-mail address and has no account. The look-up of the recipient then uses the order's address and
// consent in place of those of the holder, the user who has the history of the order's owner.

// entityRequest returns the part of a request that an entity answers: its owner, and its own address and consent.
func entityRequest(r *destination.RecipientRequest) *destination.RecipientRequest {
	if r.Policy == nil {
		return &destination.RecipientRequest{}
	}
	policy := *r.Policy
	policy.Exclude = ""
	return &destination.RecipientRequest{Entity: true, Channel: r.Channel, Policy: &policy}
}

// guestRecipient returns the recipient at an entity's own address, or nil if the message goes to the holder. path lists
// the keys that the owner's history has passed. The first has the slots.
func guestRecipient(r *destination.RecipientRequest, entity *contact, path []*contact, holderKnown bool) *contact {
	if r.Policy == nil {
		return nil
	}
	states := make([]*session.Contact, len(path))
	for i, c := range path {
		states[i] = c.state()
	}
	guest := r.Policy.Guest(entity.key, entity.state(), states, holderKnown)
	if guest == nil {
		return nil
	}
	to := *path[0]
	to.Contact.Contact, to.ofEntity = *guest, true
	return &to
}

// reread returns a recipient's current state. It is empty if the message no longer goes to that key.
func (s *services) reread(ctx context.Context, r *destination.RecipientRequest, user *contact) (*contact, error) {
	if !user.ofEntity {
		return s.contact(ctx, r, user.key)
	}
	after, skip, err := s.owner(ctx, r)
	if err == nil && (skip != "" || after.key != user.key || !after.ofEntity) {
		return new(contact), nil
	}
	return after, err
}
