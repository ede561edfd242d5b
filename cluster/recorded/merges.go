package recorded

import (
	"context"
	"fmt"

	"github.com/usher-audiences/usher/actors/partition"
	"github.com/usher-audiences/usher/actors/session"
	"github.com/usher-audiences/usher/bus"
	"github.com/usher-audiences/usher/internal/wire/address"
	"github.com/usher-audiences/usher/rules"
	"github.com/usher-audiences/usher/rules/membership"
)

// Merge is a stored claim that one id was merged into another. The id's state may have refused it, or dropped
// it since.
type Merge struct {
	From membership.UserKey
	At   int64  // when the call happened, Unix milliseconds
	Seq  uint64 // of the link in From's log; 0 if it comes from a snapshot
}

// Merges are the identity merges that an installation holds.
type Merges struct {
	Into map[membership.UserKey][]Merge // by the id merged into
	// Unread are the keys whose snapshot is in parts or cannot be decoded. Only a node can
	// tell their links.
	Unread []membership.UserKey
}

// Add adds the links from a user's state.
func (m *Merges) Add(key membership.UserKey, links []rules.Link) {
	for _, l := range links {
		m.Into[l.User] = append(m.Into[l.User], Merge{From: key, At: l.At})
	}
}

// Merges returns every identity merge in the logs and the snapshots. A user's own state names
// only the latest ids, and none once the user is erased. Progress is called with the number
// of messages read so far.
func (r *Installation) Merges(ctx context.Context, progress func(read int)) (*Merges, error) {
	h, err := r.History(ctx, nil)
	if err != nil {
		return nil, err
	}
	all, read := &Merges{Into: make(map[membership.UserKey][]Merge)}, 0
	for p := range r.Settings.Partitions { // first: a link that a log loses meanwhile is in a snapshot by then
		err := r.conn.Transfers(ctx, p, func(seq uint64, t *partition.Transfer) {
			if given, unusable := rules.DecodeHead(t.Payload); unusable == nil && given.Kind == rules.LinkTransfer {
				all.Into[given.Link.User] = append(all.Into[given.Link.User], Merge{From: given.To, At: given.Link.At, Seq: seq})
			}
			read++
			progress(read)
		})
		if err != nil {
			return nil, fmt.Errorf("look for merged ids in partition %d: %w", p, err)
		}
	}
	// Copy misses no snapshot that is stored again meanwhile, as all of a shard are after an erasure.
	for _, stream := range r.Settings.Snapshots().Streams() {
		err = r.conn.Copy(ctx, stream, func(m bus.Stored) error {
			read++
			progress(read)
			return all.addSnapshot(ctx, h, m)
		})
		if err != nil {
			return nil, fmt.Errorf("look for merged ids in the snapshots: %w", err)
		}
	}
	return all, nil
}

func (m *Merges) addSnapshot(ctx context.Context, h *History, stored bus.Stored) error {
	name, ok := h.installation.Settings.Snapshots().Key(stored.Subject)
	key := membership.UserKey(name)
	if !ok || len(stored.Data) == 0 || address.IsKey(key) {
		return nil
	}
	if snapshot, unusable := partition.DecodeSnapshot(stored.Data); unusable == nil {
		set, err := h.sets.withoutRows(ctx, snapshot.Revision)
		if err != nil {
			return err
		}
		if s, unusable := session.Decode(key, snapshot.State, set, SessionConfig(&h.installation.Settings)); unusable == nil {
			links, _ := s.Links()
			m.Add(key, links)
			return nil
		}
	}
	m.Unread = append(m.Unread, key)
	return nil
}
