package rules

import (
	"fmt"
	"math"
	"math/rand/v2"
	"reflect"
	"slices"
	"sort"
	"strings"
	"testing"

	"github.com/usher-audiences/usher/rules/membership"
)

// memoDefinitions have every kind of value that is memoized. W stands for a window.
const memoDefinitions = `
- {attribute: views, value: {event: A, within: W}}
- {attribute: recent, value: {last: p, of: A, keep: 4, within: W}}
- {attribute: earliest, value: {first: p, of: A, within: W}}
- {attribute: latest, value: {last: p, of: A, some: {n: {gt: 1}}, within: W}}
- {attribute: top, value: {event: A, per: p, within: W}}
- {attribute: rows, value: {trait: rows, some: {n: {gt: 0}}}}
- {attribute: ids, value: {trait: rows.n}}
- {attribute: due, value: {trait: rows, some: {at: {within_last: 5s, tz: {trait: zone}}}}}
- {attribute: seen, value: {context: rows, some: {at: {within_next: 5s}}}}
- {attribute: mixed, value: {formula: "double(rows.filter(r, r.n > 1.0).size()) * views + double(recent.size())"}}
- {attribute: chosen, value: {formula: "views > 3.0 ? rows : ids.map(views, views * 2.0)"}}
- {attribute: absorbed, value: {formula: "rows[2].none == 1.0 || views > 2.0 && top[0].value > 1.0"}}
- {audience: a, when: {attribute: chosen, some: {n: 2}}, carry: {rows: {attribute: rows}, mixed: {attribute: mixed}}}
- {audience: b, when: {first: p, of: A, some: {n: 2}, within: W}}
`

func (r dice) rows(at int64) string {
	rows := make([]string, r.IntN(5))
	for i := range rows {
		rows[i] = fmt.Sprintf(`{"n":%d,"at":%q}`, r.IntN(4), strings.TrimSuffix(membership.FormatTime(at+r.Int64N(20_000)), "Z"))
	}
	return "[" + strings.Join(rows, ",") + "]"
}

func (r dice) valueStep(t *testing.T, set *RuleSet, at int64, seq uint64) func(*Evaluator) {
	t.Helper()
	p := r.word(`"a"`, `"b"`, `["a",1]`, r.rows(at), `"`+strings.Repeat(r.word("x", "y", "z"), int(r.one(100, 3000, 5000, 30_000)))+`"`)
	body := r.word(`"event":"A","properties":{"p":`+p+`}`, `"event":"A","properties":{"p":`+p+`}`, `"event":"A","context":{"rows":`+r.rows(at)+`}`,
		`"type":"identify","traits":{`+r.word(`"rows":`+r.rows(at), `"plan":1`, `"zone":"Asia/Tokyo"`, `"zone":"UTC"`, `"rows.n":`+r.word("[7]", "null"))+`}`)
	ev, err := set.DecodeEvent([]byte(`{"userId":"u",`+body+`}`), membership.JSON)
	if err != nil {
		t.Fatal(err)
	}
	ev.Timestamp = at - r.one(0, 0, 0, 3000)
	public := r.IntN(2) == 0
	return func(e *Evaluator) {
		e.Count(ev, seq, 0, true)
		_ = e.Update(&TraitUpdate{Traits: ev.Traits, Public: public}, ev.Timestamp, seq, 0) // they are far below their limit
	}
}

