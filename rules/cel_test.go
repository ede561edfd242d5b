package rules

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/usher-audiences/usher/internal/base/level"
	"github.com/usher-audiences/usher/rules/audience"
	"github.com/usher-audiences/usher/rules/membership"
)

// compileCEL compiles one audience of the users with an event that satisfies the expression. The expression
// is on line 3.
func compileCEL(text string) (*RuleSet, error) {
	when := &audience.Count{
		Match:  audience.Match{CEL: text, CELAt: audience.Place{File: "f", Line: 3, Column: 7}},
		Count:  []audience.Operator{{Op: audience.OpGte, Operand: 1.0}},
		Within: audience.Window{Lifetime: true},
	}
	return Compile(1, []audience.Versioned{{Definition: &audience.Definition{Audience: "a", When: when}}})
}

// celMatch compiles an expression into a rule set, and returns a function that tests an event's body against
// it.
func celMatch(t testing.TB, text string) func(body string) bool {
	t.Helper()
	rs, err := compileCEL(text)
	if err != nil {
		t.Fatal(err)
	}
	test := rs.events.any[audience.Track].plain[0].cel
	return func(body string) bool {
		ev, err := rs.DecodeEvent([]byte(body), membership.JSON)
		if err != nil {
			t.Fatal(err)
		}
		holds, _ := test.holds(&celVars{ev: ev})
		return holds
	}
}

func celEvent(properties string) string {
	return `{"type":"track","event":"A","userId":"u","properties":{"first":1},"properties":` + properties + `}`
}

func TestCELRefusals(t *testing.T) {
	for _, tc := range []struct{ text, want string }{
		{"properties.x >", "Syntax error"},
		{"plan == 'pro'", "undeclared reference to 'plan', at 1:1"},
		{"properties.x > 1 &&\n event > 1", "no matching overload for '_>_' applied to '(string, int)', at 2:8"},
		{"event", "has type string"},
		{"size(properties)", "has type int"},
		{"properties.x.matches('(')", "invalid matches argument"},
		{"properties.x.matches(properties.y)", "must be a literal"},
		{"timestamp(properties.x).getHours('Europe/London') == 1", "no time zone"},
		{"timestamp('tomorrow') < timestamp(properties.x)", "invalid timestamp argument"},
		{"{'a': 1}.exists(k, k == event)", "map literals are not supported"},
		{"{'a': {'b': 1}}[event].exists(k, k == event)", "map literals are not supported"},
		{"{event: 1}['a'] == 1", "map literals are not supported"},
		{"google.protobuf.Struct{} == properties.x", "are not supported"},
		{"[" + strings.Repeat("1,", 300) + "1].map(a, [" + strings.Repeat("1,", 300) + "1].map(b, a + b)).size() == 1", "the limit is 20000"},
		{strings.Repeat("(", 300) + "true" + strings.Repeat(")", 300), "recursion"},
	} {
		_, err := compileCEL(tc.text)
		var refused audience.Diagnostics
		if !errors.As(err, &refused) || refused[0].Line != 3 || !strings.Contains(refused[0].Message, tc.want) {
			t.Errorf("%.60s: got %v, want %q at line 3", tc.text, err, tc.want)
		}
	}
}

func TestCELIsBounded(t *testing.T) {
	matches := celMatch(t, "properties.list.all(a, properties.list.all(b, a == b))")
	for n, want := range map[int]bool{1: true, 10: true, 16_000: false} {
		list := strings.TrimSuffix(strings.Repeat("0,", n), ",")
		if got := matches(celEvent(`{"list":[` + list + `]}`)); got != want {
			t.Errorf("%d squared: got %v, want %v", n, got, want)
		}
	}
	grow := celMatch(t, "size("+strings.Repeat("properties.s + ", 200)+"'') > 0")
	if grow(celEvent(`{"s":"` + strings.Repeat("x", 30_000) + `"}`)) {
		t.Error("6 MB of text: got true, want it to be too costly")
	}
}

func TestCELReadsABodyWithLeadingWhiteSpace(t *testing.T) {
	matches := celMatch(t, "properties.x == 1.0")
	for _, space := range []string{"", " ", "\r\n\t"} {
		if !matches(space + celEvent(`{"x":1}`)) {
			t.Errorf("after %q: got false, want true", space)
		}
	}
}

