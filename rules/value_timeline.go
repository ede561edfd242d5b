package rules

import (
	"cmp"
	"maps"
	"slices"
	"sort"

	"github.com/usher-audiences/usher/rules/membership"
)

// A list may hold thousands of dates, each with its own deadlines. Reading the whole list
// at each of them would take quadratic time, so a comparison of such a list is computed
// once for all future instants.

// flips is a boolean as a function of time.
type flips struct {
	first bool    // the value before the first instant
	at    []int64 // the instants at which it changes, ascending
}

// truthCount counts how many of several booleans are true, as a function of time.
type truthCount struct {
	first   int
	changes []truthStep
}

type truthStep struct {
	at int64
	by int
	to int // the count after this step; set by flips
}

func (t *truthCount) add(f flips) {
	by := 1
	if f.first {
		t.first++
		by = -1
	}
	for _, at := range f.at {
		t.changes = append(t.changes, truthStep{at: at, by: by})
		by = -by
	}
}

// flips returns when the count passes a test.
func (t *truthCount) flips(test func(n int) bool) flips {
	slices.SortFunc(t.changes, func(a, b truthStep) int { return cmp.Compare(a.at, b.at) })
	n := t.first
	out := flips{first: test(n)}
	holds := out.first
	for i, change := range t.changes {
		n += change.by
		t.changes[i].to = n
		if (i+1 == len(t.changes) || t.changes[i+1].at != change.at) && test(n) != holds {
			holds, out.at = !holds, append(out.at, change.at)
		}
	}
	return out
}

// at returns the count at an instant. Call flips first.
func (t *truthCount) at(now int64) int {
	passed := sort.Search(len(t.changes), func(i int) bool { return t.changes[i].at > now })
	if passed == 0 {
		return t.first
	}
	return t.changes[passed-1].to
}

// timeline is the result of one comparison of one value, from an instant on. As a [summary] it is a cache:
// its result for an instant does not depend on when it was computed.
type timeline struct {
	flips
	from, until int64      // until is Never unless a date has a zone, as anniversaries do, which never end
	cut         bool       // something changes at or after until
	dates       int        // how many values were read
	matched     truthCount // the matching rows, if the comparison is a some

	// The value, and the sources of it and of its time zones.
	input  value
	traits Traits
	event  position
}

// anniversaryHorizon divides time into the stretches for which anniversaries are computed.
const anniversaryHorizon = 366 * dayMillis

// needsTimeline reports whether a value has too many deadlines to take them one by one.
func (c comparison) needsTimeline(v *value) bool {
	if c.rowTest() != nil {
		return c.timed()
	}
	return v.kind == listValue && len(v.list()) > fewOccurrences && c.timed()
}

func newTimeline(c comparison, now int64) *timeline {
	t := &timeline{from: now, until: membership.Never}
	if len(c.zoneRules()) > 0 {
		t.until = (now/anniversaryHorizon + 1) * anniversaryHorizon
	}
	return t
}

func (*timeline) added(*Evaluator, occurrence, []any) {}
func (*timeline) removed(occurrence, []any)           {}

// compare returns when a value satisfies a comparison.
func (t *timeline) compare(c comparison, v *value) flips {
	if !c.timed() {
		return flips{first: c.holds(v, t.from)}
	}
	var count truthCount
	if test := c.rowTest(); test != nil {
		for row := range v.rows {
			count.add(t.row(test, row))
		}
		t.matched = count // the outermost some comes last
		return t.matched.flips(test.count.holds)
	}
	for i := range c {
		if c[i].scope != ofMember && !c[i:i+1].holds(v, t.from) { // none of these is timed
			return flips{}
		}
	}
	for member := range v.scalars {
		count.add(t.member(c, &member))
	}
	return count.flips(func(n int) bool { return n > 0 })
}

// row returns when a row matches.
func (t *timeline) row(test *rowTest, row map[string]any) flips {
	var count truthCount
	for i := range test.fields {
		v := test.fields[i].value(row)
		f := t.compare(test.fields[i].compare, &v)
		if !f.first && len(f.at) == 0 && t.until == membership.Never {
			return f
		}
		count.add(f)
	}
	t.dates++
	return count.flips(func(n int) bool { return n == len(test.fields) })
}

// member returns when a scalar fits the operators that ask for one member.
func (t *timeline) member(c comparison, v *value) flips {
	t.dates++
	out := flips{first: c.fits(v, t.from)}
	holds, at := out.first, c.changes(v, t.from)
	for ; at < t.until; at = c.changes(v, at) {
		if c.fits(v, at) != holds {
			holds, out.at = !holds, append(out.at, at)
		}
	}
	t.cut = t.cut || at != membership.Never
	return out
}

