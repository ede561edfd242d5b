package recorded

import (
	"context"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/usher-audiences/usher/actors/dryrun"
	"github.com/usher-audiences/usher/bus"
	"github.com/usher-audiences/usher/internal/replay"
	"github.com/usher-audiences/usher/rules"
	"github.com/usher-audiences/usher/rules/audience"
	"github.com/usher-audiences/usher/rules/membership"
)

// Hindsight is the result of a backtest. It compares a draft with the active definition over a past period,
// as if each had always been active.
type Hindsight struct {
	At      []int64 `json:"at"`      // evenly spaced times over the period, in Unix milliseconds
	With    []int   `json:"with"`    // the audience's size at each time under the draft
	Without []int   `json:"without"` // and under the active definition
	Entered int     `json:"entered"` // users who were members only under the draft
	LeftOut int     `json:"leftOut"` // users who were members only under the active definition
	People  Pair    `json:"people"`  // users who were members at any time
	Changes Pair    `json:"changes"` // entries and exits
	New     []Late  `json:"new"`     // examples of Entered, the latest first
	Begins  int64   `json:"begins"`  // the start of the log, or a later first load of a model; nothing earlier is known
	// Unknown has the conditions that make the result incomplete.
	Unknown []Unknown `json:"unknown,omitempty"`
	// Sends is set if the request names a channel.
	Sends *Sends `json:"sends,omitempty"`
}

// Pair is a count under the active definition and under the draft.
type Pair struct {
	Without int `json:"without"`
	With    int `json:"with"`
}

// Late is a user who would have entered under the draft.
type Late struct {
	Key     membership.UserKey `json:"key"`
	At      int64              `json:"at"`
	Because []Observed         `json:"because"`
}

// pointsMax is the number of times at which a backtest reports the audience's size.
const pointsMax = 61

// backtested is the key of a definition during a backtest. No audience can be called so.
const backtested = membership.AudienceKey(probePrefix + "backtest")

// Hindsight backtests a draft. It replays one partition's log from the start, and reports on the period
// between since and until, in Unix milliseconds.
func (r *Installation) Hindsight(ctx context.Context, draft *audience.Definition, p int, since, until int64) (*Forecast, error) {
	return r.backtest(ctx, draft, p, since, until, nil)
}

// BacktestCampaign is [Installation.Hindsight] with the [Sends] on a channel that allows limit messages per person
// within a time. A limit of 0 allows any number.
func (r *Installation) BacktestCampaign(ctx context.Context, draft *audience.Definition, p int, since, until int64, limit int, within time.Duration) (*Forecast, error) {
	sends := &sendCounter{since: since, limit: limit, within: within, byKey: make(map[membership.UserKey]*recipient)}
	f, err := r.backtest(ctx, draft, p, since, until, sends)
	if err != nil {
		return nil, err
	}
	f.Past.Sends = &sends.Sends
	return f, nil
}

func (r *Installation) backtest(ctx context.Context, draft *audience.Definition, p int, since, until int64, sends *sendCounter) (*Forecast, error) {
	defs, err := r.defined(ctx)
	if err != nil {
		return nil, err
	}
	h := &Hindsight{New: []Late{}}
	for i := range int64(pointsMax) {
		h.At = append(h.At, since+(until-since)*i/(pointsMax-1))
	}
	with, without := newSide(h.At), newSide(h.At)
	with.other, with.sends = without, sends
	if now := defs[draft.Audience]; now != nil {
		if err := r.playSide(ctx, h, without, now, defs, p); err != nil {
			return nil, err
		}
	}
	if err := r.playSide(ctx, h, with, draft, defs, p); err != nil {
		return nil, err
	}
	h.conclude(with, without)
	return &Forecast{At: until, Done: 1, Of: r.Settings.Partitions, Past: h, Unloaded: with.unloaded}, nil
}