// TestCELVisitsKeysInOrder would fail in one run of about 10^9 if the keys of
// an object came in the order of Go's maps.
func TestCELVisitsKeysInOrder(t *testing.T) {
	for _, tc := range []struct{ text, properties string }{
		{"properties.map(k, k) == ['a', 'b', 'c', 'd']", `{"d":1,"b":2,"a":3,"c":4}`},
		{"properties.o.map(k, k) == ['a', 'b', 'c', 'd']", `{"o":{"d":1,"b":2,"a":3,"c":4}}`},
		{"properties.l[0].map(k, k) == ['a', 'b', 'c', 'd']", `{"l":[{"d":1,"b":2,"a":3,"c":4}]}`},
	} {
		matches := celMatch(t, tc.text)
		for range 7 {
			if !matches(celEvent(tc.properties)) {
				t.Errorf("%s: got false, want true", tc.text)
				break
			}
		}
	}
}

func TestCELIsShared(t *testing.T) {
	rs := compileText(t, `
audience: a
when: {event: A, where: "properties.x > 1"}
---
audience: b
when: {event: B, where: "properties.x > 1"}
`)
	if a, b := rs.events.named[audience.Track]["A"].plain[0].cel, rs.events.named[audience.Track]["B"].plain[0].cel; a == nil || a != b {
		t.Errorf("got %p and %p, want one", a, b)
	}
}

// TestCELIsLazy counts an event that no expression reads.
func TestCELIsLazy(t *testing.T) {
	rs := compileText(t, "audience: a\nwhen: {event: A, where: \"properties.x > 1\"}\n")
	e, st := NewEvaluator(), &State{}
	for _, name := range []string{"B", "A"} {
		ev, err := rs.DecodeEvent(fmt.Appendf(nil, `{"type":"track","event":%q,"userId":"u"}`, name), membership.JSON)
		if err != nil {
			t.Fatal(err)
		}
		e.Begin(st, "u", rs, 1000)
		e.At(1)
		e.Count(ev, 1, 0, true)
		e.Evaluate()
		if built, want := e.cel.built != nil, name == "A"; built != want {
			t.Errorf("%s: built is %v, want %v", name, built, want)
		}
	}
}

// BenchmarkCEL evaluates an expression on an event whose properties are rebuilt each time.
func BenchmarkCEL(b *testing.B) {
	rs, err := compileCEL("properties.price >= 100 && event == 'A'")
	if err != nil {
		b.Fatal(err)
	}
	ev, err := rs.DecodeEvent([]byte(celEvent(`{"product_id":"p1","brand":"huawei","price":278.55}`)), membership.JSON)
	if err != nil {
		b.Fatal(err)
	}
	test, vars := rs.events.any[audience.Track].plain[0].cel, &celVars{}
	b.ReportAllocs()
	for b.Loop() {
		vars.reset(ev, 0)
		if holds, _ := test.holds(vars); !holds {
			b.Fatal("got false, want true")
		}
	}
}

// FuzzCEL checks, for any expression and properties, that nothing panics and that evaluation is
// deterministic.
func FuzzCEL(f *testing.F) {
	for _, text := range []string{
		"properties.price >= 100 && event == 'A'", "has(properties.a.b)", "properties.map(k, k)[0] == 'a'", "timestamp(properties.at).getHours() == 23",
		"duration('1h') < duration(properties.d)", "properties.s.matches('^a+$')", "[1, 2.0, 3u].exists(x, x == properties.x)", "size(properties) in [1, 2]",
		"bytes(properties.s) == b'x'", "type(properties.x) == double", "int(properties.x) / int(properties.y) == 1", "properties.x ? true : false", "!(properties.a || context.b)",
	} {
		f.Add(text, `{"a":{"b":1},"s":"aaa","at":"2026-01-02T00:30:00+01:00","x":1,"y":0,"price":1e308,"d":"1h"}`)
	}
	f.Fuzz(func(t *testing.T, text, properties string) {
		if text == "" || len(text) > audience.StringMax {
			return
		}
		rs, err := compileCEL(text)
		if err != nil {
			return
		}
		ev, err := rs.DecodeEvent([]byte(celEvent(properties)), membership.JSON)
		if err != nil {
			return
		}
		test := rs.events.any[audience.Track].plain[0].cel
		first, _ := test.holds(&celVars{ev: ev})
		for range 3 {
			if again, _ := test.holds(&celVars{ev: ev}); again != first {
				t.Fatalf("%q of %s: got %v, then %v", text, properties, first, again)
			}
		}
	})
}