// TestMemosChangeNothing computes values twice: with memos for nearly all of them, and with none.
func TestMemosChangeNothing(t *testing.T) {
	t.Parallel()
	memoized, omitted := 0, 0
	for seed := range *summaryCases / 10 {
		r := dice{rand.New(rand.NewPCG(seed, 0))}
		set := compileSmall(t, strings.NewReplacer("W", r.word("session", "lifetime", "20s"), "value: {", "public: true, value: {").Replace(memoDefinitions), r)
		fast, plain := newSubject(set, r.IntN(6)), newSubject(set, math.MaxInt32)
		at := int64(1_800_000_000_000)
		for _, s := range []*subject{fast, plain} { // so many that their memory is reused
			for i := range 60 {
				s.st.Traits, _, _ = s.st.Traits.mergeInto(nil, &TraitUpdate{Traits: map[string]any{fmt.Sprint("t", i): true}}, position{}, setBy{}, traitRules{})
			}
		}
		for i := range uint64(80) {
			at += r.one(1, 100, 1000, 4000)
			if r.IntN(10) == 0 {
				fast.undo(t, at, r.valueStep(t, set, at, i+1))
			}
			step := r.valueStep(t, set, at, i+1)
			fast.apply(at, step)
			plain.apply(at, step)
			for _, now := range []int64{at + r.Int64N(9000), at} { // a profile may be ahead of the next message
				fast.ev.At(now)
				plain.ev.At(now)
				want := plain.ev.Attributes(true)
				encoded, rest := fast.ev.AppendPublic(nil)
				if rest.Values = want.Values; string(encoded) != string(want.Values.AppendJSON(nil)) || !reflect.DeepEqual(rest, want) {
					t.Fatalf("seed %d, step %d: got %.900s %v %v, want %.900s %v %v", seed, i, encoded, rest.Omitted, rest.ExpiresAt, want.Values.AppendJSON(nil), want.Omitted, want.ExpiresAt)
				}
				omitted += len(want.Omitted)
			}
			if got, want := fast.ev.Attributes(false), plain.ev.Attributes(false); !reflect.DeepEqual(got, want) || !reflect.DeepEqual(Memberships(fast.st, set), Memberships(plain.st, set)) {
				t.Fatalf("seed %d, step %d: the profiles differ", seed, i)
			}
			if all := fast.st.memos(); all != nil {
				memoized += len(all.results)
			}
		}
	}
	if memoized == 0 || omitted == 0 {
		t.Errorf("%d memos and %d omitted values: want some of both", memoized, omitted)
	}
}

// The parts of a formula add up to its cost, so it fails for the same inputs.
func TestFormulaPartsKeepTheCostLimit(t *testing.T) {
	t.Parallel()
	set := compileSmall(t, `
- {attribute: a, value: {trait: a}}
- {attribute: b, value: {trait: b}}
- {attribute: x, value: {formula: "size(b) > 0 ? [a.all(n, n > 0.0), size(a) > 1][0] && b.all(n, n > 0.0) : a[0] > 0.0"}}
`, dice{rand.New(rand.NewPCG(1, 0))})
	ones := func(n int) (list []any) {
		for range n {
			list = append(list, 1.0)
		}
		return list
	}
	x := set.values.byName["x"].value
	run := func(few, n int) valueResult {
		s := newSubject(set, few)
		s.ev.Begin(s.st, "u", set, idle)
		return x.run(s.ev, []any{ones(n), ones(2000)})
	}
	limit := sort.Search(8000, func(n int) bool { return run(math.MaxInt32, n+1).inexact })
	if limit == 0 || limit == 8000 || len(x.parts.parts) == 0 {
		t.Fatalf("the formula has %d parts and fails above %d members", len(x.parts.parts), limit)
	}
	for _, n := range []int{1, limit - 9, limit - 3, limit - 1, limit, limit + 1, limit + 3, limit + 9, 8000} {
		if got, want := run(fewOccurrences, n), run(math.MaxInt32, n); got != want {
			t.Errorf("%d members: got %v, want %v", n, got, want)
		}
	}
}

// Reading a large value again allocates, so allocations show whether an event pays for one.
func TestOrdinaryEventsDoNotReadLargeValues(t *testing.T) {
	set := compileSmall(t, strings.NewReplacer("W", "7d", "value: {", "public: true, value: {").Replace(memoDefinitions), dice{rand.New(rand.NewPCG(1, 0))})
	allocations := func(n int) float64 {
		s, seq := newSubject(set, fewOccurrences), uint64(0)
		send := func(members string) {
			ev, err := set.DecodeEvent([]byte(`{"userId":"u",`+members+`}`), membership.JSON)
			if err != nil {
				t.Fatal(err)
			}
			seq++
			s.ev.Begin(s.st, "u", set, idle)
			s.ev.At(1_800_000_000_000 + int64(seq))
			ev.Timestamp = s.ev.now
			s.ev.Count(ev, seq, 0, true)
			if rejection := s.ev.Update(&TraitUpdate{Traits: ev.Traits, Public: true}, ev.Timestamp, seq, 0); rejection != nil {
				t.Fatal(rejection)
			}
			s.ev.Evaluate()
			s.ev.AppendPublic(nil)
		}
		rows := "[" + strings.Repeat(`{"n":2,"at":"2027-01-15"},`, n) + "{}]"
		send(`"type":"identify","traits":{"rows":` + rows + `}`)
		send(`"event":"A","properties":{"p":[` + rows + `]}`)
		return testing.AllocsPerRun(50, func() {
			send(`"event":"A","properties":{"p":"a"}`)
			send(`"type":"identify","traits":{"plan":1}`)
			s.ev.Begin(s.st, "u", set, idle)
			s.ev.Rollback() // as after a rejected message
		})
	}
	if small, large := allocations(2), allocations(800); large > 2*small {
		t.Errorf("ordinary events allocate %.0f times after large values, and %.0f after small ones", large, small)
	}
}

