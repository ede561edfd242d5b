package recorded

import (
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/nats-io/nats.go/jetstream"
	"github.com/synadia-io/orbit.go/jetstreamext"

	"github.com/usher-audiences/usher/actors/partition"
	"github.com/usher-audiences/usher/actors/session"
	"github.com/usher-audiences/usher/bus"
	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/internal/replay"
	"github.com/usher-audiences/usher/internal/wire/address"
	"github.com/usher-audiences/usher/internal/wire/snapshotparts"
	"github.com/usher-audiences/usher/rules"
	"github.com/usher-audiences/usher/rules/membership"
)

const (
	// scannedPerLookup is the assumed cost of reading one message by its sequence, in messages of a scan.
	scannedPerLookup = 8
	// lookupsMax is the number of users above which their partition's snapshots are scanned. Fewer are requested
	// by name, lookupBatch at a time.
	lookupsMax, lookupBatch = 10_000, 250
)

// keySet selects users. Nil selects all.
type keySet map[membership.UserKey]bool

func (keys keySet) filter() func(membership.UserKey) bool {
	if keys == nil {
		return nil
	}
	return func(key membership.UserKey) bool { return keys[key] }
}

func (keys keySet) byPartition(partitions int) map[int]keySet {
	all := make(map[int]keySet)
	for key := range keys {
		p := rules.KeyGroup(key, partitions)
		if all[p] == nil {
			all[p] = make(keySet)
		}
		all[p][key] = true
	}
	return all
}

// selection is the users of a partition whom a replay needs.
type selection struct {
	keys keySet
	// after is a sequence after which the log has mostly their messages, so that a scan is cheaper than their trails.
	after uint64
}

// active selects the users who have a message in a source since a time, in Unix milliseconds.
func active(ctx context.Context, messages replay.Source, since int64) (selection, error) {
	s := selection{make(keySet), math.MaxUint64}
	err := messages.Read(ctx, since, func(m *replay.Message) error {
		s.after = min(s.after, m.Seq-1)
		if key := m.Key(); key != "" && !s.keys[key] {
			s.keys[membership.UserKey(strings.Clone(string(key)))] = true // it shares memory with the message
		}
		return nil
	})
	return s, err
}

// traced reads the messages of some trails up to a sequence, and everything after it. It adds the rule changes and
// their backfills, which trails lack, from changes.
func (r *Installation) traced(ctx context.Context, p int, trails []uint64, after uint64, changes replay.Source) (replay.Source, error) {
	err := changes.Read(ctx, 0, func(m *replay.Message) error {
		if m.Revision > 0 || m.Recalled > 0 {
			trails = append(trails, m.Seq)
		}
		return nil
	})
	if err != nil {
		return nil, err
	}
	slices.Sort(trails)
	covered, _ := slices.BinarySearch(trails, after+1)
	earlier, err := r.logs.Single(ctx, p, slices.Compact(trails[:covered]))
	return r.source(p, bus.Range{After: after}, earlier...), err
}

// snapshots calls each for the usable snapshots of some users of a partition. It returns how many it has omitted,
// because they were replaced while their parts were read.
func (r *Installation) snapshots(ctx context.Context, p int, keys keySet, each func(membership.UserKey, *partition.Snapshot) error) (torn int, err error) {
	erased, err := r.conn.ErasureList(ctx, p)
	if err != nil {
		return 0, err
	}
	layout, seen := r.Settings.Snapshots(), make(keySet) // a scan meets a snapshot again if it is replaced meanwhile
	err = r.records(ctx, p, keys, func(m *jetstream.RawStreamMsg) error {
		name, named := layout.Key(m.Subject)
		key := membership.UserKey(name)
		isSnapshot := named && !address.IsKey(key) && len(m.Data) > 0
		wanted := keys == nil || keys[key]
		if !isSnapshot || !wanted || seen[key] {
			return nil
		}
		if _, gone := erased.Covers(key, m.Data); gone {
			return nil
		}
		data, whole, err := r.joinParts(ctx, layout.Stream(p), m)
		if err != nil || !whole {
			torn++
			return err
		}
		if stored, unusable := partition.DecodeSnapshot(data); unusable == nil { // the nodes report the others
			seen[key] = true
			return each(key, stored)
		}
		return nil
	})
	return torn, err
}

