// Package known checks whether the ids of a file are those of existing users. A file with other
// ids, such as email addresses, loads without an error and affects nobody.
package known

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/nats-io/nats.go"
	"golang.org/x/sync/errgroup"

	"github.com/usher-audiences/usher/actors/partition"
	"github.com/usher-audiences/usher/actors/session"
	"github.com/usher-audiences/usher/bus"
	"github.com/usher-audiences/usher/cluster/node"
	"github.com/usher-audiences/usher/internal/wire/address"
	"github.com/usher-audiences/usher/internal/wire/listdef"
	"github.com/usher-audiences/usher/rules/membership"
)

const (
	// CheckedMax bounds the keys that are looked up, since each look-up may read a snapshot.
	CheckedMax = 1000
	queriesMax = 8 // at a time
	timeout    = 15 * time.Second
)

// Count is the result of [Users].
type Count struct {
	Checked, Known int
	Unknown        []membership.UserKey // the other checked keys, in order
}

// Users looks up distinct keys, or CheckedMax evenly spaced ones if there are more.
func Users(ctx context.Context, nc *nats.Conn, keys []membership.UserKey) (Count, error) {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	found := make([]bool, min(len(keys), CheckedMax))
	key := func(i int) membership.UserKey { return keys[i*len(keys)/len(found)] }
	group, ctx := errgroup.WithContext(ctx)
	group.SetLimit(queriesMax)
	for i := range found {
		group.Go(func() error {
			user, err := node.Inspect(ctx, nc, key(i))
			found[i] = err == nil && exists(&user.View)
			return err
		})
	}
	if err := group.Wait(); err != nil {
		return Count{}, fmt.Errorf("look up users: %w", err)
	}
	count := Count{Checked: len(found)}
	for i := range found {
		if found[i] {
			count.Known++
		} else {
			count.Unknown = append(count.Unknown, key(i))
		}
	}
	return count, nil
}

// exists reports whether a state holds more than uploads of lists have put there, which
// would make any id known from its second upload on.
func exists(v *session.View) bool {
	for name, value := range v.Traits {
		if value != nil && !listdef.IsTag(name, value) {
			return true
		}
	}
	counted := func(c session.ConditionCount) bool { n, _ := c.Observed.(float64); return n != 0 }
	return v.Sessions > 0 || v.SignedInAs != "" || len(v.Linked) > 0 || slices.ContainsFunc(v.Conditions, counted)
}

// Unindexed counts the values of some traits in the stored snapshots that are neither empty nor an address.
func Unindexed(ctx context.Context, conn *bus.Conn, traits []string) (n int, err error) {
	_, ends, err := conn.CountSnapshots(ctx)
	if err != nil {
		return 0, err
	}
	err = conn.FollowSnapshots(ctx, ends, func(_ membership.UserKey, data []byte) error {
		state, _ := partition.DecodeSnapshotState(data) // a damaged snapshot has no traits
		stored, _ := session.StoredTraits(state)
		for _, path := range traits {
			if value, _ := stored.Lookup(path); value != nil && value != "" && address.Of(value) == "" {
				n++
			}
		}
		return nil
	})
	return n, err
}
