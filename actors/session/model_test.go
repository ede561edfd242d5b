package session_test

import (
	"bytes"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/usher-audiences/usher/actors/session"
	"github.com/usher-audiences/usher/internal/model"
	"github.com/usher-audiences/usher/rules"
	"github.com/usher-audiences/usher/rules/membership"
)

const modelDeclarations = `- {model: product, id: [product_id, product_ids, products.product_id, orders.items.sku, context.product.id]}
- {model: account}
`

func catalogRows() model.Tables {
	return model.Tables{
		"product": new(model.Table).With([]model.Change{
			{ID: "7", Row: `{"brand":"Acme","in_stock":false,"margin":3,"price":10,"similar":["8","9"],"specs":{"color":"red"}}`},
			{ID: "8", Row: `{"brand":"Zed","in_stock":true,"price":20}`},
			{ID: "9", Row: `{"in_stock":false,"price":40}`},
		}),
		"account": new(model.Table).With([]model.Change{
			{ID: "acme", Row: `{"ends":"2026-01-05T00:00:00Z","plan":"trial"}`},
			{ID: "zed", Row: `{"plan":"pro"}`},
		}),
	}
}

// modelUser is one user under definitions that read models.
type modelUser struct {
	t   *testing.T
	s   *session.Session
	ev  *rules.Evaluator
	seq uint64
	now int64
}

func newModelUser(t *testing.T, definitions string) *modelUser {
	t.Helper()
	set := compileYAML(t, 1, modelDeclarations+definitions).WithRows(catalogRows())
	return &modelUser{t: t, s: session.New("u", set, session.Config{}), ev: rules.NewEvaluator(), now: start}
}

// step applies an input to the user's stored state, and describes the transitions.
func (u *modelUser) step(in rules.Input) string {
	u.t.Helper()
	restored, err := session.Decode("u", u.s.Encode(nil), u.s.Rules(), session.Config{})
	if err != nil {
		u.t.Fatal(err)
	}
	u.s = restored
	u.seq++
	in.At, in.Seq = u.now, u.seq
	out, err := u.s.Step(u.ev, in)
	if err == nil {
		err = u.s.Check()
	}
	if err != nil {
		u.t.Fatal(err)
	}
	var all []string
	for _, tr := range out.Transitions {
		all = append(all, describeTransition(&tr).head)
	}
	return strings.Join(all, ", ")
}

// send applies an event with the given members.
func (u *modelUser) send(members string) string {
	u.t.Helper()
	event, err := u.s.Rules().DecodeEvent([]byte(`{"userId":"u","event":"A",`+members+`}`), membership.JSON)
	if err != nil {
		u.t.Fatal(err)
	}
	return u.step(rules.Input{Kind: rules.EventInput, Event: event})
}

// loaded returns the rule set of a load that changes one row.
func (u *modelUser) loaded(news bool, name, id, row string) *rules.RuleSet {
	set := u.s.Rules()
	tables := model.Tables{"product": set.Rows()["product"], "account": set.Rows()["account"]}
	tables[name] = tables[name].With([]model.Change{{ID: id, Row: row}})
	return set.WithRows(tables).AsLoad(set.Revision()+1, news, set.Rows())
}

func (u *modelUser) change(set *rules.RuleSet) string {
	u.t.Helper()
	return u.step(rules.Input{Kind: rules.RulesInput, Rules: set})
}

func (u *modelUser) value() string {
	text, _ := json.Marshal(u.s.Profile(u.ev, u.now, false).Values["v"])
	return string(text)
}

func (u *modelUser) want(step, got, want string) {
	u.t.Helper()
	if got != want {
		u.t.Errorf("%s: got %q, want %q", step, got, want)
	}
}

