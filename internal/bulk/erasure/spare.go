package erasure

import (
	"cmp"
	"context"
	"slices"

	"github.com/usher-audiences/usher/actors"
	"github.com/usher-audiences/usher/actors/session"
	"github.com/usher-audiences/usher/cluster/node"
	"github.com/usher-audiences/usher/rules"
	"github.com/usher-audiences/usher/rules/membership"
)

// A shared device lists the entities of all its users, and its erasure would reach them all. So each entity that a
// sign-in has given to a user who stays is first handed over to that user. This needs the device's links, and is
// repeated by a second run until the device is erased.

// spareEntities hands over the entities of a merged id whose holders are not among the erased keys.
func (e *eraser) spareEntities(ctx context.Context, key membership.UserKey, erased map[membership.UserKey]bool) error {
	id, err := node.Inspect(ctx, e.nc, key)
	if err != nil {
		return err
	}
	shared := slices.ContainsFunc(id.Links, func(l rules.Link) bool { return !erased[l.User] })
	if !shared {
		return nil
	}
	for _, entity := range id.Owned {
		holder, err := e.holderOf(ctx, id, entity)
		if err != nil {
			return err
		}
		if holder == "" || erased[holder] {
			continue
		}
		if err := node.Spare(ctx, e.nc, entity, key, holder); err != nil {
			return err
		}
		e.spared[key] = append(e.spared[key], entity)
	}
	return nil
}

// holderOf returns the key that has the history from which an entity got its owner. It returns "" if that is unknown
// or erased, or if the owner is neither the id nor one of its users.
func (e *eraser) holderOf(ctx context.Context, id *actors.Inspection, key membership.UserKey) (membership.UserKey, error) {
	entity, err := node.Inspect(ctx, e.nc, key)
	if err != nil {
		return "", err
	}
	owner := membership.UserKey(cmp.Or(entity.UserID, entity.AnonymousID))
	if owner != id.Key && !slices.ContainsFunc(id.Links, func(l rules.Link) bool { return l.User == owner }) {
		return "", nil
	}
	return session.HolderAt(owner, max(entity.OwnedAt, 1), func(key membership.UserKey) ([]rules.Link, int64, error) {
		user, err := node.Inspect(ctx, e.nc, key)
		if err != nil {
			return nil, 0, err
		}
		if user.Seq == 0 {
			return nil, membership.Never, nil
		}
		return user.Links, max(user.Erased, user.LinksSince), nil
	})
}
