package recorded

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"time"

	"github.com/usher-audiences/usher/actors"
	"github.com/usher-audiences/usher/actors/dryrun"
	"github.com/usher-audiences/usher/actors/partition"
	"github.com/usher-audiences/usher/actors/session"
	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/rules"
	"github.com/usher-audiences/usher/rules/membership"
)

// Observer follows a replay of one partition. Every field is optional.
type Observer struct {
	// Member is called for each membership of the starting state, which has no transition.
	Member     func(*membership.Published)
	Transition func(*membership.Published)
	Give       dryrun.Give
	// Before precedes each message. [ErrEnough] ends the replay there.
	Before func(*dryrun.Run, *Message) error
	// After follows each message, except a rule change that the replay follows. The error is [dryrun.Run.Apply]'s.
	After func(*Message, error)
}

// player is the loop that applies a partition's messages, for backtests and impact previews.
type player struct {
	Observer
	run     *dryrun.Run
	history *History // nil if the run ignores the log's rule changes
	past    source   // for their backfills
	// histories replace those in the log, and baselines are by key: its own first, or nil, then those of merged ids.
	histories map[historyID]simulatedHistory
	baselines map[membership.UserKey][]*rules.Baseline
}

func (r *Installation) newPlayer(p int, set *rules.RuleSet, o Observer) *player {
	pl := &player{Observer: o, past: r.source(p, streamRange{}, nil), baselines: make(map[membership.UserKey][]*rules.Baseline)}
	give := func(at membership.Position, payload []byte) {
		if pl.Give != nil {
			pl.Give(at, payload)
		}
	}
	pl.run = dryrun.NewPart(set, SessionConfig(&r.Settings), r.Part(p, give), func(t *membership.Published) {
		if pl.Transition != nil {
			pl.Transition(t)
		}
	})
	return pl
}

func (pl *player) play(ctx context.Context, messages source) error {
	var decoded dryrun.Decoded
	return messages(ctx, 0, func(m *Message) error {
		if pl.Before != nil {
			if err := pl.Before(pl.run, m); err != nil {
				return err
			}
		}
		if m.Revision > 0 && pl.history != nil {
			return pl.history.replace(ctx, pl.run, m, pl.past)
		}
		pl.replaceHistory(m)
		decoded.Decode(pl.run.Rules(), m.Message)
		rejected := pl.run.Take(&decoded)
		if all := pl.baselines[decoded.Key()]; len(all) > 0 && all[0] != nil {
			pl.run.Session(decoded.Key()).Report(all[0])
		}
		if pl.After != nil {
			pl.After(m, rejected)
		}
		return ctx.Err()
	})
}

// Replay evaluates the retained logs from their start. A user who is older starts from their stored traits: see
// [rules.Baseline]. It is not safe for concurrent use.
type Replay struct {
	installation *Installation
	history      *History       // nil if set is active throughout
	set          *rules.RuleSet // the last one
	from         int64

	horizons  map[int]rules.Horizon
	histories map[historyID]simulatedHistory
	moved     map[membership.UserKey][]*rules.Transfer // the logged histories with traits, by sender and by recipient
	baselines map[membership.UserKey][]*rules.Baseline // of the partitions played
	gaps      map[membership.AudienceKey][]rules.Gap
}

// Replay prepares a replay of all partitions that changes the rules where the logs did.
func (h *History) Replay(ctx context.Context) (*Replay, error) {
	set, err := h.At(ctx, h.Newest)
	if err != nil {
		return nil, err
	}
	re := h.installation.newReplay(set, 0)
	re.history = h
	return re, re.prepare(ctx, 0, h.installation.Settings.Partitions)
}

// Replay prepares a replay of all partitions under one rule set, from a time in Unix milliseconds. Unless that is 0,
// it has only the users with a message since then.
func (r *Installation) Replay(ctx context.Context, set *rules.RuleSet, from int64) (*Replay, error) {
	re := r.newReplay(set, from)
	return re, re.prepare(ctx, 0, r.Settings.Partitions)
}

func (r *Installation) newReplay(set *rules.RuleSet, from int64) *Replay {
	return &Replay{
		installation: r, set: set, from: from,
		horizons:  make(map[int]rules.Horizon),
		histories: make(map[historyID]simulatedHistory),
		moved:     make(map[membership.UserKey][]*rules.Transfer),
		baselines: make(map[membership.UserKey][]*rules.Baseline),
		gaps:      make(map[membership.AudienceKey][]rules.Gap),
	}
}

// Play replays one partition, and returns its users as of the last message.
func (re *Replay) Play(ctx context.Context, p int, o Observer) (*dryrun.Run, error) {
	pl, err := re.start(ctx, p, nil, o)
	if err != nil {
		return nil, err
	}
	err = pl.play(ctx, pl.past)
	maps.Copy(re.baselines, pl.baselines)
	return pl.run, err
}

