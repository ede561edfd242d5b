package node

import (
	"context"
	"fmt"

	"golang.org/x/sync/errgroup"

	"github.com/usher-audiences/usher/actors"
	"github.com/usher-audiences/usher/actors/session"
	"github.com/usher-audiences/usher/internal/api"
	"github.com/usher-audiences/usher/internal/wire/listdef"
	"github.com/usher-audiences/usher/rules/membership"
)

// `usher upload` sets a trait on each key of a list, and first asks which of those keys are known only as anonymous
// IDs. For example, a list names the device a1. An update with a1 as its user ID would make a1 a user, and a page could
// then no longer merge a1 into the person who signs in on it.

// guestsQuery tells an upload which keys are anonymous IDs, so that it does not name them as user IDs.
func (s *services) guestsQuery() api.Query {
	return api.NewQuery(api.Spec{Subject: listdef.SubjectGuests}, func(ctx context.Context, r *listdef.Keys) (*listdef.Keys, error) {
		if len(r.Keys) > listdef.KeysMax {
			return nil, fmt.Errorf("%w: %d keys, at most %d", errRequest, len(r.Keys), listdef.KeysMax)
		}
		guest := make([]bool, len(r.Keys))
		group, ctx := errgroup.WithContext(ctx)
		group.SetLimit(checksMax)
		for i, key := range r.Keys {
			group.Go(func() error {
				found, err := call[bool](ctx, s.routed(guestRoute()), &keyRequest{Key: key})
				guest[i] = err == nil && *found
				return err
			})
		}
		if err := group.Wait(); err != nil {
			return nil, err
		}
		guests := new(listdef.Keys)
		for i, key := range r.Keys {
			if guest[i] {
				guests.Keys = append(guests.Keys, key)
			}
		}
		return guests, nil
	})
}

func guestRoute() ownerRoute {
	return keyRoute("guest", requestedKey, func(ctx context.Context, n *actors.Node, r *keyRequest) (any, error) {
		guest, err := isGuest(ctx, n, r.Key)
		return &guest, err
	})
}

// keyReader is the part of an [actors.Node] that reads a key's ids.
type keyReader interface {
	Contact(ctx context.Context, key membership.UserKey, seq uint64, now int64, q session.ContactQuery) (actors.Contact, error)
	Inspect(ctx context.Context, key membership.UserKey) (*actors.Inspection, error)
}

// isGuest reports whether a key is known only as an anonymous ID.
//
// A contact has no ids while its key is behind: Ann has just signed in and waits for her device's history, or a
// visitor's transition is not stored yet. Inspect costs more, but it waits for neither.
func isGuest(ctx context.Context, n keyReader, key membership.UserKey) (bool, error) {
	c, err := n.Contact(ctx, key, 0, 0, session.ContactQuery{})
	if err != nil {
		return false, err
	}
	switch c.Progress {
	case actors.PartitionBehind:
		return false, actors.ErrUnavailable
	case actors.UserBehind:
		in, err := n.Inspect(ctx, key)
		if err != nil {
			return false, err
		}
		c.Contact = session.Contact{UserID: in.UserID, AnonymousID: in.AnonymousID, Links: in.Links}
	}
	return c.UserID == "" && (c.AnonymousID != "" || len(c.Links) > 0), nil
}