// records reads the main records of at least the given users' snapshots.
func (r *Installation) records(ctx context.Context, p int, keys keySet, each func(*jetstream.RawStreamMsg) error) error {
	stream, prefix := r.Settings.Snapshots().Stream(p), r.Settings.Snapshots().Prefix(p)
	if keys == nil || len(keys) > lookupsMax {
		return r.conn.Scan(ctx, stream, bus.Range{Filters: []string{prefix + "*"}}, each)
	}
	var subjects []string
	for key := range keys {
		if name, err := subject.BucketKey(string(key)); err == nil {
			subjects = append(subjects, prefix+name)
		}
	}
	for batch := range slices.Chunk(subjects, lookupBatch) {
		messages, err := jetstreamext.GetLastMsgsFor(ctx, r.streams, stream, batch)
		if err != nil {
			return fmt.Errorf("read %s: %w", stream, err)
		}
		for m, err := range messages {
			if errors.Is(err, jetstreamext.ErrNoMessages) {
				break
			}
			if err == nil {
				err = each(m)
			}
			if err != nil {
				return fmt.Errorf("read %s: %w", stream, err)
			}
		}
	}
	return context.Cause(ctx)
}

// joinParts returns a snapshot's data, including any further parts of a large one.
func (r *Installation) joinParts(ctx context.Context, stream string, m *jetstream.RawStreamMsg) (data []byte, whole bool, err error) {
	parts := snapshotparts.Of(m.Header)
	if parts.Count == 0 {
		return m.Data, true, nil
	}
	stored := make(map[string][]byte)
	err = r.conn.Scan(ctx, stream, bus.Range{Filters: []string{parts.Filter(m.Subject)}}, func(part *jetstream.RawStreamMsg) error {
		stored[part.Subject] = part.Data
		return nil
	})
	if err != nil {
		return nil, false, err
	}
	return parts.Join(m.Subject, m.Data, func(part string) ([]byte, error) { return stored[part], nil })
}

// storedKeys lists the keys of a partition's snapshots, in order. Some may be deleted. It scans them, because a list of
// subjects from the server would block the shard, and then the connection that live events share.
func (r *Installation) storedKeys(ctx context.Context, p int) (keys []membership.UserKey, err error) {
	layout := r.Settings.Snapshots()
	err = r.conn.Scan(ctx, layout.Stream(p), bus.Range{Filters: []string{layout.Prefix(p) + "*"}, Headers: true}, func(m *jetstream.RawStreamMsg) error {
		if key, named := layout.Key(m.Subject); named && !address.IsKey(membership.UserKey(key)) {
			keys = append(keys, membership.UserKey(key))
		}
		return nil
	})
	slices.Sort(keys)
	return slices.Compact(keys), err
}

// CheckStored shows a linter the traits of stored users until it wants no more, or has seen limit users.
func (r *Installation) CheckStored(ctx context.Context, s *rules.Sightings, limit int) error {
	if !s.WantsStored() {
		return nil
	}
	_, ends, err := r.conn.CountSnapshots(ctx)
	if err != nil {
		return err
	}
	now := time.Now().UnixMilli()
	err = r.conn.FollowSnapshots(ctx, ends, func(key membership.UserKey, data []byte) error {
		if limit == 0 {
			s.StoredInPart()
			return ErrEnough
		}
		limit--
		state, _ := partition.DecodeSnapshotState(data) // an unusable snapshot has no traits
		if traits, unusable := session.DecodeTraits(state); unusable == nil {
			s.Stored(key, traits, now)
		}
		if !s.WantsStored() {
			return ErrEnough
		}
		return nil
	})
	if errors.Is(err, ErrEnough) {
		return nil
	}
	return err
}
