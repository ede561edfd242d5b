package backtest

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/usher-audiences/usher/actors/dryrun"
	"github.com/usher-audiences/usher/bus"
	"github.com/usher-audiences/usher/cluster/recorded"
	"github.com/usher-audiences/usher/internal/control/history"
	"github.com/usher-audiences/usher/internal/replay"
	"github.com/usher-audiences/usher/rules"
	"github.com/usher-audiences/usher/rules/audience"
	"github.com/usher-audiences/usher/rules/membership"
)

// Live simulates audiences over an installation's retained logs. It runs each log from its
// beginning, so that earlier events count, and changes the rules where the log did.
type Live struct {
	First    int64 // ingestion time of the first message; 0 if there is none
	Messages int
	Rejected int
	Users    int
	// Initial counts the members that each audience has at the start of the logs. They have no entry.
	Initial map[membership.AudienceKey]int
	// Checked are the definitions of which [Live.Misreadings] reports. Set it before [Live.Run].
	Checked []*audience.Definition

	installation *recorded.Installation
	history      *recorded.History
	replay       *recorded.Replay
	set          *rules.RuleSet           // the last one
	audiences    []membership.AudienceKey // nil selects all
	from, until  int64                    // Unix milliseconds, inclusive

	complete  []bool
	revisions map[uint64]dryrun.Message // the changes found in the logs; every partition has each
	loads     map[uint64]bool           // likewise the loads of models, which are not among them
	ownerless map[recordKey]bool        // owned entities that are older than the log, and have a transition
	copies    *copyLog
	reading   *rules.Sightings

	liveMembers, simulatedMembers map[recordKey]bool // final memberships, live and simulated
	finalMembers                  map[recordKey]bool // like simulatedMembers, but of all audiences, including shadows
}

// NewLive returns a simulation that reports the transitions from one time until another,
// inclusive. Audiences must be sorted; nil selects all.
func NewLive(r *recorded.Installation, h *recorded.History, audiences []membership.AudienceKey, from, until time.Time) *Live {
	return &Live{
		installation: r, history: h, audiences: audiences, from: from.UnixMilli(), until: until.UnixMilli(),
		revisions: make(map[uint64]dryrun.Message), ownerless: make(map[recordKey]bool), copies: newCopyLog(),
		loads: make(map[uint64]bool),
	}
}

// RuleChanges returns how many changes of the rules [Live.Run] found in the logs.
func (l *Live) RuleChanges() int { return len(l.revisions) }

// Loads returns how many loads of models [Live.Run] found in the logs, apart from those that brought a new column.
func (l *Live) Loads() int { return len(l.loads) }

// Unloaded returns the rows that an audience needs, and that no load has brought. Call it after [Live.Run].
func (l *Live) Unloaded(key membership.AudienceKey) []recorded.Unloaded {
	return recorded.UnloadedOf(l.set, key)
}

// Run returns the simulated transitions, ordered by position and key. If the drafts copy events to entities that the
// logs lack, it reads the logs twice.
func (l *Live) Run(ctx context.Context) (all []membership.Published, err error) {
	if l.set, err = l.history.At(ctx, l.history.Newest); err != nil {
		return nil, err
	}
	if l.replay, err = l.history.Replay(ctx, l.from); err != nil {
		return nil, err
	}
	if all, err = l.pass(ctx); err != nil {
		return nil, err
	}
	erased, err := l.readErasures(ctx)
	if err != nil {
		return nil, err
	}
	erased.dropCopies(l.copies)
	if l.audiences != nil && l.copies.findMissing(len(l.complete)) {
		all, err = l.pass(ctx)
	}
	return erased.withoutErased(all, l.simulatedMembers, l.finalMembers), err
}

func (l *Live) pass(ctx context.Context) ([]membership.Published, error) {
	var all []membership.Published
	l.Messages = 0
	l.Rejected = 0
	l.Users = 0
	l.reading = l.set.SecondReading(l.Checked)
	l.reading.LinkCalls(l.installation.Settings.LinkCalls)
	l.complete = make([]bool, l.installation.Settings.Partitions)
	l.simulatedMembers, l.Initial = make(map[recordKey]bool), make(map[membership.AudienceKey]int)
	l.finalMembers = make(map[recordKey]bool)
	for p := range l.complete {
		err := l.play(ctx, p, func(t *membership.Published) {
			l.noteSimulated(t)
			if l.wanted(t) {
				all = append(all, l.withKnownOwner(t.Clone()))
			}
		})
		if err != nil {
			return nil, err
		}
	}
	sortTransitions(all)
	return all, nil
}

