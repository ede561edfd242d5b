package rules

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/usher-audiences/usher/rules/audience"
	"github.com/usher-audiences/usher/rules/membership"
)

// readingTime is 2026-01-01.
const readingTime = 1_767_225_600_000

// valuesOf returns an event A with each value as its property, its trait and its context's member of that name.
func valuesOf(name string, values ...string) (bodies []string) {
	for _, v := range values {
		member := fmt.Sprintf(`{%q:%s}`, name, v)
		bodies = append(bodies, `"event":"A","properties":`+member+`,"context":`+member, `"type":"identify","traits":`+member)
	}
	return bodies
}

func pageCall(name, path string) string {
	return fmt.Sprintf(`"type":"page","name":%q,"properties":{"path":%q}`, name, path)
}

func parseRule(t *testing.T, when string) []*audience.Definition {
	t.Helper()
	const attributes = `
- {attribute: latest, value: {last: v, of: A}}
- {attribute: copied, value: {trait: v}}`
	text := "- {audience: a, when: " + when + "}"
	if strings.Contains(when, "attribute") {
		text += attributes
	}
	defs, err := audience.Parse("a.yaml", []byte(text))
	if err != nil {
		t.Fatal(err)
	}
	return defs
}

// show gives a linter events, each as the members of its body.
func show(t *testing.T, s *Sightings, bodies ...string) *Sightings {
	t.Helper()
	set, err := Compile(1, nil)
	if err != nil {
		t.Fatal(err)
	}
	for _, body := range bodies {
		ev, err := set.DecodeEvent([]byte(`{"userId":"u",`+body+`}`), membership.JSON)
		if err != nil {
			t.Fatal(err)
		}
		s.Event(ev, readingTime)
	}
	return s
}

// misreadCase is a condition, some messages, and the one finding that they give.
type misreadCase struct {
	when   string
	bodies []string
	want   string
}

func misreadSpellings() []misreadCase {
	plans := valuesOf("v", `"pro"`, `"PRO"`, `"PRO"`, `"free"`)
	untidy := valuesOf("v", `"a b"`, `"A_B"`, `" a b"`, `"c"`)
	const upper = ` misses 2 of 3 values, such as "PRO": add ci: true`
	const excluded = `v misses 2 of 3 values, such as "PRO", so people enter wrongly: add ci: true`
	return []misreadCase{
		{`{event: A, where: {v: [pro, team]}}`, plans, `v` + upper},
		{`{trait: v, eq: pro}`, plans, `the trait v` + upper},
		{`{context: v, eq: pro}`, plans, `context v` + upper},
		{`{last: v, of: A, eq: pro}`, plans, `last v` + upper},
		{`{attribute: latest, eq: pro}`, plans, `the attribute latest` + upper},
		{`{attribute: copied, eq: pro}`, plans, `the attribute copied` + upper},
		{`{changed: v, from: pro, to: free, within: 1d}`, plans, `the earlier value of v` + upper},
		{`{formula: n > 1, with: {n: {event: A, where: {v: pro}}}}`, plans, `v` + upper},
		{`{event: A}, carry: {n: {event: A, where: {v: pro}}}`, plans, `v` + upper},
		{`{event: A}, goal: {event: A, where: {v: pro}, within: 1d}`, plans, `v` + upper},
		{`{held: {at_least: {n: 1, of: [{sum: {formula: "1.0"}, of: A, where: {v: pro}, gt: 1}]}}, for: 1m}`, plans, `v` + upper},
		{`{none: [{event: A, where: {v: pro}}]}`, plans, excluded},
		{`{event: A, where: {v: pro}, count: 0}`, plans, excluded},
		{`{event: A, since: {event: A, where: {v: pro}}}`, plans, excluded},
		{`{sequence: [{event: A}, {absent: A, where: {v: pro}, for: 1m}]}`, plans, excluded},
		{`{trait: v, neq: pro}`, plans, `the trait v wrongly matches 2 of 3 values, such as "PRO", so people enter wrongly: add ci: true`},
		{`{trait: v, eq: Free}`, plans, `the trait v misses 1 of 1 values, such as "free": add ci: true`},
		{`{trait: v, some: {k: pro}}`, valuesOf("v", `[{"k":"Pro"}]`), `the trait v.k misses 1 of 1 values, such as "Pro": add ci: true`},
		{
			`{session: device.type, eq: ios}`, []string{`"event":"A","context":{"device":{"type":"iOS"}}`},
			`the session's device.type misses 1 of 1 values, such as "iOS": add ci: true`,
		},
		{`{trait: v, eq: a b}`, untidy, `the trait v misses 2 of 3 values, such as " a b": write in: ["a b", " a b", "A_B"]`},
		{`{trait: v, in: [a b, C]}`, untidy, `the trait v misses 3 of 4 values, such as " a b": add " a b", "A_B" to the list, and add ci: true`},
		{`{trait: v, eq: Zürich}`, valuesOf("v", `"Zu\u0308rich"`), `the trait v misses 1 of 1 values, such as "Zu\u0308rich": write in: ["Zürich", "Zu\u0308rich"]`},
		{`{trait: v, in: [aB3xK9, pro]}`, plans, `the trait v misses 2 of 3 values, such as "PRO": add "PRO" to the list`},
	}
}

