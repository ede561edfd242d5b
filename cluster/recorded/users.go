package recorded

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/nats-io/nats.go/jetstream"
	"github.com/synadia-io/orbit.go/jetstreamext"

	"github.com/usher-audiences/usher/actors/dryrun"
	"github.com/usher-audiences/usher/actors/partition"
	"github.com/usher-audiences/usher/actors/session"
	"github.com/usher-audiences/usher/bus/journal"
	"github.com/usher-audiences/usher/bus/subject"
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

// key returns the user to whom a message is addressed, or "".
func (m *Message) key() (key membership.UserKey) {
	switch m.Kind {
	case rules.EventInput, rules.TraitsInput:
		key, _ = rules.SenderOf(m.Body)
	case rules.TransferInput:
		if t, err := rules.DecodeHead(m.Body); err == nil {
			key = t.To
		}
	default:
	}
	return key
}

// active returns the users who have a message in a partition's log since a time, in Unix milliseconds.
func (r *Installation) active(ctx context.Context, p int, since int64) (keySet, error) {
	keys := make(keySet)
	return keys, r.LogFrom(ctx, p, since, func(m *Message) error {
		if key := m.key(); key != "" && !keys[key] {
			keys[membership.UserKey(strings.Clone(string(key)))] = true // it shares memory with the message
		}
		return nil
	})
}

// source reads messages of one log in order, until each returns an error; [ErrEnough] is a success. It may skip
// those before since, in Unix milliseconds.
type source func(ctx context.Context, since int64, each func(*Message) error) error

// source selects the rule changes in a part of a log, and the messages of the wanted users. Nil wants everything.
func (r *Installation) source(p int, part streamRange, wanted func(membership.UserKey) bool) source {
	return func(ctx context.Context, since int64, each func(*Message) error) error {
		rest := part
		rest.from = max(part.from, since)
		err := r.messages(ctx, p, rest, func(m *Message) error {
			if part.last > 0 && m.Seq > part.last {
				return ErrEnough
			}
			if wanted == nil || m.Revision > 0 || wanted(m.key()) {
				return each(m)
			}
			return nil
		})
		if errors.Is(err, ErrEnough) {
			return nil
		}
		return err
	}
}

// below returns the messages below a sequence, for a backfill.
func (s source) below(ctx context.Context, seq uint64) dryrun.Past {
	return func(since int64, each func(dryrun.Message)) error {
		return s(ctx, since, func(m *Message) error {
			if m.Seq >= seq {
				return ErrEnough
			}
			each(m.Message)
			return nil
		})
	}
}

// traced selects the messages of some trails and the rule changes up to a checkpoint, and everything after it.
func (r *Installation) traced(ctx context.Context, p int, trails []uint64, checkpoint uint64) (streamRange, error) {
	changes := streamRange{filters: []string{subject.Log(p, subject.KindRules)}}
	err := r.read(ctx, subject.LogStream(p), changes, func(_ jetstream.Msg, meta *jetstream.MsgMetadata) error {
		trails = append(trails, meta.Sequence.Stream)
		return nil
	})
	if err != nil {
		return streamRange{}, err
	}
	logs, err := journal.New(r.conn.NATS(), r.Settings.Partitions)
	if err != nil {
		return streamRange{}, err
	}
	slices.Sort(trails)
	covered, _ := slices.BinarySearch(trails, checkpoint+1)
	earlier, err := logs.Single(ctx, p, trails[:covered])
	return streamRange{earlier: earlier, after: checkpoint}, err
}

// snapshots calls each for the usable snapshots of some users of a partition. It returns how many it has omitted,
// because they were replaced while their parts were read.
func (r *Installation) snapshots(ctx context.Context, p int, keys keySet, each func(membership.UserKey, *partition.Snapshot) error) (torn int, err error) {
	erased, err := r.conn.ErasureList(ctx, p)
	if err != nil {
		return 0, err
	}
	layout := r.Settings.Snapshots()
	err = r.records(ctx, p, keys, func(m *jetstream.RawStreamMsg) error {
		name, named := layout.Key(m.Subject)
		key := membership.UserKey(name)
		if !named || len(m.Data) == 0 || keys != nil && !keys[key] {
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
		return r.read(ctx, stream, streamRange{filters: []string{prefix + "*"}, newest: true}, func(m jetstream.Msg, _ *jetstream.MsgMetadata) error {
			return each(&jetstream.RawStreamMsg{Subject: m.Subject(), Header: m.Headers(), Data: m.Data()})
		})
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
	id, parts, inParts := strings.Cut(m.Header.Get("Usher-Parts"), " ")
	if !inParts {
		return m.Data, true, nil
	}
	data, n := slices.Clone(m.Data), 0
	err = r.read(ctx, stream, streamRange{filters: []string{m.Subject + "." + id + ".*"}}, func(part jetstream.Msg, _ *jetstream.MsgMetadata) error {
		data = append(data, part.Data()...)
		n++
		return nil
	})
	return data, strconv.Itoa(n) == parts, err
}

// listingTimeout replaces the client's default of five seconds, which listing a large partition can outlast.
const listingTimeout = 2 * time.Minute

// storedKeys lists the keys of a partition's snapshots, in any order. Some may be deleted.
func (r *Installation) storedKeys(ctx context.Context, p int) (keys []membership.UserKey, err error) {
	layout := r.Settings.Snapshots()
	stream, err := r.stream(ctx, layout.Stream(p))
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, listingTimeout)
	defer cancel()
	info, err := stream.Info(ctx, jetstream.WithSubjectFilter(layout.Prefix(p)+"*"))
	if err != nil {
		return nil, fmt.Errorf("list the users of partition %d: %w", p, err)
	}
	for name := range info.State.Subjects {
		if key, named := layout.Key(name); named {
			keys = append(keys, membership.UserKey(key))
		}
	}
	return keys, nil
}

// CheckStored shows a linter the traits of stored users until it lacks none, or has seen limit users.
func (r *Installation) CheckStored(ctx context.Context, s *rules.Sightings, limit int) error {
	if !s.LacksTraits() {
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
		if !s.LacksTraits() {
			return ErrEnough
		}
		return nil
	})
	if errors.Is(err, ErrEnough) {
		return nil
	}
	return err
}
