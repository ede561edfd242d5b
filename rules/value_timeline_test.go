package rules

import (
	"fmt"
	"math/rand/v2"
	"testing"

	"github.com/usher-audiences/usher/rules/membership"
)

const timelineStart = 1_767_225_600_000

// listEvaluator returns an evaluator for one condition and a user with the trait "list".
func listEvaluator(tb testing.TB, condition string, list []any) *Evaluator {
	tb.Helper()
	e := NewEvaluator()
	e.Begin(&State{}, "u", compileText(tb, "audience: a\nwhen: "+condition), 1000)
	e.At(timelineStart)
	e.InitKey()
	if rejection := e.Update(&TraitUpdate{Traits: map[string]any{"list": list}}, timelineStart, 1, 0); rejection != nil {
		tb.Fatal(rejection)
	}
	return e
}

// The cached timeline must agree with a direct evaluation at every instant, and name the
// next change exactly, also after the list is replaced.
func TestTimelineAgreesWithDirectEvaluation(t *testing.T) {
	t.Parallel()
	random := rand.New(rand.NewPCG(1, 2))
	draw := func() (list []any) {
		for range 50 {
			date := func() any { return float64(timelineStart + random.IntN(400)) }
			list = append(list, map[string]any{"a": date(), "b": []any{date(), date()}, "on": random.IntN(4) > 0})
		}
		return list
	}
	for _, condition := range []string{
		"{trait: list.a, within_last: 3ms}",
		"{trait: list.b, within_last: 9ms, more_than_ago: 7ms, neq: 5}",
		"{trait: list, some: {on: true, a: {within_next: 40ms}}, count: {between: [2, 4]}}",
		"{trait: list, some: {a: {more_than_ago: 1ms}, b: {within_next: 9ms}}, count: 0}",
	} {
		e := listEvaluator(t, condition, draw())
		l := e.set.conds[0].leaf.(*traitLeaf)
		direct := func(at int64) bool { v := l.value(e.state.Traits); return l.compare.holds(&v, at) }
		flips := 0
		for now := int64(timelineStart); now < timelineStart+450; now++ {
			e.At(now)
			if now == timelineStart+100 {
				_ = e.Update(&TraitUpdate{Traits: map[string]any{"list": draw()}}, now, 2, 0) // as large as the first
			}
			holds, next := l.evaluate(e, 0)
			v := l.value(e.state.Traits)
			want := observation{value: v.plain()}
			if l.compare.rowTest() != nil {
				want.value = l.compare.inUserZone(e).rowTest().matching(&v, e.now, EventMax)
			}
			if got := l.observed(e, 0); !equalPlain(got.value, want.value) {
				t.Fatalf("%s at %d: observed %v, want %v", condition, now, got.value, want.value)
			}
			if changes := direct(now+1) != holds; holds != direct(now) || changes != (next == now+1) {
				t.Fatalf("%s at %d: got %t until %d, want %t then %t", condition, now, holds, next, direct(now), direct(now+1))
			} else if changes {
				flips++
			}
		}
		if flips < 10 || e.state.summaries[0] == nil {
			t.Errorf("%s: %d changes, cache %v: the case tests too little", condition, flips, e.state.summaries[0])
		}
	}
}

// BenchmarkDatesInRows runs through all deadlines of a trait that is full of dates, each of
// which changes the result twice.
func BenchmarkDatesInRows(b *testing.B) {
	for _, rows := range []int{150, 1500} {
		var list []any
		for i := range rows {
			at := float64(timelineStart + 10 + 2*i)
			list = append(list, map[string]any{"a": at, "b": at + 1})
		}
		b.Run(fmt.Sprint(rows), func(b *testing.B) {
			for b.Loop() {
				e := listEvaluator(b, "{trait: list, some: {a: {within_last: 1d}, b: {within_next: 1d}}}", list)
				changes := len(e.Evaluate())
				for at := e.Deadline(); at != membership.Never; at = e.Deadline() {
					e.At(at)
					e.Expire()
					for _, c := range e.Evaluate() {
						e.AppendBecause(nil, &c)
						e.ExpiresAt(&c)
						changes++
					}
				}
				if changes != 2*rows {
					b.Fatalf("%d transitions, want %d", changes, 2*rows)
				}
			}
		})
	}
}

// An attribute of timed rows, and a timed comparison of it, must follow time and updates
// when the list is long enough to be cached.
func TestCachedRowsInAttributes(t *testing.T) {
	t.Parallel()
	e := NewEvaluator()
	e.Begin(&State{}, "u", compileText(t, `
- {attribute: due, value: {trait: list, some: {at: {within_next: 40ms}}}}
- {audience: a, when: {attribute: due, some: {at: {within_next: 5ms}}, count: {eq: 5}}}`), 1000)
	e.At(timelineStart)
	e.InitKey()
	first := int64(0) // the earliest of 60 consecutive dates
	for now := int64(timelineStart); now < timelineStart+300; now++ {
		e.At(now)
		e.Expire()
		if (now-timelineStart)%150 == 0 {
			first = now + 50
			var list []any
			for at := first; at < first+60; at++ {
				list = append(list, map[string]any{"at": float64(at)})
			}
			_ = e.Update(&TraitUpdate{Traits: map[string]any{"list": list}}, now, 1, 0) // far below the limit
		}
		e.Evaluate()
		ahead := func(span int64) int { return int(max(0, min(now+span, first+59)-max(now+1, first)+1)) }
		rows, _ := e.Attributes(false).Values["due"].([]any)
		if member := len(Memberships(e.state, e.set)) == 1; len(rows) != ahead(40) || member != (ahead(5) == 5) {
			t.Fatalf("at %d: %d rows, member %t; want %d rows, %d of them within 5 ms", now-timelineStart, len(rows), member, ahead(40), ahead(5))
		}
	}
}
