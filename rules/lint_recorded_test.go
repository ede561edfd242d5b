package rules

import (
	"strings"
	"testing"

	"github.com/usher-audiences/usher/rules/audience"
	"github.com/usher-audiences/usher/rules/membership"
)

const recordedYAML = `
audience: a
when:
  any:
    - {event: Product Viewed, where: {brand: acer, price: {gte: 10}}}
    - {event: Product Viewed, where: {brand: asus}}
    - {event: Product Viewed, where: {context.device.type: phone}}
    - {event: Prodct Viewed}
    - {event: [Order Completed, Checkout Started]}
    - {event: "*", where: {colour: red}}
    - {type: identify, where: {traits.plan: pro}}
    - {page: Home, since: {event: Login}}
    - {sequence: [{as: v, event: Product Viewed}, {event: Product Added, where: {id: {ref: v.id}}}, {absent: Order Cancelled, for: 1m}]}
    - {trait: plan, eq: pro}
    - {trait: plna, eq: pro}
    - {trait: address.city, eq: Oslo}
    - {trait: none, exists: false}
    - {event: Product Viewed, where: 'properties.prise > 3.0'}
    - {event: Product Viewed, where: 'properties.price > 300.0'}
    - {event: Product Viewed, where: 'properties.price > 3.0 && !has(properties.sold)'}
    - {event: Product Viewed, where: {brnd: acer}}
    - {trait: plan, in: [Pro, free]}
    - {trait: since, within_last: 7d}
    - {context: device.type, eq: desktop}
    - {context: device.type, eq: desk}
    - {context: app.name, eq: x}
    - {session: campaign.source, eq: news}
    - {session: entry.page, starts_with: /}
    - {event: "Product *", where: {price: {gte: 9}}}
    - {event: "Products *"}
    - {sum: prise, of: Product Viewed, gte: 1}
    - {sum: price, of: Product Viewed, gte: 1}
    - {sum: brand, of: Product Viewed, gte: 1}
    - {distinct: brand, of: Product Viewed, gte: 1}
    - {last: price, of: Product Viewed, gt: 9}
    - {first: brand, of: Product Viewed, eq: asus}
    - {last: brand, of: Product Viewed, neq: asus}
    - {trait: born, before: 2000-01-01}
    - {trait: visits, gt: 3}
    - {context: app.built, within_last: 7d}
    - {event: Product Viewed, where: 'properties.price < 10.0'}
    - {event: Product Viewed, where: 'properties.brand > 10.0'}
    - {event: Checkout Started, where: {items.sku: x2}}
everyone: true
`

