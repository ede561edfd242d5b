package rules

import (
	"encoding/json"
	"math"
	"strings"
	"testing"
	"unicode/utf8"

	"pgregory.net/rapid"

	"github.com/usher-audiences/usher/rules/audience"
	"github.com/usher-audiences/usher/rules/membership"
)

// comparisonCase is a JSON value, an operator with its operand, and the expected result.
type comparisonCase struct {
	value   string
	op      audience.Op
	operand any
	want    bool
}

// comparisonCases cover the conversion of each type of value, and the semantics of lists. "" is a missing
// value.
func comparisonCases() []comparisonCase {
	list := func(xs ...any) []any { return xs }
	return []comparisonCase{
		// A number in the definition: numbers, and texts written as such.
		{`7`, audience.OpEq, 7.0, true}, {`7.0`, audience.OpEq, 7.0, true}, {`"7"`, audience.OpEq, 7.0, true}, {`"7.0"`, audience.OpEq, 7.0, true},
		{`"120.00"`, audience.OpEq, 120.0, true}, {`"-3"`, audience.OpEq, -3.0, true}, {`"-0"`, audience.OpEq, 0.0, true},
		{`"007"`, audience.OpEq, 7.0, false}, {`"1e3"`, audience.OpEq, 1000.0, false}, {`"+31"`, audience.OpEq, 31.0, false}, {`"1,200"`, audience.OpEq, 1200.0, false},
		{`" 3"`, audience.OpEq, 3.0, false}, {`"3."`, audience.OpEq, 3.0, false}, {`".5"`, audience.OpEq, 0.5, false}, {`""`, audience.OpEq, 0.0, false}, {`"-"`, audience.OpEq, 0.0, false},
		{`true`, audience.OpEq, 1.0, false}, {`"true"`, audience.OpEq, 1.0, false}, {`1e3`, audience.OpEq, 1000.0, true},
		// A text: letter by letter.
		{`"007"`, audience.OpEq, "007", true}, {`7`, audience.OpEq, "007", false}, {`"7"`, audience.OpEq, "007", false},
		{`7`, audience.OpEq, "7", true}, {`7.0`, audience.OpEq, "7", true}, {`7`, audience.OpEq, "7.0", false}, {`"7.0"`, audience.OpEq, "7", false}, {`7.50`, audience.OpEq, "7.5", true},
		{`2053013555631882655`, audience.OpEq, "2053013555631882655", true}, {`2053013555631882656`, audience.OpEq, "2053013555631882655", false},
		{`1e21`, audience.OpEq, "1000000000000000000000", true}, {`0.0000001`, audience.OpEq, "0.0000001", true}, {`-0`, audience.OpEq, "0", true},
		{`true`, audience.OpEq, "true", true}, {`"true"`, audience.OpEq, "true", true}, {`false`, audience.OpEq, "true", false}, {`1`, audience.OpEq, "true", false},
		{`"Pro"`, audience.OpEq, "pro", false}, {`""`, audience.OpEq, "", true},
		// True and false.
		{`true`, audience.OpEq, true, true}, {`"true"`, audience.OpEq, true, true}, {`"false"`, audience.OpEq, false, true}, {`"false"`, audience.OpEq, true, false},
		{`"True"`, audience.OpEq, true, true}, {`1`, audience.OpEq, true, true}, {`"f"`, audience.OpEq, false, true}, {`"0"`, audience.OpEq, false, true},
		{`2`, audience.OpEq, true, false}, {`2`, audience.OpEq, false, false}, {`"TRUE"`, audience.OpEq, "TRUE", true}, {`"TRUE"`, audience.OpEq, "true", false}, {`"yes"`, audience.OpEq, true, false},
		{`"7"`, audience.OpIn, list("x", 7.0), true}, {`7`, audience.OpIn, list("x", "7"), true}, {`"x"`, audience.OpIn, list(), false}, {`"x"`, audience.OpNotIn, list(), true},
		// An order, with a number, quoted or not.
		{`10`, audience.OpGt, 9.0, true}, {`"10"`, audience.OpGt, 9.0, true}, {`"10"`, audience.OpGt, "9", true}, {`10`, audience.OpGte, "10", true}, {`10`, audience.OpLte, "9.5", false},
		{`"ten"`, audience.OpGt, 9.0, false}, {`"ten"`, audience.OpLt, 9.0, false}, {`true`, audience.OpLte, 1.0, false}, {`"5.5"`, audience.OpBetween, list("5", 6.0), true},
		{`6`, audience.OpBetween, list(1.0, 5.0), false}, {`5`, audience.OpBetween, list(5.0, 5.0), true},
		// An order, with another text: by bytes.
		{`"b"`, audience.OpGt, "a", true}, {`"B"`, audience.OpGt, "a", false}, {`10`, audience.OpLt, "a", true}, {`true`, audience.OpGt, "a", true}, {`"10"`, audience.OpGte, "010", true},
		{`"2026-03-01"`, audience.OpBetween, list("2026-01", "2026-04"), true},
		// Parts of a text.
		{`"abc"`, audience.OpContains, "b", true}, {`1250`, audience.OpContains, "25", true}, {`true`, audience.OpStartsWith, "t", true}, {`12.50`, audience.OpEndsWith, ".5", true},
		{`"abc"`, audience.OpNotContains, "x", true}, {`1250`, audience.OpNotContains, "25", false}, {`"abc"`, audience.OpMatches, "b.?$", true}, {`5`, audience.OpMatches, "^5$", true},
		// Dates.
		{`"2001-09-09T00:00:00Z"`, audience.OpBefore, "2001-09-09T02:00:00+01:00", true}, {`"2001-09-09T01:00:00Z"`, audience.OpBefore, "2001-09-09T02:00:00+01:00", false},
		{`"2001-09-09T01:00:00.0001Z"`, audience.OpAfter, "2001-09-09T02:00:00+01:00", true}, {`"2001-09-09"`, audience.OpBefore, "2001-09-09T00:00:00.001Z", true},
		{`"2001-09-09"`, audience.OpBefore, "2001-09-09", false}, {`"2001-09-08 23:59"`, audience.OpBefore, "2001-09-09", true}, {`"1955-11-05"`, audience.OpBefore, "1970-01-01", true},
		{`1000000000`, audience.OpAfter, "2001-09-09T01:46:39.999Z", true}, {`"1000000000000"`, audience.OpBefore, "2001-09-09T01:46:40.001Z", true},
		{`1000000000.0005`, audience.OpAfter, "2001-09-09T01:46:40Z", true}, {`20010909`, audience.OpBefore, "2100-01-01", false}, {`"soon"`, audience.OpAfter, "1970-01-01", false},
		{`"2001-09-09T01:45:40.001Z"`, audience.OpWithinLast, audience.Millis(60_000), true}, {`"2001-09-09T01:45:40Z"`, audience.OpWithinLast, audience.Millis(60_000), false},
		{`"2001-09-09T01:46:40Z"`, audience.OpWithinLast, audience.Millis(60_000), true}, {`"2001-09-09T01:46:40.001Z"`, audience.OpWithinLast, audience.Millis(60_000), false},
		{`"2001-09-09T01:45:40Z"`, audience.OpMoreThanAgo, audience.Millis(60_000), true}, {`"2001-09-09T01:45:40.001Z"`, audience.OpMoreThanAgo, audience.Millis(60_000), false},
		{`999999999`, audience.OpMoreThanAgo, audience.Millis(60_000), false}, {`999999999999`, audience.OpWithinLast, audience.Millis(60_000), true},
		{`1000000000`, audience.OpWithinLast, audience.Millis(1), true}, {`"1000000000000"`, audience.OpWithinLast, audience.Millis(1), true}, {`"2001-09-08"`, audience.OpMoreThanAgo, audience.Millis(25 * 60 * 60_000), true},
		// A list stands for its members.
		{`["eu","blocked"]`, audience.OpIn, list("blocked"), true}, {`["eu","blocked"]`, audience.OpNotIn, list("blocked"), false}, {`["eu","blocked"]`, audience.OpNeq, "eu", false},
		{`["eu",7]`, audience.OpEq, "7", true}, {`["eu"]`, audience.OpIncludes, "eu", true}, {`"eu"`, audience.OpIncludes, "eu", true}, {`"eu"`, audience.OpIncludesAny, list("us", "eu"), true},
		{`["eu"]`, audience.OpIncludesAll, list("us", "eu"), false}, {`["eu","de","us"]`, audience.OpIncludesAll, list("us", "eu"), true}, {`"eu"`, audience.OpIncludesAll, list("eu"), true},
		{`["eu"]`, audience.OpIncludesAll, list(), true}, {`[]`, audience.OpIncludesAll, list(), false}, {`[null,[1]]`, audience.OpIncludesAll, list(), false},
		{`["abc","x"]`, audience.OpContains, "b", true}, {`["abc","x"]`, audience.OpNotContains, "b", false}, {`[3,"20"]`, audience.OpGt, 10.0, true},
		{`[["eu"]]`, audience.OpEq, "eu", false}, {`[["eu"]]`, audience.OpNeq, "eu", true}, {`{"a":1}`, audience.OpEq, 1.0, false}, {`{"a":1}`, audience.OpNeq, 1.0, true}, {`{"a":1}`, audience.OpNotContains, "a", true},
		// Nothing, and an empty list.
		{`[]`, audience.OpEq, "x", false}, {`[]`, audience.OpNeq, "x", true}, {`[]`, audience.OpNotIn, list("x"), true}, {`[]`, audience.OpExists, true, true}, {`[null]`, audience.OpNeq, "x", true},
		{``, audience.OpEq, "x", false}, {``, audience.OpNeq, "x", true}, {``, audience.OpNotIn, list("x"), true}, {``, audience.OpNotContains, "x", true}, {``, audience.OpIn, list("x"), false},
		{``, audience.OpLt, 3.0, false}, {``, audience.OpExists, false, true}, {``, audience.OpExists, true, false}, {`null`, audience.OpExists, false, true}, {`""`, audience.OpExists, true, true}, {`{}`, audience.OpExists, true, true},
	}
}

