package recorded

import (
	"context"
	"math"
	"slices"

	"github.com/usher-audiences/usher/actors"
	"github.com/usher-audiences/usher/actors/dryrun"
	"github.com/usher-audiences/usher/actors/partition"
	"github.com/usher-audiences/usher/actors/session"
	"github.com/usher-audiences/usher/bus"
	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/internal/replay"
	"github.com/usher-audiences/usher/rules"
	"github.com/usher-audiences/usher/rules/membership"
)

// chainMax bounds the identity merges in a row through which a history is followed.
const chainMax = 8

// Replay evaluates the retained logs from their start. A user who is older starts from their stored traits: see
// [rules.Baseline]. It is not safe for concurrent use.
type Replay struct {
	// Horizons has the start of each log.
	Horizons map[int]rules.Horizon

	installation *Installation
	history      *History       // nil if the definitions of set are active throughout
	sets         *revisionSets  // nil if set itself is, because it reads no model
	set          *rules.RuleSet // the last one
	shared       *replay.Shared
	selected     map[int]selection
	gaps         map[membership.AudienceKey][]rules.Gap // of all revisions
}

// Replay prepares a replay of all partitions that changes the rules where the logs did. It may omit the users who
// are in no draft from a time on, in Unix milliseconds.
func (h *History) Replay(ctx context.Context, from int64) (*Replay, error) {
	set, err := h.At(ctx, h.Newest)
	if err != nil {
		return nil, err
	}
	r, since := h.installation, from
	for _, d := range h.drafts {
		since = min(since, from-int64(set.Recency(d.Audience)))
	}
	if len(h.drafts) == 0 {
		since = 0
	}
	re := &Replay{installation: r, history: h, sets: h.sets, set: set}
	return re, re.prepare(ctx, 0, r.Settings.Partitions, since)
}

// Replay prepares a replay of all partitions under one rule set. It may omit the users without a message since a
// time, in Unix milliseconds. Models have the rows of each position in the logs.
func (r *Installation) Replay(ctx context.Context, set *rules.RuleSet, since int64) (*Replay, error) {
	re, err := r.newReplay(ctx, set)
	if err != nil {
		return nil, err
	}
	return re, re.prepare(ctx, 0, r.Settings.Partitions, since)
}

// newReplay returns a replay in which the definitions of a rule set are active throughout.
func (r *Installation) newReplay(ctx context.Context, set *rules.RuleSet) (*Replay, error) {
	sets, err := r.acrossLoads(ctx, set)
	return &Replay{installation: r, sets: sets, set: set}, err
}

// prepare selects the users of the partitions from first up to end, exclusive, and plays the ids that were merged
// into them. It selects those with a message since a time, or all if the log starts later.
func (re *Replay) prepare(ctx context.Context, first, end int, since int64) (err error) {
	r, drafts := re.installation, re.history == nil || len(re.history.drafts) > 0
	re.shared = replay.NewShared(drafts)
	re.Horizons = make(map[int]rules.Horizon)
	re.selected = make(map[int]selection)
	re.gaps = make(map[membership.AudienceKey][]rules.Gap)
	senders := make(keySet)
	for p := first; p < end; p++ {
		re.Horizons[p], err = r.logs.Horizon(ctx, p)
		if err == nil && since > re.Horizons[p].At {
			re.selected[p], err = active(ctx, r.source(p, bus.Range{}), since)
		}
		if err != nil {
			return err
		}
		responses, err := re.shared.ReadMerges(ctx, re.set, r.ofKinds(p, subject.KindTransfers))
		if err != nil {
			return err
		}
		for _, t := range responses {
			if keys := re.selected[p].keys; drafts && (keys == nil || keys[t.To]) {
				senders[t.From] = true
			}
		}
	}
	return re.playMerged(ctx, senders, chainMax)
}

// PlayMerged plays merged ids under a rule set, so that shared has the histories that they would have sent.
func (r *Installation) PlayMerged(ctx context.Context, set *rules.RuleSet, shared *replay.Shared, ids map[membership.UserKey]bool) error {
	re, err := r.newReplay(ctx, set)
	if err != nil {
		return err
	}
	re.shared = shared
	return re.playMerged(ctx, ids, chainMax)
}

// playMerged plays keys of any partitions. Those that have received a history are played again after its sender, up
// to a depth.
func (re *Replay) playMerged(ctx context.Context, keys keySet, depth int) error {
	senders, recipients := make(keySet), make(keySet)
	observer := replay.Observer{After: func(m *replay.Message, _ error) error {
		if t := m.Response(); t != nil {
			senders[t.From], recipients[t.To] = true, true
		}
		return nil
	}}
	for p, own := range keys.byPartition(re.installation.Settings.Partitions) { // the order does not matter
		if _, err := re.play(ctx, p, selection{own, math.MaxUint64}, observer); err != nil {
			return err
		}
	}
	if depth == 0 || len(senders) == 0 {
		return nil
	}
	if err := re.playMerged(ctx, senders, depth-1); err != nil {
		return err
	}
	return re.playMerged(ctx, recipients, 0)
}

