package example_test

import (
	"encoding/json"
	"strings"
	"testing"
	"time"

	"github.com/usher-audiences/usher/bus/journal"
	"github.com/usher-audiences/usher/internal/base/level"
	"github.com/usher-audiences/usher/internal/destination/example"
	"github.com/usher-audiences/usher/rules"
	"github.com/usher-audiences/usher/rules/audience"
)

const definitions = `
model: product
id: [product_id, products.product_id]
---
entity: order
id: order_id
events: [Ordered]
---
attribute: first_name
value: {trait: firstName}
---
attribute: greeting
value: {formula: "'Dear ' + first_name"}
---
attribute: additions
value: {last: {formula: properties}, of: Added, since: Ordered, within: 7d, keep: 10}
---
attribute: order_total
scope: order
value: {sum: total, of: Ordered}
---
audience: a
when: {event: Never Sent}
`

// named returns recorded events with the properties of a JSON object.
func named(t *testing.T, call, name, properties string) journal.Named {
	t.Helper()
	var fields map[string]json.RawMessage
	if err := json.Unmarshal([]byte(properties), &fields); err != nil {
		t.Fatal(err)
	}
	n := journal.Named{Type: call, Name: name}
	for field, value := range fields {
		n.Properties = append(n.Properties, journal.Property{Name: field, Values: []journal.Value{{Value: value}}})
	}
	return n
}

func invent(t *testing.T, settings string, attributes []string, recorded ...journal.Named) example.Values {
	t.Helper()
	all, err := rules.Parse("", []byte(definitions+settings))
	if err != nil {
		t.Fatal(err)
	}
	return example.NewPlan(all[len(all)-1].Carry, attributes, all).Invent(recorded, audience.TestStart)
}

func TestValuesHaveTheShapeOfTheirDefinition(t *testing.T) {
	t.Parallel()
	const undone = `{sum: {formula: "event == 'Dropped' ? -properties.quantity : properties.quantity"}, of: [Dropped, Put], per: sku, gt: 0, within: 1d}`
	for value, want := range map[string]string{
		`{last: order_id, of: Ordered, where: {paid: true}, since: Refunded}`: `"TEST-1001"`,
		`{last: name, of: "Viewed *", keep: 5}`:                               `["Canvas bag","Wool socks"]`,
		`{sum: products.price, of: Ordered}`:                                  `135.5`,
		`{max: weight, of: Ordered}`:                                          `2`,
		`{last: context.page.url, of: {page: "*"}}`:                           `"https://example.com/products/1"`,
		`{event: Viewed}`:                                                     `2`,
		`{trait: address.city}`:                                               `"Example city"`,
		`{attribute: greeting}`:                                               `"Dear Alex"`,
		`{context: locale}`:                                                   `"Example field"`,
		`{formula: "additions.map(a, {'at': a.price})"}`:                      `[{"at":49.5},{"at":18.25}]`,
		undone: `[{"key":"TEST-1002","value":2},{"key":"TEST-1001","value":1}]`,
	} {
		if got := string(invent(t, "carry: {field: "+value+"}", nil).Data["field"]); got != want {
			t.Errorf("%s: got %s, want %s", value, got, want)
		}
	}
}

func TestValuesOfModelsHaveTheirColumns(t *testing.T) {
	t.Parallel()
	const cart = `{model: product, id: {last: product_id, of: Added, keep: 20}, where: {in_stock: true}, columns: [name, price, in_stock]}`
	for value, want := range map[string]string{
		cart: `[{"in_stock":true,"name":"Canvas bag","price":49.5},{"in_stock":true,"name":"Wool socks","price":18.25}]`,
		`{model: product, id: {trait: wish}, columns: [name]}`:          `[{"name":"Canvas bag"}]`,
		`{formula: "rows.map(r, r.price)", with: {rows: ` + cart + `}}`: `[49.5,18.25]`,
		`{last: product_id.name, of: Viewed, keep: 5}`:                  `["Canvas bag","Wool socks"]`,
		`{sum: products.product_id.price, of: Ordered}`:                 `135.5`,
		`{event: Viewed, per: product_id.brand}`:                        `[{"key":"Example brand","value":1},{"key":"Another brand","value":1}]`,
	} {
		if got := string(invent(t, "carry: {field: "+value+"}", nil).Data["field"]); got != want {
			t.Errorf("%s: got %s, want %s", value, got, want)
		}
	}
}

