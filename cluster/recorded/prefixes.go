package recorded

import (
	"context"
	"fmt"
	"time"

	"github.com/usher-audiences/usher/actors/partition"
	"github.com/usher-audiences/usher/rules"
	"github.com/usher-audiences/usher/rules/membership"
)

// KeyIn returns one stored key with the prefix of each scope that has any, by the scope's name. It lists the
// snapshots, which also covers users whose messages have left the log, and reads the logs since their checkpoints.
func (r *Installation) KeyIn(ctx context.Context, scopes membership.Scopes) (map[string]membership.UserKey, error) {
	found := make(map[string]membership.UserKey)
	for p := 0; p < r.Settings.Partitions && len(found) < len(scopes); p++ {
		err := r.loggedKeyIn(ctx, p, scopes, found) // first: what a checkpoint passes meanwhile is in a snapshot by then
		if err == nil {
			err = r.storedKeyIn(ctx, p, scopes, found)
		}
		if err != nil {
			return nil, fmt.Errorf("look for keys with an entity's prefix in partition %d: %w", p, err)
		}
	}
	return found, nil
}

func (r *Installation) loggedKeyIn(ctx context.Context, p int, scopes membership.Scopes, found map[string]membership.UserKey) error {
	c, err := r.checkpoint(ctx, p)
	if err != nil {
		return err
	}
	return r.LogFrom(ctx, p, c.Time/int64(time.Millisecond), func(m *Message) error {
		var key membership.UserKey
		switch m.Kind {
		case rules.EventInput, rules.TraitsInput:
			key, _ = rules.KeyOf(m.Body, m.Encoding) // empty if the message is rejected
		case rules.TransferInput:
			if t, unusable := rules.DecodeHead(m.Body); unusable == nil && t.Kind == rules.LinkTransfer {
				key = t.To
			}
		default:
		}
		if scope := scopes.Of(key); scope != "" && found[scope] == "" {
			found[scope] = key
		}
		return nil
	})
}

func (r *Installation) storedKeyIn(ctx context.Context, p int, scopes membership.Scopes, found map[string]membership.UserKey) error {
	keys, err := r.storedKeys(ctx, p)
	for _, key := range keys {
		if scope := scopes.Of(key); err == nil && scope != "" && found[scope] == "" {
			_, err = r.snapshots(ctx, p, keySet{key: true}, func(membership.UserKey, *partition.Snapshot) error {
				found[scope] = key
				return nil
			})
		}
	}
	return err
}