// testNow is 2001-09-09T01:46:40Z.
const testNow = 1_000_000_000_000

func jsonValue(text string) value {
	var v value
	if text != "" {
		sc := scanner{s: text}
		sc.value(&v)
	}
	return v
}

func compareWith(t interface{ Fatal(...any) }, ci bool, operators ...audience.Operator) comparison {
	c, err := prepareComparison(&audience.Comparison{Operators: operators, IgnoreCase: ci})
	if err != nil {
		t.Fatal(err)
	}
	return c
}

func TestComparisons(t *testing.T) {
	for _, tc := range comparisonCases() {
		c := compareWith(t, false, audience.Operator{Op: tc.op, Operand: tc.operand})
		v := jsonValue(tc.value)
		if got := c.holds(&v, testNow); got != tc.want {
			t.Errorf("%s %s %#v: got %v, want %v", tc.value, tc.op, tc.operand, got, tc.want)
		}
		again := valueOf(v.plain())
		if got := c.holds(&again, testNow); got != tc.want {
			t.Errorf("%s in plain form, %s %#v: got %v, want %v", tc.value, tc.op, tc.operand, got, tc.want)
		}
	}
}

func TestComparisonsIgnoreCase(t *testing.T) {
	for _, tc := range []comparisonCase{
		{`"Pro"`, audience.OpEq, "pRO", true}, {`"Pro"`, audience.OpNeq, "pRO", false}, {`"Pro"`, audience.OpIn, []any{"x", "PRO"}, true}, {`["a","Pro"]`, audience.OpIncludes, "pro", true},
		{`"B"`, audience.OpGt, "a", true}, {`"abc"`, audience.OpContains, "B", true}, {`"ABC"`, audience.OpEndsWith, "bc", true}, {`"ABC"`, audience.OpMatches, "b", true},
		{`true`, audience.OpEq, "TRUE", true}, {`"TRUE"`, audience.OpEq, "true", true}, {`"TRUE"`, audience.OpEq, true, true}, {`true`, audience.OpContains, "RU", true},
	} {
		v := jsonValue(tc.value)
		if got := compareWith(t, true, audience.Operator{Op: tc.op, Operand: tc.operand}).holds(&v, testNow); got != tc.want {
			t.Errorf("%s %s %#v: got %v, want %v", tc.value, tc.op, tc.operand, got, tc.want)
		}
	}
}