const recordedFindings = `a.yaml:5:52: price of event Product Viewed: 1 of 3 recorded values cannot be compared because they are not numbers or dates
  recorded values: "1,200"
a.yaml:6:39: no recorded event Product Viewed has brand = asus
  recorded values: "acer"
a.yaml:7:39: no recorded event Product Viewed has context.device.type = phone
  recorded values: "desk"
a.yaml:8:7: the log has no event Prodct Viewed
  did you mean "Product Viewed"?
a.yaml:12:27: the log has no event Login
  send it, or check the name
a.yaml:13:110: the log has no event Order Cancelled
  send it, or check the name
a.yaml:15:7: no recorded message has the trait plna
  did you mean "plan"?
a.yaml:16:7: no recorded message has the trait address.city
  recorded fields: address, born, plan, visits
a.yaml:18:38: no recorded event Product Viewed has properties.prise
  did you mean "price"?
  the expression fails without it, and is false
a.yaml:19:7: none of 3 recorded events is event Product Viewed where properties.price > 300.0
  check the comparisons
a.yaml:19:38: where fails on 1 of 3 recorded event Product Viewed, and is false for them: it cannot compare or convert a value
  recorded values: properties.price "1,200"; double(x) reads a number that came as text
a.yaml:20:38: where fails on 1 of 3 recorded event Product Viewed, and is false for them: it cannot compare or convert a value
  recorded values: properties.price "1,200"; double(x) reads a number that came as text
a.yaml:21:39: no recorded event Product Viewed has brnd
  did you mean "brand"?
a.yaml:22:7: no recorded message has the trait plan in [Pro, free]
  recorded values: "pro"
a.yaml:24:7: no recorded event has context device.type = desktop
  recorded values: "desk"
a.yaml:26:7: no recorded event has context app.name
  send it, or check the name
a.yaml:27:7: no recorded event has the session's campaign.source
  send it, or check the name
a.yaml:29:36: price of event Product *: 1 of 3 recorded values cannot be compared because they are not numbers or dates
  recorded values: "1,200"
a.yaml:30:7: the log has no event Products *
  send it, or check the name
a.yaml:31:7: no recorded event Product Viewed has prise
  did you mean "price"?
a.yaml:32:7: price of event Product Viewed: 1 of 3 recorded values cannot be compared because they are not numbers or dates
  recorded values: "1,200"
a.yaml:33:7: no recorded event Product Viewed has brand as a number
  recorded values: "acer"
a.yaml:35:7: price of event Product Viewed: 1 of 3 recorded values cannot be compared because they are not numbers or dates
  recorded values: "1,200"
a.yaml:36:7: no recorded event Product Viewed has brand = asus
  recorded values: "acer"
a.yaml:38:7: the trait born: 1 of 2 recorded values cannot be compared because they are not numbers or dates
  recorded values: "31.12.1999"
a.yaml:39:7: the trait visits: 1 of 2 recorded values cannot be compared because they are not numbers or dates
  recorded values: "many"
a.yaml:40:7: context app.built: 1 of 1 recorded values cannot be compared because they are not numbers or dates
  recorded values: "today"
a.yaml:41:38: where fails on 1 of 3 recorded event Product Viewed, and is false for them: it cannot compare or convert a value
  recorded values: properties.price "1,200"; double(x) reads a number that came as text
a.yaml:42:38: where fails on 3 of 3 recorded event Product Viewed, and is false for them: it cannot compare or convert a value
  recorded values: properties.brand "acer"; double(x) reads a number that came as text
a.yaml:43:41: no recorded event Checkout Started has items.sku = x2
  recorded values: ["x1"]`

// TestSightings checks the finding for each kind of condition that a log cannot satisfy.
func TestSightings(t *testing.T) {
	defs, err := audience.Parse("a.yaml", []byte(recordedYAML))
	if err != nil {
		t.Fatal(err)
	}
	s := NewSightings(defs)
	set, err := Compile(1, nil)
	if err != nil {
		t.Fatal(err)
	}
	for _, body := range []string{
		`{"type":"track","event":"Product Viewed","userId":"u","properties":{"brand":"acer","price":9}}`,
		`{"type":"track","event":"Product Viewed","userId":"u","properties":{"brand":"acer","price":10},"context":{"device":{"type":"desk"}}}`,
		`{"type":"track","event":"Product Viewed","userId":"u","properties":{"brand":"acer","price":"1,200"}}`,
		`{"type":"track","event":"Checkout Started","userId":"u","properties":{"items":[{"sku":"x1"}]}}`,
		`{"type":"track","event":"Product Added","userId":"u","properties":{"colour":"red"}}`,
		`{"type":"identify","userId":"u","traits":{"plan":"pro","born":"1999-12-31","visits":4}}`,
		`{"type":"identify","userId":"u","traits":{"plan":"pro","born":"31.12.1999","visits":"many"},"context":{"app":{"built":"today"}}}`,
		`{"type":"page","name":"Home","userId":"u","properties":{"path":"/home"}}`,
	} {
		ev, err := set.DecodeEvent([]byte(body), membership.JSON)
		if err != nil {
			t.Fatal(err)
		}
		s.Event(ev, 0)
	}
	s.Traits(&TraitUpdate{Traits: map[string]any{"address": nil}}, 0)
	if got := s.Findings().Error(); got != recordedFindings {
		t.Errorf("got\n%s\nwant\n%s", got, recordedFindings)
	}
}

