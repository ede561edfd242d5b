package recorded

import (
	"context"
	"fmt"
	"maps"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/usher-audiences/usher/actors/dryrun"
	"github.com/usher-audiences/usher/actors/partition"
	"github.com/usher-audiences/usher/actors/session"
	"github.com/usher-audiences/usher/bus"
	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/internal/replay"
	"github.com/usher-audiences/usher/internal/wire/listdef"
	"github.com/usher-audiences/usher/rules"
	"github.com/usher-audiences/usher/rules/audience"
	"github.com/usher-audiences/usher/rules/membership"
)

// Preview is an impact preview: it counts the users who would enter and leave if the definitions changed now.
// Like a partition's new owner, it restores the snapshots and replays the rest of the log. It then changes
// the rules.
type Preview struct {
	// Reachable, if set, makes [Forecast.Missing] also count the members for whom it is false at an instant.
	Reachable func(user *session.Session, now int64) bool
	// Hours, if set, are a channel's. They replace each draft's enter_during in [Forecast.Recipients].
	Hours *audience.TimeOfDay

	installation *Installation
	history      *History
	drafts       []*audience.Definition
	definitions  []audience.Versioned // of next
	next         *rules.RuleSet
	opened       *openedRules // nil until it is needed
	unloaded     []Unloaded   // of the drafts
	sessions     rules.OpenSessions
	named        membership.AudienceKey // the audience for which example users are listed; empty for none
	probes       int
	scoped       bool          // a draft has an entity's scope
	spread       *distribution // nil unless a distribution was requested
	dormant      *rules.Replay // the backfill of a change that moves only the users whom it finds; else nil
	exactMax     uint64        // exactCountMax; tests lower it
	rateMax      float64       // countRateMax; likewise
	// recalled holds the backfills of anonymous history, by revision and partition. It stays empty if there
	// are no identity merges.
	recalled map[uint64][][]dryrun.Message
	linked   bool // the logs have an identity merge

	// The state of the partition that is being counted.
	forecast *Forecast
	changing bool
	exits    map[exit]bool                  // that the drafts cause
	admitted map[membership.AudienceKey]int // the entries that opening the hours causes; nil at any other step
}

// loadsDuringPreviewMax is how many revisions a preview leaves free for the loads that arrive while it counts. A run
// that had reached the revision of the drafts would ignore them, and report that nothing changes.
const loadsDuringPreviewMax = 1 << 20

type exit struct {
	user     membership.UserKey
	audience membership.AudienceKey
}

// Preview compiles the rule set that would result from applying drafts. With prune, all other audiences would
// be deleted, except uploaded lists. Mistakes in the drafts are returned as [audience.Diagnostics].
func (r *Installation) Preview(ctx context.Context, drafts []*audience.Definition, prune bool) (*Preview, error) {
	return r.preview(ctx, drafts, prune)
}

func (r *Installation) preview(ctx context.Context, drafts []*audience.Definition, prune bool, more ...*audience.Definition) (*Preview, error) {
	if len(drafts) != 1 || !drafts[0].IsAudience() {
		return r.newPreview(ctx, drafts, prune, nil)
	}
	probes := probesOf(drafts[0])
	v, err := r.newPreview(ctx, drafts, prune, slices.Concat(probes, more))
	if err == nil {
		v.named, v.probes = drafts[0].Audience, len(probes)
	}
	return v, err
}