// TestOneMemberFitsAll is about several operators on one condition.
func TestOneMemberFitsAll(t *testing.T) {
	from3below5 := []audience.Operator{{Op: audience.OpGte, Operand: 3.0}, {Op: audience.OpLt, Operand: 5.0}}
	from3but4 := []audience.Operator{{Op: audience.OpGte, Operand: 3.0}, {Op: audience.OpNeq, Operand: 4.0}}
	for _, tc := range []struct {
		value     string
		operators []audience.Operator
		want      bool
	}{
		{`[1,10]`, from3below5, false}, {`[1,4,10]`, from3below5, true}, {`"4"`, from3below5, true}, {`[]`, from3below5, false},
		{`[5]`, from3but4, true}, {`[5,4]`, from3but4, false}, {`[1]`, from3but4, false}, {``, from3but4, false},
		{`[1]`, []audience.Operator{{Op: audience.OpNeq, Operand: 4.0}, {Op: audience.OpNotContains, Operand: "x"}}, true},
		{``, []audience.Operator{{Op: audience.OpNeq, Operand: 4.0}, {Op: audience.OpExists, Operand: true}}, false},
	} {
		v := jsonValue(tc.value)
		if got := compareWith(t, false, tc.operators...).holds(&v, testNow); got != tc.want {
			t.Errorf("%s %v: got %v, want %v", tc.value, tc.operators, got, tc.want)
		}
	}
}