// TestEveryKindIsSighted fails for a kind of condition that Sightings does not check. The exempt kinds read
// no events of their own.
func TestEveryKindIsSighted(t *testing.T) {
	for _, when := range audience.Examples() {
		defs, err := Parse("f", []byte("audience: a\neveryone: true\nwhen: "+when))
		if err != nil {
			t.Fatalf("%s: %v", when, err)
		}
		audience.Walk(defs[0].When, func(c audience.Condition) {
			switch c := c.(type) {
			case *audience.Membership, *audience.TimeOfDay, *audience.Bucket, *audience.User, *audience.AttributeRef:
				return
			case *audience.SessionProperty:
				if !strings.Contains(c.Path, ".") { // a property of the session, not of its entry
					return
				}
			}
			if len(c.Inner()) > 0 {
				return
			}
			s := NewSightings(nil)
			if s.condition(c); len(s.matches)+len(s.ofEvents)+len(s.ofTraits) == 0 {
				t.Errorf("%s: nothing is looked for in a log", c.Label())
			}
		})
	}
}

func TestUnknownZonesAreReported(t *testing.T) {
	t.Parallel()
	const tz = "tz: {trait: address.zone, else: Asia/Tokyo}"
	for _, definition := range []string{
		"when: {time: {hour: 9, " + tz + "}}",
		"when: {event: A, within: {this: day, " + tz + "}}",
		"when: {sum: n, of: A, gt: 1, per: {calendar: day, " + tz + "}}",
		"when: {trait: pets, some: {due: {within_last: 1d, " + tz + "}}}",
		"when: {event: A}, max_entries: {count: 1, per: day, " + tz + "}",
		"when: {event: A}, enter_during: {hour: 9, " + tz + "}",
		"when: {event: A}, carry: {today: {event: A, within: {this: day, " + tz + "}}}",
	} {
		defs, err := audience.Parse("a.yaml", []byte("{audience: a, "+definition+"}"))
		if err != nil {
			t.Fatal(err)
		}
		s := NewSightings(defs)
		for _, zone := range []any{"Europe/Paris", "Pacific Time (US & Canada)", -8.0, nil, ""} {
			s.Traits(&TraitUpdate{Traits: map[string]any{"address": map[string]any{"zone": zone}}}, 0)
		}
		got := s.Unread()
		if len(got) != 1 || !strings.Contains(got[0].Message, "2 of 3") || !strings.Contains(got[0].Message, "Asia/Tokyo") || !strings.Contains(got[0].Remedy, "Pacific Time") {
			t.Errorf("%s: got %v, want one finding with the unknown zones", definition, got)
		}
	}
}

func TestMisspelledTraitOfAFormulaIsReported(t *testing.T) {
	t.Parallel()
	defs, err := audience.Parse("a.yaml", []byte(`{audience: a, when: {formula: a == b, with: {a: {trait: spend}, b: {trait: budget}}}}`))
	if err != nil {
		t.Fatal(err)
	}
	s := NewSightings(defs)
	s.Stored("ann", map[string]any{"spent": 1.0, "budget": 2.0}, 0)
	if got := s.Findings(); len(got) != 1 || got[0].Nearest != "spent" {
		t.Errorf("got %v, want one finding that suggests spent", got)
	}
}

func TestLongListAsTheKeyOfPerIsReported(t *testing.T) {
	defs, err := audience.Parse("a.yaml", []byte("audience: a\nwhen: {event: A, per: items.sku, count: 2, within: 1d}"))
	if err != nil {
		t.Fatal(err)
	}
	set, err := Compile(1, nil)
	if err != nil {
		t.Fatal(err)
	}
	s := NewSightings(defs)
	for _, step := range []struct{ members, findings int }{{1, 0}, {99, 0}, {250, 1}} {
		items := strings.Repeat(`{"sku":"x"},`, step.members-1) + `{"sku":"y"}`
		ev, err := set.DecodeEvent([]byte(celEvent(`{"items":[`+items+`]}`)), membership.JSON)
		if err != nil {
			t.Fatal(err)
		}
		s.Event(ev, 0)
		if got := s.Findings(); len(got) != step.findings {
			t.Fatalf("after a list of %d: got %v, want %d findings", step.members, got, step.findings)
		}
	}
	if got, want := s.Findings()[0].Message, "items.sku is a list of up to 250 members in 1 of 3"; !strings.HasPrefix(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}