func misreadBlanksDatesAndNames() []misreadCase {
	blanks := valuesOf("v", `"x"`, `""`, `" "`, `[]`, `""`)
	days := valuesOf("v", `"2025-11-10T14:00:00Z"`, `"2025-11-30T14:00:00Z"`, `"2099-01-01"`)
	return []misreadCase{
		{
			`{event: A, where: {v: {exists: true}}}`, blanks,
			`v wrongly matches 4 of 5 values, such as "", so people enter wrongly: write blank: false in place of exists`,
		},
		{`{trait: v, exists: false}`, blanks, `the trait v misses the 4 of 5 values that are blank, such as "": write blank: true in place of exists`},
		{
			`{event: A, where: {v: {neq: ""}}}`, valuesOf("v", `"x"`, `null`),
			`v wrongly matches 1 of 2 values, such as a missing one, so people enter wrongly: write blank: false in place of neq`,
		},
		{
			`{changed: v, from: {exists: false}, within: 1d}`, blanks,
			`the earlier value of v misses the 4 of 5 values that are blank, such as "": write from: {blank: true} and to: {blank: false}`,
		},
		{
			`{trait: v, between: [2025-11-01, 2025-11-30]}`, days,
			`the trait v misses 1 of 2 values, such as "2025-11-30T14:00:00Z": write gte: 2025-11-01, lt: 2025-12-01 in place of between`,
		},
		{
			`{trait: v, lte: 2025-11-30}`, valuesOf("v", `"2025-11-30T20:00:00-08:00"`, `"2025-12-01T01:00:00+09:00"`),
			`the trait v misses 1 of 1 values, such as "2025-11-30T20:00:00-08:00": write lt: 2025-12-01 in place of lte`,
		},
		{
			`{trait: v, lt: now}`, days,
			`the trait v wrongly matches 1 of 3 values, such as "2099-01-01", so people enter wrongly: write more_than_ago: 1s in place of lt`,
		},
		{`{trait: v, gt: now}`, days, `the trait v misses 1 of 1 values, such as "2099-01-01": write within_next: 36500d in place of gt`},
		{`{event: Order Paid}`, []string{`"event":"order_paid"`}, `event Order Paid misses 1 of 1 events, such as "order_paid": add "order_paid" to its names`},
		{`{event: A, count: 2}`, []string{`"event":"a"`}, `event A misses 1 of 1 events, such as "a": add "a" to its names`},
		{`{screen: Home}`, []string{`"type":"screen","name":"home"`}, `screen Home misses 1 of 1 views, such as "home": add "home" to its names`},
		{`{page: /a, count: 2}`, []string{pageCall("", "/a"), pageCall("", "/a/")}, `page /a misses 1 of 2 views, such as "/a/": add "/a/" to its names`},
	}
}

