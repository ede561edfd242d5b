package rules

import (
	"math"
	"slices"

	"github.com/usher-audiences/usher/rules/audience"
	"github.com/usher-audiences/usher/rules/membership"
)

// A value source is a leaf that is compiled without its comparison. It is stored, merged,
// inherited and backfilled like any condition, but has no truth: it is computed on demand.

// valueResult is a value at one instant.
type valueResult struct {
	value   any   // plain; nil is missing
	inexact bool  // events were dropped at a limit
	next    int64 // lower bound of the next change by time alone, or Never
}

// valueSourceLeaf is a leaf that can be a value source. Its feed, if it has one, must report
// every event that may change the value.
type valueSourceLeaf interface {
	leaf
	// yield returns the value at e.now. Its next may ignore the end of the open session.
	yield(e *Evaluator, c condIndex) valueResult
}

// draftValue compiles the source of a value.
func (c *compiler) draftValue(d *draft, v *audience.Value) {
	d.value = &valueUse{}
	if audience.PerOf(v.Of) != nil {
		c.draftGroupValue(d, v)
		return
	}
	switch of := v.Of.(type) {
	case *audience.Count:
		c.draftCountValue(d, of)
	case *audience.Aggregate:
		c.draftAggregateValue(d, of, v.Keep)
	case *audience.ContextProperty:
		if c.trustedOnly {
			c.draftTrustedContext(d, of)
		} else {
			c.draft(d, of)
		}
	default:
		c.draft(d, of)
	}
	if _, ok := d.leaf.(valueSourceLeaf); !ok {
		c.refuse(v.Place, "%s cannot be a value", v.Label())
	}
}

// aggregateValue is a count or an aggregate as a value. Having no comparison, it remembers
// everything up to the limits. A count is a sum of ones, so that it is exact over a lifetime.
type aggregateValue struct {
	*aggregateLeaf
	counts bool
	recent bool // last with keep: a distinct that remembers the values too
}

// aggregating is a leaf that remembers events as an [aggregateLeaf] does.
type aggregating interface{ aggregate() *aggregateLeaf }

func (l *aggregateLeaf) aggregate() *aggregateLeaf { return l }

// aggregateOf returns the aggregate of a leaf, if it has one.
func aggregateOf(l leaf) (*aggregateLeaf, bool) {
	if a, ok := l.(aggregating); ok {
		return a.aggregate(), true
	}
	return nil, false
}

func (c *compiler) draftCountValue(d *draft, of *audience.Count) {
	sum := &audience.Aggregate{Kind: audience.Sum, Within: of.Within, Since: of.Since}
	d.leaf = &aggregateValue{aggregateLeaf: newAggregateLeaf(sum, nil), counts: true}
	d.eventKey = eventKeyOf("total count", &of.Match, of.Since)
	c.draftFeeds(d, &of.Match, of.Since)
}

func (c *compiler) draftAggregateValue(d *draft, of *audience.Aggregate, keep int) {
	source := *of
	if keep > 0 {
		source.Kind = audience.Distinct
	}
	c.draftAggregate(d, &source)
	l := &aggregateValue{aggregateLeaf: d.leaf.(*aggregateLeaf), recent: keep > 0}
	switch {
	case l.recent:
		l.keep, d.width, d.eventKey = keep, 1, "recent "+d.eventKey
	case l.kind == audience.Distinct:
		l.keep, l.exact = audience.OccurrencesMax, false
	}
	d.leaf = l
}

func (l *aggregateValue) feed(e *Evaluator, c condIndex, as marks) (touched bool) {
	floor := l.floor(e)
	if as&since != 0 {
		e.state.clearLoss(c, max(floor, e.position.at))
	} else {
		e.state.clearLoss(c, floor)
	}
	if as&since != 0 || !l.counts && !l.recent {
		touched = l.aggregateLeaf.feed(e, c, as)
		if i, ok := e.state.search(c); ok && l.kind == audience.First {
			l.limitBytes(e, c, i)
		}
		return touched
	}
	var v *value
	if l.recent {
		if v = l.source(e); v.kind == missingValue {
			return false
		}
	}
	i, at, ok := e.findSlot(c, floor)
	if !ok {
		return true // room may have dropped occurrences
	}
	if l.counts {
		e.put(i, at, newOccurrence(&e.position, math.Float64bits(1)))
	} else {
		l.insertRecent(e, c, i, v)
	}
	l.trim(e, c, i)
	return true
}

// insertRecent remembers the members of an event's value, the first as the newest.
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

func (l *aggregateValue) join(e *Evaluator, c condIndex, i int, o occurrence, values []any) {
	if !l.recent || o.since {
		l.aggregateLeaf.join(e, c, i, o, values)
		return
	}
	at, _ := e.state.upTo(e.state.referencesOf(i), &o.moment)
	same := e.findDistinct(i, o.bits)
	if same >= at {
		return
	}
	if same >= 0 {
		e.drop(i, same, same+1)
		at--
	}
	e.put(i, at, o, values...)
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
	values, from := e.state.valuesOf(c), sinces(e.state.referencesOf(i))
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
	e.state.records[i].truncated = e.state.records[i].truncated || end > from && !keepsFirst
}

func (l *aggregateValue) yield(e *Evaluator, c condIndex) valueResult {
	live := l.live(e, c)
	n := len(live.refs)
	y := valueResult{next: l.slides(e, live.refs)}
	if i, ok := e.state.search(c); ok && e.state.records[i].truncated {
		refs := e.state.referencesOf(i)
		y.inexact = n == len(refs)-sinces(refs) && (!l.recent || n < l.keep)
	}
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

// selected returns the aggregate, or for some its matching rows.
func (l *aggregateValue) selected(e *Evaluator, v value) any {
	if l.compare.rowTest() == nil {
		return v.plain()
	}
	return e.memoized(l, []any{v.plain()}, func() valueResult { return l.compare.yield(v) }).value
}

// slides returns when the oldest of the occurrences that count leaves the window.
func (w *window) slides(e *Evaluator, refs []reference) int64 {
	if len(refs) == 0 || w.last == 0 {
		return w.resets(e, refs, true)
	}
	return e.state.moments[refs[0].moment()].at + w.last
}

func (l *traitLeaf) yield(e *Evaluator, c condIndex) valueResult {
	traits := e.state.Traits
	if e.valueScratch.serverTraits {
		traits = traits.carried(e.set.conds[c].trustedOnly)
	}
	compute := func() valueResult {
		return e.timedRows(c, l.compare, position{}, func() value { return l.value(traits) })
	}
	if len(l.rest)+len(l.compare) == 0 || e.valueScratch.serverTraits {
		return compute()
	}
	flat, nested := l.roots(traits)
	return e.memoized(l, e.withZones([]any{flat, nested}, l.compare), compute)
}

func (l *contextLeaf) yield(e *Evaluator, c condIndex) valueResult {
	v := e.state.contextValue(l.at)
	return e.memoized(l, e.withZones([]any{v.plain()}, l.compare), func() valueResult {
		return e.timedRows(c, l.compare, e.state.latest, func() value { return v })
	})
}

// yield gives durations in seconds, which is how the language reads a bare number.
func (l *sessionLeaf) yield(e *Evaluator, _ condIndex) valueResult {
	y := valueResult{next: membership.Never}
	open := e.openSession()
	if open == nil {
		return y
	}
	v := l.value(e, open)
	if l.property == sessionDuration || l.property == sessionAge || l.property == sessionIdle {
		v.number /= 1000
	}
	y.value = v.plain()
	return y
}