// withKnownOwner removes the ids of an entity's owner if an event from before the log may have named another.
func (l *Live) withKnownOwner(t membership.Published) membership.Published {
	if entity := l.set.EntityOf(t.Key); entity != nil && entity.Owned && l.replay.Older(t.Key) {
		t.UserID, t.AnonymousID = "", ""
		l.ownerless[recordOf(&t)] = true
	}
	return t
}

// play runs one partition's log.
func (l *Live) play(ctx context.Context, p int, emit func(*membership.Published)) error {
	horizon, missing := l.replay.Horizons[p], l.copies.missing[p]
	run, err := l.replay.Play(ctx, p, replay.Observer{
		Transition: emit,
		Member: func(t *membership.Published) {
			l.noteSimulated(t)
			l.Initial[t.Audience]++
		},
		Give: func(at membership.Position, payload []byte) {
			if id, isCopy := idOfCopy(p, at, payload); isCopy {
				l.copies.sent[id] = dryrun.Message{Kind: rules.TransferInput, At: at.At, Body: payload}
			}
		},
		Before: func(run *dryrun.Run, m *replay.Message) error {
			missing = deliver(run, missing, m.At)
			l.First = min(cmp.Or(l.First, horizon.At), horizon.At)
			if m.Revision > 0 {
				return l.noteChange(ctx, run, m)
			}
			return nil
		},
		After: l.count,
	})
	if err != nil {
		return err
	}
	deliver(run, missing, membership.Never)
	l.complete[p] = horizon.Seq == 1
	l.Users += run.Users()
	return run.Advance(l.until)
}

// noteChange records the revision that a run is about to activate.
func (l *Live) noteChange(ctx context.Context, run *dryrun.Run, m *replay.Message) error {
	next, err := l.history.At(ctx, m.Revision)
	if err != nil {
		return err
	}
	if next.IsLoadAfter(run.Rules()) {
		l.loads[m.Revision] = true
	} else {
		l.revisions[m.Revision] = m.Message
	}
	return nil
}

func (l *Live) count(m *replay.Message, rejected error) error {
	l.Messages++
	if rejected != nil {
		l.Rejected++
	} else if len(l.Checked) > 0 {
		_ = sight(l.reading, l.set, m.Message, m.At, nil) // it was applied before
	}
	if m.Kind != rules.TransferInput {
		return nil
	}
	if id, isCopy := idOfCopy(m.Origin.Sender, m.Origin.At, m.Body); isCopy {
		l.copies.logged[id] = true
	}
	return nil
}

// Misreadings returns the logged values and stored traits that a person would read differently. Call it after [Live.Run].
func (l *Live) Misreadings(ctx context.Context) (audience.Diagnostics, error) {
	if err := l.installation.CheckStored(ctx, l.reading, storedMax); err != nil {
		return nil, err
	}
	found := l.reading.Misreadings()
	history.AddEditLosses(ctx, l.installation.Conn(), l.Checked, found)
	return found, nil
}

// Audiences returns the selected audiences. Call it after [Live.Run].
func (l *Live) Audiences() (keys []membership.AudienceKey) {
	if l.audiences != nil {
		return l.audiences
	}
	for _, d := range l.set.Definitions() {
		keys = append(keys, d.Audience)
	}
	return keys
}

// Unknown returns the conditions that make an audience's result incomplete. Call it after [Live.Run].
func (l *Live) Unknown(key membership.AudienceKey) []recorded.Unknown {
	owner := recorded.Unknown{Condition: "the owner", Reason: "the entity is older than the log"}
	for r := range l.ownerless { // a count; the order does not matter
		if r.audience == key {
			owner.Users++
		}
	}
	all := l.replay.Unknown(key, l.from)
	if owner.Users > 0 {
		all = append(all, owner)
	}
	return all
}

