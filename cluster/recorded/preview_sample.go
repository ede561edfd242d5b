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
	// exactCountMax is the most messages or users of a partition that can be read quickly. Above it, an
	// estimate uses a sample.
	exactCountMax = 25_000
	// sampleUsersMax bounds the sampled users, and tracesMax the messages that are read for them, however
	// long the log is. Only each user's latest traceMax are read.
	sampleUsersMax = 500
	tracesMax      = 5000
	traceMax       = 100
)

// userSample holds the users of a partition whose keys have the smallest hashes. Their snapshots have the log
// positions of their messages.
type userSample struct {
	run     *dryrun.Run
	prefix  string // of the subjects of the partition's snapshots
	users   int
	maxHash uint64  // the largest sampled hash
	share   float64 // the sampled fraction of the partition's users
	traces  []uint64
	own     []dryrun.Message // nil before they are read
	latest  []dryrun.Message // the messages since the checkpoint
}

// isLarge reports whether an exact count of a partition would be slow.
func (v *Preview) isLarge(ctx context.Context, p int) (bool, error) {
	log, err := v.installation.streams.Stream(ctx, subject.LogStream(p))
	if err != nil {
		return false, fmt.Errorf("look up %s: %w", subject.LogStream(p), err)
	}
	layout := v.installation.Settings.Snapshots()
	snapshots := layout.Stream(p)
	stored, err := v.installation.streams.Stream(ctx, snapshots)
	if err != nil {
		return false, fmt.Errorf("look up %s: %w", snapshots, err)
	}
	users := stored.CachedInfo().State.Msgs * uint64(len(layout.Streams())) / uint64(v.installation.Settings.Partitions)
	return max(users, log.CachedInfo().State.Msgs) > exactCountMax, nil
}

// sample extrapolates a partition's forecast from at most the given number of users.
func (v *Preview) sample(ctx context.Context, p, most int) error {
	c, err := v.installation.conn.Checkpoint(ctx, p)
	if err != nil {
		return err
	}
	if c == nil { // there are no snapshots yet
		return v.count(ctx, p)
	}
	set, err := v.history.At(ctx, c.Revision)
	if err != nil {
		return err
	}
	part := v.installation.Part(p, func(membership.Position, []byte) {})
	s := &userSample{run: dryrun.NewPart(set, SessionConfig(&v.installation.Settings), part, v.countTransition)}
	if err := v.pick(ctx, p, most, s); err != nil {
		return err
	}
	past := func(_ int64, each func(dryrun.Message)) error { return v.retrace(ctx, p, s, each) }
	last, err := v.catchUp(ctx, p, c, s, past)
	if err != nil {
		return err
	}
	if err := v.applyDrafts(ctx, &ruleChanger{run: s.run, p: p, at: last, past: past}); err != nil {
		return err
	}
	v.forecast.Rough, v.forecast.Sampled = true, s.users
	v.forecast.scale(1 / s.share)
	return nil
}

// pick selects the sample and restores its users.
func (v *Preview) pick(ctx context.Context, p, most int, s *userSample) error {
	snapshots, prefix := v.installation.Settings.Snapshots().Stream(p), v.installation.Settings.Snapshots().Prefix(p)
	s.prefix = prefix
	stream, err := v.installation.streams.Stream(ctx, snapshots)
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
	erased, err := v.installation.conn.ErasureList(ctx, p)
	if err != nil {
		return err
	}
	taken := 0
	for ; taken < most; taken++ {
		m := stored[names[taken]]
		key, unnamed := subject.FromBucketKey(strings.TrimPrefix(names[taken], prefix))
		if unnamed != nil || m == nil || len(m.Data) == 0 || m.Header.Get("KV-Operation") != "" {
			continue // deleted, or not a user's snapshot
		}
		if _, gone := erased.Covers(membership.UserKey(key), m.Data); gone {
			continue
		}
		one, unusable := partition.DecodeSnapshot(m.Data)
		if unusable != nil {
			continue // for example a large snapshot, which is stored in parts
		}
		traces := actors.Trail(one.Trail)
		traces = traces[max(0, len(traces)-traceMax):]
		if s.users > 0 && len(s.traces)+len(traces) > tracesMax {
			break
		}
		s.users, s.traces = s.users+1, append(s.traces, traces...)
		if err := v.restoreOne(ctx, s.run, membership.UserKey(key), one); err != nil {
			return err
		}
	}
	if s.share = 1; taken < len(names) {
		s.share, s.maxHash = float64(taken)/float64(len(names)), xxhash.Sum64String(names[taken-1])
	}
	return nil
}

// stored returns the newest message of each subject.
func (v *Preview) stored(ctx context.Context, snapshots string, names []string) (map[string]*jetstream.RawStreamMsg, error) {
	found := make(map[string]*jetstream.RawStreamMsg, len(names))
	if len(names) == 0 {
		return found, nil
	}
	messages, err := jetstreamext.GetLastMsgsFor(ctx, v.installation.streams, snapshots, names)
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

// has reports whether a key's hash is in the sampled range, even if the user is new.
func (s *userSample) has(key membership.UserKey) bool {
	name, err := subject.BucketKey(string(key))
	return err == nil && (s.share == 1 || xxhash.Sum64String(s.prefix+name) <= s.maxHash)
}

// catchUp applies a bounded number of messages after the checkpoint, and returns the last one's sequence.
func (v *Preview) catchUp(ctx context.Context, p int, c *partition.Checkpoint, s *userSample, past dryrun.Past) (last uint64, err error) {
	var one dryrun.Decoded
	last = c.Seq
	err = v.installation.LogFrom(ctx, p, c.Time/int64(time.Millisecond), func(m *Message) error {
		if m.Seq <= c.Seq {
			return nil
		}
		if m.Seq-c.Seq > exactCountMax/5 {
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
			_ = s.run.Take(&one) // a rejected message has no effect
		}
		return nil
	})
	if err == nil || errors.Is(err, ErrEnough) {
		err = s.run.Advance(v.forecast.At)
	}
	return last, err
}

// retrace calls each for the sampled users' messages: the latest traceMax of each, and those since the
// checkpoint.
func (v *Preview) retrace(ctx context.Context, p int, s *userSample, each func(dryrun.Message)) error {
	if s.own == nil {
		logs, err := journal.New(v.installation.conn.NATS(), v.installation.Settings.Partitions)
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
			if is { // transfers are omitted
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
