package rules

import (
	"math"

	"github.com/usher-audiences/usher/rules/audience"
)

// threshold is the compiled comparison of a count. Its result is the same for all counts from settled on, so
// a condition need not distinguish those.
type threshold struct {
	settled int
	table   uint64   // bit n is the result for count n, if settled < 64
	flips   []uint32 // ascending counts n whose result differs from that of n+1
	ops     comparison
}

func newThreshold(ops comparison) threshold {
	t := threshold{ops: ops}
	for i := range ops {
		p := &ops[i]
		bounds := p.list
		if p.op != audience.OpBetween && p.op != audience.OpIn && p.op != audience.OpNotIn {
			bounds = []value{p.operand}
		}
		for j := range bounds {
			t.settled = max(t.settled, settledAt(p.op, bounds[j].number))
			t.addFlipsNear(bounds[j].number)
		}
	}
	t.flips = sortedSet(t.flips)
	if t.settled < 64 {
		for n := range t.settled + 1 {
			if t.compare(n) {
				t.table |= 1 << n
			}
		}
	}
	return t
}

// addFlipsNear adds the flips around a bound.
func (t *threshold) addFlipsNear(bound float64) {
	near := int(math.Floor(min(max(bound, 0), audience.CountMax+1)))
	for n := max(near-1, 0); n <= near; n++ {
		if t.compare(n) != t.compare(n+1) {
			t.flips = append(t.flips, uint32(n))
		}
	}
}

// flipsAfter reports whether the counts n and n+1 have different results.
func (t *threshold) flipsAfter(n int) bool {
	for _, flip := range t.flips {
		if int(flip) >= n {
			return int(flip) == n
		}
	}
	return false
}

// settledAt returns the count from which a comparison with bound no longer changes.
func settledAt(op audience.Op, bound float64) int {
	bound = min(max(bound, 0), audience.CountMax+1)
	if op == audience.OpGte || op == audience.OpLt {
		return int(math.Ceil(bound))
	}
	return int(math.Floor(bound)) + 1
}

func (t *threshold) holds(n int) bool {
	n = min(n, t.settled)
	if t.settled < 64 {
		return t.table>>n&1 == 1
	}
	return t.compare(n)
}

func (t *threshold) compare(n int) bool {
	v := value{kind: numberValue, number: float64(n)}
	return t.ops.holds(&v, 0)
}

// countLeaf counts the events in a window.
//
// It retains the newest events, one more than its comparison can distinguish. Those decide the result
// wherever the window starts, and in whatever order events arrive. An event costs a binary search and a move
// of the retained occurrences.
type countLeaf struct {
	threshold
	window
	keep int
}

func (c *compiler) draftCount(d *draft, cond *audience.Count) {
	if cond.Per != nil {
		c.draftGroupedCount(d, cond)
		return
	}
	if d.value != nil {
		c.draftCountValue(d, cond)
		return
	}
	t := newThreshold(c.comparison(&audience.Comparison{Place: cond.Place, Path: "count", Operators: cond.Count}))
	d.setStateful(&countLeaf{threshold: t, window: newWindow(cond.Within), keep: t.settled + 1})
	d.setEvents("count", &cond.Match, cond.Since)
	c.draftFeeds(d, &cond.Match, cond.Since)
}

// counted returns the occurrences that are in the window at e.now.
func (l *countLeaf) counted(e *Evaluator, c condIndex) []reference {
	i, ok := e.state.search(c)
	if !ok {
		return nil
	}
	refs := e.state.referencesOf(i)
	refs = refs[sinceOffset(refs):]
	return refs[e.state.before(refs, l.from(e)):]
}

func (l *countLeaf) evaluate(e *Evaluator, c condIndex) (holds bool, next int64) {
	refs := l.counted(e, c)
	n := len(refs)
	holds = l.holds(n)
	if l.last == 0 {
		return holds, l.resets(e, refs, holds != l.holds(0))
	}
	return holds, l.nextChange(e, refs, holds, func(gone int) bool { return l.holds(n - gone) })
}

func (l *countLeaf) observed(e *Evaluator, c condIndex) observation {
	n := len(l.counted(e, c))
	if n < l.keep {
		return observation{value: n}
	}
	return observation{value: atLeast(n)}
}

func (l *countLeaf) shortfall(_ *Evaluator, c audience.Condition, observed any) string {
	return shortOf(observed, c.(*audience.Count).Count, 1)
}

func (l *countLeaf) feed(e *Evaluator, c condIndex, as marks) (touched bool) {
	if as&since != 0 {
		e.resetSince(c, l.floor(e))
		return true
	}
	i, at, ok := e.findSlot(c, l.floor(e))
	if !ok {
		return true // findSlot may have dropped occurrences
	}
	refs := e.state.referencesOf(i)
	first := sinceOffset(refs)
	if n := len(refs) - first; n < l.keep {
		e.put(i, at, newOccurrence(&e.position, 0))
		return l.mayFlip(e, i, first, n)
	}
	// The record is full: drop the oldest, which may be this event.
	if at > first {
		o := newOccurrence(&e.position, 0)
		r := e.reference(&o)
		if e.logging() {
			e.logEdit(i, first, 0, 1)
			e.logEdit(i, at-1, 1, 0)
		}
		copy(refs[first:], refs[first+1:at])
		refs[at-1] = r
	}
	// A full record's result cannot change if the window does not slide and contains every retained
	// occurrence.
	return l.last > 0 || e.state.moments[refs[first].moment()].at < l.from(e)
}

// mayFlip reports whether adding an event to the n occurrences of the i-th record, which start at index
// first, may change the result or its deadline.
func (l *countLeaf) mayFlip(e *Evaluator, i, first, n int) bool {
	oldest := e.state.referencesOf(i)[first]
	if l.last == 0 && e.state.moments[oldest.moment()].at >= l.from(e) {
		return l.flipsAfter(n) // all are in the window
	}
	return len(l.flips) > 0 && n >= int(l.flips[0])
}

func (l *countLeaf) join(e *Evaluator, _ condIndex, i int, o occurrence, values []any) {
	e.insertSorted(i, o, values)
}

func (l *countLeaf) trim(e *Evaluator, _ condIndex, i int) {
	refs := e.state.referencesOf(i)
	e.drop(i, sinceOffset(refs), max(sinceOffset(refs), len(refs)-l.keep))
}

func (l *countLeaf) format() stateFormat { return stateFormat{} }

func (l *countLeaf) canInherit(old leaf) (useful, total bool) {
	_, useful = old.(*countLeaf)
	return useful, false
}

func (l *countLeaf) retainsEnoughFor(successor leaf) bool {
	next, ok := successor.(*countLeaf)
	return ok && next.settled <= l.keep
}

func (l *countLeaf) addLookbacks(w *lookbackWalk, c *condition, negated bool) {
	w.add(c, c.admitsEmpty(negated) || len(l.flips) > 1) // a range is also reached from above
}

func (l *countLeaf) monotonic() bool { return len(l.flips) == 1 }