func TestAnEventReadsItsRow(t *testing.T) {
	t.Parallel()
	const cart = `{"products":[{"product_id":7,"price":1},{"product_id":"8","price":2},{"product_id":"x","price":4,"product_id.brand":"Acme"}]}`
	for _, c := range []struct{ value, properties, want string }{
		{`{last: product_id.brand, of: A}`, `{"product_id":7}`, `"Acme"`},
		{`{last: product_id.specs.color, of: A}`, `{"product_id":"7"}`, `"red"`},
		{`{last: product_id.brand, of: A}`, `{"product_id":"007"}`, `null`},
		{`{last: product_id.brand, of: A}`, `{"product_id":"7.0"}`, `null`},
		{`{last: product_id.brand, of: A}`, `{"product_id":{"brand":"Forged"}}`, `null`},
		{`{last: product_id.brand, of: A}`, `{"product_id":9,"product_id.brand":"Forged"}`, `null`},
		{`{last: product.brand, of: A}`, `{"product_id":7,"product":{"brand":"Own"}}`, `"Own"`},
		{`{event: A, where: {product_id.brand: {neq: Acme}}}`, `{"product_id":"x"}`, `1`},
		{`{event: A, where: {product_id.brand: {neq: Acme, exists: true}}}`, `{"product_id":"x"}`, `0`},
		{`{sum: products.product_id.price, of: A}`, cart, `30`},
		{`{last: products, of: A, where: {products: {some: {product_id.margin: 3}}}}`, `{"products":[{"product_id":7}]}`, `[{"product_id":7}]`},
		{`{event: A, where: {products: {some: {product_id.brand: Acme, price: 1}}}}`, cart, `1`},
		{`{event: A, where: {products: {some: {product_id.brand: Acme, price: {gt: 1}}}}}`, cart, `0`},
		{`{event: A, where: {products: {some: {product_id.brand: Acme}}}}`, `{"products":[{"product_id":{"brand":"Acme"}}]}`, `0`},
		{`{event: A, where: {orders: {some: {items: {some: {sku.brand: Zed}}}}}}`, `{"orders":[{"items":[{"sku":7},{"sku":8}]}]}`, `1`},
		{`{event: A, where: {product_ids: {some: {brand: Zed, price: 20}}}}`, `{"product_ids":[7,8]}`, `1`},
		{`{event: A, where: {product_ids: {some: {brand: Zed, price: 10}}}}`, `{"product_ids":[7,8,{"brand":"Zed","price":10}]}`, `0`},
		{`{event: A, where: {product_ids: {some: {}, count: {eq: 2}}}}`, `{"product_ids":[7,"x",8]}`, `1`},
		{`{event: A, where: {product_id: {some: {}}}}`, `{"product_id":{"brand":"Forged"}}`, `0`},
		{`{event: A, where: {products: {some: {product_id: {some: {}, count: {eq: 0}}, price: 1}}}}`, cart, `0`},
		{`{sum: products.price, of: A, per: products.product_id.brand}`, cart, `[{"key":"Zed","value":2},{"key":"Acme","value":1}]`},
		{`{sum: product_ids.price, of: A, per: product_ids.brand}`, `{"product_ids":[7,8]}`, `[{"key":"Zed","value":20},{"key":"Acme","value":10}]`},
		{`{min: product_ids.price, of: A, per: product_ids}`, `{"product_ids":[7,8]}`, `[{"key":"8","value":20},{"key":"7","value":10}]`},
		{`{distinct: product_ids, of: A, per: product_ids.brand}`, `{"product_ids":[7,8,9]}`, `[{"key":"Acme","value":1},{"key":"Zed","value":1}]`},
		{`{min: product_id.price, of: A, per: product_id}`, `{"product_id":8}`, `[{"key":"8","value":20}]`},
		{`{context: product.id.brand}`, `{},"context":{"product":{"id":8}}`, `"Zed"`},
	} {
		u := newModelUser(t, "- {attribute: v, value: "+c.value+"}")
		u.send(`"properties":` + c.properties)
		u.want(c.value+" of "+c.properties, u.value(), c.want)
	}
}

func TestAnEventKeepsTheRowThatItRead(t *testing.T) {
	t.Parallel()
	u := newModelUser(t, `- audience: a
  when: {sequence: [{as: one, event: A}, {event: A, where: {product_id.brand: {ref: one.product_id.brand}}}]}`)
	u.send(`"properties":{"product_id":7}`)
	u.change(u.loaded(true, "product", "7", `{"brand":"New"}`))
	u.change(u.loaded(true, "product", "9", `{"brand":"Acme"}`))
	u.want("the new brand", u.send(`"properties":{"product_id":7}`), "")
	u.want("the old brand", u.send(`"properties":{"product_id":9}`), "0s +a event")
}

func TestAValueListsCurrentRows(t *testing.T) {
	t.Parallel()
	u := newModelUser(t, `- attribute: v
  value: {model: product, id: {last: product_id.similar, of: A}, where: {in_stock: true}, columns: [price, image]}`)
	u.want("without an id", u.value(), `null`)
	u.send(`"origin":"public","properties":{"product_id":7}`)
	u.want("after the event", u.value(), `[{"price":20}]`)
	u.change(u.loaded(true, "product", "9", `{"in_stock":true,"margin":5,"price":41}`))
	u.want("after the load", u.value(), `[{"price":20},{"price":41}]`)
}