func TestMisreadingHasTheNumbersAndAnEditThatEndsIt(t *testing.T) {
	t.Parallel()
	for _, tc := range slices.Concat(misreadSpellings(), misreadBlanksDatesAndNames()) {
		defs := parseRule(t, tc.when)
		found := show(t, NewSightings(defs), tc.bodies...).Findings()
		if len(found) != 1 || found[0].Message != tc.want || found[0].Note || found[0].Edit == nil {
			t.Errorf("%s: got %v, want one warning with an edit: %s", tc.when, found, tc.want)
			continue
		}
		var err error
		if defs[0], err = found[0].Edit.Apply(defs[0]); err != nil {
			t.Fatalf("%s: %v", tc.when, err)
		}
		if left := show(t, NewSightings(defs), tc.bodies...).Findings(); len(left) > 0 {
			t.Errorf("%s: after the edit to %s: got %v, want nothing", tc.when, defs[0].Canonical(), left)
		}
	}
}

func TestRightRuleOnUntidyDataHasNoMisreading(t *testing.T) {
	t.Parallel()
	plans, blanks := valuesOf("v", `"pro"`, `"Pro"`), valuesOf("v", `"x"`, `""`)
	days := valuesOf("v", `"2025-11-01T14:00:00Z"`, `"2025-11-30T14:00:00Z"`)
	for when, bodies := range map[string][]string{
		`{trait: v, eq: "5"}`:                                                 valuesOf("v", `"5"`, `"-5"`, `-5`),
		`{trait: v, eq: A-}`:                                                  valuesOf("v", `"A-"`, `"A"`, `"A+"`),
		`{trait: v, eq: aB3xK9}`:                                              valuesOf("v", `"aB3xK9"`, `"ab3xk9"`, `"Ab3Xk9"`),
		`{trait: video_id, eq: abc}`:                                          valuesOf("video_id", `"abc"`, `"ABC"`, `"aBc"`),
		`{trait: v, eq: a-b@example.com}`:                                     valuesOf("v", `"a_b@example.com"`),
		`{trait: v, contains: US}`:                                            valuesOf("v", `"US-East"`, `"business"`),
		`{trait: v, contains: -pro}`:                                          valuesOf("v", `"my product"`),
		`{trait: v, matches: "^[a-z]+$"}`:                                     plans,
		`{trait: v, eq: pro, ci: false}`:                                      plans,
		`{trait: v, eq: pro, ci: true}`:                                       plans,
		`{trait: v, eq: pro, neq: Pro}`:                                       plans,
		`{any: [{trait: v, eq: pro}, {trait: v, eq: Pro}]}`:                   plans,
		`{changed: v, from: Pro, to: pro, within: 1d}`:                        plans,
		`{event: A, where: {v: pro, kind: other}}`:                            plans,
		`{trait: v, exists: true}`:                                            valuesOf("v", `0`, `false`, `null`),
		`{trait: v, exists: true, ci: false}`:                                 blanks,
		`{trait: v, exists: true, neq: ""}`:                                   blanks,
		`{any: [{trait: v, exists: false}, {trait: v, eq: ""}]}`:              blanks,
		`{changed: v, to: {exists: true, ci: false}, within: 1d}`:             blanks,
		`{trait: v, between: [2025-11-01, 2025-11-30]}`:                       valuesOf("v", `"2025-11-30"`, `"2025-12-01"`),
		`{trait: v, gte: 2025-11-01, lt: 2025-12-01}`:                         days,
		`{trait: v, after: 2025-11-01}`:                                       days,
		`{trait: v, after: "2025-11-30T00:00:00Z"}`:                           days,
		`{page: /a-b}`:                                                        {pageCall("", "/A-B"), pageCall("", "/a_b")},
		`{page: "*", where: {path: {contains: help}}}`:                        {pageCall("", "/Help")},
		`{page: Cart}`:                                                        {pageCall("Cart", "/"), pageCall("Home", "/"), pageCall("", "/")},
		`{page: Blog}`:                                                        {pageCall("Blog", "/blog/a"), pageCall("", "/blog")},
		`{page: Help}`:                                                        {pageCall("Contact", "/help"), pageCall("", "/help/a")},
		`{event: A, where: "properties.v == 'pro' || properties.v == 'Pro'"}`: plans,
		`{any: [{page: "/blog/*"}, {page: Article}]}`:                         {pageCall("Article", "/blog/a")},
		`{sequence: [{event: order_paid}, {event: Order Paid}]}`:              {`"event":"order_paid"`, `"event":"Order Paid"`},
		`{event: "Product *"}`:                                                {`"event":"Production Started"`, `"type":"page","name":"product_list"`},
		`{event: A, per: v, count: 2}`:                                        valuesOf("v", `"aB3xK9"`, `"Ab3Xk9"`, `"-5"`, `"5"`),
	} {
		if got := show(t, NewSightings(parseRule(t, when)), bodies...).Misreadings(); len(got) > 0 {
			t.Errorf("%s: got %v, want nothing", when, got)
		}
	}
}