// resultAt returns the result at now and when it may next change.
func (t *timeline) resultAt(now int64) (holds bool, next int64) {
	passed, _ := slices.BinarySearch(t.at, now+1)
	holds = t.first != (passed%2 == 1)
	switch {
	case passed < len(t.at):
		return holds, t.at[passed]
	case t.cut:
		return holds, t.until
	}
	return holds, membership.Never
}

func (t *timeline) current(e *Evaluator, event position) bool {
	now := e.state.Traits // never changed in place
	return t.from <= e.now && e.now < t.until && t.event == event && len(t.traits) == len(now) && (len(now) == 0 || &t.traits[0] == &now[0])
}

// timedTruth decides a comparison that time alone can change. read returns the value, which
// is part of the traits or, unless event is zero, of that event.
func (e *Evaluator) timedTruth(c condIndex, compare comparison, event position, read func() value) (holds bool, next int64) {
	st := e.state
	if t, ok := st.summaries[c].(*timeline); ok {
		if t.current(e, event) {
			return t.resultAt(e.now)
		}
		delete(st.summaries, c)
	}
	v := read()
	compare = compare.inUserZone(e)
	if !compare.needsTimeline(&v) {
		return compare.holds(&v, e.now), compare.changes(&v, e.now)
	}
	t := newTimeline(compare, e.now)
	t.flips = t.compare(compare, &v)
	t.input = v
	t.traits = st.Traits
	t.event = event
	if t.dates > e.unindexedMax {
		st.cache(c, t)
	}
	return t.resultAt(e.now)
}

func (s *State) cache(c condIndex, of summary) {
	if s.summaries == nil {
		s.summaries = make(map[condIndex]summary)
	}
	s.summaries[c] = of
}

// dropTimelines drops the caches that identify the traits by address, before that memory is reused.
func (s *State) dropTimelines() {
	maps.DeleteFunc(s.summaries, func(_ condIndex, of summary) bool {
		switch of.(type) {
		case *timeline, *rowTimelines:
			return true
		}
		return false
	})
}

// keepTimelineOf drops a condition's cached timeline unless it is that of a value. An
// attribute can change without a change of the traits.
func (e *Evaluator) keepTimelineOf(c condIndex, v *value) {
	if t, ok := e.state.summaries[c].(*timeline); ok && !t.input.equal(v) {
		delete(e.state.summaries, c)
	}
}

// rowTimelines is when each row of a value matches some. It is a cache like [timeline].
type rowTimelines struct {
	*timeline
	serverTraits bool // see valueScratch
	rows         []any
	matches      []flips // by row
}

// timedRows is [comparison.yield] for a comparison that may be timed. Its arguments are those
// of [Evaluator.timedTruth].
func (e *Evaluator) timedRows(c condIndex, compare comparison, event position, read func() value) valueResult {
	if !compare.timed() {
		return compare.yield(read())
	}
	t, ok := e.state.summaries[c].(*rowTimelines)
	if !ok || !t.current(e, event) || t.serverTraits != e.valueScratch.serverTraits {
		delete(e.state.summaries, c)
		v, zoned := read(), compare.inUserZone(e)
		t = &rowTimelines{timeline: newTimeline(zoned, e.now), serverTraits: e.valueScratch.serverTraits}
		t.traits, t.event = e.state.Traits, event
		for row := range v.rows {
			t.rows, t.matches = append(t.rows, row), append(t.matches, t.row(zoned.rowTest(), row))
		}
		if t.dates > e.unindexedMax {
			e.state.cache(c, t)
		}
	}
	y := valueResult{next: membership.Never}
	var rows []any
	for i := range t.rows {
		t.flips = t.matches[i]
		holds, next := t.resultAt(e.now)
		y.next = min(y.next, next)
		if holds {
			rows = append(rows, t.rows[i])
		}
	}
	if rows != nil {
		y.value = rows
	}
	return y
}

// observe returns a value as explanations show it: for some, the number of matching rows.
func (e *Evaluator) observe(c condIndex, compare comparison, event position, v value) observation {
	if compare.rowTest() == nil {
		return observation{value: v.plain()}
	}
	if t, ok := e.state.summaries[c].(*timeline); ok && t.current(e, event) {
		return observation{value: t.matched.at(e.now)}
	}
	return observation{value: compare.inUserZone(e).rowTest().matching(&v, e.now, EventMax)}
}
