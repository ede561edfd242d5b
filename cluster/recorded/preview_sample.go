package recorded

import (
	"cmp"
	"context"
	"math"
	"slices"

	"github.com/cespare/xxhash/v2"

	"github.com/usher-audiences/usher/actors"
	"github.com/usher-audiences/usher/actors/dryrun"
	"github.com/usher-audiences/usher/actors/partition"
	"github.com/usher-audiences/usher/bus/subject"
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

// size returns about how many messages or users a partition has, whichever are more.
func (v *Preview) size(ctx context.Context, p int) (uint64, error) {
	r, layout := v.installation, v.installation.Settings.Snapshots()
	log, err := r.conn.StreamState(ctx, subject.LogStream(p))
	if err != nil {
		return 0, err
	}
	shard, err := r.conn.StreamState(ctx, layout.Stream(p))
	return max(log.Messages, shard.Messages*uint64(len(layout.Streams()))/uint64(r.Settings.Partitions)), err
}

// userSample holds the users of a partition whose keys have the smallest hashes.
type userSample struct {
	users   int
	maxHash uint64
	share   float64  // of the partition's users
	trails  []uint64 // the sequences of their messages
}

func sampleHash(key membership.UserKey) uint64 { return xxhash.Sum64String(string(key)) }

// has reports whether a key's hash is in the sampled range, even if the user is new.
func (s *userSample) has(key membership.UserKey) bool { return sampleHash(key) <= s.maxHash }

// sample extrapolates a partition's forecast from at most the given number of users.
func (v *Preview) sample(ctx context.Context, p, most int) error {
	pl, c, err := v.atCheckpoint(ctx, p)
	if err != nil {
		return err
	}
	if c.Seq == 0 { // there are no snapshots yet
		return v.count(ctx, p)
	}
	s, err := v.pick(ctx, p, most, pl.Run)
	if err != nil {
		return err
	}
	if pl.Past, err = v.installation.traced(ctx, p, s.trails, c.Seq, v.installation.ofKinds(p, subject.KindRules)); err != nil {
		return err
	}
	r, err := v.catchUp(ctx, pl, p, c.Seq, c.Seq+tracesMax, s.has)
	if err != nil {
		return err
	}
	if err := v.applyDrafts(ctx, r); err != nil {
		return err
	}
	v.forecast.Rough, v.forecast.Sampled = true, s.users
	v.forecast.scale(1 / s.share)
	return nil
}

// pick selects the sample and restores its users.
func (v *Preview) pick(ctx context.Context, p, most int, run *dryrun.Run) (*userSample, error) {
	keys, err := v.installation.storedKeys(ctx, p)
	if err != nil {
		return nil, err
	}
	slices.SortFunc(keys, func(a, b membership.UserKey) int { return cmp.Compare(sampleHash(a), sampleHash(b)) })
	candidates, snapshots := make(keySet), make(map[membership.UserKey]*partition.Snapshot)
	for _, key := range keys[:min(most, len(keys))] {
		candidates[key] = true
	}
	_, err = v.installation.snapshots(ctx, p, candidates, func(key membership.UserKey, stored *partition.Snapshot) error {
		snapshots[key] = stored
		return nil
	})
	s, taken := &userSample{share: 1, maxHash: math.MaxUint64}, 0
	for ; err == nil && taken < len(candidates) && len(s.trails)+traceMax <= tracesMax; taken++ {
		if stored := snapshots[keys[taken]]; stored != nil {
			trail := actors.Trail(stored.Trail)
			s.users++
			s.trails = append(s.trails, trail[max(0, len(trail)-traceMax):]...)
			err = v.restoreOne(ctx, run, keys[taken], stored)
		}
	}
	if err == nil && taken < len(keys) {
		s.share, s.maxHash = float64(taken)/float64(len(keys)), sampleHash(keys[taken-1])
	}
	return s, err
}
