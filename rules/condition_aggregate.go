package rules

import (
	"math"
	"slices"

	"github.com/usher-audiences/usher/rules/audience"
)

// aggregateLeaf compares an aggregate of a property over the occurrences
// within a lower bound on the list. What it remembers, per key:
//
//   - last: the newest; first: all within the bound, and over a lifetime the
//     first of all;
//   - min and max: those that no later one reaches, about ln n of n;
//   - distinct: a 64-bit hash of the newest of each value, and of these as many
//     as its comparison can tell apart and one more; two of n values collide
//     with a chance below n²/2^65;
//   - sum and avg: all within the bound. Over a lifetime, what no late event
//     reaches is added up, exactly.
//
// At most OccurrencesMax are remembered; beyond that the oldest go first and
// the aggregate is inexact. Beyond fewOccurrences a summary spares a feed the pass
// over what is remembered.
type aggregateLeaf struct {
	kind     audience.AggregateKind
	property *pathNode
	formula  *celFormula // in place of property
	read     *typedRead
	compare  comparison
	window
	total bool // over a lifetime, without a since
	keep  int
	adds  int   // addedFrom, less in a test
	exact bool  // what is beyond keep does not matter
	sides sides // of what a sum or an average is compared with
}

// addedFrom is from how many occurrences on a sum over a lifetime adds up the
// oldest.
const addedFrom = 64

func (c *compiler) draftAggregate(d *draft, cond *audience.Aggregate) {
	if cond.Per != nil {
		c.draftGroupedAggregate(d, cond)
		return
	}
	compare := c.comparison(&audience.Comparison{Place: cond.Place, Path: string(cond.Kind), Operators: cond.Operators, IgnoreCase: cond.IgnoreCase})
	l := newAggregateLeaf(cond, compare)
	if l.whole() {
		d.width = 1
	}
	source := c.draftSource(l, cond)
	d.reads = []*typedRead{l.read}
	d.leaf = l
	d.eventKey = eventKeyOf(source, &cond.Match, cond.Since)
	c.draftFeeds(d, &cond.Match, cond.Since)
}

func newAggregateLeaf(c *audience.Aggregate, compare comparison) *aggregateLeaf {
	l := &aggregateLeaf{
		kind: c.Kind, compare: compare,
		window: newWindow(c.Within), total: c.Within.Lifetime && c.Since == nil, keep: audience.OccurrencesMax, adds: addedFrom,
	}
	switch {
	case c.Kind == audience.Distinct:
		t := newThreshold(compare)
		l.keep, l.exact = t.settled+1, true
	case c.Kind == audience.Last:
		l.keep, l.exact = 1, true
	case l.summed():
		l.sides = newSides(compare)
	}
	return l
}

func (l *aggregateLeaf) scoped() bool { return l.session }

// summed reports whether what counts is a sum.
func (l *aggregateLeaf) summed() bool { return l.kind == audience.Sum || l.kind == audience.Avg }

// folds reports whether over a lifetime it keeps less than what it counted.
func (l *aggregateLeaf) folds() bool { return l.summed() || l.kind == audience.First }

// whole reports whether the value itself is remembered, and not a number or a
// hash.
func (l *aggregateLeaf) whole() bool { return l.kind == audience.First || l.kind == audience.Last }

// comparison is of what events set; a number can always be compared.
func (l *aggregateLeaf) comparison() comparison {
	if !l.whole() {
		return nil
	}
	return l.compare
}

// liveOccurrences are those of an aggregate that count, in their order.
type liveOccurrences struct {
	refs   []reference
	bits   []uint64
	values []any // of first and last
}

// live returns the occurrences that count at e.now.
func (l *aggregateLeaf) live(e *Evaluator, c condIndex) (live liveOccurrences) {
	i, ok := e.state.search(c)
	if !ok {
		return live
	}
	refs := e.state.referencesOf(i)
	from := max(sinces(refs), e.state.before(refs, l.from(e)))
	live.refs, live.bits = refs[from:], e.state.bitsOf(c)[from:]
	if l.whole() {
		live.values = e.state.valuesOf(c)[from:]
	}
	return live
}