// playSide replays one side of a backtest: a definition and those that it refers to.
// Each side has its own replay, because both may need the audience's real key.
func (r *Installation) playSide(ctx context.Context, h *Hindsight, s *backtestSide, d *audience.Definition, defs map[membership.AudienceKey]*audience.Definition, p int) error {
	key := backtested // recorded merges then bring none of the live audience's memberships
	if d.Holdout != nil || len(capsOf(defs)[d.Audience]) > 0 {
		key = d.Audience // the split depends on it, and caps list it
	}
	since, until := s.at[0], s.at[pointsMax-1]
	needed := closure(activeCopy(d, key), defs, capsOf(defs))
	dropLaterSchedules(needed, until)
	set, err := r.compileBound(ctx, 1, needed)
	if err != nil {
		return err
	}
	for _, u := range UnloadedOf(set, key) {
		u.Audience = d.Audience
		s.unloaded = append(s.unloaded, u)
	}
	re, err := r.newReplay(ctx, set)
	if err != nil {
		return err
	}
	if err := re.prepare(ctx, p, p+1, since-int64(set.Recency(key))); err != nil {
		return err
	}
	observe := func(t *membership.Published) {
		if t.Audience == key {
			s.onTransition(t)
		}
	}
	observeTransition := func(t *membership.Published) {
		observe(t)
		if t.Audience == key && s.sends != nil {
			s.sends.observe(t)
		}
	}
	run, err := re.Play(ctx, p, replay.Observer{Member: observe, Transition: observeTransition, Before: func(run *dryrun.Run, m *replay.Message) error {
		if m.At > until {
			return ErrEnough
		}
		if m.Revision > 0 && len(UnloadedOf(run.Rules(), key)) > len(s.unloaded) {
			h.Begins = max(h.Begins, m.At) // until this change, it lacked rows that it has today
		}
		return s.advance(run, m.At)
	}})
	if err != nil {
		return err
	}
	begins, err := r.completeSince(ctx, re.Horizons[p])
	if err != nil {
		return err
	}
	h.Begins = max(h.Begins, begins)
	for _, u := range re.Unknown(key, since) {
		u.Condition = strings.ReplaceAll(u.Condition, string(backtested), string(d.Audience))
		if !slices.Contains(h.Unknown, u) {
			h.Unknown = append(h.Unknown, u)
		}
	}
	return s.advance(run, until+1)
}

// dropLaterSchedules replaces the definitions that start after an instant with copies that have no schedule. The
// backtest of next week's sale then shows whom its rule would have admitted, instead of nobody.
func dropLaterSchedules(defs []audience.Versioned, until int64) {
	for i, d := range defs {
		if start, _ := d.Schedule.Bounds(); start > until {
			clone := *d.Definition
			clone.Schedule = nil
			defs[i].Definition = &clone
		}
	}
}

// completeSince returns the time from which a log lacks nothing. If it was never purged, that is the start of the
// oldest log, however late its own first message came.
func (r *Installation) completeSince(ctx context.Context, own rules.Horizon) (int64, error) {
	since := own.At
	for p := 0; own.Seq <= 1 && p < r.Settings.Partitions; p++ {
		other, err := r.logs.Horizon(ctx, p)
		if err != nil {
			return 0, err
		}
		since = min(since, other.At)
	}
	return since, nil
}

// Alone compiles a draft with the definitions that it depends on, and nothing else. It has the newest rows.
func (r *Installation) Alone(ctx context.Context, draft *audience.Definition) (*rules.RuleSet, error) {
	defs, err := r.defined(ctx)
	if err != nil {
		return nil, err
	}
	return r.compileBound(ctx, 1, closure(activeCopy(draft, draft.Audience), defs, capsOf(defs)))
}

// Conn returns the connection through which it reads.
func (r *Installation) Conn() *bus.Conn { return r.conn }

// Entities compiles only the entities, models and attributes, as they would be after applying the drafts. It reads no rows.
func (r *Installation) Entities(ctx context.Context, drafts []*audience.Definition) (*rules.RuleSet, error) {
	defs, err := r.defined(ctx)
	if err != nil {
		return nil, err
	}
	isOther := func(d audience.Versioned) bool { return d.Entity == nil && d.Model == nil && d.Attribute() == "" }
	_, set, err := r.compile(ctx, 0, slices.DeleteFunc(withDrafts(defs, drafts), isOther))
	return set, err
}

// compile compiles definitions with the level and the settings of the newest revision, whose manifest it returns too.
func (r *Installation) compile(ctx context.Context, revision uint64, defs []audience.Versioned) (*bus.Manifest, *rules.RuleSet, error) {
	manifest, err := r.conn.Definitions().Manifest(ctx)
	if err != nil {
		return nil, nil, err
	}
	set, err := rules.CompileAt(rules.EvaluationVersion, manifest.Level(), revision, defs)
	if err != nil {
		return nil, nil, err
	}
	return &manifest, manifest.Configure(set), nil
}

// compileBound is compile with the rows of the newest revision.
func (r *Installation) compileBound(ctx context.Context, revision uint64, defs []audience.Versioned) (*rules.RuleSet, error) {
	manifest, set, err := r.compile(ctx, revision, defs)
	if err != nil {
		return nil, err
	}
	return r.conn.Definitions().Bind(ctx, manifest, set)
}

func (r *Installation) defined(ctx context.Context) (map[membership.AudienceKey]*audience.Definition, error) {
	_, all, err := r.conn.Definitions().Current(ctx)
	return byKey(all), err
}