// TestCELErrorPositions checks that errors point into the expression, in every YAML style.
func TestCELErrorPositions(t *testing.T) {
	for _, tc := range []struct{ where, at string }{
		{`properties.x > foo`, "4:25"},
		{`"properties.x > foo"`, "4:26"},
		{`'properties.x > foo'`, "4:26"},
		{"|\n    properties.x > 1 &&\n      foo > 1", "6:7"},
		{"|-\n   foo > 1", "5:4"},
		{"propertys.x > foo", "4:10"},
		{`"properties.x\u0020> foo"`, "4:10"},      // not as it is written
		{">\n    properties.x >\n    foo", "4:10"}, // folded
	} {
		defs, err := audience.Parse("f", []byte("audience: a\nwhen:\n  event: A\n  where: "+tc.where+"\n"))
		if err != nil {
			t.Fatal(err)
		}
		_, err = Compile(1, []audience.Versioned{{Definition: defs[0]}})
		var told audience.Diagnostics
		if !errors.As(err, &told) || told[0].Place.String() != "f:"+tc.at || !strings.Contains(told.Error(), "'foo'") || strings.Contains(tc.where, "propertys") && told[0].Nearest != "properties" {
			t.Errorf("%s: got %v, want a diagnostic at %s", tc.where, err, tc.at)
		}
	}
}

// TestParseReportsCELBesideOtherErrors expects all errors of a file at once.
func TestParseReportsCELBesideOtherErrors(t *testing.T) {
	_, err := Parse("a.yaml", []byte("audience: a\nwhen: {event: A, where: \"plan == 'pro'\"}\ncooldwn: 1m\n"))
	var told audience.Diagnostics
	if !errors.As(err, &told) || len(told) != 2 || told[0].Place.String() != "a.yaml:2:26" || !strings.Contains(told[0].Message, "'plan'") ||
		told[0].Excerpt == "" || told[1].Place.String() != "a.yaml:3:1" {
		t.Errorf("got\n%v\nwant what is wrong with plan, then with cooldwn", err)
	}
}

func TestListSumWaitsForItsLevel(t *testing.T) {
	t.Parallel()
	const ofEvent = `{formula: "properties.prices.sum()"}`
	const ofTrait = `{formula: "sum.sum()", with: {sum: {trait: prices}}}`
	compile := func(at level.Level, text string) error {
		defs, err := Parse("a.yaml", []byte(text))
		if err != nil {
			t.Fatal(err)
		}
		_, err = CompileAt(EvaluationVersion, at, 1, []audience.Versioned{{Definition: defs[0], Version: 1}})
		return err
	}
	for _, text := range []string{
		`{audience: a, when: {event: A, where: "properties.carts.exists(c, c.sum() > 1.0)"}}`,
		`{audience: a, status: paused, when: {formula: "x.sum() > 1.0", with: {x: {trait: prices}}}}`,
		`{audience: a, when: {max: ` + ofEvent + `, of: A, gt: 1}}`,
		`{audience: a, when: {event: A}, goal: {event: B, within: 1d, sum: ` + ofEvent + `}}`,
		`{audience: a, when: {event: A}, carry: {spent: ` + ofTrait + `}}`,
		`{attribute: spent, value: ` + ofTrait + `}`,
	} {
		if err := compile(level.Newest, text); err != nil {
			t.Errorf("%s: got %v, want no error", text, err)
		}
		if err := compile(level.Previous, text); err == nil || !strings.Contains(err.Error(), "sum() needs level 24") {
			t.Errorf("%s before finalizing: got %v, want a refusal", text, err)
		}
		if err := compile(level.Previous, strings.ReplaceAll(text, ".sum()", ".sum")); err != nil {
			t.Errorf("%s with a field named sum: got %v, want no error", text, err)
		}
	}
}