// Each rule is right on its messages, and some plausible edit would make it wrong. Add a row for each new kind of edit.
func TestAdviceLeavesRightRulesAlone(t *testing.T) {
	t.Parallel()
	shoes := valuesOf("v", `"Men's Shoes"`, `"Women's Shoes"`, `"mentor"`)
	tags := valuesOf("v", `[]`, `["vip"]`, `""`)
	days := valuesOf("v", `"2026-11-26T20:00:00-08:00"`, `"2026-11-27T10:00:00-08:00"`, `"2026-11-27T20:00:00-08:00"`)
	checkout := []string{pageCall("", "/checkout"), pageCall("Order Confirmation", "/checkout")}
	twice := []string{`"event":"Order Completed","properties":{"v":1}`, `"event":"order_completed","properties":{"v":1}`}
	for _, tc := range []struct {
		when   string
		bodies []string
		notes  int
	}{
		{`{event: A, where: {v: {contains: Men}}}`, shoes[:4], 0},
		{`{trait: v, not_contains: Men}`, shoes[:4], 0},
		{`{trait: v, starts_with: Men}`, shoes, 1},
		{`{trait: room_id, eq: A1}`, valuesOf("room_id", `"A1"`, `"a1"`), 1},
		{`{changed: v, to: vip, within: 1d}`, tags, 0},
		{`{changed: v, from: {exists: true}, to: vip, within: 1d}`, tags, 0}, // as it is stored
		{`{changed: v, from: vip, within: 1d}`, tags, 0},
		{`{changed: v, within: 1d}`, tags, 0},
		{`{trait: v, after: 2026-11-27, before: 2026-12-01}`, days, 0},
		{`{trait: v, gte: 2026-11-27, lt: 2026-11-28}`, days, 0},
		{`{trait: v, gt: 2026-11-27}`, days, 1},
		{`{trait: v, gt: 2026-11-27, ci: false}`, days, 0},
		{`{trait: v, gt: 2026-11-25}`, days, 0},
		{`{trait: v, gt: 2026-11-27}`, valuesOf("v", `"2026-11-27"`, `"2026-11-28"`), 0},
		{`{trait: v, between: [2026-11-27, 9999-12-31]}`, days, 0},
		{`{page: Order Confirmation}`, checkout, 0},
		{`{page: /checkout}`, checkout, 1},
		{`{event: Order Completed, count: 2}`, twice, 1},
		{`{event: Order Completed, count: {eq: 1}}`, twice, 1},
		{`{sum: v, of: Order Completed, gte: 2}`, twice, 1},
		{`{formula: n > 1, with: {n: {event: Order Completed}}}`, twice, 1},
		{`{sequence: [{event: Order Completed}, {absent: Order Completed, for: 1m}]}`, twice, 2},
		{`{event: "Order *"}`, []string{`"event":"Order Completed"`, `"event":"order_form_viewed"`}, 1},
	} {
		got := show(t, NewSightings(parseRule(t, tc.when)), tc.bodies...).Findings()
		advises := func(d audience.Diagnostic) bool {
			return !d.Note || d.Edit != nil || strings.Contains(d.Message, "wrongly")
		}
		if len(got) != tc.notes || slices.ContainsFunc(got, advises) {
			t.Errorf("%s: got %v, want only %d notes, without edits", tc.when, got, tc.notes)
		}
	}
}

