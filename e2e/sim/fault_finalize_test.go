package sim

import (
	"reflect"
	"slices"
	"testing"

	"github.com/usher-audiences/usher/actors/session"
	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/e2e/audit"
	"github.com/usher-audiences/usher/e2e/generate"
	"github.com/usher-audiences/usher/internal/base/level"
	"github.com/usher-audiences/usher/internal/testutil"
	"github.com/usher-audiences/usher/rules"
	"github.com/usher-audiences/usher/rules/audience"
	"github.com/usher-audiences/usher/rules/membership"
)

// TestFinalize raises the level at a random step, amid all other faults.
func TestFinalize(t *testing.T) {
	first, n := *firstFlag, uint64(max(len(levelPaths()), 1+*seedsFlag/20))
	if *seedFlag >= 0 {
		first, n = uint64(*seedFlag), 1
	}
	faults := make(map[string]int)
	for _, cfg := range []Config{{Language: drawn()}, {SignIns: true}} {
		cfg.Finalize, cfg.Trace = true, *seedFlag >= 0 && testing.Verbose()
		for _, r := range runSeeds(first, n, cfg) {
			add(faults, r.report.Faults)
			if r.report.Red() {
				t.Errorf("seed %d, merges %t: %v\n%s%s", r.seed, cfg.SignIns, r.report.Err, lines(r.report.Differences), r.report.Trace)
			}
		}
	}
	t.Log("\n" + table(faults))
	var want []string
	for seed := first; seed < first+n; seed++ {
		path := levelPath(seed)
		for i, to := range path[1:] {
			want = append(want, finalizedFault(path[i], to))
		}
	}
	checkCovered(t, "fault", faults, want)
}

// TestEmptiedIDMayMissAConstantAtLevel22 has a member by a constant date hand over all its history, and return.
func TestEmptiedIDMayMissAConstantAtLevel22(t *testing.T) {
	t.Parallel()
	const seed = 43
	if got := levelPath(seed)[0]; got != level.Base {
		t.Fatalf("the seed begins at level %d, want %d", got, level.Base)
	}
	if r := guarded(Config{Seed: seed, SignIns: true, Finalize: true}); r.Red() {
		t.Errorf("%v\n%s", r.Err, lines(r.Differences))
	}
}

// newFinalizedCase returns an empty case that begins at a level. Its second revision will have the newest.
func newFinalizedCase(first level.Level, now int64) *differentialCase {
	return &differentialCase{
		revisions: make(map[uint64][]audience.Versioned), applied: make(map[uint64]uint64),
		levels: map[uint64]level.Level{0: first, 1: first}, now: now,
	}
}

// drawFinalized draws a case with one revision for each level of a path. Every fourth one also edits, as when a stop
// has passed both changes.
func drawFinalized(seed uint64, path []level.Level) *differentialCase {
	source := generate.New(seed, 2).AcrossLevels(path[0])
	c := newFinalizedCase(path[0], winter+source.Int64N(24*60*60*1000))
	c.pace = drawPace(source)
	audiences, corrected := source.Audiences(generate.Whole, c.now), source.Corrected(c.now)
	traffic := source.Traffic(2)
	traffic.SignIns = seed%3 == 0
	_, defs := audiences.Grow(1 + source.IntN(4))
	for i, at := range path {
		revision := uint64(i + 1)
		c.levels[revision] = at
		c.change(source, revision, slices.Concat(defs, corrected))
		for range 3 + source.IntN(15) {
			m := traffic.Next(c.now)
			c.add(source, audit.Message{Kind: m.Kind, Encoding: m.Encoding, Payload: m.Payload})
			c.pass(source)
		}
		if seed%4 == 0 {
			_, defs = audiences.Change()
		}
	}
	c.now += 5 * 60 * 60 * 1000
	c.add(source, audit.Message{Kind: subject.KindTick, Payload: []byte("{}")})
	if path[0].HasTiming() {
		return c.withTiming(seed)
	}
	return c
}

