package rules

import (
	"fmt"
	"math"
	"slices"

	"github.com/usher-audiences/usher/rules/audience"
	"github.com/usher-audiences/usher/rules/membership"
)

// aggregateLeaf compares an aggregate of a property over the events in a window. It retains, per user:
//
//   - last: the newest occurrence;
//   - first: all in the window, and over a lifetime the earliest;
//   - min and max: those that no later one equals or beats, about ln n of n;
//   - distinct: a 64-bit hash for the newest occurrence of each value, and of these one more than
//     the comparison can distinguish. Two of n values collide with a probability below n²/2^65;
//   - sum and avg: all in the window. Over a lifetime, those beyond the reach of late events are
//     folded into an exact sum. Over a day or more, those beyond the limit are folded into slices.
//
// Otherwise, beyond OccurrencesMax the oldest are dropped and the aggregate is inexact. Beyond fewOccurrences a
// [summary] saves each event a pass over all occurrences.
type aggregateLeaf struct {
	kind     audience.AggregateKind
	property *pathNode
	formula  *celFormula // in place of property
	read     *typedRead
	compare  comparison
	window
	total     bool // over a lifetime, without a since
	sliced    bool // see compiler.draftSlices
	keep      int
	foldAbove int   // foldFrom; less in tests
	exact     bool  // dropping occurrences beyond keep cannot change the result
	sides     sides // bounds of the comparison, for sum and avg

	roomForImports bool // it is sliced, and keep applies only to logged occurrences
}

// foldFrom is the number of occurrences above which a lifetime sum folds the oldest into its total.
const foldFrom = 64

func (c *compiler) draftAggregate(d *draft, cond *audience.Aggregate) {
	switch {
	case cond.Per != nil:
		c.draftGroupedAggregate(d, cond)
	case d.value != nil:
		c.draftAggregateValue(d, cond)
	default:
		d.setStateful(c.aggregate(d, cond))
	}
}

// aggregate compiles an aggregate without per, and fills in all of d but its leaf.
func (c *compiler) aggregate(d *draft, cond *audience.Aggregate) *aggregateLeaf {
	compare := c.comparison(&audience.Comparison{Place: cond.Place, Path: string(cond.Kind), Operators: cond.Operators, IgnoreCase: cond.IgnoreCase})
	l := newAggregateLeaf(cond, compare)
	c.draftSlices(l, cond)
	if l.storesValue() {
		d.width = 1
	}
	source := c.draftSource(l, cond)
	d.reads = []*typedRead{l.read}
	d.setEvents(source, &cond.Match, cond.Since)
	c.draftFeeds(d, &cond.Match, cond.Since)
	return l
}

// draftSource compiles the property or formula that an aggregate reads from each event, and returns its name
// for condition.eventKey.
func (c *compiler) draftSource(l *aggregateLeaf, cond *audience.Aggregate) string {
	if cond.Formula == "" {
		l.property, l.read = c.rs.paths.add(cond.Property), &typedRead{path: cond.Property}
		return string(cond.Kind) + " " + cond.Property
	}
	var refused audience.Diagnostics
	l.formula, refused = c.cel.formula(cond)
	l.read = &typedRead{formula: true}
	c.refused = append(c.refused, refused...)
	return fmt.Sprintf("formula %s %q", cond.Kind, cond.Formula)
}

// source returns the aggregated value of the current event.
func (l *aggregateLeaf) source(e *Evaluator) *value {
	if l.formula == nil {
		return e.eventValue(l.property.slot)
	}
	v, failed := l.formula.result(&e.cel)
	if failed {
		e.uncomparable.note(e.set, e.key, l.read)
	}
	return &v
}