func TestOnlyWhatCanBeMarkedAsMeantIsStrict(t *testing.T) {
	t.Parallel()
	var padded []string
	for n := range spellingsMax + 2 {
		padded = append(padded, valuesOf("v", `"a`+strings.Repeat(" ", n)+`"`)...)
	}
	plans := valuesOf("v", `"pro"`, `"PRO"`, `"pro "`)
	for _, tc := range []struct {
		when   string
		bodies []string
		want   string
	}{
		{`{trait: v, eq: pro}`, plans, "strict with an edit"},
		{`{trait: v, eq: pro, ci: true}`, plans, "lenient with an edit"},
		{`{event: A}`, []string{`"event":"A"`, `"event":"a"`}, "lenient with an edit"},
		{`{event: A, count: 2}`, []string{`"event":"A"`, `"event":"a"`, `"event":"a"`, `"event":"a"`}, "lenient"},
		{`{trait: hotel_id, eq: H1}`, valuesOf("hotel_id", `"H1"`, `"h1"`), "note"},
		{`{trait: v, gt: now}`, valuesOf("v", `"9999-12-31"`), "strict"},
		{`{last: v, of: A, lt: now}`, valuesOf("v", `"2099-12-31"`), "strict"},
		{`{trait: v, eq: a}`, padded, "note"},
		{`{trait: v, not_contains: shoe}`, valuesOf("v", `"Red Shoes"`), "note"},
		{`{trait: v, contains: shoe}`, valuesOf("v", `"Red Shoes"`), "strict"},
		{`{event: A, per: v, count: 2}`, plans, "note"},
		{`{event: A, per: v, count: 2}`, valuesOf("v", `""`), "note"},
		{`{event: A, where: "time > 0.0 && properties.v == 'pro'"}`, plans, "note"},
		{`{event: A, where: "'Pro' == context.v"}`, plans, "note"},
		{`{distinct: v, of: A, gte: 2}`, plans, "note"},
		{`{page: /a, where: "event != ''"}`, []string{pageCall("", "/a"), pageCall("P", "/a"), pageCall("P", "/b")}, "note"},
	} {
		found := show(t, NewSightings(parseRule(t, tc.when)), tc.bodies...).Misreadings()
		if len(found) != 1 {
			t.Fatalf("%s: got %v, want one finding", tc.when, found)
		}
		got := "strict"
		switch d := found[0]; {
		case d.Note:
			got = "note"
		case d.Lenient:
			got = "lenient"
		}
		if found[0].Edit != nil {
			got += " with an edit"
		}
		if got != tc.want {
			t.Errorf("%s: got %s for %v, want %s", tc.when, got, found, tc.want)
		}
	}
}

func TestRemedyShowsWhereCiGoes(t *testing.T) {
	t.Parallel()
	for when, want := range map[string]string{
		`{event: A, where: {v: pro}}`:         `write it as v: {eq: "pro", ci: true}; `,
		`{event: A, where: {v: [pro, team]}}`: `write it as v: {in: [...], ci: true}; `,
		`{changed: v, to: pro, within: 1d}`:   `write it as to: {eq: "pro", ci: true}; `,
		`{trait: v, eq: pro}`:                 "",
	} {
		want += "if it is meant exactly as written, add ci: false"
		got := show(t, NewSightings(parseRule(t, when)), valuesOf("v", `"PRO"`)...).Misreadings()
		if len(got) != 1 || got[0].Remedy != want {
			t.Errorf("%s: got %v, want the remedy %s", when, got, want)
		}
	}
}

