package sim

import (
	"testing"

	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/e2e/audit"
	"github.com/usher-audiences/usher/e2e/generate"
	"github.com/usher-audiences/usher/rules/audience"
)

// modelCase draws a differential case whose rules read models.
type modelCase struct {
	*differentialCase
	source       *generate.Source
	audiences    *generate.Audiences
	models       *generate.Models
	values       *generate.Values       // nil in some cases
	measurements *generate.Measurements // likewise
}

// drawWithModels draws a case in which about every fifth message is a load. Most begin with loaded models.
func drawWithModels(seed uint64) *differentialCase {
	source := generate.New(seed, 2).WithModels()
	c := modelCase{source: source, models: generate.New(seed, loadStream).Models(start), differentialCase: &differentialCase{
		revisions: make(map[uint64][]audience.Versioned), applied: make(map[uint64]uint64), rows: make(rowHistory),
		now: start, pace: drawPace(source),
	}}
	c.audiences = generate.New(seed, 1).WithModels().Audiences(generate.Whole, start)
	if seed%2 == 1 {
		c.values = generate.New(seed, 29).WithModels().Values(start)
	}
	if seed%5 == 2 {
		c.measurements = generate.New(seed, 31).WithModels().Measurements(start)
	}
	traffic := source.Traffic(1 + source.IntN(2))
	traffic.SignIns = signsIn(seed)
	c.edit(c.audiences.Grow(2 + source.IntN(6)))
	for range source.IntN(4) {
		c.load()
	}
	for range 10 + source.IntN(40) {
		c.pass(source)
		switch n := source.IntN(25); {
		case n == 0:
			c.edit(c.audiences.Change())
		case n < 6:
			c.load()
		default:
			m := traffic.Next(c.now)
			c.add(source, audit.Message{Kind: m.Kind, Encoding: m.Encoding, Payload: m.Payload})
		}
	}
	c.now += 5 * 60 * 60 * 1000
	c.add(source, audit.Message{Kind: subject.KindTick, Payload: []byte("{}")})
	return c.differentialCase
}

func signsIn(seed uint64) bool { return seed%3 == 0 }

// edit appends a revision with other definitions. Loads use up revisions too, so it ignores the generator's number.
func (c *modelCase) edit(_ uint64, defs []audience.Versioned) {
	revision := uint64(len(c.revisions) + 1)
	if c.values != nil {
		defs = c.values.Extend(revision, defs)
	}
	if c.measurements != nil {
		defs = c.measurements.Extend(defs)
	}
	c.rows.inherit(revision, revision-1)
	c.change(c.source, revision, c.models.Extend(defs))
}

// load appends a revision with other rows.
func (c *modelCase) load() {
	revision := uint64(len(c.revisions) + 1)
	c.rows[revision] = revisionRows{Load: c.models.Load(c.now), loaded: true}
	c.change(c.source, revision, c.revisions[revision-1])
}

// countModelKinds counts a case's expected transitions by how their audiences read models, and those of loads by cause.
func (c *differentialCase) countModelKinds(expected []audit.Expected, seen map[string]int) {
	audiences := c.audiences()
	for i := range expected {
		t := &expected[i]
		if rows := c.rows[c.applied[t.Position.Seq]]; rows.loaded {
			seen["load, "+string(t.Cause)]++
		}
		for _, kind := range generate.ModelKinds(audiences[t.Audience]) {
			seen[kind]++
		}
	}
}

// compareWithModels is compare, and for a case with sign-ins also comparePartitioned.
func (c *differentialCase) compareWithModels(seed uint64) ([]audit.Difference, audit.Verdict, error) {
	diffs, verdict, err := c.compare(seed)
	if err != nil || len(diffs) > 0 || !signsIn(seed) {
		return diffs, verdict, err
	}
	apart, err := c.comparePartitioned(seed)
	return apart.diffs, verdict, err
}

// TestDifferentialModels compares both ways of reading a model with the auditor, across loads, edits and merges.
func TestDifferentialModels(t *testing.T) {
	t.Parallel()
	first, last := valueCases()
	if *caseFlag < 0 && *casesFlag <= coverageMin { // each case compiles about ten revisions
		last = first + (last-first)/4
	}
	seen, failed := make(map[string]int), 0
	var share unjudged
	for seed := uint64(first); seed < uint64(last) && failed < 5; seed++ {
		c := drawWithModels(seed)
		diffs, verdict, err := c.compareWithModels(seed)
		c.countModelKinds(verdict.Transitions, seen)
		share.add(&verdict)
		if err != nil || len(diffs) > 0 {
			failed++
			t.Errorf("case %d: %v\n%s", seed, err, lines(diffs))
		}
		if len(diffs) > 0 && *caseFlag >= 0 {
			small := c.shrunk(func(c *differentialCase) bool {
				diffs, _, err := c.compareWithModels(seed)
				return err == nil && len(diffs) > 0
			})
			diffs, _, _ := small.compareWithModels(seed)
			t.Logf("and as little of it as still differs:\n%s%s", small, lines(diffs))
		}
	}
	t.Logf("%d cases; %s\n%s", last-first, &share, table(seen))
	if last-first > 100 {
		checkCovered(t, "transition", seen, []string{
			"load, traits", "load, rule_changed", "model",
			"where through an id", "per through an id", "aggregate through an id", "context through an id",
		})
	}
}