// Two users share an evaluator that reuses their long lists of traits. The model copies and sorts.
func TestLongTraitListsMatchAModel(t *testing.T) {
	t.Parallel()
	r := dice{rand.New(rand.NewPCG(1, 0))}
	set, e := compileSmall(t, "{audience: a, when: {trait: n1, exists: true}}", r), NewEvaluator()
	e.unindexedMax = 0
	var states [2]State
	var models [2]Traits
	evictions, rejections := 0, 0
	for seq := range uint64(3000) {
		user, update, public := r.IntN(2), map[string]any{}, r.IntN(3) > 0
		for range 1 + r.IntN(3) {
			update[fmt.Sprint("n", r.IntN(90), strings.Repeat("_", 200))] = []any{nil, nil, 1.0, strings.Repeat("x", r.IntN(3000))}[r.IntN(4)]
		}
		p := position{at: r.Int64N(50) + int64(seq), ingested: 5000, seq: seq}
		want := modelMerge(models[user], update, p, public)
		e.Begin(&states[user], "u", set, idle)
		e.At(p.ingested)
		if rejection := e.Update(&TraitUpdate{Traits: update, Public: public}, p.at, seq, 0); (rejection != nil) != (want == nil) {
			t.Fatalf("update %d: got the rejection %v", seq, rejection)
		}
		switch {
		case want == nil:
			rejections++
			e.Rollback()
		case r.IntN(8) == 0:
			e.Rollback()
		default:
			if len(want) < len(models[user]) {
				evictions++
			}
			models[user] = want
		}
		for i := range states {
			if !slices.EqualFunc(states[i].Traits, models[i], func(a, b trait) bool { return a.name == b.name && a.value == b.value && a.position == b.position }) {
				t.Fatalf("update %d: user %d has other traits than the model", seq, i)
			}
		}
	}
	if evictions == 0 || rejections == 0 {
		t.Errorf("%d evictions and %d rejections: want some of both", evictions, rejections)
	}
}

// modelMerge returns nil for an update that is rejected.
func modelMerge(ts Traits, update map[string]any, p position, public bool) Traits {
	ts = slices.Clone(ts)
	for name, x := range update {
		t := trait{name: name, value: x, position: p, setBy: setBy{public: public, untrusted: public}}
		if i, known := ts.search(name); !known {
			ts = slices.Insert(ts, i, t)
		} else if ts[i].overriddenBy(&t) {
			ts[i] = t
		}
	}
	for {
		size, first := 0, -1
		for i, t := range ts {
			size += len(t.name) + plainSize(t.value)
			if t.evictable(public) && (first < 0 || t.public && !ts[first].public || t.public == ts[first].public && t.at < ts[first].at) {
				first = i
			}
		}
		if size <= TraitsMax {
			return ts
		}
		if first < 0 {
			return nil
		}
		ts = slices.Delete(ts, first, first+1)
	}
}

func TestReusedTraitsRenewTheirTimelines(t *testing.T) {
	t.Parallel()
	set := compileSmall(t, "{audience: a, when: {trait: rows, some: {due: {within_next: 1d}}}}", dice{rand.New(rand.NewPCG(1, 0))})
	s, at := newSubject(set, 0), int64(1_800_000_000_000)
	update := func(traits map[string]any) {
		at++
		s.ev.Begin(s.st, "u", set, idle)
		s.ev.At(at)
		s.ev.InitKey()
		if rejection := s.ev.Update(&TraitUpdate{Traits: traits}, at, 0, 0); rejection != nil {
			t.Fatal(rejection)
		}
		s.ev.Evaluate()
	}
	for i := range 20 {
		update(map[string]any{fmt.Sprint("t", i): true})
	}
	for i := range 6 { // every second update returns to the same memory
		update(map[string]any{"t0": float64(i)})
		update(map[string]any{"rows": []any{map[string]any{"due": membership.FormatTime(at + 1000 + int64(i%2)*9*dayMillis)}}})
		if got, want := len(Memberships(s.st, set)), 1-i%2; got != want {
			t.Errorf("update %d: got %d memberships, want %d", i, got, want)
		}
	}
}