// note tracks the memberships of the selected audiences.
func (l *Live) note(members map[recordKey]bool, t *membership.Published) {
	if _, known := slices.BinarySearch(l.audiences, t.Audience); known && !t.Shadow && t.Position.At <= l.until {
		members[recordOf(t)] = t.Kind == membership.Entered
	}
}

func (l *Live) noteSimulated(t *membership.Published) {
	l.note(l.simulatedMembers, t)
	switch {
	case t.Position.At > l.until:
	case t.Kind == membership.Entered:
		l.finalMembers[recordOf(t)] = true
	default:
		delete(l.finalMembers, recordOf(t))
	}
}

// Members returns how many members each audience has at the end. Call it after [Live.Run].
func (l *Live) Members() map[membership.AudienceKey]int {
	members := make(map[membership.AudienceKey]int)
	for r := range l.finalMembers { // counts only; the order does not matter
		members[r.audience]++
	}
	return members
}

// Moves counts, for each selected audience, the users who are known to enter and exit. Call it
// after [Live.Compare].
func (l *Live) Moves() map[membership.AudienceKey]*recorded.Moves {
	moves := make(map[membership.AudienceKey]*recorded.Moves)
	for _, key := range l.audiences {
		moves[key] = &recorded.Moves{}
	}
	for r, in := range l.liveMembers { // counts only; the order does not matter
		if in {
			moves[r.audience].Members++
		}
		if in && !l.simulatedMembers[r] && l.replay.Knows(r.audience, r.key, l.until) {
			moves[r.audience].Leave++
		}
	}
	for r, in := range l.simulatedMembers {
		if in && !l.liveMembers[r] && l.replay.Knows(r.audience, r.key, l.until) {
			moves[r.audience].Enter++
		}
	}
	return moves
}

func (l *Live) wanted(t *membership.Published) bool {
	_, known := slices.BinarySearch(l.audiences, t.Audience)
	return (known || l.audiences == nil) && l.from <= t.Position.At && t.Position.At <= l.until
}

// stored returns the live transitions. A membership record retains only its latest ones, so stored also
// returns simulated without those that are older.
func (l *Live) stored(ctx context.Context, simulated []membership.Published) (live, kept []membership.Published, err error) {
	first := make(map[recordKey]int64) // time of the oldest retained transition, for truncated records
	seen := make(map[recordKey]bool)
	l.liveMembers = make(map[recordKey]bool)
	err = l.installation.Transitions(ctx, l.audiences, func(t *membership.Published) {
		l.note(l.liveMembers, t)
		if r := recordOf(t); !seen[r] {
			seen[r] = true
			if t.N > 1 {
				first[r] = t.Position.At
			}
		}
		if l.wanted(t) {
			live = append(live, *t)
		}
	})
	if err != nil {
		return nil, nil, err
	}
	erased, err := l.readErasures(ctx)
	if err != nil {
		return nil, nil, err
	}
	live = erased.withoutErased(live, l.liveMembers)
	simulated = erased.withoutErased(simulated, l.simulatedMembers)
	sortTransitions(live)
	kept = slices.DeleteFunc(simulated, func(t membership.Published) bool {
		from, cut := first[recordOf(&t)]
		return cut && t.Position.At < from
	})
	return live, kept, nil
}

func sortTransitions(ts []membership.Published) {
	slices.SortStableFunc(ts, func(a, b membership.Published) int {
		return cmp.Or(cmp.Compare(a.Position.At, b.Position.At), cmp.Compare(a.Position.Seq, b.Position.Seq),
			cmp.Compare(a.Key, b.Key), cmp.Compare(a.Position.Order, b.Position.Order))
	})
}

// Preview counts, without a node, the users who would enter and exit if the definitions were
// applied now. It calls progress with the running total after each partition.
func Preview(ctx context.Context, conn *bus.Conn, definitions []*audience.Definition, prune bool, progress func(*recorded.Forecast)) (*recorded.Forecast, error) {
	installation, err := recorded.Of(ctx, conn)
	if err != nil {
		return nil, err
	}
	preview, err := installation.Preview(ctx, definitions, prune)
	if err != nil {
		return nil, err
	}
	var all *recorded.Forecast
	err = preview.Total(ctx, 0, preview.Count, func(f *recorded.Forecast) {
		all = f
		progress(f)
	})
	return all, err
}