func (r *Installation) newPreview(ctx context.Context, drafts []*audience.Definition, prune bool, probes []*audience.Definition) (*Preview, error) {
	h, err := r.History(ctx, nil)
	if err != nil {
		return nil, err
	}
	if drafts, err = listdef.Resolve(h.current, drafts, prune); err != nil {
		return nil, err
	}
	v := &Preview{installation: r, history: h, drafts: drafts, exactMax: exactCountMax, rateMax: countRateMax}
	v.sessions, v.recalled = r.conn.OpenSessions(ctx), make(map[uint64][][]dryrun.Message)
	v.scoped = slices.ContainsFunc(drafts, func(d *audience.Definition) bool { return d.Scope != "" })
	kept := h.current
	if prune {
		kept = nil
	}
	v.definitions = withDrafts(kept, slices.Concat(probes, drafts))
	revision := h.Newest + 1
	if slices.ContainsFunc(v.definitions, func(d audience.Versioned) bool { return d.Model != nil }) {
		revision += loadsDuringPreviewMax
	}
	v.next, err = r.compileBound(ctx, revision, v.definitions)
	if err != nil {
		return nil, err
	}
	for _, d := range drafts {
		v.unloaded = append(v.unloaded, UnloadedOf(v.next, d.Audience)...)
	}
	v.linked, err = r.hasMerges(ctx)
	return v, err
}

// withDrafts returns the definitions that result from applying drafts, in any order.
func withDrafts(stored map[membership.AudienceKey]*audience.Definition, drafts []*audience.Definition) []audience.Versioned {
	defs := byKey(slices.Concat(slices.Collect(maps.Values(stored)), drafts))
	return firstVersions(slices.Collect(maps.Values(defs)))
}

// Newest returns the revision that the drafts would follow.
func (v *Preview) Newest() uint64 { return v.history.Newest }

// Count previews the change for one partition, as of the end of its log. A partition is a uniform sample of
// all users.
func (v *Preview) Count(ctx context.Context, p int) (*Forecast, error) {
	newest, err := v.history.At(ctx, v.history.Newest)
	if err == nil {
		err = v.loadAnonymousHistory(ctx, newest, v.next)
	}
	if err != nil {
		return nil, err
	}
	return v.forecastWith(ctx, p, v.count)
}

// Estimate is a faster Count. It omits anonymous history unless that has already been read, and samples the
// users of a large partition. Either marks the result as rough.
func (v *Preview) Estimate(ctx context.Context, p int) (*Forecast, error) {
	size, err := v.size(ctx, p)
	if err != nil {
		return nil, err
	}
	_, share, err := v.affectedSince(ctx, p)
	if err != nil {
		return nil, err
	}
	if share*float64(size) > float64(v.exactMax) && !v.scoped { // a sample would have few of an entity's keys, and none of their copies
		return v.forecastWith(ctx, p, func(ctx context.Context, p int) error { return v.sample(ctx, p, sampleUsersMax) })
	}
	return v.forecastWith(ctx, p, v.count)
}

// forecastWith builds a partition's forecast with try, which counts or samples.
func (v *Preview) forecastWith(ctx context.Context, p int, try func(context.Context, int) error) (*Forecast, error) {
	f := &Forecast{
		At: time.Now().UnixMilli(), Done: 1, Of: v.installation.Settings.Partitions,
		Audiences: make(map[membership.AudienceKey]*Moves), Conditions: make([]int, v.probes), People: []Mover{}, Rough: v.linked && v.recalled[v.next.Revision()] == nil,
	}
	f.Unloaded = v.unloaded
	v.forecast, v.changing = f, false
	if err := try(ctx, p); err != nil {
		return nil, fmt.Errorf("partition %d: %w", p, err)
	}
	for i := range f.Conditions {
		f.Conditions[i] = f.of(probe(i)).Enter - f.of(probe(i)).Delayed
	}
	maps.DeleteFunc(f.Audiences, func(key membership.AudienceKey, _ *Moves) bool { return strings.HasPrefix(string(key), probePrefix) })
	return f, nil
}

func (v *Preview) count(ctx context.Context, p int) error {
	pl, c, err := v.atCheckpoint(ctx, p)
	if err != nil {
		return err
	}
	keys, err := v.affected(ctx, p)
	if checkpointed := c.Seq > 0 || c.Revision > 0; err == nil && checkpointed {
		v.forecast.Large, err = v.installation.snapshots(ctx, p, keys, func(key membership.UserKey, stored *partition.Snapshot) error {
			return v.restoreOne(ctx, pl.Run, key, stored)
		})
	}
	if err != nil {
		return err
	}
	pl.Past = v.installation.source(p, bus.Range{})
	r, err := v.catchUp(ctx, pl, p, c.Seq, math.MaxUint64, keys.filter())
	if err != nil {
		return err
	}
	v.forecast.Messages, v.forecast.Partial = []uint64{r.at}, keys != nil
	r.recalled = v.recalled[v.next.Revision()] != nil
	return v.applyDrafts(ctx, r)
}

