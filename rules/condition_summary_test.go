package rules

import (
	"bytes"
	"flag"
	"fmt"
	"math"
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/usher-audiences/usher/rules/audience"
	"github.com/usher-audiences/usher/rules/membership"
)

var summaryCases = flag.Uint64("summaries", 150, "random cases of TestSummariesChangeNothing")

// TestSummariesChangeNothing runs random conditions twice: with summaries and the undo
// log from the first occurrences on, and with full passes and copies only. Steps are
// undone, states reloaded, cut and merged on the way.
func TestSummariesChangeNothing(t *testing.T) {
	t.Parallel()
	summarized, changes := 0, 0
	for seed := range *summaryCases {
		r := dice{rand.New(rand.NewPCG(seed, 0))}
		definition := "audience: a\neveryone: true\nwhen: " + r.condition() + "\n"
		if r.IntN(3) == 0 {
			definition += "---\naudience: b\neveryone: true\nwhen: " + r.condition() + "\n"
		}
		set := compileSmall(t, definition, r)
		fast, plain := newSubject(set, r.IntN(4)), newSubject(set, math.MaxInt32)
		gapMax, lateMax := r.one(0, 10, 100, 100, 700, 3000, 12_000), r.one(0, 500, 9999, 9999, 30_000, 1_000_000)
		at := int64(10_000_000)
		for i := range 100 {
			if at += r.Int64N(gapMax + 1); r.IntN(60) == 0 {
				at += r.one(9000, 20_000, 480_000)
			}
			step := r.step(t, set, at, at-r.Int64N(lateMax+1), uint64(i+1))
			if r.IntN(10) == 0 {
				fast.undo(t, at, r.step(t, set, at, at-r.Int64N(lateMax+1), uint64(i+1)))
			}
			if r.IntN(40) == 0 {
				fast.reload(t)
			}
			got, want := fast.apply(at, step), plain.apply(at, step)
			if got != want {
				t.Fatalf("seed %d, step %d:\n%sgot  %s\nwant %s", seed, i, definition, got, want)
			}
			summarized, changes = summarized+len(fast.st.summaries), changes+strings.Count(got, "changed")
		}
	}
	if summarized == 0 || changes == 0 {
		t.Errorf("%d steps with a summary, %d transitions: want some of both", summarized, changes)
	}
}

type dice struct{ *rand.Rand }

func (r dice) one(of ...int64) int64    { return of[r.IntN(len(of))] }
func (r dice) word(of ...string) string { return of[r.IntN(len(of))] }

func (r dice) condition() string {
	within := r.word("session", "lifetime", "2s", "20s", "5m", "{session: true, last: 8s}")
	if r.IntN(4) > 0 {
		return r.sequence(within)
	}
	if within += r.word("", "", ", since: {event: D, where: {n: 1}}"); r.IntN(7) == 0 {
		return fmt.Sprintf("{event: [A, B], count: {%s: %d}, within: %s}", r.word("gte", "lt", "eq"), 1+r.IntN(20), within)
	}
	return fmt.Sprintf("{%s: %s, of: [A, B, C], %s: %d, within: %s}", r.word("sum", "sum", "avg", "min", "max", "distinct", "first", "last"),
		r.word("n", "price"), r.word("gte", "lt", "eq", "neq"), r.one(1, 2, 4, 20), within)
}

func (r dice) sequence(within string) string {
	n, absence, refs := 1+r.IntN(4), r.IntN(2), r.IntN(4)
	n = max(n, 2-absence)
	var steps []string
	for j := range n + absence {
		step := fmt.Sprintf("as: s%d, event: %s", j, r.word("A", "B", "C", "[A, B]"))
		switch {
		case j == n:
			step = "absent: " + r.word("D", "D", "C") + ", for: " + r.word("300ms", "1s")
		case j > 0:
			step += r.word("", "", ", within: 200ms", ", within: 3s")
		}
		switch earlier := r.IntN(max(j, 1)); {
		case j == 0 || refs == 0 || r.IntN(5) == 0:
		case refs < 3 || r.IntN(3) == 0:
			step += fmt.Sprintf(", where: {%s: {eq: {ref: s%d.sku}%s}}", r.word("sku", "sku", "sku", "sku", "n"), earlier, r.word("", "", "", "", "", ", ci: true"))
		default:
			step += fmt.Sprintf(", where: {n: {%s: {ref: s%d.%s}%s}%s}", r.word("gt", "gt", "lt", "gte", "neq", "eq"), earlier, r.word("n", "n", "price", "sku"),
				r.word("", ", between: [0, 3]", ", lte: {ref: s0.price}"), r.word("", ", sku: {ref: s0.sku}"))
		}
		steps = append(steps, "{"+step+"}")
	}
	return fmt.Sprintf("{sequence: [%s], within: %s%s}", strings.Join(steps, ", "), within, r.word("", ", lasts: 400ms", ", lasts: 15s"))
}