func TestOnlyTheFirstHundredIDsCount(t *testing.T) {
	t.Parallel()
	u := newModelUser(t, "- {attribute: v, value: {model: product, id: {trait: ids}, columns: [price]}}")
	u.send(`"type":"identify","traits":{"ids":[8,"8",` + strings.Repeat(`"x",`, 97) + `7,9]}`)
	u.want("101 ids", u.value(), `[{"price":20},{"price":10}]`)
}

const backInStock = `- audience: a
  when: {model: product, id: {last: product_id, of: A, where: {product_id.in_stock: false}, keep: 5, within: 1d}, where: {in_stock: true}}
`

// A sweep skips such a state, so a user in memory must end with the same one.
func TestALoadOfOtherRowsChangesNoState(t *testing.T) {
	t.Parallel()
	u := newModelUser(t, `- audience: a
  when: {model: product, id: {last: product_id, of: B, within: session}, where: {in_stock: true}}`)
	u.send(`"properties":{"product_id":8}`)
	load := u.loaded(true, "product", "7", `{"in_stock":true}`)
	skipped, err := session.DecodeUnaffected("u", u.s.Encode(nil), load, session.Config{})
	if err != nil {
		t.Fatal(err)
	}
	u.change(load)
	if _, err := skipped.Step(u.ev, rules.Input{Kind: rules.TickInput, At: u.now, Seq: u.seq}); err != nil {
		t.Fatal(err)
	}
	if got, want := u.s.Encode(nil), skipped.Encode(nil); !bytes.Equal(got, want) {
		t.Errorf("the state after the load: got %x, want %x", got, want)
	}
}

func TestALoadsSweepSkipsNoUserWhoWaitsForAMerge(t *testing.T) {
	t.Parallel()
	u := newModelUser(t, backInStock)
	u.send(`"type":"identify","anonymousId":"device"`)
	in := rules.Input{Kind: rules.RulesInput, At: u.now + 1, Seq: u.seq + 1, Rules: u.loaded(true, "product", "7", `{"in_stock":true}`)}
	if session.NewProbe(session.Config{}).Unaffected("u", u.s.Encode(nil), u.s.Rules(), in) {
		t.Error("got an unaffected user, whose snapshot would then be refused for a missed change")
	}
}

func TestOnlyADirectLoadThatIsNewsHasTheCauseTraits(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		news        bool
		skips       uint64
		hold, wants string
	}{
		"news":              {news: true, wants: "0s +a traits"},
		"silent":            {wants: "0s +a rule_changed"},
		"skipped revision":  {news: true, skips: 1, wants: "0s +a rule_changed"},
		"news, then wait":   {news: true, hold: "  hold_for: 1m", wants: "1m +a deadline"},
		"silent, then wait": {hold: "  hold_for: 1m", wants: "1m +a rule_changed"},
	} {
		u := newModelUser(t, backInStock+c.hold)
		u.send(`"properties":{"product_id":7}`)
		set := u.loaded(c.news, "product", "7", `{"in_stock":true}`)
		got := u.change(set.AsLoad(set.Revision()+c.skips, c.news, u.s.Rules().Rows()))
		u.now += 60_000
		u.want(name, got+u.step(rules.Input{Kind: rules.TickInput}), c.wants)
	}
}

func TestARowsDateIsADeadline(t *testing.T) {
	t.Parallel()
	u := newModelUser(t, "- {audience: a, when: {model: account, id: {trait: account_id}, where: {plan: trial, ends: {within_next: 3d}}}}")
	u.send(`"type":"identify","traits":{"account_id":"acme"}`)
	u.change(u.loaded(false, "account", "acme", `{"ends":"2026-01-06T00:00:00Z","plan":"trial"}`))
	u.now += 10 * 24 * 3600_000
	u.want("ten days", u.step(rules.Input{Kind: rules.TickInput}), "2d +a window, 5d -a window")
}

