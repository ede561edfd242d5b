package sim

import (
	"fmt"
	"slices"
	"testing"

	"github.com/usher-audiences/usher/actors/session"
	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/e2e/audit"
	"github.com/usher-audiences/usher/e2e/generate"
	"github.com/usher-audiences/usher/internal/model"
	"github.com/usher-audiences/usher/internal/testutil"
	"github.com/usher-audiences/usher/rules"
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

func newModelCase() *differentialCase {
	return &differentialCase{revisions: make(map[uint64][]audience.Versioned), applied: make(map[uint64]uint64), rows: make(rowHistory), now: start}
}

// drawWithModels draws a case in which about every fifth message is a load. Most begin with loaded models, and
// every fourth has many edits.
func drawWithModels(seed uint64) *differentialCase {
	source := generate.New(seed, 2).WithModels()
	c := modelCase{differentialCase: newModelCase(), source: source, models: generate.New(seed, loadStream).Models(start)}
	c.pace = drawPace(source)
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
		case n == 0, n > 21 && seed%4 == 3:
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
		last = first + (last-first)/7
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
	if last-first > 300 {
		checkCovered(t, "transition", seen, []string{
			"load, traits", "load, rule_changed", "model",
			"where through an id", "per through an id", "aggregate through an id", "context through an id",
		})
	}
}

// editAfterLoad returns a case that carries a value of one event A. Between them, a load changes that event's row,
// and an edit the value's window, for which the value has a %s.
func editAfterLoad(t *testing.T, value string) *differentialCase {
	t.Helper()
	source := generate.New(1, 1)
	c := newModelCase()
	define := func(within, row string, loaded bool) {
		text := "- {model: product, id: product_id}\n- {audience: a, when: {event: B}, carry: {v: " + fmt.Sprintf(value, within) + "}}"
		defs, err := rules.Parse("rules.yaml", []byte(text))
		testutil.Must(t, err)
		revision := uint64(len(c.revisions) + 1)
		c.rows[revision] = revisionRows{loaded: loaded, Load: generate.Load{
			Tables:  model.Tables{"product": new(model.Table).With([]model.Change{{ID: "7", Row: row}})},
			Columns: map[string][]string{"product": {"brand", "color", "price"}},
		}}
		c.change(source, revision, []audience.Versioned{{Definition: defs[0], Version: 1}, {Definition: defs[1], Version: 1}})
	}
	send := func(event string) {
		payload := fmt.Appendf(nil, `{"userId":"ann","event":%q,"properties":{"product_id":7}}`, event)
		c.add(source, audit.Message{Kind: subject.KindEvents, Payload: payload})
	}
	define("1d", `{"brand":"Acme","color":"red","price":10}`, false)
	send("A")
	define("1d", `{"brand":"Zed","color":"red","price":20}`, true)
	define("2d", `{"brand":"Zed","color":"red","price":20}`, false)
	send("B")
	return c
}

// An edited condition inherits an event that has read the old row, and its backfill reads that event with the new one.
// The auditor must excuse only the values that depend on what the old condition has retained.
func TestEditAfterALoadKeepsBothReadings(t *testing.T) {
	t.Parallel()
	for _, tc := range []struct {
		value, want string
		certain     bool
	}{
		{"{event: A, where: {product_id.brand: Acme}, within: %s}", "1", true},
		{"{event: A, where: {product_id.brand: Zed}, within: %s}", "1", true},
		{"{event: A, where: {product_id.price: {gt: 0}}, within: %s}", "1", true},
		{"{last: product_id.color, of: A, within: %s}", "red", true},
		{"{sum: product_id.price, of: A, within: %s}", "20", false},
		{"{event: A, per: product_id.brand, within: %s}", "[map[key:Acme value:1] map[key:Zed value:1]]", false},
	} {
		c := editAfterLoad(t, tc.value)
		d, err := newDriver(nil, session.Config{}, c.revisions)
		testutil.Must(t, err)
		c.configure(d)
		for i := range c.log {
			testutil.Must(t, d.read(&c.log[i], c.applied[c.log[i].Seq]))
		}
		if got := fmt.Sprint(d.transitions[0].Data["v"]); got != tc.want {
			t.Errorf("%s: got %s, want %s", tc.value, got, tc.want)
		}
		verdict, err := audit.Partition(audit.Config{Partitions: 1, Revisions: c.revisions, Models: c.rows.audited()}, slices.Values(c.log))
		testutil.Must(t, err)
		if diffs := verdict.Compare(d.transitions); len(diffs) > 0 {
			t.Errorf("%s:\n%s", tc.value, lines(diffs))
		}
		d.transitions[0].Data["v"] = "wrong"
		if got := len(verdict.Compare(d.transitions)) > 0; got != tc.certain {
			t.Errorf("%s: the auditor finds a wrong value: got %t, want %t", tc.value, got, tc.certain)
		}
	}
}
