package rules

import (
	"fmt"
	"testing"

	"pgregory.net/rapid"

	"github.com/usher-audiences/usher/rules/audience"
	"github.com/usher-audiences/usher/rules/membership"
)

// TestEarlyFoldingChangesNothing compares conditions that fold, add up and drop events early with the same conditions
// retaining everything. Events are late by less than the idle timeout, and the results must agree after each
// one.
func TestEarlyFoldingChangesNothing(t *testing.T) {
	folded := 0
	rapid.Check(t, func(t *rapid.T) {
		when := rapid.SampledFrom([]string{
			"{sum: n, of: A, gte: 50, within: lifetime}", "{avg: n, of: A, lt: 4, within: lifetime}", "{first: n, of: A, gte: 5, within: lifetime}",
			"{sequence: [{event: A, where: {n: 1}}, {event: A, where: {n: 2}}, {event: B}], within: lifetime}",
			"{sequence: [{event: A, where: {n: 1}}, {event: A, where: {n: 2}}], within: lifetime, lasts: 30s}",
			"{sequence: [{event: A, where: {n: 1}}, {event: B}], lasts: 40s}",
			"{sequence: [{event: A, where: {n: 1}}, {event: B}], within: 2s, lasts: 40s}",
			"{sequence: [{event: A, where: {n: 1}}, {absent: B, for: 5s}], within: lifetime}",
			"{sequence: [{as: v, event: A}, {event: B, where: {n: {ref: v.n}}}], lasts: 40s}",
		}).Draw(t, "when")
		definition := "audience: a\neveryone: true\nwhen: " + when + "\n"
		small, whole := newBounded(t, definition), newBounded(t, definition)
		small.fold(2)
		at := int64(100_000)
		for range 60 {
			at += rapid.SampledFrom([]int64{0, 100, 900, 4000, 30_000}).Draw(t, "gap")
			late := rapid.SampledFrom([]int64{0, 0, 500, 5000, 9999}).Draw(t, "late")
			name := rapid.SampledFrom([]string{"A", "A", "A", "B"}).Draw(t, "name")
			text := fmt.Sprintf(`{"type":"track","event":%q,"userId":"u","properties":{"n":%d}}`, name, rapid.IntRange(0, 4).Draw(t, "n"))
			got, want := small.feed(at, at-late, text), whole.feed(at, at-late, text)
			if got.True != want.True {
				t.Fatalf("at %d: got %+v, want %+v", at, got, want)
			}
		}
		if len(small.st.references) < len(whole.st.references) {
			folded++
		}
	})
	if folded == 0 {
		t.Error("nothing was folded")
	}
}

func TestEventBeforeAFoldIsInexact(t *testing.T) {
	t.Parallel()
	rapid.Check(t, func(t *rapid.T) {
		b := newBounded(t, "audience: a\nwhen: {sequence: [{event: A}, {event: B, within: 1s}], within: lifetime}\n")
		b.fold(8)
		at := int64(100_000)
		for range rapid.IntRange(9, 20).Draw(t, "events") {
			at += 100 * idle
			if got := b.feed(at, at, `{"event":"B","userId":"u"}`); got.Inexact {
				t.Fatalf("in order: got %+v", got)
			}
		}
		if got := b.feed(at, 100_000+100*idle-1, `{"event":"A","userId":"u"}`); got.True || !got.Inexact {
			t.Fatalf("got %+v, want false and inexact", got)
		}
	})
}

// TestLimitsMarkInexactResults compares conditions with low limits with the same conditions under sufficient
// ones. Where the results differ, the former must be marked inexact.
func TestLimitsMarkInexactResults(t *testing.T) {
	differed := 0
	rapid.Check(t, func(t *rapid.T) {
		when := rapid.SampledFrom([]string{

			"{sum: n, of: A, gte: 20, within: 10s}", "{avg: n, of: A, lt: 4, within: 10s}", "{min: n, of: A, lt: 3, within: 10s}",
			"{max: n, of: A, gte: 8, within: 10s}", "{first: n, of: A, gte: 5, within: 10s}", "{distinct: n, of: A, gte: 8, within: 10s}",
			"{sequence: [{as: v, event: A}, {event: B, where: {n: {ref: v.n}}}], within: 10s, lasts: 3s}",
		}).Draw(t, "when")
		definition := "audience: a\neveryone: true\nwhen: " + when + "\n"
		little, enough := newBounded(t, definition), newBounded(t, definition)
		little.keep(3)
		at := int64(100_000)
		for range 60 {
			at += rapid.SampledFrom([]int64{0, 100, 900, 4000, 10_000}).Draw(t, "gap")
			late := rapid.SampledFrom([]int64{0, 0, 500, 5000}).Draw(t, "late")
			name := rapid.SampledFrom([]string{"A", "A", "A", "B"}).Draw(t, "name")
			text := fmt.Sprintf(`{"type":"track","event":%q,"userId":"u","properties":{"n":%d}}`, name, rapid.IntRange(0, 9).Draw(t, "n"))
			got, want := little.feed(at, at-late, text), enough.feed(at, at-late, text)
			if want.Inexact {
				t.Fatalf("at %d: what keeps enough says %+v", at, want)
			}
			if got.True == want.True {
				continue
			}
			differed++
			if !got.Inexact {
				t.Fatalf("at %d: got %+v, want %+v or inexact", at, got, want)
			}
		}
	})
	if differed == 0 {
		t.Error("they never differed: the bound was never felt")
	}
}

// bounded is one audience's evaluation.
type bounded struct {
	t   *rapid.T
	set *RuleSet
	ev  *Evaluator
	st  *State
	seq uint64
}

func newBounded(t *rapid.T, definition string) *bounded {
	defs, err := audience.Parse("bound.yaml", []byte(definition))
	if err != nil {
		t.Fatal(err)
	}
	set, err := Compile(1, []audience.Versioned{{Definition: defs[0], Version: 1}})
	if err != nil {
		t.Fatal(err)
	}
	return &bounded{t: t, set: set, ev: NewEvaluator(), st: &State{}}
}

// keep limits the condition to n occurrences. A count then needs more than it retains.
func (b *bounded) keep(n int) {
	switch l := b.set.conds[0].leaf.(type) {
	case *countLeaf:
		l.keep = n
	case *aggregateLeaf:
		l.keep, l.exact = n, false
	case *sequenceLeaf:
		l.keep = n
	}
}

// fold makes the condition fold or add up beyond n occurrences.
func (b *bounded) fold(n int) {
	switch l := b.set.conds[0].leaf.(type) {
	case *aggregateLeaf:
		l.foldAbove = n
	case *sequenceLeaf:
		l.foldAbove = n
	}
}

func (b *bounded) feed(at, occurred int64, text string) membership.Reason {
	ev, err := b.set.DecodeEvent([]byte(text), membership.JSON)
	if err != nil {
		b.t.Fatal(err)
	}
	ev.Timestamp = occurred
	b.seq++
	b.ev.Begin(b.st, "u", b.set, idle)
	for next := b.ev.Deadline(); next <= at; next = b.ev.Deadline() {
		b.ev.At(next)
		b.ev.Expire()
		b.ev.Evaluate()
	}
	b.ev.At(at)
	b.ev.InitKey()
	b.ev.Count(ev, b.seq, 0, at-occurred < idle)
	b.ev.Evaluate()
	return b.ev.reason(0)
}

// idle is the tests' idle timeout, in milliseconds.
const idle = 10_000