// byKey indexes definitions. Of several with one key, it keeps the last.
func byKey(all []*audience.Definition) map[membership.AudienceKey]*audience.Definition {
	defs := make(map[membership.AudienceKey]*audience.Definition, len(all))
	for _, d := range all {
		defs[d.Audience] = d
	}
	return defs
}

// activeCopy returns an active copy of a definition under the given key.
func activeCopy(d *audience.Definition, name membership.AudienceKey) *audience.Definition {
	clone := *d
	clone.Audience, clone.Status = name, audience.Active
	return &clone
}

// capsOf returns the keys of each audience's caps.
func capsOf(defs map[membership.AudienceKey]*audience.Definition) map[membership.AudienceKey][]membership.AudienceKey {
	caps := make(map[membership.AudienceKey][]membership.AudienceKey)
	for key, d := range defs {
		for _, listed := range d.Cap.Listed() {
			caps[listed.Audience] = append(caps[listed.Audience], key)
		}
	}
	return caps
}

// closure returns a definition, followed by its transitive dependencies and the global ones. An audience also depends on the given
// caps, and so on the audiences that compete for their slots.
func closure(first *audience.Definition, defs map[membership.AudienceKey]*audience.Definition, caps map[membership.AudienceKey][]membership.AudienceKey) []audience.Versioned {
	wanted, has := []*audience.Definition{first}, map[membership.AudienceKey]bool{first.Audience: true}
	for i := 0; i < len(wanted); i++ { // it grows
		for _, key := range append(rules.Dependencies(wanted[i]), caps[wanted[i].Audience]...) {
			if d := defs[key]; d != nil && !has[key] {
				wanted, has[key] = append(wanted, d), true
			}
		}
	}
	for key, d := range defs { // rules.Compile sorts them
		if d.IsGlobal() && !has[key] {
			wanted = append(wanted, d)
		}
	}
	return firstVersions(wanted)
}

func firstVersions(defs []*audience.Definition) []audience.Versioned {
	out := make([]audience.Versioned, len(defs))
	for i, d := range defs {
		out[i] = audience.Versioned{Definition: d, Version: 1}
	}
	return out
}

// backtestSide tracks the members under one of the two definitions.
type backtestSide struct {
	now     map[membership.UserKey]bool
	ever    map[membership.UserKey]bool // during the reported period
	changes int
	at      []int64       // the points
	sizes   []int         // at each point
	passed  int           // points
	other   *backtestSide // for the draft's side: that of the active definition, which is played first
	entries []Late        // during the reported period, of the users whom other never has
	sends   *sendCounter  // for the draft's side of a campaign's backtest

	unloaded []Unloaded // under the newest revision
}

func newSide(at []int64) *backtestSide {
	return &backtestSide{at: at, sizes: make([]int, len(at)), now: make(map[membership.UserKey]bool), ever: make(map[membership.UserKey]bool)}
}

// advance moves a run forward to a time, and records the sizes at the points on the way.
func (s *backtestSide) advance(run *dryrun.Run, to int64) error {
	for ; s.passed < len(s.at) && s.at[s.passed] < to; s.passed++ {
		if err := run.Advance(s.at[s.passed]); err != nil {
			return err
		}
		if s.passed == 0 {
			maps.Copy(s.ever, s.now)
		}
		s.sizes[s.passed] = len(s.now)
	}
	return nil
}

func (s *backtestSide) onTransition(t *membership.Published) {
	within := s.passed > 0 && t.Position.At >= s.at[0]
	if within {
		s.changes++
	}
	if t.Kind != membership.Entered {
		delete(s.now, t.Key)
		return
	}
	s.now[t.Key] = true
	if !within {
		return
	}
	s.ever[t.Key] = true
	if s.other != nil && !s.other.ever[t.Key] {
		s.entries = append(s.entries, Late{t.Key, t.Position.At, observedValues(t)})
	}
}

func (h *Hindsight) conclude(with, without *backtestSide) {
	h.With, h.Without = with.sizes, without.sizes
	h.People, h.Changes = Pair{len(without.ever), len(with.ever)}, Pair{without.changes, with.changes}
	for key := range with.ever {
		if !without.ever[key] {
			h.Entered++
		}
	}
	both := len(with.ever) - h.Entered
	h.LeftOut = len(without.ever) - both
	named := make(map[membership.UserKey]bool)
	for _, e := range slices.Backward(with.entries) {
		if !named[e.Key] && len(h.New) < moversMax {
			named[e.Key] = true
			h.New = append(h.New, e)
		}
	}
}