// Play replays one partition, and returns its users as of the last message.
func (re *Replay) Play(ctx context.Context, p int, o replay.Observer) (*dryrun.Run, error) {
	return re.play(ctx, p, re.selected[p], o)
}

func (re *Replay) play(ctx context.Context, p int, users selection, o replay.Observer) (run *dryrun.Run, err error) {
	r, set := re.installation, re.set
	var sets replay.RuleSets
	if re.sets != nil {
		sets = re.sets.at
		if set, err = re.sets.first(ctx, p); err != nil {
			return nil, err
		}
	}
	pl := re.shared.NewPlayer(set, SessionConfig(&r.Settings), r.Part(p, nil), o)
	messages, err := re.seed(ctx, pl, p, users)
	if err != nil {
		return nil, err
	}
	pl.RuleSets, pl.Past = sets, messages.Of(users.keys.filter())
	return pl.Run, pl.Play(ctx, pl.Past)
}

// seed starts those of some users who are older than the log, and returns the cheapest source with the messages of all.
func (re *Replay) seed(ctx context.Context, pl *replay.Player, p int, users selection) (replay.Source, error) {
	r := re.installation
	whole := r.source(p, bus.Range{})
	horizon, err := r.logs.Horizon(ctx, p)
	if err != nil {
		return whole, err
	}
	if users.keys == nil && horizon.Seq == 1 {
		return whole, nil
	}
	checkpoint, err := r.checkpoint(ctx, p) // first: the snapshots cover at least this much
	if err != nil {
		return nil, err
	}
	var trails []uint64
	after := min(users.after, checkpoint.Seq)
	traceable := after > horizon.Seq
	torn, err := r.snapshots(ctx, p, users.keys, func(key membership.UserKey, stored *partition.Snapshot) error {
		trail, since := actors.Trail(stored.Trail), actors.TrailSince(stored.Trail)
		if replay.Older(since, trail, horizon) {
			if b, unusable := session.DecodeBaseline(key, stored.State, SessionConfig(&r.Settings)); unusable == nil { // the nodes report the others
				into, _ := session.DecodeMergedInto(stored.State)
				b.Merged = into != ""
				pl.Seed(key, b, horizon)
			}
		}
		traceable = traceable && since <= horizon.Seq
		trails = append(trails, slices.DeleteFunc(trail, func(seq uint64) bool { return seq < horizon.Seq || seq > after })...)
		return nil
	})
	if err != nil || torn > 0 || !traceable || uint64(len(trails))*scannedPerLookup > after-horizon.Seq {
		return whole, err
	}
	changes := r.ofKinds(p, subject.KindRules)
	if re.sets != nil {
		changes = r.ofKinds(p, subject.KindRules, subject.KindTransfers).Of(users.keys.filter())
	}
	return r.traced(ctx, p, trails, after, changes)
}

// Unknown is a condition whose result a replay cannot know for some users.
type Unknown struct {
	Condition string `json:"condition"`
	Reason    string `json:"reason"`
	Users     int    `json:"users"`
}

// Unknown returns the conditions of an audience that are unknown at an instant or later, in the partitions played.
func (re *Replay) Unknown(name membership.AudienceKey, at int64) []Unknown {
	var all []Unknown
	definition, _ := re.set.Definition(name)
	for _, gap := range re.set.Gaps(name) {
		u := Unknown{Condition: gap.Condition, Reason: gap.Reason}
		for key, b := range re.shared.Baselines { // a count; the order does not matter
			if gap.Until(b) > at && re.set.ScopeOf(key) == definition.Scope && re.horizonOf(key).Seq > 0 {
				u.Users++
			}
		}
		if u.Users > 0 && !slices.Contains(all, u) {
			all = append(all, u)
		}
	}
	return all
}

// horizonOf is zero for a key of a partition that is not played.
func (re *Replay) horizonOf(key membership.UserKey) rules.Horizon {
	return re.Horizons[rules.KeyGroup(key, re.installation.Settings.Partitions)]
}

// Older reports whether a key has a history from before the log.
func (re *Replay) Older(key membership.UserKey) bool { return re.shared.Baselines[key] != nil }

// Knows reports whether a [History.Replay] has everything on which a key's membership at an instant depends, under
// any version of the audience.
func (re *Replay) Knows(name membership.AudienceKey, key membership.UserKey, at int64) bool {
	if h := re.horizonOf(key); h.Seq > 1 && at < h.At {
		return false
	}
	if _, found := re.gaps[name]; !found {
		for _, c := range re.sets.compiled { // the order does not matter
			if !c.set.IsLoad() {
				re.gaps[name] = append(re.gaps[name], c.set.Gaps(name)...)
			}
		}
	}
	b := re.shared.Baselines[key]
	return b == nil || !slices.ContainsFunc(re.gaps[name], func(gap rules.Gap) bool { return at <= gap.Until(b) })
}
