package node

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"

	"github.com/usher-audiences/usher/actors"
	"github.com/usher-audiences/usher/actors/session"
	"github.com/usher-audiences/usher/internal/api"
	"github.com/usher-audiences/usher/internal/campaign"
	"github.com/usher-audiences/usher/internal/destination"
	"github.com/usher-audiences/usher/internal/wire/address"
	"github.com/usher-audiences/usher/internal/wire/sharedid"
	"github.com/usher-audiences/usher/rules"
	"github.com/usher-audiences/usher/rules/membership"
)

// Before a destination sends a trigger, it asks whom the message reaches now, and whether to skip that person. For
// example, a cart enters an audience an hour after a guest has filled it. The guest has since signed in as Ann, so the
// message goes to Ann, with her current attributes.

// errBehind means that a key's state does not reflect its log yet.
var errBehind = errors.New("the partition has not caught up with its log")

func (s *services) recipientQuery() api.Query {
	return api.NewQuery(api.Spec{Subject: destination.SubjectRecipient}, func(ctx context.Context, r *destination.RecipientRequest) (*destination.Recipient, error) {
		return s.recipient(ctx, *r)
	})
}

// contact is a key with its contact data.
type contact struct {
	actors.Contact
	key membership.UserKey
	// ofEntity says that the address and consent are an entity's: see guestRecipient.
	ofEntity bool
}

func (c *contact) state() *session.Contact { return &c.Contact.Contact }

// recipient returns the user whom a key's trigger reaches, after every message in that user's log.
func (s *services) recipient(ctx context.Context, r destination.RecipientRequest) (*destination.Recipient, error) {
	var user *contact
	var skip destination.Skip
	var err error
	if r.Entity {
		user, skip, err = s.owner(ctx, &r)
	} else {
		user, err = s.contact(ctx, &r, r.Key)
	}
	switch {
	case errors.Is(err, errBehind) || retryable(err):
		return &destination.Recipient{Behind: true}, nil
	case err != nil:
		return nil, err
	case skip != "":
		return &destination.Recipient{Skip: skip}, nil
	}
	if skip := user.skip(&r); skip != "" {
		incomplete := r.Policy != nil && r.Policy.Incomplete(user.state())
		return &destination.Recipient{Skip: skip, OptedOut: user.OptedOut, Incomplete: incomplete}, nil
	}
	to := &destination.Recipient{UserID: user.UserID, AnonymousID: user.AnonymousID, Attributes: user.Attributes}
	if r.Policy != nil {
		return s.channelRecipient(ctx, &r, user, to)
	}
	return to, nil
}

// skip returns the reason against a person that does not depend on a channel.
func (c *contact) skip(r *destination.RecipientRequest) destination.Skip {
	if r.Require != "" && !c.Member {
		return destination.SkipNotRequiredMember
	}
	return ""
}

// owner returns the user who now has the history from which an entity got its owner. On a shared device,
// that is the next person who signed in, not the last.
func (s *services) owner(ctx context.Context, r *destination.RecipientRequest) (user *contact, skip destination.Skip, err error) {
	entity, err := s.contact(ctx, entityRequest(r), r.Key)
	if err != nil {
		return nil, "", err
	}
	if sharedid.Only(entity.UserID, entity.AnonymousID) { // that id's profile is a stranger's
		if r.Policy != nil || r.Require != "" || r.Attributes {
			return nil, destination.SkipAnonymous, nil
		}
		return new(contact), "", nil
	}
	first := membership.UserKey(cmp.Or(entity.UserID, entity.AnonymousID))
	if first == "" && r.Ownerless {
		return new(contact), "", nil
	}
	if first == "" {
		return nil, destination.SkipNoAddress, nil
	}
	var path []*contact
	holder, err := session.HolderAt(first, max(entity.OwnedAt, 1), func(key membership.UserKey) ([]rules.Link, int64, error) {
		if user, err = s.contact(ctx, r, key); err != nil {
			return nil, 0, err
		}
		if key != first && !user.Stored { // the erasure list no longer has this user
			user.Erased = membership.Never
		}
		path = append(path, user)
		return user.Links, max(user.Erased, user.LinksSince), nil
	})
	switch {
	case err != nil:
		return nil, "", err
	case holder == "" && user.Erased > user.LinksSince:
		return nil, destination.SkipErased, nil
	}
	if guest := guestRecipient(r, entity, path, holder != ""); guest != nil {
		return guest, "", nil
	}
	switch {
	case holder == "": // the device has had more sign-ins than it remembers
		return nil, destination.SkipNoAddress, nil
	case address.IsBlank(entity.Address) && campaign.IsOtherPerson(entity.state(), user.state()):
		return nil, destination.SkipNoAddress, nil
	case holder == first:
		user.UserID = cmp.Or(user.UserID, entity.UserID)
	}
	user.AnonymousID = entity.AnonymousID
	return user, "", nil
}

// contact fetches the part of a key's state that a request needs. It returns errBehind if that is not current.
func (s *services) contact(ctx context.Context, r *destination.RecipientRequest, key membership.UserKey) (*contact, error) {
	q := session.ContactQuery{Audience: r.Require, Attributes: r.Attributes, Channel: r.Channel, Message: r.Message}
	if p := r.Policy; p != nil {
		q.Address = p.Address.Trait
		q.Consent = p.Consent
		q.Exclude = p.Exclude
		q.Notes, q.AllAddresses = unregisteredChannel, r.Entity
		q.Zone = p.ZoneTrait()
	}
	found, err := s.readContact(ctx, key, q)
	if err != nil || found.Progress != actors.CaughtUp || found.Revision < r.Revision {
		return nil, cmp.Or(err, errBehind)
	}
	return found, nil
}

// readContact asks a key's owner. Every trigger's look-up passes here. A user is behind while the history of a
// timed-out merge may be on its way.
func (s *services) readContact(ctx context.Context, key membership.UserKey, q session.ContactQuery) (*contact, error) {
	settled := s.merges.settledUntil(s.node.conn.Now()) // first, so that the owner reads what that pass has stored
	found, err := call[contact](ctx, s.routed(s.contactRoute()), &contactRequest{key, q})
	if err != nil {
		return nil, err
	}
	if found.OverdueSince > settled {
		s.merges.request()
		found.Progress = actors.UserBehind
	}
	found.key = key
	return found, nil
}

type contactRequest struct {
	Key   membership.UserKey   `json:"key"`
	Query session.ContactQuery `json:"query"`
}

func (s *services) contactRoute() ownerRoute {
	keyOf := func(r *contactRequest) membership.UserKey { return r.Key }
	return keyRoute("contact", keyOf, func(ctx context.Context, n *actors.Node, r *contactRequest) (any, error) {
		var found actors.Contact
		now := s.node.conn.Now().UnixMilli()
		_, err := s.awaitLogEnd(ctx, s.partition(ownerQuery{key: r.Key}), func(seq uint64) (_ actors.Progress, err error) {
			found, err = n.Contact(ctx, r.Key, seq, now, r.Query)
			return found.Progress, err
		})
		encoded, failed := json.Marshal(&found) // also for a sender on this node, which must not share the user's values
		return json.RawMessage(encoded), cmp.Or(err, failed)
	})
}
