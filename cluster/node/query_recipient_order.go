package node

import (
	"context"

	"github.com/usher-audiences/usher/actors/session"
	"github.com/usher-audiences/usher/internal/destination"
)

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