// drawnPlain draws a plain value from a set of easily confused ones.
func drawnPlain(t *rapid.T, depth int) any {
	scalars := []any{nil, true, false, "true", "True", "f", 1.0, "1", "0", "", 7.0, "7", "7.0", "007", math.Copysign(0, -1), "-0", 7.5, "7.5", "a", "A", "ab", "b", 1e21, "1e21",
		json.Number("2053013555631882655"), "2053013555631882655", 1_000_000_000.0, "1000000000000", "2001-09-09", "2001-09-09T01:46:40Z"}
	if depth > 0 && rapid.IntRange(0, 2).Draw(t, "composite") == 0 {
		list := make([]any, rapid.IntRange(0, 3).Draw(t, "members"))
		for i := range list {
			list[i] = drawnPlain(t, depth-1)
		}
		if len(list) == 3 {
			return map[string]any{"a": list[0]}
		}
		return list
	}
	return rapid.SampledFrom(scalars).Draw(t, "scalar")
}

func drawnOperand(t *rapid.T, op audience.Op) any {
	text := rapid.SampledFrom([]string{"", "7", "7.0", "007", "true", "False", "a", "A", "b", "2053013555631882655", "1000000000"})
	if op == audience.OpContains {
		return text.Draw(t, "text")
	}
	one := func() any {
		return rapid.OneOf(rapid.Map(text, func(s string) any { return s }), rapid.SampledFrom([]any{true, false, 7.0, 0.0, 7.5, 1e21})).Draw(t, "operand")
	}
	if op != audience.OpIn {
		return one()
	}
	list := make([]any, rapid.IntRange(0, 3).Draw(t, "operands"))
	for i := range list {
		list[i] = one()
	}
	return list
}