func newAggregateLeaf(c *audience.Aggregate, compare comparison) *aggregateLeaf {
	l := &aggregateLeaf{
		kind: c.Kind, compare: compare,
		window: newWindow(c.Within), total: c.Within.Lifetime && c.Since == nil, keep: audience.OccurrencesMax, foldAbove: foldFrom,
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

// summed reports whether the aggregate is a sum or an average.
func (l *aggregateLeaf) summed() bool { return l.kind == audience.Sum || l.kind == audience.Avg }

// folds reports whether, over a lifetime, the result covers occurrences that were dropped.
func (l *aggregateLeaf) folds() bool { return l.summed() || l.kind == audience.First }

// storesValue reports whether the value itself is retained, rather than a number or a hash.
func (l *aggregateLeaf) storesValue() bool {
	return l.kind == audience.First || l.kind == audience.Last
}

// comparison returns nil unless it compares a value that events sent: a computed number is always comparable.
func (l *aggregateLeaf) comparison() comparison {
	if !l.storesValue() {
		return nil
	}
	return l.compare
}

// liveOccurrences are the occurrences of an aggregate that are in its window, oldest first.
type liveOccurrences struct {
	refs   []reference
	bits   []uint64
	values []any // of first and last
	slices []timeSlice
	folded amount // in slices
}

// live returns the occurrences that count at e.now.
func (l *aggregateLeaf) live(e *Evaluator, c condIndex) (live liveOccurrences) {
	i, ok := e.state.search(c)
	if !ok {
		return live
	}
	refs := e.state.referencesOf(i)
	from := max(sinceOffset(refs), e.state.before(refs, l.from(e)))
	live.refs, live.bits = refs[from:], e.state.bitsOf(c)[from:]
	if l.storesValue() {
		live.values = e.state.valuesOf(c)[from:]
	}
	if list := e.state.slicesOf(c); list != nil {
		live.slices, live.folded = list.inWindow(l.from(e))
	}
	return live
}

func (l *aggregateLeaf) evaluate(e *Evaluator, c condIndex) (holds bool, next int64) {
	live := l.live(e, c)
	switch {
	case len(live.slices) > 0:
		return l.slicedChange(e, c, &live)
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
	return l.slidingSum(e, &live, l.sum(e, c, &live))
}

// of returns the aggregate of the occurrences, including a sum's folded total and slices.
func (l *aggregateLeaf) of(e *Evaluator, c condIndex, live *liveOccurrences) value {
	if !l.summed() {
		return l.without(live, 0)
	}
	sum, n := l.sum(e, c, live), len(live.bits)
	if i, ok := searchSum(e.state.sums, c); ok {
		sum = sum.plus(e.state.sums[i].total)
		n += int(e.state.sums[i].n)
	}
	if live.folded.n > 0 {
		sum, n = sum.plus(live.folded.total), n+live.folded.n
	}
	return l.mean(sum, n)
}

// without returns the aggregate after the oldest gone occurrences have left the window. It is not for sums
// and averages.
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

// mean returns the value of a sum or an average, given the exact sum of n numbers.
func (l *aggregateLeaf) mean(sum decimal, n int) value {
	switch {
	case l.kind == audience.Sum:
		return valueOf(roundDecimal(sum.over(1)))
	case n == 0:
		return value{}
	default:
		return valueOf(roundDecimal(sum.over(n)))
	}
}

func (l *aggregateLeaf) better(a, b float64) float64 {
	if l.kind == audience.Min {
		return min(a, b)
	}
	return max(a, b)
}

// settles compares a rounded sum of n numbers, or its average. settled is false if the rounding error could
// change the result.
func (l *aggregateLeaf) settles(sum *roundedSum, n int) (holds, settled bool) {
	about, off := sum.value, sum.off()
	if l.kind == audience.Avg {
		about, off = about/float64(n), off/float64(n)
	}
	return l.sides.truth(about, off)
}

// sum returns the sum of the live occurrences.
func (l *aggregateLeaf) sum(e *Evaluator, c condIndex, live *liveOccurrences) decimal {
	st := e.state
	i, known := st.search(c)
	if !known || int(st.records[i].n) <= e.unindexedMax {
		return decimal{}.plusAll(live.bits, 1)
	}
	s := e.runningSum(i)
	first := sinceOffset(st.referencesOf(i))
	refs := st.referencesOf(i)[first:]
	bits := st.bitsOf(c)[first:]
	from := l.from(e)
	was, is := st.before(refs, s.from), st.before(refs, from)
	if was < is {
		s.total = s.total.plusAll(bits[was:is], -1)
	} else {
		s.total = s.total.plusAll(bits[is:was], 1)
	}
	s.from = from
	return s.total
}

// slidingSum evaluates a sum or an average over a sliding window, given the exact sum of its occurrences. It
// subtracts exactly only where the rounded sum is inconclusive.
func (l *aggregateLeaf) slidingSum(e *Evaluator, live *liveOccurrences, sum decimal) (holds bool, next int64) {
	var rounded roundedSum
	rounded.add(sum.over(1))
	subtracted := 0 // from sum
	without := func(gone int) bool {
		for rounded.n <= gone { // its first number is the whole sum
			rounded.add(-math.Float64frombits(live.bits[rounded.n-1]))
		}
		left := len(live.bits) - gone
		if holds, settled := l.settles(&rounded, left); settled && left > 0 {
			return holds
		}
		sum = sum.plusAll(live.bits[subtracted:gone], -1)
		subtracted = gone
		v := l.mean(sum, left)
		return l.compare.holds(&v, e.now)
	}
	holds = without(0)
	return holds, l.nextChange(e, live.refs, holds, without)
}

func (l *aggregateLeaf) observed(e *Evaluator, c condIndex) observation {
	live := l.live(e, c)
	v, n := l.of(e, c, &live), len(live.refs)
	o := observation{value: v.plain(), inexact: l.inexact(e, c, n)}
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
	if e.set.evaluation >= sliceEvaluation { // earlier, only a value became exact again
		e.forgetLosses(c, as, floor)
	}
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
		return true // findSlot may have dropped occurrences
	}
	if l.storesValue() {
		e.put(i, at, newOccurrence(&e.position, 0), clonePlain(v.plain()))
	} else {
		v.each(func(member *value) { l.insert(e, i, member) })
	}
	l.trim(e, c, i)
	return true
}

// forgetLosses makes a condition exact again if the current event drops the occurrence that followed the lost ones.
func (e *Evaluator) forgetLosses(c condIndex, as marks, floor int64) {
	if as&since != 0 {
		floor = max(floor, e.position.at)
	}
	e.state.clearTruncated(c, floor)
}

// insert retains one member of the event's value.
func (l *aggregateLeaf) insert(e *Evaluator, i int, member *value) {
	o := newOccurrence(&e.position, 0)
	if l.kind == audience.Distinct {
		o.bits = member.distinctID()
	} else if x, ok := member.asNumber(); ok {
		o.bits = math.Float64bits(x)
	} else {
		e.uncomparable.note(e.set, e.key, l.read)
		return
	}
	l.join(e, 0, i, o, nil)
}

// join also drops the occurrences that the new one makes irrelevant.
func (l *aggregateLeaf) join(e *Evaluator, _ condIndex, i int, o occurrence, values []any) {
	if l.storesValue() || o.since {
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
		for kept > sinceOffset(refs) && l.better(x, math.Float64frombits(numbers[kept-1])) == x {
			kept--
		}
		e.drop(i, kept, at)
		at = kept
	}
	e.put(i, at, o, values...)
}

// trim drops the oldest occurrences beyond the limit. A lifetime sum folds those beyond the reach of late
// events into its total; a lifetime first keeps the earliest.
func (l *aggregateLeaf) trim(e *Evaluator, c condIndex, i int) {
	st := e.state
	refs := st.referencesOf(i)
	first := sinceOffset(refs)
	if l.sliced && len(refs) > l.keep {
		l.foldSlices(e, c, i)
		return
	}
	if list := st.slicesOf(c); list != nil {
		st.setSlices(c, list.since(l.floor(e)))
	}
	if l.total && l.folds() && len(refs)-first > l.foldAbove {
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
			e.addUp(c, st.bitsOf(c)[:n-l.keep]) // late events can no longer be ordered among these
			e.drop(i, 0, n-l.keep)
			return
		}
		st.records[i].truncated = st.records[i].truncated || !l.exact
		e.drop(i, first, n-l.keep)
	}
}

// addUp adds numbers to a condition's folded total.
func (e *Evaluator) addUp(c condIndex, numbers []uint64) {
	if len(numbers) > 0 {
		e.state.addSum(sumRecord{c, uint32(len(numbers)), decimal{}.plusAll(numbers, 1)})
	}
}

// addSum adds a total to that of the same condition.
func (s *State) addSum(rec sumRecord) {
	i, ok := searchSum(s.sums, rec.cond)
	if !ok {
		s.sums = slices.Insert(s.sums, i, sumRecord{cond: rec.cond})
	}
	s.sums[i].n += rec.n
	s.sums[i].total = s.sums[i].total.plus(rec.total)
}

func (l *aggregateLeaf) format() stateFormat {
	f := stateFormat{hasBits: true, keepsTotal: l.total && l.folds(), sumsLifetime: l.total && l.summed(), hasSlices: l.sliced}
	f.roomForImports = l.roomForImports
	if f.keepsTotal {
		f.variant = "total"
	} else if l.kind == audience.Distinct {
		f.variant = string([]byte{byte(l.keep >> 8), byte(l.keep)})
	}
	return f
}

// aggregate also returns the aggregateLeaf inside a leaf that embeds one.
func (l *aggregateLeaf) aggregate() *aggregateLeaf { return l }

// isLatest reports whether only the newest event decides the result.
func (l *aggregateLeaf) isLatest() bool { return l.kind == audience.Last }

func (l *aggregateLeaf) canInherit(old leaf) (useful, total bool) {
	a, ok := old.(interface{ aggregate() *aggregateLeaf })
	if !ok || l.kind != a.aggregate().kind {
		return false, false
	}
	if l.kind == audience.Distinct {
		return l.keep <= a.aggregate().keep, false
	}
	return !l.folds() || l.total == a.aggregate().total, l.folds() && l.total
}

// retainsEnoughFor is true because canInherit refuses a state that retains too little.
func (l *aggregateLeaf) retainsEnoughFor(leaf) bool { return true }

func (l *aggregateLeaf) addLookbacks(w *lookbackWalk, c *condition, negated bool) {
	needsOlderEvents := l.kind != audience.Last
	w.add(c, c.admitsEmpty(negated) || (!negated && needsOlderEvents && l.compare.boundedAbove()))
}

// aggregateValue is a count or an aggregate as a value. Having no comparison, it retains every occurrence up
// to the limits. A count is a sum of ones, so that it is exact over a lifetime.
type aggregateValue struct {
	*aggregateLeaf
	counts bool
	recent bool // last with keep: a distinct that also retains the values
}

func (c *compiler) draftCountValue(d *draft, of *audience.Count) {
	sum := &audience.Aggregate{Kind: audience.Sum, Within: of.Within, Since: of.Since}
	l := &aggregateValue{aggregateLeaf: newAggregateLeaf(sum, nil), counts: true}
	c.draftSlices(l.aggregateLeaf, sum)
	d.setStateful(l)
	d.value.numeric = true
	d.setEvents("total count", &of.Match, of.Since)
	c.draftFeeds(d, &of.Match, of.Since)
}

func (c *compiler) draftAggregateValue(d *draft, of *audience.Aggregate) {
	source, keep := *of, d.value.def.Keep
	if keep > 0 {
		source.Kind = audience.Distinct
	}
	l := &aggregateValue{aggregateLeaf: c.aggregate(d, &source), recent: keep > 0}
	switch {
	case l.recent:
		l.keep, d.width = keep, 1
		d.eventKey, d.family = "recent "+d.eventKey, "recent "+d.family
	case l.kind == audience.Distinct:
		l.keep, l.exact = audience.OccurrencesMax, false
	}
	d.setStateful(l)
	d.value.numeric = !l.storesValue() && !l.recent
}

func (l *aggregateValue) feed(e *Evaluator, c condIndex, as marks) (touched bool) {
	floor := l.floor(e)
	plainAggregate := !l.counts && !l.recent
	feedsAggregate := as&since != 0 || plainAggregate
	if !feedsAggregate || e.set.evaluation < sliceEvaluation { // otherwise the aggregate does it
		e.forgetLosses(c, as, floor)
	}
	if feedsAggregate {
		touched = l.aggregateLeaf.feed(e, c, as)
		if i, ok := e.state.search(c); ok && l.kind == audience.First {
			l.limitBytes(e, c, i)
		}
		return touched
	}
	var v *value
	if l.recent {
		v = l.source(e)
		if v.kind == missingValue {
			return false
		}
	}
	i, at, ok := e.findSlot(c, floor)
	if !ok {
		return true // findSlot may have dropped occurrences
	}
	if l.counts {
		e.put(i, at, newOccurrence(&e.position, math.Float64bits(1)))
	} else {
		l.insertRecent(e, c, i, v)
	}
	l.trim(e, c, i)
	return true
}

// insertRecent retains the members of an event's value, the first as the newest.
func (l *aggregateValue) insertRecent(e *Evaluator, c condIndex, i int, v *value) {
	insert := func(member *value) {
		l.join(e, c, i, newOccurrence(&e.position, member.distinctID()), []any{clonePlain(member.plain())})
	}
	if v.kind != listValue {
		insert(v)
		return
	}
	for _, x := range slices.Backward(v.list()) {
		if member := valueOf(x); x != nil {
			insert(&member)
		}
	}
}

func (l *aggregateValue) trim(e *Evaluator, c condIndex, i int) {
	l.aggregateLeaf.trim(e, c, i)
	if l.recent || l.kind == audience.First {
		l.limitBytes(e, c, i)
	}
}

// limitBytes drops the oldest values beyond ValueBytesMax, but never the newest. The first of
// a lifetime stays as well: later ones matter only if the history is divided.
func (l *aggregateValue) limitBytes(e *Evaluator, c condIndex, i int) {
	values, from := e.state.valuesOf(c), sinceOffset(e.state.referencesOf(i))
	size := 0
	if e.state.summaries[c] != nil || e.large(values) {
		size = e.keptValues(i).bytes
	} else {
		for _, x := range values[from:] {
			size += plainSize(x)
		}
	}
	if size <= audience.ValueBytesMax {
		return
	}
	keepsFirst := l.total && l.kind == audience.First
	if keepsFirst {
		first := values[from]
		size -= e.memoized(&l.total, []any{first}, func() valueResult { return valueResult{value: plainSize(first), next: membership.Never} }).value.(int)
		from++
	}
	end := from
	for ; size > audience.ValueBytesMax && end < len(values)-1; end++ {
		size -= plainSize(values[end])
	}
	e.drop(i, from, end)
	if end > from && !keepsFirst {
		e.state.records[i].truncated = true
	}
}

func (l *aggregateValue) yield(e *Evaluator, c condIndex) valueResult {
	live := l.live(e, c)
	n := len(live.refs)
	y := valueResult{next: l.nextDeparture(e, &live)}
	y.inexact = l.inexact(e, c, n) && (!l.recent || n < l.keep)
	if !l.recent {
		if v := l.of(e, c, &live); !math.IsInf(v.number, 0) && !math.IsNaN(v.number) {
			y.value = l.selected(e, v)
		}
	} else if n > 0 {
		values := e.state.valuesOf(c)
		newest := slices.Clone(values[len(values)-n:])
		slices.Reverse(newest)
		y.value = newest
	}
	return y
}

// selected returns the aggregate or, with the operator some, its matching rows.
func (l *aggregateValue) selected(e *Evaluator, v value) any {
	if l.compare.rowTest() == nil {
		return v.plain()
	}
	return e.memoized(l, []any{v.plain()}, func() valueResult { return l.compare.yield(v) }).value
}