// step draws a random input for an instant.
func (r dice) step(t *testing.T, set *RuleSet, at, occurred int64, seq uint64) func(*Evaluator) {
	t.Helper()
	sku := r.word(`"a"`, `"a"`, `"b"`, `"c"`, `"A"`, `1`, `"1"`, `null`)
	if r.IntN(70) == 0 {
		sku = r.word(`["a","b"]`, `["c",1]`, `[]`)
	}
	body := fmt.Sprintf(`{"event":%q,"userId":"u","properties":{"n":%d,"sku":%s,"price":%s}}`, r.word("A", "A", "A", "B", "B", "C", "C", "D"),
		r.IntN(6), sku, r.word("0.1", "0.7", "1.3", "-2", "4", `"9.99"`, "[1,2.5,1]", "null", r.word("1", "2", "3", "1e17", "-1e17", "1e300")))
	ev, err := set.DecodeEvent([]byte(body), membership.JSON)
	if err != nil {
		t.Fatal(err)
	}
	ev.Timestamp = occurred
	active := at-occurred < idle && r.IntN(10) > 0
	count := func(e *Evaluator) { e.Count(ev, seq, 0, active) }
	switch r.IntN(100) {
	case 0:
		return func(e *Evaluator) { e.Cut(0, occurred-2000) }
	case 1, 2, 3, 4, 5:
		return func(e *Evaluator) { _ = e.MergeHistory(&Transfer{history: e.OnEmptyState(func() { count(e) })}) }
	}
	return count
}

// compileSmall compiles audiences whose conditions may fold and overflow early.
func compileSmall(t *testing.T, text string, r dice) *RuleSet {
	t.Helper()
	defs, err := audience.Parse("summary.yaml", []byte(text))
	if err != nil {
		t.Fatalf("%s%v", text, err)
	}
	var versioned []audience.Versioned
	for _, d := range defs {
		versioned = append(versioned, audience.Versioned{Definition: d, Version: 1})
	}
	set, err := Compile(1, versioned)
	if err != nil {
		t.Fatalf("%s%v", text, err)
	}
	small := bounded{set: set}
	if small.fold(int(r.one(2, 64))); r.IntN(4) == 0 {
		small.keep(20)
	}
	return set
}

// subject is one user's state with its evaluator.
type subject struct {
	set *RuleSet
	ev  *Evaluator
	st  *State
	now int64
}

func newSubject(set *RuleSet, few int) *subject {
	s := &subject{set: set, ev: NewEvaluator(), st: &State{}}
	s.ev.unindexedMax = few
	return s
}

// apply takes a step and describes its transitions and all conditions after it.
func (s *subject) apply(at int64, step func(*Evaluator)) string {
	var out strings.Builder
	e := s.ev
	evaluate := func() {
		for _, c := range e.Evaluate() {
			fmt.Fprintln(&out, "changed", e.now, c.Audience.Audience, c.Kind, e.ExpiresAt(&c), e.AppendBecause(nil, &c))
		}
	}
	e.Begin(s.st, "u", s.set, idle)
	for e.At(s.now); e.Deadline() <= at; evaluate() {
		e.At(e.Deadline())
		e.Expire()
	}
	e.At(at)
	e.InitKey()
	step(e)
	evaluate()
	for c := range condIndex(len(s.set.conds)) {
		holds, next := e.turns(c)
		fmt.Fprintln(&out, holds, next, e.reason(c))
	}
	s.now = at
	return out.String()
}

func (s *subject) encoded() []byte {
	w := NewSnapshotWriter(nil)
	s.st.Write(w, s.set)
	return w.Bytes()
}

func (s *subject) undo(t *testing.T, at int64, step func(*Evaluator)) {
	t.Helper()
	before, now := s.encoded(), s.now
	s.apply(at, step)
	s.ev.Rollback()
	if s.now = now; !bytes.Equal(s.encoded(), before) {
		t.Fatalf("after Restore: got %x, want %x", s.encoded(), before)
	}
}

func (s *subject) reload(t *testing.T) {
	t.Helper()
	r := NewSnapshotReader(s.encoded())
	if s.st.Read(r, s.set); r.End() != nil {
		t.Fatal(r.End())
	}
}