// TestOpposites checks, for any value, that neq, not_in and not_contains negate eq, in and contains, and that
// includes and includes_any equal eq and in.
func TestOpposites(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		op := rapid.SampledFrom([]audience.Op{audience.OpEq, audience.OpIn, audience.OpContains}).Draw(t, "op")
		operand, ci := drawnOperand(t, op), rapid.Bool().Draw(t, "ci")
		v := valueOf(drawnPlain(t, 2))
		holds := func(op audience.Op) bool {
			return compareWith(t, ci, audience.Operator{Op: op, Operand: operand}).holds(&v, testNow)
		}
		want := holds(op)
		if got := holds(map[audience.Op]audience.Op{audience.OpEq: audience.OpNeq, audience.OpIn: audience.OpNotIn, audience.OpContains: audience.OpNotContains}[op]); got == want {
			t.Fatalf("%#v %s %#v: %t, and so is the opposite", v.plain(), op, operand, got)
		}
		if same := (map[audience.Op]audience.Op{audience.OpEq: audience.OpIncludes, audience.OpIn: audience.OpIncludesAny, audience.OpContains: audience.OpContains})[op]; holds(same) != want {
			t.Fatalf("%#v %s %#v: %t, but %s is not", v.plain(), op, operand, want, same)
		}
	})
}

// TestIndexedValuesAreFound checks that the index finds every value that satisfies an indexed comparison,
// once per scalar.
func TestIndexedValuesAreFound(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		op := rapid.SampledFrom([]audience.Op{audience.OpEq, audience.OpIn}).Draw(t, "op")
		c := compareWith(t, false, audience.Operator{Op: op, Operand: drawnOperand(t, op)})
		var vi valueIndex[[]bool]
		vi.add(c.keys(), func(items []bool) []bool { return append(items, true) })
		v, found := valueOf(drawnPlain(t, 2)), 0
		v.each(func(member *value) {
			n := len(vi.find(member))
			if n > 1 {
				t.Fatalf("%#v finds %v %d times", member.plain(), c, n)
			}
			found += n
		})
		if c.holds(&v, testNow) && found == 0 {
			t.Fatalf("%#v satisfies %v and does not find it", v.plain(), c)
		}
	})
}

func TestReferences(t *testing.T) {
	for _, tc := range []struct {
		own     string
		op      audience.Op
		earlier string
		want    bool
	}{
		{`12`, audience.OpEq, `"12"`, true}, {`"120.00"`, audience.OpEq, `120`, false}, {`120.00`, audience.OpEq, `120`, true}, {`true`, audience.OpEq, `"true"`, true}, {`"a"`, audience.OpEq, `"A"`, false},
		{`12`, audience.OpNeq, `"12"`, false}, {``, audience.OpNeq, `"12"`, true}, {`12`, audience.OpNeq, ``, true}, {``, audience.OpEq, ``, false}, {`12`, audience.OpNeq, `{}`, true}, {`{}`, audience.OpEq, `{}`, false},
		{`2053013555631882655`, audience.OpEq, `2053013555631882656`, false}, {`2053013555631882655`, audience.OpEq, `"2053013555631882655"`, true},
		{`"10"`, audience.OpGt, `9`, true}, {`"10"`, audience.OpGt, `"9"`, true}, {`"10"`, audience.OpGt, `"9a"`, false}, {`"b"`, audience.OpGte, `"b"`, true}, {`9`, audience.OpLt, `""`, false}, {`9`, audience.OpLte, ``, false},
		{`"1250"`, audience.OpContains, `25`, true}, {`"1250"`, audience.OpNotContains, `25`, false}, {`"1250"`, audience.OpStartsWith, `12`, true}, {`"1250"`, audience.OpEndsWith, `true`, false},
		{`["a","b"]`, audience.OpEq, `["b","c"]`, true}, {`["a","b"]`, audience.OpNeq, `["b","c"]`, false}, {`["a"]`, audience.OpIncludes, `"a"`, true}, {`["a"]`, audience.OpEq, `[]`, false}, {`["a"]`, audience.OpNeq, `[]`, true},
		{`"2001-09-09"`, audience.OpBefore, `1000000000`, true}, {`"2001-09-09"`, audience.OpAfter, `1000000000`, false}, {`"soon"`, audience.OpBefore, `1000000000`, false}, {`1000000000`, audience.OpBefore, `"soon"`, false},
	} {
		own, earlier := jsonValue(tc.own), jsonValue(tc.earlier)
		if got := refer(tc.op, caseExact, &own, &earlier); got != tc.want {
			t.Errorf("%s %s {ref: %s}: got %v, want %v", tc.own, tc.op, tc.earlier, got, tc.want)
		}
	}
	own, earlier := jsonValue(`"Pro"`), jsonValue(`"pRO"`)
	for _, op := range []audience.Op{audience.OpEq, audience.OpContains, audience.OpGte, audience.OpLte} {
		if !refer(op, caseFolded, &own, &earlier) {
			t.Errorf("%s regards the case", op)
		}
	}
}

