package sim

import (
	"slices"
	"testing"

	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/e2e/audit"
	"github.com/usher-audiences/usher/e2e/generate"
	"github.com/usher-audiences/usher/internal/base/level"
	"github.com/usher-audiences/usher/rules"
	"github.com/usher-audiences/usher/rules/audience"
	"github.com/usher-audiences/usher/rules/membership"
)

// TestFinalize raises the level at a random step, amid all other faults.
func TestFinalize(t *testing.T) {
	first, n := *firstFlag, uint64(1+*seedsFlag/20)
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
	checkCovered(t, "fault", faults, []string{"finalized"})
}

// TestEmptiedIDMayMissAConstantAtLevel22 has a member by a constant date hand over all its history, and return.
func TestEmptiedIDMayMissAConstantAtLevel22(t *testing.T) {
	t.Parallel()
	if r := guarded(Config{Seed: 43, SignIns: true, Finalize: true}); r.Red() {
		t.Errorf("%v\n%s", r.Err, lines(r.Differences))
	}
}

// newFinalizedCase returns an empty case whose second revision will raise the level.
func newFinalizedCase(now int64) *differentialCase {
	return &differentialCase{
		revisions: make(map[uint64][]audience.Versioned), applied: make(map[uint64]uint64),
		levels: map[uint64]level.Level{0: level.Base, 1: level.Base}, now: now,
	}
}

// drawFinalized draws such a case. Every fourth one also edits, as when a stop
// has passed both changes.
func drawFinalized(seed uint64) *differentialCase {
	source := generate.New(seed, 2).AcrossLevels()
	c := newFinalizedCase(winter + source.Int64N(24*60*60*1000))
	c.pace = drawPace(source)
	audiences, corrected := source.Audiences(generate.Whole, c.now), source.Corrected(c.now)
	traffic := source.Traffic(2)
	traffic.SignIns = seed%3 == 0
	_, defs := audiences.Grow(1 + source.IntN(4))
	for revision := uint64(1); revision <= 2; revision++ {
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
	return c
}

// TestDifferentialFinalize compares the transitions of a change of level, and their causes, with the auditor.
func TestDifferentialFinalize(t *testing.T) {
	t.Parallel()
	first, last := valueCases()
	entries, failed := make(map[string]int), 0
	var share unjudged
	for seed := uint64(first); seed < uint64(last) && failed < 5; seed++ {
		c := drawFinalized(seed)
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
// yesterday's, so the auditor must excuse the entry that it would now cause, but no other.
func TestFinalizeRestoresNoDroppedEvent(t *testing.T) {
	t.Parallel()
	const hour = 60 * 60 * 1000
	defs, err := rules.Parse("rules.yaml", []byte("audience: a\nwhen: {event: View, count: 2, within: {this: day, tz: America/Vancouver}}"))
	if err != nil {
		t.Fatal(err)
	}
	for first, want := range map[int64]unjudged{7.5 * hour: {uncertain: 1, all: 1}, 8.5 * hour: {all: 2}} {
		source, c := generate.New(1, 1), newFinalizedCase(winter+first)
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
		if err != nil || len(diffs) > 0 || got != want {
			t.Errorf("first view at %d: got %+v, want %+v: %v\n%s", first, got, want, err, lines(diffs))
		}
	}
}
