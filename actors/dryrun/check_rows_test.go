package dryrun_test

import (
	"errors"
	"strings"
	"testing"

	"github.com/usher-audiences/usher/actors/dryrun"
	"github.com/usher-audiences/usher/actors/session"
	"github.com/usher-audiences/usher/rules"
	"github.com/usher-audiences/usher/rules/audience"
	"github.com/usher-audiences/usher/rules/membership"
)

const catalogRules = `
- {model: product, id: product_id}
- audience: acme-fan
  when: {event: Viewed, where: {product_id.brand: Acme}, within: 1h}
  tests:
    - name: an event reads the row of its own time, also after a load that spares the user
      timeline:
        - {at: 0s, event: Viewed, properties: {product_id: 7}}
        - {at: 1m, rows: {product: {7: {brand: Acme}}}}
        - {at: 2m, event: Viewed, properties: {product_id: 7}}
        - {at: 3m, rows: {product: {7: {brand: Bolt}}}}
        - {at: 4m, event: Viewed, properties: {product_id: 7}}
      expect: [{at: 2m, entered: true}, {at: 62m, exited: true}]
- audience: in-stock
  when: {model: product, id: {last: product_id, of: Viewed, within: 1d}, where: {in_stock: true}}
  tests:
    - name: a load replaces or removes only the rows that it names
      timeline:
        - {at: 0s, rows: {product: {p1: {in_stock: false}}}}
        - {at: 1m, event: Viewed, properties: {product_id: p1}}
        - {at: 2m, rows: {product: {p2: {in_stock: true}}}}
        - {at: 3m, rows: {product: {p1: {in_stock: true}}}}
        - {at: 4m, rows: {product: {p2: null}}}
        - {at: 5m, rows: {product: {p1: null}}}
      expect: [{at: 3m, entered: true}, {at: 5m, exited: true}]
`

func noError(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func compileCatalog(t *testing.T, source string) ([]*audience.Definition, *rules.RuleSet) {
	t.Helper()
	defs, err := rules.Parse("catalog.yaml", []byte(source))
	noError(t, err)
	var versioned []audience.Versioned
	for _, d := range defs {
		versioned = append(versioned, audience.Versioned{Definition: d, Version: 1})
	}
	set, err := rules.Compile(1, versioned)
	noError(t, err)
	return defs, set
}

func TestTimelinesLoadRows(t *testing.T) {
	t.Parallel()
	defs, _ := compileCatalog(t, catalogRules)
	if got := runBlocks(t, defs); got != 2 {
		t.Errorf("got %d tests, want 2", got)
	}
}

func TestMessagesOfATestRepeatItsLoadsAsNews(t *testing.T) {
	t.Parallel()
	defs, set := compileCatalog(t, catalogRules)
	out, err := dryrun.Check(set, "in-stock", &defs[2].Tests[0], session.Config{})
	noError(t, err)
	var causes []membership.Cause
	run := dryrun.New(set.WithRows(nil), session.Config{}, func(p *membership.Published) { causes = append(causes, p.Cause) })
	for _, m := range out.Messages {
		noError(t, run.Apply(m))
	}
	if len(causes) != 2 || causes[0] != membership.CauseTraits || causes[1] != membership.CauseTraits {
		t.Errorf("got the causes %v, want traits twice", causes)
	}
}

func TestRowsOfAnUnknownModelAreAnError(t *testing.T) {
	t.Parallel()
	defs, set := compileCatalog(t, strings.Replace(catalogRules, "{product: {7:", "{products: {7:", 1))
	_, err := dryrun.Check(set, "acme-fan", &defs[1].Tests[0], session.Config{})
	if want := `catalog.yaml:9:11: there is no model "products"`; err == nil || !strings.Contains(err.Error(), want) {
		t.Errorf("got %v, want %s", err, want)
	}
}

func TestRunWithoutRowsFails(t *testing.T) {
	t.Parallel()
	_, set := compileCatalog(t, catalogRules)
	ignore := func(*membership.Published) {}
	view := dryrun.Message{Kind: rules.EventInput, At: 1, Seq: 1, Body: []byte(`{"userId":"ann","event":"Viewed"}`)}
	if err := dryrun.New(set, session.Config{}, ignore).Apply(view); !errors.Is(err, dryrun.ErrNoRows) {
		t.Errorf("an event: got %v, want ErrNoRows", err)
	}
	run := dryrun.New(set.WithRows(nil), session.Config{}, ignore)
	noError(t, run.Apply(view))
	if err := run.Replace(dryrun.Change{At: 2, Seq: 2, Rules: set.AsLoad(2, false, nil)}, nil); !errors.Is(err, dryrun.ErrNoRows) {
		t.Errorf("a change: got %v, want ErrNoRows", err)
	}
}
