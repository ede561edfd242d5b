package node

import (
	"context"
	"fmt"

	"golang.org/x/sync/errgroup"

	"github.com/usher-audiences/usher/actors"
	"github.com/usher-audiences/usher/actors/session"
	"github.com/usher-audiences/usher/internal/api"
	"github.com/usher-audiences/usher/internal/wire/listdef"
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
		isGuest := make([]bool, len(r.Keys))
		group, ctx := errgroup.WithContext(ctx)
		group.SetLimit(checksMax)
		for i, key := range r.Keys {
			group.Go(func() error {
				found, err := call[bool](ctx, s.routed(guestRoute()), &keyRequest{Key: key})
				isGuest[i] = err == nil && *found
				return err
			})
		}
		if err := group.Wait(); err != nil {
			return nil, err
		}
		guests := new(listdef.Keys)
		for i, key := range r.Keys {
			if isGuest[i] {
				guests.Keys = append(guests.Keys, key)
			}
		}
		return guests, nil
	})
}

func guestRoute() ownerRoute {
	return keyRoute("guest", requestedKey, func(ctx context.Context, n *actors.Node, r *keyRequest) (any, error) {
		c, err := n.Contact(ctx, r.Key, 0, 0, session.ContactQuery{})
		if err == nil && c.Progress == actors.PartitionBehind {
			err = actors.ErrUnavailable
		}
		// When Ann has just signed in and still waits for her device's history, the progress is UserBehind and c has no
		// ids. She is a user, so the response is false, and the upload need not wait for her merge. Any other key that
		// is behind, such as one with a transition that is not stored yet, gets the same response.
		return new(c.UserID == "" && (c.AnonymousID != "" || len(c.Links) > 0)), err
	})
}