func TestEntitysValuesAndTheRecipientsAttributes(t *testing.T) {
	t.Parallel()
	values := invent(t, "scope: order\ncarry: {total: {attribute: order_total}}", []string{"first_name", "undefined"})
	const want = `{"data":{"total":67.75},"attributes":{"first_name":"Alex"}}`
	if got, err := json.Marshal(values); err != nil || string(got) != want {
		t.Errorf("got %s, %v, want %s", got, err, want)
	}
}

func TestRecordedEventsGiveTypesAndNoValues(t *testing.T) {
	t.Parallel()
	ordered := named(t, "track", "Ordered", `{"order_id": 7, "customer": 7, "total": "31.40", "currency": "CHF", "gift": false, "due": "1999-01-02",
		"lines": [{"sku": "private", "note": "private"}], "by": {"private@example.org": 1, "contact": "private@example.org"}}`)
	values := invent(t, "carry: {order: {last: {formula: properties}, of: Ordered}, level: {trait: level}}", nil,
		ordered, named(t, "identify", "", `{"level": 7}`))
	var order map[string]json.RawMessage
	if err := json.Unmarshal(values.Data["order"], &order); err != nil || strings.Contains(string(values.Data["order"]), "private") {
		t.Fatalf("got %s, %v, want an object without a recorded value", values.Data["order"], err)
	}
	order["level"] = values.Data["level"]
	for field, want := range map[string]string{
		"order_id": `999000001`, "total": `"49.5"`, "currency": `"CHF"`, "gift": `true`, "level": `1`, "by": `{"contact":"alex@example.com"}`,
		"customer": `999000001`, "lines": `[{"note":"Example note","sku":"TEST-1001"},{"note":"Another note","sku":"TEST-1002"}]`,
	} {
		if got := string(order[field]); got != want {
			t.Errorf("%s: got %s, want %s", field, got, want)
		}
	}
	if due := string(order["due"]); len(due) != len(`"1999-01-02"`) || strings.Contains(due, "1999") {
		t.Errorf("due: got %s, want another date", due)
	}
}

func TestDeepRecordedListsGiveASmallExample(t *testing.T) {
	t.Parallel()
	deep := named(t, "track", "Added", `{"x": `+strings.Repeat("[", 90)+"1"+strings.Repeat("]", 90)+`}`)
	if got := invent(t, "carry: {x: {last: {formula: properties}, of: Added}}", nil, deep).Data["x"]; len(got) > 2000 {
		t.Errorf("got %d bytes, want at most 2000", len(got))
	}
}

// Vancouver's day begins at 07:00 UTC from level 23, and an hour later at level 22. The invented views are just before.
func TestValuesHaveTheResultsOfTheInstallationsLevel(t *testing.T) {
	t.Parallel()
	all, err := rules.Parse("", []byte(definitions+"carry: {views: {event: Viewed, within: {this: day, tz: America/Vancouver}}}"))
	if err != nil {
		t.Fatal(err)
	}
	now := time.Date(2027, time.January, 3, 7, 0, 0, 0, time.UTC).UnixMilli() + 1
	for at, want := range map[level.Level]string{level.Base: "2", level.Previous: "0"} {
		plan := example.NewPlan(all[len(all)-1].Carry, nil, all)
		plan.Level = at
		if got := string(plan.Invent(nil, now).Data["views"]); got != want {
			t.Errorf("at level %d: got %s views, want %s", at, got, want)
		}
	}
}