// ruleChanger applies one or more rule changes to a partition's users after the end of its log.
type ruleChanger struct {
	run      *dryrun.Run
	p        int
	at       uint64 // the sequence of the last message, real or simulated
	past     dryrun.Past
	keep     audience.Millis
	recalled bool // include anonymous history
}

// withRows returns a drafted rule set with the rows that the run has reached, so that no load counts as the drafts' effect.
func (r *ruleChanger) withRows(drafted *rules.RuleSet) *rules.RuleSet {
	if rows := r.run.Rules().Rows(); len(rows) > 0 {
		return drafted.WithRows(rows)
	}
	return drafted
}

// applyDrafts activates the drafts for all users of a run, and counts the result. Stored revisions that the
// partition has not activated yet are applied first.
func (v *Preview) applyDrafts(ctx context.Context, r *ruleChanger) (err error) {
	if r.keep, err = v.retention(ctx, r.p); err != nil {
		return err
	}
	for r.run.Rules().Revision() < v.history.Newest {
		v.forecast.Pending = v.history.Newest
		set, err := v.history.successor(ctx, r.run.Rules().Revision())
		if err == nil && r.recalled {
			err = v.loadAnonymousHistory(ctx, r.run.Rules(), set)
		}
		if err == nil {
			err = v.replace(r, set)
		}
		if err != nil {
			return err
		}
	}
	waited := make(map[membership.UserKey][]membership.AudienceKey)
	r.run.Sessions(func(s *session.Session) {
		if keys := s.DelayedEntries(); keys != nil {
			waited[s.Key()] = keys
		}
		for _, m := range s.Memberships() {
			if !m.Shadow && !v.forecast.Partial {
				v.forecast.of(m.Audience).Members++
			}
		}
	})
	if err := v.countDiscarded(ctx, r); err != nil {
		return err
	}
	v.changing, v.exits = true, make(map[exit]bool)
	if err := v.replace(r, r.withRows(v.next)); err != nil {
		return err
	}
	r.run.Sessions(func(s *session.Session) { v.countDelayed(s, waited[s.Key()]) })
	v.changing, v.exits = false, nil
	v.countMissing(r.run)
	if v.spread != nil {
		v.forecast.Spread = v.spread.of(r.run, v.forecast.At)
	}
	return v.countRecipients(ctx, r)
}

func (v *Preview) replace(r *ruleChanger, set *rules.RuleSet) error {
	var recalled []dryrun.Message
	if all := v.recalled[set.Revision()]; all != nil && r.recalled {
		recalled = all[r.p]
	}
	now, first := v.forecast.At, r.at+1
	r.at = first + uint64(len(recalled))
	return r.run.Replace(v.changeTo(set, r.p, now, r.at, r.keep), func(since int64, each func(dryrun.Message)) error {
		err := r.past(since, each)
		for i, m := range recalled {
			m.At, m.Seq = now, first+uint64(i)
			each(m)
		}
		return err
	})
}

func (v *Preview) changeTo(set *rules.RuleSet, p int, at int64, seq uint64, keep audience.Millis) dryrun.Change {
	reach := v.reach(p, at, keep)
	return dryrun.Change{At: at, Seq: seq, Rules: set, Reach: func(int64) rules.Reach { return reach }}
}

func (v *Preview) reach(p int, at int64, keep audience.Millis) rules.Reach {
	return rules.Reach{Until: at, Keep: keep, Fixed: true, Sessions: v.sessions.In(p, v.installation.Settings.Partitions)}
}

