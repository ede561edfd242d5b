package rules

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/usher-audiences/usher/rules/audience"
	"github.com/usher-audiences/usher/rules/membership"
)

// TestIndexFindsAllThatMatch compares the index's results with a scan of all matchers.
func TestIndexFindsAllThatMatch(t *testing.T) {
	r := rand.New(rand.NewPCG(5, 6))
	pick := func(from ...string) string { return from[r.IntN(len(from))] }
	price := func() string {
		return pick("{gte: %d}", "{gt: %d}", "{lt: %d}", "{lte: %d}", "{between: [%d, 30]}", "{gte: %d, lt: 25}", `{gte: "%d"}`, "%d", "{in: [%d, 5, 7]}", "{neq: %d}")
	}
	var text strings.Builder
	for i := range 300 {
		var where []string
		for _, path := range []string{"price", "weight"} {
			if r.IntN(2) == 0 {
				where = append(where, fmt.Sprintf(path+": "+price(), r.IntN(30)))
			}
		}
		if r.IntN(2) == 0 {
			where = append(where, "brand: "+pick("a", "b", "[a, b, a]", "{neq: a}", "{gte: b}", "true"))
		}
		fmt.Fprintf(&text, "audience: a%d\nwhen: {event: %s", i, pick("E", "F", `"*"`, "[E, F]"))
		if len(where) > 0 {
			fmt.Fprintf(&text, ", where: {%s}", strings.Join(where, ", "))
		}
		text.WriteString("}\n---\n")
	}
	rs := compileText(t, strings.TrimSuffix(text.String(), "---\n"))
	every := matchersOf(rs)
	if got, want := len(every), len(rs.conds); got != want {
		t.Fatalf("the index holds %d matchers, want one for each of %d conditions", got, want)
	}
	found := 0
	for range 3000 {
		number := func() string {
			return pick(fmt.Sprint(r.IntN(32)), fmt.Sprint(r.IntN(32)), "7.5", `"12"`, "null", "[3]")
		}
		ev, err := rs.DecodeEvent(fmt.Appendf(nil, `{"type":"track","event":%q,"userId":"u","properties":{"price":%s,"weight":%s,"brand":%s}}`,
			pick("E", "F", "G"), number(), number(), pick(`"a"`, `"b"`, `"c"`, "true", "1", "null")), membership.JSON)
		if err != nil {
			t.Fatal(err)
		}
		e := NewEvaluator()
		e.use(rs)
		for i := range ev.values {
			e.values[ev.values[i].slot] = &ev.values[i]
		}
		got := rs.events.match(e, ev, 0, nil)
		var want []*matcher
		for _, m := range every {
			if (len(m.names) == 0 || slices.Contains(m.names, ev.Name)) && m.matches(e, 0) {
				want = append(want, m)
			}
		}
		for _, m := range got {
			if !slices.Contains(want, m) {
				t.Fatalf("%s: found what does not match, or twice: %+v", ev.body, m)
			}
			want = slices.DeleteFunc(want, func(w *matcher) bool { return w == m })
		}
		if len(want) > 0 {
			t.Fatalf("%s: not found: %+v", ev.body, want[0])
		}
		found += len(got)
	}
	if found < 10_000 {
		t.Errorf("%d found: too few to tell anything", found)
	}
}

// matchersOf returns every matcher of the index, once.
func matchersOf(rs *RuleSet) []*matcher {
	seen := make(map[*matcher]bool)
	add := func(list *matcherList) {
		if list == nil {
			return
		}
		list.each(func(m *matcher) { seen[m] = true })
	}
	for call := range rs.events.named {
		add(rs.events.any[call])
		for _, list := range rs.events.named[call] {
			add(list)
		}
	}
	var out []*matcher
	for m := range seen {
		out = append(out, m)
	}
	return out
}

func (l *matcherList) each(f func(*matcher)) {
	all := []*candidates{&l.candidates}
	for _, k := range l.keyed {
		for _, c := range k.by.texts {
			all = append(all, c)
		}
		for _, c := range k.by.numbers {
			all = append(all, c)
		}
	}
	for _, c := range all {
		for _, m := range c.plain {
			f(m)
		}
		for _, b := range c.bounded {
			for _, bounded := range append(slices.Clone(b.lower), b.upper...) {
				f(bounded.matcher)
			}
		}
	}
}

// TestThresholdTurns compares a threshold's turning points with its results.
func TestThresholdTurns(t *testing.T) {
	for _, bound := range []float64{-3, 0, 0.5, 1, 2, 2.5, 7, 63, 64, 70, audience.CountMax, audience.CountMax + 5, 1e12} {
		for _, op := range []audience.Operator{
			{Op: audience.OpEq, Operand: bound}, {Op: audience.OpNeq, Operand: bound}, {Op: audience.OpGt, Operand: bound}, {Op: audience.OpGte, Operand: bound},
			{Op: audience.OpLt, Operand: bound}, {Op: audience.OpLte, Operand: bound}, {Op: audience.OpBetween, Operand: []any{bound, bound + 3}},
			{Op: audience.OpIn, Operand: []any{bound, 1.0, 5.0}}, {Op: audience.OpNotIn, Operand: []any{bound, 4.0}},
		} {
			ops, err := prepareComparison(&audience.Comparison{Operators: []audience.Operator{op, {Op: audience.OpNeq, Operand: 3.0}}})
			if err != nil {
				t.Fatal(err)
			}
			th := newThreshold(ops)
			for n := range audience.CountMax + 10 {
				if got, want := th.flipsAfter(n), th.holds(n) != th.holds(n+1); got != want {
					t.Fatalf("%s %v, after %d: got %t, want %t", op.Op, op.Operand, n, got, want)
				}
			}
		}
	}
}
