package node

import (
	"cmp"
	"context"
	"errors"

	"github.com/usher-audiences/usher/actors"
	"github.com/usher-audiences/usher/actors/session"
	"github.com/usher-audiences/usher/internal/api"
	"github.com/usher-audiences/usher/internal/destination"
	"github.com/usher-audiences/usher/rules"
	"github.com/usher-audiences/usher/rules/membership"
)

// errBehind means that a key's state does not reflect its log yet.
var errBehind = errors.New("the partition has not caught up with its log")

func (s *services) recipientQuery() api.Query {
	return api.NewQuery(api.Spec{Subject: destination.SubjectRecipient}, func(ctx context.Context, r *destination.RecipientRequest) (*destination.Recipient, error) {
		to, err := s.recipient(ctx, r)
		if errors.Is(err, errBehind) || retryable(err) {
			return &destination.Recipient{Behind: true}, nil
		}
		return to, err
	})
}

// recipient returns the user whom a key's trigger reaches, after every message in that user's log.
func (s *services) recipient(ctx context.Context, r *destination.RecipientRequest) (*destination.Recipient, error) {
	var user *actors.Contact
	var skip destination.Skip
	var err error
	if r.Entity {
		user, skip, err = s.owner(ctx, r)
	} else {
		user, err = s.contact(ctx, r, r.Key)
	}
	switch {
	case err != nil:
		return nil, err
	case skip != "":
		return &destination.Recipient{Skip: skip}, nil
	case r.Require != "" && !user.Member:
		return &destination.Recipient{Skip: destination.SkipNotRequiredMember}, nil
	}
	return &destination.Recipient{UserID: user.UserID, AnonymousID: user.AnonymousID, Attributes: user.Attributes}, nil
}

// owner returns the user who now has the history from which an entity got its owner. On a shared device,
// that is the next person who signed in, not the last.
func (s *services) owner(ctx context.Context, r *destination.RecipientRequest) (user *actors.Contact, skip destination.Skip, err error) {
	entity, err := s.contact(ctx, &destination.RecipientRequest{}, r.Key)
	if err != nil {
		return nil, "", err
	}
	first := membership.UserKey(cmp.Or(entity.UserID, entity.AnonymousID))
	if first == "" && r.Ownerless {
		return new(actors.Contact), "", nil
	}
	if first == "" {
		return nil, destination.SkipNoAddress, nil
	}
	holder, err := session.HolderAt(first, max(entity.OwnedAt, 1), func(key membership.UserKey) ([]rules.Link, int64, error) {
		if user, err = s.contact(ctx, r, key); err != nil {
			return nil, 0, err
		}
		if key != first && !user.Stored { // the erasure list no longer has this user
			user.Erased = membership.Never
		}
		return user.Links, max(user.Erased, user.LinksSince), nil
	})
	switch {
	case err != nil:
		return nil, "", err
	case holder == "" && user.Erased > user.LinksSince:
		return nil, destination.SkipErased, nil
	case holder == "": // the device has had more sign-ins than it remembers
		return nil, destination.SkipNoAddress, nil
	case holder == first:
		user.UserID = cmp.Or(user.UserID, entity.UserID)
	}
	user.AnonymousID = entity.AnonymousID
	return user, "", nil
}

// contact fetches the part of a key's state that a request needs. It returns errBehind if that is not current.
func (s *services) contact(ctx context.Context, r *destination.RecipientRequest, key membership.UserKey) (*actors.Contact, error) {
	request := &destination.RecipientRequest{Key: key, Require: r.Require, Attributes: r.Attributes}
	found, err := call[actors.Contact](ctx, s.routed(s.contactRoute()), request)
	if err == nil && found.Progress != actors.CaughtUp {
		err = errBehind
	}
	return found, err
}

func (s *services) contactRoute() ownerRoute {
	keyOf := func(r *destination.RecipientRequest) membership.UserKey { return r.Key }
	return keyRoute("contact", keyOf, func(ctx context.Context, n *actors.Node, r *destination.RecipientRequest) (any, error) {
		var found actors.Contact
		now := s.node.conn.Now().UnixMilli()
		_, err := s.awaitLogEnd(ctx, s.partition(ownerQuery{key: r.Key}), func(seq uint64) (_ actors.Progress, err error) {
			found, err = n.Contact(ctx, r.Key, seq, now, session.ContactQuery{Audience: r.Require, Attributes: r.Attributes})
			return found.Progress, err
		})
		return &found, err
	})
}