func (l *aggregateLeaf) truth(e *Evaluator, c condIndex) (holds bool, next int64) {
	live := l.live(e, c)
	switch {
	case l.last == 0:
		v := l.of(e, c, &live)
		holds = e.memoizedTruth(l, l.compare, &v)
		return holds, l.resets(e, live.refs, holds != e.set.conds[c].emptyResult)
	case !l.summed():
		without := func(gone int) bool {
			v := l.without(&live, gone)
			if e.scheduling && l.kind == audience.First && gone < len(live.values) && e.large(live.values[gone]) {
				return !holds // an early wake-up costs less than reading it for each event
			}
			return l.compare.holds(&v, e.now)
		}
		v := l.without(&live, 0)
		holds = e.memoizedTruth(l, l.compare, &v)
		return holds, l.nextChange(e, live.refs, holds, without)
	}
	if sum, ok := l.runningSum(e, c); ok {
		return l.slidingSum(e, &live, sum)
	}
	n, blank := len(live.refs), l.blank()
	e.truths = append(e.truths[:0], make([]bool, n+1)...)
	e.truths[n] = l.compare.holds(&blank, e.now)
	l.sumTruths(e, live.bits)
	return e.truths[0], l.nextChange(e, live.refs, e.truths[0], func(gone int) bool { return e.truths[gone] })
}

// blank is the aggregate of nothing.
func (l *aggregateLeaf) blank() value {
	if l.kind == audience.Sum || l.kind == audience.Distinct {
		return valueOf(0)
	}
	return value{}
}

// of is the aggregate of the occurrences, and of what a sum has added up.
func (l *aggregateLeaf) of(e *Evaluator, c condIndex, live *liveOccurrences) value {
	if !l.summed() {
		return l.without(live, 0)
	}
	e.partials = e.partials[:0]
	n := len(live.bits)
	if i, ok := searchSum(e.state.sums, c); ok {
		e.partials = append(e.partials, e.state.sums[i].partials...)
		n += int(e.state.sums[i].n)
	}
	if sum, ok := l.runningSum(e, c); ok && (len(e.partials) == 0 || math.Abs(e.partials[len(e.partials)-1]) < hugeFrom) {
		for _, x := range sum {
			e.partials = addExact(e.partials, x)
		}
		return l.mean(e.partials, n)
	}
	for _, bits := range live.bits {
		e.partials = addExact(e.partials, math.Float64frombits(bits))
	}
	return l.mean(e.partials, n)
}

// without is the aggregate, of a kind that is no sum, once the oldest so many
// occurrences have left.
func (l *aggregateLeaf) without(live *liveOccurrences, gone int) value {
	switch n := len(live.refs); {
	case l.kind == audience.Distinct:
		return valueOf(n - gone)
	case gone == n:
		return value{}
	case l.kind == audience.First:
		return valueOf(live.values[gone])
	case l.kind == audience.Last:
		return valueOf(live.values[n-1])
	}
	return valueOf(math.Float64frombits(live.bits[gone])) // each is better than all later ones
}

// mean is the value of a sum or an average.
func (l *aggregateLeaf) mean(partials []float64, n int) value {
	switch {
	case l.kind == audience.Sum:
		return valueOf(roundDecimal(roundExact(partials)))
	case n == 0:
		return value{}
	default:
		return valueOf(roundDecimal(meanExact(partials, n)))
	}
}

func (l *aggregateLeaf) better(a, b float64) float64 {
	if l.kind == audience.Min {
		return min(a, b)
	}
	return max(a, b)
}

// sumTruths fills in what is true of a sum or an average of the numbers from each
// one on, which is what remains when those before it have left. It adds exactly only
// as far as the rounded sum does not tell.
func (l *aggregateLeaf) sumTruths(e *Evaluator, numbers []uint64) {
	var sum roundedSum
	e.partials = e.partials[:0]
	exact := len(numbers) // what e.partials begins with
	for i := len(numbers) - 1; i >= 0; i-- {
		sum.add(math.Float64frombits(numbers[i]))
		truth, settled := l.settles(&sum, sum.n)
		if !settled {
			for ; exact > i; exact-- {
				e.partials = addExact(e.partials, math.Float64frombits(numbers[exact-1]))
			}
			v := l.mean(e.partials, sum.n)
			truth = l.compare.holds(&v, e.now)
		}
		e.truths[i] = truth
	}
}

// settles compares a rounded sum of n numbers, or its average, if the exact one could
// not compare otherwise.
func (l *aggregateLeaf) settles(sum *roundedSum, n int) (truth, settled bool) {
	about, off := sum.value, sum.off()
	if l.kind == audience.Avg {
		about, off = about/float64(n), off/float64(n)
	}
	return l.sides.truth(about, off)
}