func TestStraysAreIgnoredOnRequest(t *testing.T) {
	t.Parallel()
	defs := parseRule(t, `{all: [{event: A, where: {v: pro}}, {event: Order Paid}]}`)
	set, err := Compile(1, nil)
	if err != nil {
		t.Fatal(err)
	}
	for name, tc := range map[string]struct{ right, wrong, pages, want int }{
		"few":           {right: 10, wrong: 4},
		"small share":   {right: 600, wrong: 5},
		"one page":      {right: 10, wrong: 50, pages: 1},
		"several pages": {right: 10, wrong: 50, pages: 5, want: 2},
		"a server":      {right: 10, wrong: 5, want: 2},
	} {
		s := NewSightings(defs)
		s.IgnoreStrays()
		show(t, s, slices.Repeat([]string{`"event":"A","properties":{"v":"pro"}`, `"event":"Order Paid"`}, tc.right)...)
		for i := range tc.wrong {
			for _, body := range []string{`"event":"A","properties":{"v":"PRO"}`, `"event":"order_paid"`} {
				ev, err := set.DecodeEvent(fmt.Appendf(nil, `{"anonymousId":"g%d",%s}`, i%cmp.Or(tc.pages, 1), body), membership.JSON)
				if err != nil {
					t.Fatal(err)
				}
				ev.Public = tc.pages > 0
				s.Event(ev, readingTime)
			}
		}
		if got := s.Misreadings(); len(got) != tc.want {
			t.Errorf("%s: got %v, want %d findings", name, got, tc.want)
		}
	}
}

func TestStoredTraitsAreReadButNotCountedTwice(t *testing.T) {
	t.Parallel()
	for want, logged := range map[string][]string{
		"misses 1 of 2 values": valuesOf("v", `"pro"`, `"PRO"`),
		"misses 1 of 1 values": valuesOf("v", `"pro"`),
	} {
		s := show(t, NewSightings(parseRule(t, `{trait: v, eq: pro}`)), logged...)
		if !s.WantsStored() {
			t.Error("a satisfied condition wants no stored traits")
		}
		s.Stored("u", map[string]any{"v": "PRO"}, readingTime)
		if got := s.Findings(); len(got) != 1 || !strings.Contains(got[0].Message, want) {
			t.Errorf("got %v, want %q", got, want)
		}
	}
}

func TestSecondReadingRetainsLittle(t *testing.T) {
	t.Parallel()
	s := NewSightings(parseRule(t, `{page: "/p/*", where: {v: {contains: shoe}}, per: v, count: 2}`))
	var bodies []string
	for n := range recordedNamesMax + 10 {
		bodies = append(bodies, fmt.Sprintf(`"type":"page","properties":{"path":"/p/%d","v":"Shoe %[1]d"}`, n))
	}
	r := &show(t, s, bodies...).reading
	got := []int{len(r.names.entries), len(r.filters[0].groups[0].first), len(r.reported[0].aspects[0].logged.missed.first)}
	if want := []int{recordedNamesMax, groupValuesMax, spellingsMax}; !slices.Equal(got, want) {
		t.Errorf("got %v names, groups and examples, want %v", got, want)
	}
	if found := s.Misreadings(); len(found) != 1 || !strings.Contains(found[0].Message, "10010 of 10010") {
		t.Errorf("got %v, want all values counted", found)
	}
	r.spent = workMax
	show(t, s, bodies[:1000]...)
	if read := r.reported[0].aspects[0].logged.meant - len(bodies); read < 100 || read > 200 {
		t.Errorf("beyond the bound of its work: got %d of 1000 values read, want about a sixth", read)
	}
}

func TestEveryKindHasASecondReading(t *testing.T) {
	t.Parallel()
	for _, when := range audience.Examples() {
		b := &readingBuilder{secondReading: new(secondReading), bySubject: make(map[string][]*comparisonReading)}
		if !b.condition(parseRule(t, when)[0].When, site{}) {
			t.Errorf("%s: the kind is unknown", when)
		}
	}
}