// atCheckpoint returns a partition's checkpoint, which is zero if it has none, and a player without users there.
func (v *Preview) atCheckpoint(ctx context.Context, p int) (*replay.Player, *partition.Checkpoint, error) {
	c, err := v.installation.conn.Checkpoint(ctx, p)
	if err != nil {
		return nil, nil, err
	}
	var set *rules.RuleSet
	if c == nil {
		c = &partition.Checkpoint{}
		set, err = v.history.sets.first(ctx, p)
	} else {
		set, err = v.history.At(ctx, c.Revision)
	}
	if err != nil {
		return nil, nil, err
	}
	r := v.installation
	pl := replay.NewShared(false).NewPlayer(set, SessionConfig(&r.Settings), r.Part(p, nil), replay.Observer{Transition: v.countTransition})
	pl.RuleSets = v.history.At
	return pl, c, nil
}

// catchUp brings the wanted users from the checkpoint to the present, with the log up to the sequence end.
func (v *Preview) catchUp(ctx context.Context, pl *replay.Player, p int, checkpoint, end uint64, wanted func(membership.UserKey) bool) (*ruleChanger, error) {
	last := checkpoint
	pl.Past = pl.Past.Of(wanted)
	pl.Before = func(_ *dryrun.Run, m *replay.Message) error {
		if m.Seq > end {
			return ErrEnough
		}
		last = m.Seq
		if wanted != nil && !wanted(m.Key()) {
			m.Kind = rules.TickInput
		}
		return nil
	}
	if err := pl.Play(ctx, v.installation.source(p, bus.Range{After: checkpoint})); err != nil {
		return nil, err
	}
	return &ruleChanger{run: pl.Run, p: p, at: last, past: pl.Past.Below(ctx, last+1)}, pl.Run.Advance(v.forecast.At)
}

// restoreOne loads one snapshot into a run that is at the checkpoint, unless its state cannot be decoded. The
// changes before the checkpoint have not affected a snapshot of an earlier revision.
func (v *Preview) restoreOne(ctx context.Context, run *dryrun.Run, key membership.UserKey, stored *partition.Snapshot) error {
	set, err := v.history.At(ctx, max(stored.Revision, run.Rules().Revision()))
	if err != nil {
		return err
	}
	if s, unusable := session.DecodeUnaffected(key, stored.State, set, SessionConfig(&v.installation.Settings)); unusable == nil {
		run.Restore(s)
	}
	return nil
}

// countTransition counts the transitions that the drafts cause, and the entries that opening their hours causes.
func (v *Preview) countTransition(t *membership.Published) {
	if v.admitted != nil && t.Kind == membership.Entered {
		v.admitted[t.Audience]++
	}
	if !v.changing || t.Shadow || t.Cause != membership.CauseRuleChanged {
		return
	}
	f, enters := v.forecast, t.Kind == membership.Entered
	if t.Audience == v.named && len(f.People) < moversMax {
		f.People = append(f.People, Mover{Key: t.Key, Enters: enters, Because: observedValues(t)})
	}
	if enters {
		f.of(t.Audience).Enter++
	} else {
		f.of(t.Audience).Leave++
		v.exits[exit{t.Key, t.Audience}] = true
	}
}

// countDelayed counts the entries for which the change has begun a wait. Earlier changes began those of waited.
func (v *Preview) countDelayed(s *session.Session, waited []membership.AudienceKey) {
	f := v.forecast
	for _, key := range s.DelayedEntries() {
		if slices.Contains(waited, key) {
			continue
		}
		if v.exits[exit{s.Key(), key}] {
			f.of(key).Return++
			continue
		}
		f.of(key).Enter++
		f.of(key).Delayed++
		if key == v.named && len(f.People) < moversMax {
			f.People = append(f.People, Mover{Key: s.Key(), Enters: true, Because: []Observed{}})
		}
	}
}

// retention returns the log's promised retention, which its rules messages state.
func (v *Preview) retention(ctx context.Context, p int) (audience.Millis, error) {
	m, err := v.installation.lastOf(ctx, p, subject.KindRules)
	if m == nil {
		return audience.Millis(bus.KeepDefault.Milliseconds()), err
	}
	return partition.DecodeReach(m.Data, 0).Keep, nil
}
