package sim

import (
	"testing"

	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/e2e/audit"
	"github.com/usher-audiences/usher/e2e/generate"
	"github.com/usher-audiences/usher/internal/base/level"
	"github.com/usher-audiences/usher/internal/testutil"
	"github.com/usher-audiences/usher/rules"
	"github.com/usher-audiences/usher/rules/audience"
)

// The logs have late, public and imported traits, consents, merges, entities and edits, in one partition and in several.
func TestDifferentialChanged(t *testing.T) {
	t.Parallel()
	first, last := valueCases()
	seen, failed := newCoverage(), 0
	for seed := uint64(first); seed < uint64(last) && failed < 5; seed++ {
		hasEntities := seed%10 == 0
		c := drawCase(seed, generate.Changing, 0, hasEntities)
		if seed%2 == 1 {
			c.withConsent(t, seed)
		}
		apart, err := c.comparePartitioned(seed)
		diffs := apart.diffs
		if err == nil && len(diffs) == 0 && !hasEntities {
			together, verdict, togetherErr := c.compare(seed)
			diffs, err = together, togetherErr
			seen.add(c, verdict.Transitions)
		}
		if err != nil || len(diffs) > 0 {
			failed++
			t.Errorf("case %d: %v\n%s", seed, err, lines(diffs))
		}
		if len(diffs) > 0 && *caseFlag >= 0 {
			t.Log(c)
		}
	}
	t.Logf("%d cases, %d transitions", last-first, seen.transitions)
	if got := seen.kinds["changed"]; *caseFlag < 0 && got < int(last-first)/2 {
		t.Errorf("%d of %d cases had a transition of a rule with changed, want half", got, last-first)
	}
}

func TestLoneTimezoneIsJudgedByTheLevel(t *testing.T) {
	t.Parallel()
	defs, err := rules.Parse("rules.yaml", []byte(`
audience: news
when: {any: [{changed: plan, from: {exists: false}, within: 1d}, {changed: timezone, within: 1d}]}`))
	testutil.Must(t, err)
	for _, tc := range []struct {
		level       level.Level
		first, then string
		entries     int
	}{
		{level.Base, `"timezone":"UTC"`, `"plan":"pro"`, 1},
		{level.Newest, `"timezone":"UTC"`, `"plan":"pro"`, 0},
		{level.Newest, `"timezone":null`, `"plan":"pro"`, 0},
		{level.Newest, `"timezone":"UTC","age":null`, `"plan":"pro"`, 1},
		{level.Newest, `"timezone":"UTC"`, `"timezone":"Asia/Tokyo"`, 1},
	} {
		source, c := generate.New(1, 1), newFinalizedCase(level.Base, winter)
		c.levels[1] = tc.level
		c.change(source, 1, []audience.Versioned{{Definition: defs[0], Version: 1}})
		for _, traits := range []string{tc.first, tc.then} {
			c.add(source, audit.Message{Kind: subject.KindTraits, Payload: []byte(`{"userId":"ann","traits":{` + traits + `}}`)})
		}
		diffs, verdict, err := c.compare(1)
		if err != nil || len(diffs) > 0 || len(verdict.Transitions) != tc.entries {
			t.Errorf("%+v: got %d entries and error %v\n%s", tc, len(verdict.Transitions), err, lines(diffs))
		}
	}
}

// A changed condition's state survives crashes, failovers and the edits that skip users.
func TestSimulationOfChanged(t *testing.T) {
	n := uint64(max(*seedsFlag/25, 1))
	for _, smallEdits := range []bool{false, true} {
		var silent uint64 // a seed may draw only rules that nobody meets
		for _, r := range runSeeds(*firstFlag, n, Config{Language: generate.Changing, SmallEdits: smallEdits}) {
			if r.report.Red() {
				t.Errorf("seed %d, small edits %v: %v\n%s", r.seed, smallEdits, r.report.Err, lines(r.report.Differences))
			}
			if r.report.Transitions == 0 {
				silent++
			}
		}
		if silent > n/8 {
			t.Errorf("small edits %v: %d of %d seeds had no transitions, want at most an eighth", smallEdits, silent, n)
		}
	}
}