// TestIndexedReferences compares two lists through the index and pair by pair.
func TestIndexedReferences(t *testing.T) {
	lists := []string{`[]`, `["a","B"]`, `["b",12]`, `["12",true]`, `["TRUE",null,{}]`, `[120.00,"ß"]`, `[120]`}
	for _, mode := range []caseMode{caseExact, caseFolded} {
		for _, a := range lists {
			for _, b := range lists {
				own, earlier, want := jsonValue(a), jsonValue(b), false
				for v := range own.scalars {
					want = want || (&refersTo{audience.OpEq, mode}).fitsAny(&v, &earlier)
				}
				if refer(audience.OpEq, mode, &own, &earlier) != want || refer(audience.OpNeq, mode, &own, &earlier) == want {
					t.Errorf("%s and %s, mode %v: want equal members: %t", a, b, mode, want)
				}
			}
		}
	}
}

func refer(op audience.Op, mode caseMode, own, earlier *value) bool {
	r := referring{refs: []refersTo{{op, mode}}}
	return r.holds(own, func(int) value { return *earlier }, 0)
}

// TestOneMemberFitsReferences is about references beside other operators.
func TestOneMemberFitsReferences(t *testing.T) {
	r := referring{
		rest: compareWith(t, false, audience.Operator{Op: audience.OpLt, Operand: 5.0}),
		refs: []refersTo{{op: audience.OpGte}, {op: audience.OpNeq}},
	}
	for own, want := range map[string]bool{`[1,10]`: false, `[1,4]`: true, `[1,4,"2"]`: false, `4`: true, `2`: false, ``: false} {
		v, earlier := jsonValue(own), []value{jsonValue(`3`), jsonValue(`2`)}
		if got := r.holds(&v, func(i int) value { return earlier[i] }, 0); got != want {
			t.Errorf("%s, < 5, >= {ref: 3}, != {ref: 2}: got %v, want %v", own, got, want)
		}
	}
}

func TestUnread(t *testing.T) {
	for _, tc := range []comparisonCase{
		{`"1,200"`, audience.OpGte, 100.0, true}, {`"1200"`, audience.OpGte, 100.0, false}, {`["1,200",3]`, audience.OpGte, 100.0, false}, {`["1,200"]`, audience.OpGte, "100", true}, {`{}`, audience.OpLt, 100.0, true},
		{``, audience.OpGte, 100.0, false}, {`[]`, audience.OpGte, 100.0, false}, {`"x"`, audience.OpGte, "y", false}, {`"x"`, audience.OpBetween, []any{1.0, 2.0}, true}, {`"x"`, audience.OpEq, 1.0, false},
		{`"09/09/2001"`, audience.OpBefore, "2001-09-09", true}, {`"2001-09-09"`, audience.OpBefore, "2001-09-09", false}, {`true`, audience.OpWithinLast, audience.Millis(1), true}, {`5`, audience.OpExists, false, false},
	} {
		v := jsonValue(tc.value)
		if got := compareWith(t, false, audience.Operator{Op: tc.op, Operand: tc.operand}).uncomparable(&v); got != tc.want {
			t.Errorf("%s %s %#v: got %v, want %v", tc.value, tc.op, tc.operand, got, tc.want)
		}
	}
}

