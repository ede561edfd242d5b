package erasure

import (
	"context"
	"slices"
	"time"

	"github.com/usher-audiences/usher/cluster/node"
	"github.com/usher-audiences/usher/cluster/recorded"
	"github.com/usher-audiences/usher/internal/base/retry"
	"github.com/usher-audiences/usher/rules"
	"github.com/usher-audiences/usher/rules/membership"
)

// eraseLinked erases the ids that were merged into users, directly or through other ids. The
// most distant go first, so that a second run still finds the rest.
func (e *eraser) eraseLinked(ctx context.Context, users []membership.UserKey) error {
	merges, err := e.merges(ctx)
	if err != nil {
		return err
	}
	seen := make(map[membership.UserKey]bool, len(users))
	for _, user := range users {
		seen[user] = true
	}
	var levels [][]membership.UserKey
	for level := users; len(level) > 0; {
		if level, err = e.mergedInto(ctx, level, merges.Into, seen); err != nil {
			return err
		}
		levels = append(levels, level)
	}
	for _, id := range slices.Concat(levels...) {
		if err := e.spareEntities(ctx, id, seen); err != nil {
			return err
		}
	}
	for _, level := range slices.Backward(levels) {
		e.Linked += len(level)
		if err := e.erase(ctx, level, true); err != nil {
			return err
		}
	}
	return nil
}

func (e *eraser) merges(ctx context.Context) (*recorded.Merges, error) {
	installation, err := recorded.Of(ctx, e.conn)
	if err != nil {
		return nil, err
	}
	merges, err := installation.Merges(ctx, func(read int) { e.progressf("looking for merged ids: %d records read", read) })
	if err != nil {
		return nil, err
	}
	for _, key := range merges.Unread {
		id, err := node.Inspect(ctx, e.nc, key)
		if err != nil {
			return nil, err
		}
		merges.Add(key, id.Links)
	}
	return merges, nil
}

// mergedInto returns the ids that were merged directly into some users and are not yet seen.
func (e *eraser) mergedInto(ctx context.Context, users []membership.UserKey, into map[membership.UserKey][]recorded.Merge, seen map[membership.UserKey]bool) ([]membership.UserKey, error) {
	var ids []membership.UserKey
	for _, user := range users {
		for _, merge := range into[user] {
			if seen[merge.From] {
				continue
			}
			accepted, err := e.accepted(ctx, user, merge)
			if err != nil {
				return nil, err
			}
			if accepted {
				seen[merge.From], ids = true, append(ids, merge.From)
				e.progressf("looking for merged ids: %d found", len(ids))
			}
		}
	}
	return ids, nil
}

// accepted checks in the id's user state whether a merge took place. A call with a public key may name any
// user as an earlier id; that user refuses it, and must not be erased.
func (e *eraser) accepted(ctx context.Context, user membership.UserKey, merge recorded.Merge) (bool, error) {
	for {
		id, err := node.Inspect(ctx, e.nc, merge.From)
		if err != nil {
			return false, err
		}
		if id.Read >= merge.Seq {
			displaced := merge.At <= id.LinksSince && id.UserID == "" // by later merges of a shared device
			return displaced || slices.ContainsFunc(id.Links, func(l rules.Link) bool { return l.User == user }), nil
		}
		e.progressf("waiting for partition %d to catch up", id.Partition)
		if err := retry.Sleep(ctx, 50*time.Millisecond); err != nil {
			return false, err
		}
	}
}
