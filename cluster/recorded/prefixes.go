package recorded

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"github.com/usher-audiences/usher/bus/subject"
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
	c, err := r.conn.Checkpoint(ctx, p)
	if err != nil {
		return err
	}
	var from int64
	if c != nil {
		from = c.Time / int64(time.Millisecond)
	}
	return r.LogFrom(ctx, p, from, func(m *Message) error {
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
	layout := r.Settings.Snapshots()
	stream, err := r.streams.Stream(ctx, layout.Stream(p))
	if err != nil {
		return err
	}
	listing, cancel := context.WithTimeout(ctx, listingTimeout)
	defer cancel()
	info, err := stream.Info(listing, jetstream.WithSubjectFilter(layout.Prefix(p)+"*"))
	if err != nil {
		return err
	}
	for _, name := range slices.Sorted(maps.Keys(info.State.Subjects)) {
		key, _ := subject.FromBucketKey(strings.TrimPrefix(name, layout.Prefix(p))) // empty for a marker
		scope := scopes.Of(membership.UserKey(key))
		if scope == "" || found[scope] != "" {
			continue
		}
		m, err := stream.GetLastMsgForSubject(ctx, name)
		if err != nil && !errors.Is(err, jetstream.ErrMsgNotFound) {
			return err
		}
		if err == nil && len(m.Data) > 0 && m.Header.Get("KV-Operation") == "" {
			found[scope] = membership.UserKey(key)
		}
	}
	return nil
}

// listingTimeout replaces the client's default of five seconds, which listing a large partition can outlast.
const listingTimeout = 2 * time.Minute