func TestDistinctValues(t *testing.T) {
	for _, same := range [][]string{{`12`, `"12"`, `12.0`}, {`true`, `"true"`}, {`{"a":1,"b":2}`, `{"b":2,"a":1}`}, {`2053013555631882655`, `"2053013555631882655"`}} {
		for _, text := range same {
			v, w := jsonValue(text), jsonValue(same[0])
			if v.distinctID() != w.distinctID() {
				t.Errorf("%s and %s count as two", text, same[0])
			}
		}
	}
	for _, two := range [][2]string{{`120`, `"120.00"`}, {`2053013555631882655`, `2053013555631882656`}, {`"a"`, `"A"`}, {`[1]`, `1`}} {
		if v, w := jsonValue(two[0]), jsonValue(two[1]); v.distinctID() == w.distinctID() {
			t.Errorf("%s and %s count as one", two[0], two[1])
		}
	}
}

// TestComparisonChanges checks that a result holds until the reported instant, and then changes or has a new
// deadline.
func TestComparisonChanges(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		op := rapid.SampledFrom([]audience.Op{audience.OpWithinLast, audience.OpMoreThanAgo}).Draw(t, "op")
		c := compareWith(t, false, audience.Operator{Op: op, Operand: audience.Millis(rapid.Int64Range(1, 50).Draw(t, "span"))})
		dates := make([]any, rapid.IntRange(1, 3).Draw(t, "dates"))
		for i := range dates {
			dates[i] = float64(testNow + rapid.Int64Range(-100, 100).Draw(t, "date"))
		}
		v := valueOf(dates)
		if len(dates) == 1 {
			v = valueOf(dates[0])
		}
		for now := int64(testNow - 100); now < testNow+200; {
			next := c.changes(&v, now)
			for at := now; at < min(next, testNow+200); at++ {
				if c.holds(&v, at) != c.holds(&v, now) {
					t.Fatalf("%s %v: another truth at %d, told %d at %d", op, dates, at, next, now)
				}
			}
			if next != membership.Never && len(dates) == 1 && c.holds(&v, next) == c.holds(&v, now) {
				t.Fatalf("%s %v: the same truth at %d", op, dates, next)
			}
			now = next
		}
	})
}

// TestComparisonsDoNotAllocate covers the scalar comparisons on an event's hot path.
func TestComparisonsDoNotAllocate(t *testing.T) {
	for _, tc := range []comparisonCase{
		{`"120.00"`, audience.OpEq, 120.0, true}, {`1004785`, audience.OpEq, "1004785", true}, {`278.55`, audience.OpIn, []any{"a", "278.55"}, true}, {`"278.55"`, audience.OpGte, 100.0, true},
		{`278.55`, audience.OpContains, "8.5", true}, {`12`, audience.OpLt, "a", true}, {`"abc"`, audience.OpMatches, "b", true}, {`["a"]`, audience.OpNeq, "b", true}, {`"2001-09-09T01:46:39Z"`, audience.OpWithinLast, audience.Millis(5000), true},
		{`1000000000`, audience.OpWithinLast, audience.Millis(5000), true},
	} {
		c, v := compareWith(t, false, audience.Operator{Op: tc.op, Operand: tc.operand}), jsonValue(tc.value)
		if n := testing.AllocsPerRun(100, func() {
			if c.holds(&v, testNow) != tc.want {
				t.Fatalf("%s %s %v: not %t", tc.value, tc.op, tc.operand, tc.want)
			}
		}); n > 0 {
			t.Errorf("%s %s %v: %v allocations", tc.value, tc.op, tc.operand, n)
		}
	}
}

func TestFoldIsEqualFold(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		alphabet := rapid.SampledFrom([]rune("aAkKK\u212asSſßẞıİiIµΜμΣσςǅǆǄ5-"))
		draw := func(name string) string { return string(rapid.SliceOfN(alphabet, 0, 4).Draw(t, name)) }
		a, b := draw("a"), draw("b")
		if got, want := fold(a) == fold(b), strings.EqualFold(a, b); got != want {
			t.Fatalf("%q and %q: got %v, want %v", a, b, got, want)
		}
		if !utf8.ValidString(fold(a)) {
			t.Fatalf("%q folds to no UTF-8", a)
		}
	})
}