// start returns a player with some users of a partition as they were at the horizon. Nil selects all. The player's
// past has their messages.
func (re *Replay) start(ctx context.Context, p int, keys keySet, o Observer) (*player, error) {
	r, set := re.installation, re.set
	horizon, err := re.horizon(ctx, p)
	if err == nil && re.history != nil {
		set, err = re.history.first(ctx, p)
	}
	if err != nil {
		return nil, err
	}
	pl := r.newPlayer(p, set, o)
	pl.history, pl.histories = re.history, re.histories
	whole := streamRange{from: re.from}
	pl.past = r.source(p, whole, keys.filter())
	if keys == nil && horizon.Seq == 1 {
		return pl, nil
	}
	checkpoint, err := r.conn.Checkpoint(ctx, p) // first: the snapshots cover at least this much
	needed := keys
	if err == nil && keys == nil && re.from > 0 {
		needed, err = r.active(ctx, p, re.from)
	}
	if err != nil {
		return nil, err
	}
	var trails []uint64
	traceable, ev := keys != nil && checkpoint != nil && checkpoint.Seq > horizon.Seq, rules.NewEvaluator()
	_, err = r.snapshots(ctx, p, needed, func(key membership.UserKey, stored *partition.Snapshot) error {
		trail, since := actors.Trail(stored.Trail), actors.TrailSince(stored.Trail)
		lost, _ := slices.BinarySearch(trail, horizon.Seq)
		if horizon.Seq > 1 && (since > 0 || lost > 0) {
			re.seed(pl, ev, key, stored.State, horizon)
		}
		traceable = traceable && since <= horizon.Seq
		if traceable {
			trails = append(trails, trail[lost:]...)
		}
		return nil
	})
	if err == nil && traceable && uint64(len(trails))*scannedPerLookup < checkpoint.Seq-horizon.Seq {
		var traced streamRange
		traced, err = r.traced(ctx, p, trails, checkpoint.Seq)
		pl.past = r.source(p, traced, keys.filter())
	}
	return pl, err
}

// seed starts a user who is older than the horizon, unless their state cannot be decoded.
func (re *Replay) seed(pl *player, ev *rules.Evaluator, key membership.UserKey, state []byte, horizon rules.Horizon) {
	config := SessionConfig(&re.installation.Settings)
	baseline, err := session.DecodeBaseline(key, state, config)
	if err != nil {
		return // the nodes report an unusable snapshot
	}
	baseline.Rewind(key, horizon, re.moved[key])
	s := session.New(key, pl.run.Rules(), config)
	s.Seed(ev, baseline, horizon)
	pl.run.Restore(s)
	pl.baselines[key] = []*rules.Baseline{baseline}
	if pl.Member == nil {
		return
	}
	for _, entry := range s.Memberships() {
		pl.Member(&membership.Published{Transition: entry})
	}
}

func (re *Replay) horizon(ctx context.Context, p int) (rules.Horizon, error) {
	h, found := re.horizons[p]
	if found {
		return h, nil
	}
	stream, err := re.installation.stream(ctx, subject.LogStream(p))
	if err != nil {
		return h, err
	}
	log := stream.CachedInfo().State
	h = rules.Horizon{Partition: p, At: log.FirstTime.UnixMilli(), Seq: log.FirstSeq}
	if log.Msgs == 0 || h.At < re.from {
		h.At, h.Seq = cmp.Or(re.from, time.Now().UnixMilli()), log.LastSeq+1
		err = re.installation.source(p, streamRange{}, nil)(ctx, re.from, func(m *Message) error {
			h.At, h.Seq = min(h.At, m.At), m.Seq
			return ErrEnough
		})
	}
	re.horizons[p] = h
	return h, err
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
	for _, gap := range re.gapsOf(name) {
		u := Unknown{Condition: gap.Condition, Reason: gap.Reason}
		for key := range re.baselines { // a count; the order does not matter
			if re.until(gap, key) > at && re.set.ScopeOf(key) == definition.Scope {
				u.Users++
			}
		}
		if u.Users > 0 && !slices.Contains(all, u) {
			all = append(all, u)
		}
	}
	return all
}

// Knows reports whether the replay has everything on which a key's membership at an instant depends.
func (re *Replay) Knows(name membership.AudienceKey, key membership.UserKey, at int64) bool {
	if h := re.horizons[rules.KeyGroup(key, re.installation.Settings.Partitions)]; h.Seq > 1 && at < h.At {
		return false
	}
	return !slices.ContainsFunc(re.gapsOf(name), func(gap rules.Gap) bool { return at <= re.until(gap, key) })
}

func (re *Replay) gapsOf(name membership.AudienceKey) []rules.Gap {
	if _, found := re.gaps[name]; !found {
		re.gaps[name] = re.set.Gaps(name)
	}
	return re.gaps[name]
}

func (re *Replay) until(gap rules.Gap, key membership.UserKey) (at int64) {
	for _, b := range re.baselines[key] {
		if b != nil {
			at = max(at, gap.Until(b))
		}
	}
	return at
}