// TestDifferentialFinalize compares the transitions of a change of level, and their causes, with the auditor.
func TestDifferentialFinalize(t *testing.T) {
	t.Parallel()
	first, last := valueCases()
	entries, failed := make(map[string]int), 0
	var share unjudged
	for seed := uint64(first); seed < uint64(last) && failed < 5; seed++ {
		c := drawFinalized(seed, levelPath(seed))
		diffs, verdict, err := c.compare(seed)
		share.add(&verdict)
		for i := range verdict.Transitions {
			if x := &verdict.Transitions[i]; x.Kind == membership.Entered && c.applied[x.Position.Seq] == 2 {
				entries[string(x.Cause)]++
			}
		}
		if err != nil || len(diffs) > 0 {
			failed++
			t.Errorf("case %d: %v\n%s", seed, err, lines(diffs))
		}
		if len(diffs) > 0 && *caseFlag >= 0 {
			t.Log(c)
		}
	}
	t.Logf("%d cases; entries at the change: %v; %s", last-first, entries, &share)
	if last-first > 100 {
		checkCovered(t, "entry", entries, []string{"window", "rule_changed"})
	}
}

// The correction moves Vancouver's midnight from 08:00 to 07:00 UTC. The engine has dropped a view of 07:30 as
// yesterday's, so the auditor must excuse the entry that it would now cause, but no other. From level 23, midnight
// does not move, and nothing is excused.
func TestFinalizeRestoresNoDroppedEvent(t *testing.T) {
	t.Parallel()
	const hour = 60 * 60 * 1000
	defs, err := rules.Parse("rules.yaml", []byte("audience: a\nwhen: {event: View, count: 2, within: {this: day, tz: America/Vancouver}}"))
	if err != nil {
		t.Fatal(err)
	}
	for _, tc := range []struct {
		from      level.Level
		firstView int64
		want      unjudged
	}{
		{level.Base, 7.5 * hour, unjudged{uncertain: 1, all: 1}},
		{level.Base, 8.5 * hour, unjudged{all: 2}},
		{level.Previous, 7.5 * hour, unjudged{all: 1}},
	} {
		source, c := generate.New(1, 1), newFinalizedCase(tc.from, winter+tc.firstView)
		versioned := []audience.Versioned{{Definition: defs[0], Version: 1}}
		c.change(source, 1, versioned)
		for range 2 {
			c.add(source, audit.Message{Kind: subject.KindEvents, Payload: []byte(`{"event":"View","userId":"ann"}`)})
			c.now += hour
		}
		c.change(source, 2, versioned)
		c.now += 21 * hour
		c.add(source, audit.Message{Kind: subject.KindTick, Payload: []byte("{}")})
		diffs, verdict, err := c.compare(1)
		var got unjudged
		got.add(&verdict)
		if err != nil || len(diffs) > 0 || got != tc.want {
			t.Errorf("%+v: got %+v: %v\n%s", tc, got, err, lines(diffs))
		}
	}
}

// Decoders and reports compile at the newest level, whatever the installation has. So that level must compile all
// that the last release's does, and read the same messages alike.
func TestNewestLevelRunsTheLastReleasesDefinitionsAlike(t *testing.T) {
	t.Parallel()
	const cases = 40
	compared := 0
	for seed := range uint64(cases) {
		c := drawFinalized(seed, []level.Level{level.Previous, level.Previous})
		want := transitionsOf(t, c, seed)
		c.levels = nil
		if got := transitionsOf(t, c, seed); !reflect.DeepEqual(got, want) {
			t.Fatalf("case %d:\n got %+v\nwant %+v", seed, got, want)
		}
		compared += len(want)
	}
	if compared == 0 {
		t.Error("no case has a transition")
	}
}

// transitionsOf runs a case on the engine.
func transitionsOf(t *testing.T, c *differentialCase, seed uint64) []membership.Published {
	t.Helper()
	sets, err := compileAt(c.levels, c.revisions)
	testutil.Must(t, err)
	d := newDriverOf(generate.New(seed, 3), session.Config{NoActivity: generate.NoActivity()}, sets)
	for i := range c.log {
		testutil.Must(t, d.read(&c.log[i], c.applied[c.log[i].Seq]))
	}
	return d.transitions
}