// TestThresholds compares the table with the operators it was made from.
func TestThresholds(t *testing.T) {
	ops := []audience.Op{audience.OpEq, audience.OpNeq, audience.OpGt, audience.OpGte, audience.OpLt, audience.OpLte, audience.OpBetween, audience.OpIn, audience.OpNotIn}
	rapid.Check(t, func(t *rapid.T) {
		bound := func(name string) float64 {
			return rapid.SampledFrom([]float64{-1, 0, 0.5, 1, 2, 3, 62, 63, 64, 65, 2.5, 9999, 10000}).Draw(t, name)
		}
		op := rapid.SampledFrom(ops).Draw(t, "op")
		var operand any = bound("bound")
		if op == audience.OpBetween || op == audience.OpIn || op == audience.OpNotIn {
			operand = []any{operand, bound("other")}
		}
		c := compareWith(t, false, audience.Operator{Op: op, Operand: operand})
		th := newThreshold(c)
		for _, n := range []int{0, 1, 2, 3, 4, 61, 62, 63, 64, 65, 66, 9998, 9999, 10000, 10001, 20000} {
			v := valueOf(n)
			if got, want := th.holds(n), c.holds(&v, 0); got != want {
				t.Fatalf("%d %s %v: got %v, want %v", n, op, operand, got, want)
			}
		}
	})
}

func TestTraitsMerge(t *testing.T) {
	var ts Traits
	steps := []struct {
		at     int64
		update map[string]any
		want   map[string]any
	}{
		{10, map[string]any{"b": 1.0, "a": map[string]any{"x": 1.0, "y": 2.0}}, map[string]any{"a": map[string]any{"x": 1.0, "y": 2.0}, "b": 1.0}},
		{10, map[string]any{"a": map[string]any{"x": 3.0}}, map[string]any{"a": map[string]any{"x": 3.0}, "b": 1.0}},
		{9, map[string]any{"a": "late", "d": 4.0}, map[string]any{"a": map[string]any{"x": 3.0}, "b": 1.0, "d": 4.0}},
		{12, map[string]any{"b": nil, "c": nil, "d": nil}, map[string]any{"a": map[string]any{"x": 3.0}}},
		{11, map[string]any{"b": "late"}, map[string]any{"a": map[string]any{"x": 3.0}}},
		{13, nil, map[string]any{"a": map[string]any{"x": 3.0}}},
	}
	for i, step := range steps {
		next, _, rejection := ts.mergeInto(nil, &TraitUpdate{Traits: step.update}, position{at: step.at, ingested: 20, seq: uint64(i)}, setBy{}, traitRules{})
		if rejection != nil {
			t.Fatal(rejection)
		}
		if ts = next; !equalPlain(ts.Map(), step.want) {
			t.Errorf("step %d: got %v, want %v", i, ts.Map(), step.want)
		}
	}
	if _, _, rejection := ts.mergeInto(nil, &TraitUpdate{Traits: map[string]any{"big": strings.Repeat("x", TraitsMax)}}, position{at: 20, ingested: 20}, setBy{}, traitRules{}); rejection == nil || rejection.Reason != membership.ReasonTooLarge {
		t.Errorf("got %v, want %s", rejection, membership.ReasonTooLarge)
	}
}

// TestTraitsJoin merges traits that two keys received in one millisecond. In either order, the later position
// wins.
func TestTraitsJoin(t *testing.T) {
	told := func(value string, part uint16, seq uint64) Traits {
		ts, _, rejection := Traits(nil).mergeInto(nil, &TraitUpdate{Traits: map[string]any{"plan": value}}, position{at: 10, ingested: 10, seq: seq, part: part}, setBy{}, traitRules{})
		if rejection != nil {
			t.Fatal(rejection)
		}
		return ts
	}
	first, last := told("free", 1, 9), told("pro", 2, 3)
	for _, both := range [][2]Traits{{first, last}, {last, first}} {
		if ts, left := both[0].join(both[1], traitRules{}, 0); ts.Map()["plan"] != "pro" || len(left) > 0 {
			t.Errorf("got %v and left %v, want what the later partition has", ts.Map()["plan"], left)
		}
	}
}