func TestAPageNamesNoAccount(t *testing.T) {
	t.Parallel()
	u := newModelUser(t, `- {audience: by-trait, when: {model: account, id: {trait: account_id}}}
- {audience: by-event, when: {model: account, id: {last: context.groupId, of: {type: identify}}}}
- {audience: any-page, when: {model: account, id: {trait: account_id}, from_pages: true}}
- {audience: other-plan, when: {model: account, id: {trait: other}, where: {plan: {neq: pro}}}}`)
	const call = `"type":"identify","traits":{"account_id":"acme","other":"none"},"context":{"groupId":"acme"}`
	u.want("a page with a token", u.send(call+`,"origin":"public","verified":true`), "0s +any-page session_start")
	x, _ := u.s.Explain(u.now, "by-trait", nil)
	u.want("its explanation", x.When.Unread, `the id "acme" is ignored, because no server has set account_id for this user`)
	u.want("a server with the same value", u.send(call), "0s +by-event event, 0s +by-trait event")
	x, _ = u.s.Explain(u.now, "other-plan", nil)
	u.want("an unknown id", x.When.Unread, `model account has no row "none"`)
}

func TestAnUnlistedColumnMatchesNoEventAndIsBackfilledOnceListed(t *testing.T) {
	t.Parallel()
	compiled := compileYAML(t, 1, modelDeclarations+"- {audience: a, when: {event: A, where: {product_id.brand: {neq: Zed}}}}")
	unlisted := compiled.WithColumns(map[string][]string{"product": {"price"}}).WithRows(catalogRows())
	u := &modelUser{t: t, s: session.New("u", unlisted, session.Config{}), ev: rules.NewEvaluator(), now: start}
	u.want("an event", u.send(`"properties":{"product_id":7}`), "")
	if got := unlisted.ModelReads("a"); len(got) != 1 || !slices.Equal(got[0].Unlisted, []string{"brand"}) {
		t.Errorf("got the reads %+v, want brand as unlisted", got)
	}
	other := compiled.WithColumns(map[string][]string{"product": {"name", "price"}})
	listed := compiled.WithColumns(map[string][]string{"product": {"brand", "price"}}).WithRows(catalogRows())
	if rules.NewReplay(unlisted, other) != nil {
		t.Error("another column starts a backfill")
	}
	if plan := rules.NewReplay(unlisted, listed); plan == nil || plan.Set.NeedsRows() {
		t.Error("the column starts no backfill with the rows")
	}
}

func TestAStepWithoutRowsFails(t *testing.T) {
	t.Parallel()
	for _, when := range []string{"{event: A, where: {product_id.brand: {neq: Zed}}}", "{model: product, id: {last: product_id, of: A}}"} {
		set := compileYAML(t, 1, modelDeclarations+"- {audience: a, when: "+when+"}")
		event, err := set.DecodeEvent([]byte(`{"userId":"u","event":"A","properties":{"product_id":8}}`), membership.JSON)
		if err != nil {
			t.Fatal(err)
		}
		_, err = session.New("u", set, session.Config{}).Step(rules.NewEvaluator(), rules.Input{At: start, Seq: 1, Event: event})
		if !set.NeedsRows() || !strings.Contains(fmt.Sprint(err), "has no rows") {
			t.Errorf("%s: got %v, want an error about the rows", when, err)
		}
	}
}

func TestASweepSkipsOnlyUsersWhoNameNoChangedRow(t *testing.T) {
	t.Parallel()
	u := newModelUser(t, "- {audience: a, when: {model: product, id: {first: product_id, of: A, within: 1h}, where: {in_stock: true}}}")
	u.send(`"properties":{"product_id":7}`)
	u.now += 60_000
	u.send(`"properties":{"product_id":9}`)
	from := u.s.Rules()
	for id, want := range map[string]bool{"7": false, "9": false, "8": true, "new": true} {
		in := rules.Input{Kind: rules.RulesInput, At: u.now + 1, Seq: 9, Rules: u.loaded(true, "product", id, `{"in_stock":true}`)}
		if got := session.NewProbe(session.Config{}).Unaffected("u", u.s.Encode(nil), from, in); got != want {
			t.Errorf("row %s is in stock: got unaffected %t, want %t", id, got, want)
		}
	}
	if scope := rules.ScopeOf(from, u.loaded(true, "product", "8", `{"in_stock":true,"price":1}`)); !scope.Dormant {
		t.Error("a column that no condition reads causes a scan")
	}
	if scope := rules.ScopeOf(from, u.loaded(true, "product", "8", "")); scope.Dormant {
		t.Error("a removed row causes no scan")
	}
}