func (l *aggregateLeaf) observed(e *Evaluator, c condIndex) observation {
	live := l.live(e, c)
	v, n := l.of(e, c, &live), len(live.refs)
	o := observation{value: v.plain()}
	if i, ok := e.state.search(c); ok {
		// What was dropped is older than all that is remembered: once some of
		// this does not count any more, nothing is missing.
		refs := e.state.referencesOf(i)
		o.inexact = e.state.records[i].truncated && n == len(refs)-sinces(refs)
	}
	if l.kind == audience.Distinct && l.exact && n == l.keep {
		o.value = atLeast(n)
	}
	return o
}

func (l *aggregateLeaf) shortfall(_ *Evaluator, c audience.Condition, observed any) string {
	step := 0.0
	if l.kind == audience.Distinct {
		step = 1
	}
	return shortOf(observed, c.(*audience.Aggregate).Operators, step)
}

func (l *aggregateLeaf) feed(e *Evaluator, c condIndex, as marks) (touched bool) {
	floor := l.floor(e)
	if as&since != 0 {
		e.resetSince(c, floor)
		return true
	}
	v := l.source(e)
	if v.kind == missingValue {
		return false
	}
	i, at, ok := e.findSlot(c, floor)
	if !ok {
		return true // what was there may have gone
	}
	if l.whole() {
		e.put(i, at, newOccurrence(&e.position, 0), clonePlain(v.plain()))
	} else {
		v.each(func(member *value) { l.insert(e, i, member) })
	}
	l.trim(e, c, i)
	return true
}

// insert remembers a member of the event's value.
func (l *aggregateLeaf) insert(e *Evaluator, i int, member *value) {
	o := newOccurrence(&e.position, 0)
	if l.kind == audience.Distinct {
		o.bits = member.distinctID()
	} else if x, ok := member.asNumber(); ok {
		o.bits = math.Float64bits(x)
	} else {
		e.uncomparable.note(e.set, l.read)
		return
	}
	l.join(e, 0, i, o, nil)
}

// join remembers an occurrence, and not those that cannot matter beside it.
func (l *aggregateLeaf) join(e *Evaluator, _ condIndex, i int, o occurrence, values []any) {
	if l.whole() || o.since {
		e.insertSorted(i, o, values)
		return
	}
	refs := e.state.referencesOf(i)
	at, _ := e.state.upTo(refs, &o.moment)
	switch l.kind {
	case audience.Distinct:
		same := e.findDistinct(i, o.bits)
		if same >= at {
			return
		}
		if same >= 0 {
			e.drop(i, same, same+1)
			at--
		}
	case audience.Min, audience.Max:
		numbers, x := e.state.bitsOf(e.state.records[i].cond), math.Float64frombits(o.bits)
		if at < len(numbers) {
			if younger := math.Float64frombits(numbers[at]); l.better(younger, x) == younger {
				return
			}
		}
		kept := at
		for kept > sinces(refs) && l.better(x, math.Float64frombits(numbers[kept-1])) == x {
			kept--
		}
		e.drop(i, kept, at)
		at = kept
	}
	e.put(i, at, o)
}

// trim drops the oldest of those that are too many. A sum over a lifetime adds
// up what no late event reaches; the first of all stays.
func (l *aggregateLeaf) trim(e *Evaluator, c condIndex, i int) {
	st := e.state
	refs := st.referencesOf(i)
	first := sinces(refs)
	if l.total && l.folds() && len(refs)-first > l.adds {
		from := st.before(refs, e.linksKnownFrom)
		if l.kind == audience.First {
			from++
		}
		settled := max(from, st.before(refs, st.lateHorizon(e.idle, e.now)))
		if l.summed() {
			e.addUp(c, st.bitsOf(c)[from:settled])
		}
		e.drop(i, from, settled)
	}
	if n := int(st.records[i].n); n-first > l.keep {
		if l.total && l.summed() {
			e.addUp(c, st.bitsOf(c)[:n-l.keep]) // in the order in which they came, which a late one may now differ from
			e.drop(i, 0, n-l.keep)
			return
		}
		st.records[i].truncated = st.records[i].truncated || !l.exact
		e.drop(i, first, n-l.keep)
	}
}

// addUp adds numbers to what a sum keeps of the occurrences that it remembers no
// longer.
func (e *Evaluator) addUp(c condIndex, numbers []uint64) {
	st := e.state
	i, ok := searchSum(st.sums, c)
	if !ok && len(numbers) > 0 {
		st.sums = slices.Insert(st.sums, i, sumRecord{cond: c})
	}
	for _, bits := range numbers {
		st.sums[i].partials = addExact(st.sums[i].partials, math.Float64frombits(bits))
		st.sums[i].n++
	}
}
