package recorded

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/cespare/xxhash/v2"
	"github.com/nats-io/nats.go/jetstream"
	"github.com/synadia-io/orbit.go/jetstreamext"

	"github.com/usher-audiences/usher/actors"
	"github.com/usher-audiences/usher/actors/dryrun"
	"github.com/usher-audiences/usher/actors/partition"
	"github.com/usher-audiences/usher/bus/journal"
	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/rules"
	"github.com/usher-audiences/usher/rules/membership"
)

const (
	// soonMax is how many messages, or people, of a partition are read in a moment. Where
	// there are more, an estimate is made by some people.
	soonMax = 25_000
	// someMax bounds these, and tracesMax their messages that are read for it, however long
	// the log is: of each the latest traceMax.
	someMax   = 500
	tracesMax = 5000
	traceMax  = 100
)

// some are people of a partition by whom all are judged: those whose keys have the smallest
// hashes. Where their messages are in the log stands beside their sessions.
type some struct {
	run    *dryrun.Run
	prefix string // of the subjects of the partition's snapshots
	people int
	most   uint64  // the largest of these hashes
	share  float64 // of all people of the partition
	traces []uint64
	own    []dryrun.Message // nil before they are read
	latest []dryrun.Message // what came since the checkpoint
}

// much reports whether it takes long to count a partition.
func (v *Preview) much(ctx context.Context, p int) (bool, error) {
	log, err := v.recorded.streams.Stream(ctx, subject.LogStream(p))
	if err != nil {
		return false, fmt.Errorf("look up %s: %w", subject.LogStream(p), err)
	}
	layout := v.recorded.Settings.Snapshots()
	snapshots := layout.Stream(p)
	stored, err := v.recorded.streams.Stream(ctx, snapshots)
	if err != nil {
		return false, fmt.Errorf("look up %s: %w", snapshots, err)
	}
	people := stored.CachedInfo().State.Msgs * uint64(len(layout.Streams())) / uint64(v.recorded.Settings.Partitions)
	return max(people, log.CachedInfo().State.Msgs) > soonMax, nil
}

// sample tells what would become of a partition's users by some of them, at most so many.
func (v *Preview) sample(ctx context.Context, p, most int) error {
	c, err := v.recorded.conn.Checkpoint(ctx, p)
	if err != nil {
		return err
	}
	if c == nil { // nothing is stored of anybody yet
		return v.count(ctx, p)
	}
	set, err := v.history.At(ctx, c.Revision)
	if err != nil {
		return err
	}
	part := v.recorded.Part(p, func(membership.Position, []byte) {})
	s := &some{run: dryrun.NewPart(set, SessionConfig(&v.recorded.Settings), part, v.tell)}
	if err := v.pick(ctx, p, most, s); err != nil {
		return err
	}
	past := func(_ int64, each func(dryrun.Message)) error { return v.retrace(ctx, p, s, each) }
	last, err := v.catchUp(ctx, p, c, s, past)
	if err != nil {
		return err
	}
	if err := v.alter(ctx, &replacing{run: s.run, p: p, at: last, past: past}); err != nil {
		return err
	}
	v.forecast.Rough, v.forecast.Sampled = true, s.people
	v.forecast.scale(1 / s.share)
	return nil
}

// pick restores those by whom all are judged.
func (v *Preview) pick(ctx context.Context, p, most int, s *some) error {
	snapshots, prefix := v.recorded.Settings.Snapshots().Stream(p), v.recorded.Settings.Snapshots().Prefix(p)
	s.prefix = prefix
	stream, err := v.recorded.streams.Stream(ctx, snapshots)
	if err != nil {
		return fmt.Errorf("look up %s: %w", snapshots, err)
	}
	info, err := stream.Info(ctx, jetstream.WithSubjectFilter(prefix+"*"))
	if err != nil {
		return fmt.Errorf("list the users of partition %d: %w", p, err)
	}
	names := slices.SortedFunc(maps.Keys(info.State.Subjects), func(a, b string) int { return cmp.Compare(xxhash.Sum64String(a), xxhash.Sum64String(b)) })
	most = min(most, len(names))
	stored, err := v.stored(ctx, snapshots, names[:most])
	if err != nil {
		return err
	}
	erased, err := v.recorded.conn.ErasureList(ctx, p)
	if err != nil {
		return err
	}
	taken := 0
	for ; taken < most; taken++ {
		m := stored[names[taken]]
		key, unnamed := subject.FromBucketKey(strings.TrimPrefix(names[taken], prefix))
		if unnamed != nil || m == nil || len(m.Data) == 0 || m.Header.Get("KV-Operation") != "" {
			continue // nobody's any more
		}
		if _, gone := erased.Covers(membership.UserKey(key), m.Data); gone {
			continue
		}
		one, unusable := partition.DecodeSnapshot(m.Data)
		if unusable != nil {
			continue // as where very much is known, so that it is stored in parts
		}
		traces := actors.Trail(one.Trail)
		traces = traces[max(0, len(traces)-traceMax):]
		if s.people > 0 && len(s.traces)+len(traces) > tracesMax {
			break
		}
		s.people, s.traces = s.people+1, append(s.traces, traces...)
		if err := v.restoreOne(ctx, s.run, membership.UserKey(key), one); err != nil {
			return err
		}
	}
	if s.share = 1; taken < len(names) {
		s.share, s.most = float64(taken)/float64(len(names)), xxhash.Sum64String(names[taken-1])
	}
	return nil
}

// stored returns the newest message of each subject.
func (v *Preview) stored(ctx context.Context, snapshots string, names []string) (map[string]*jetstream.RawStreamMsg, error) {
	found := make(map[string]*jetstream.RawStreamMsg, len(names))
	if len(names) == 0 {
		return found, nil
	}
	messages, err := jetstreamext.GetLastMsgsFor(ctx, v.recorded.streams, snapshots, names)
	if err != nil {
		return nil, fmt.Errorf("read %s: %w", snapshots, err)
	}
	for m, err := range messages {
		switch {
		case errors.Is(err, jetstreamext.ErrNoMessages):
			return found, nil
		case err != nil:
			return nil, fmt.Errorf("read %s: %w", snapshots, err)
		}
		found[m.Subject] = m
	}
	return found, context.Cause(ctx)
}

// has reports whether a key is among them, or would be if it were not new.
func (s *some) has(key membership.UserKey) bool {
	name, err := subject.BucketKey(string(key))
	return err == nil && (s.share == 1 || xxhash.Sum64String(s.prefix+name) <= s.most)
}

// catchUp has happen what came since the checkpoint, as far as that is read in a moment, and
// returns the place of the last message.
func (v *Preview) catchUp(ctx context.Context, p int, c *partition.Checkpoint, s *some, past dryrun.Past) (last uint64, err error) {
	var one dryrun.Decoded
	last = c.Seq
	err = v.recorded.LogFrom(ctx, p, c.Time/int64(time.Millisecond), func(m *Message) error {
		if m.Seq <= c.Seq {
			return nil
		}
		if m.Seq-c.Seq > soonMax/5 {
			return ErrEnough
		}
		last = m.Seq
		if m.Revision > 0 {
			change, err := v.history.change(ctx, m)
			if err != nil {
				return err
			}
			return s.run.Replace(change, past)
		}
		if one.Decode(s.run.Rules(), m.Message); one.Key() != "" && s.has(one.Key()) {
			s.latest = append(s.latest, m.Message)
			_ = s.run.Take(&one) // what cannot be used changes nothing
		}
		return nil
	})
	if err == nil || errors.Is(err, ErrEnough) {
		err = s.run.Advance(v.forecast.At)
	}
	return last, err
}

// retrace gives their messages, the latest traceMax of each.
func (v *Preview) retrace(ctx context.Context, p int, s *some, each func(dryrun.Message)) error {
	if s.own == nil {
		logs, err := journal.New(v.recorded.conn.NATS(), v.recorded.Settings.Partitions)
		if err != nil {
			return err
		}
		slices.Sort(s.traces)
		found, err := logs.Single(ctx, p, s.traces)
		if err != nil {
			return err
		}
		s.own = make([]dryrun.Message, 0, len(found))
		for i := range found {
			m := &found[i]
			kind, is := map[subject.Kind]rules.InputKind{subject.KindEvents: rules.EventInput, subject.KindTraits: rules.TraitsInput}[m.Kind]
			if is { // what others gave them is left out
				s.own = append(s.own, dryrun.Message{Kind: kind, At: m.At, Seq: m.Sequence, Encoding: m.Encoding, Body: m.Body})
			}
		}
	}
	all := slices.Concat(s.own, s.latest)
	slices.SortFunc(all, func(a, b dryrun.Message) int { return cmp.Compare(a.Seq, b.Seq) })
	for _, m := range slices.CompactFunc(all, func(a, b dryrun.Message) bool { return a.Seq == b.Seq }) {
		each(m)
	}
	return nil
}
