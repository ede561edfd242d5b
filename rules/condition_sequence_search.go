package rules

import (
	"iter"
	"math"
	"slices"
	"sort"

	"github.com/usher-audiences/usher/rules/audience"
	"github.com/usher-audiences/usher/rules/membership"
)

// search is the scratch memory of the depth-first searches of a [sequenceIndex]. One
// goes backwards, to verify that a chain ends at an event. The other goes forwards from
// a new event, to find the waiting events that it gives a chain.
//
// Three things keep them short: they read only events with the right key, the latest of equal events stands
// in for the others, and no event is visited twice in the same context.
type search struct {
	picked [audience.StepsMax]*stepEvent // the chain being tried, by step
	top    int                           // its last step
	whole  bool                          // the absence has to hold, too

	backward, forward [audience.StepsMax]searchContext
	contexts          uint64       // the last context id that was issued
	candidates        []*stepEvent // a stack, of the forward search
}

// searchContext identifies the events picked so far, as far as references can distinguish them: it stays the
// same when an event is replaced by an equal one.
type searchContext struct {
	outer, inner uint64
	by           *stepEvent
}

// enter returns the context after picking an event in another.
func (ix *sequenceIndex) enter(c *searchContext, outer uint64, x *stepEvent) uint64 {
	if c.outer != outer || !ix.plan.equal(c.by, x) {
		*c = searchContext{outer, ix.newContext(), x}
	}
	return c.inner
}

func (ix *sequenceIndex) newContext() uint64 {
	ix.contexts++
	return ix.contexts
}

// earliest returns the first instant of a chain that reaches an event in time.
func (ix *sequenceIndex) earliest(x *stepEvent) int64 {
	if ix.last == 0 {
		return firstInstant
	}
	return x.at + ix.wait() - ix.last + 1
}

// stepFloor returns the earliest event time of the predecessor of a step that occurs at at.
func (ix *sequenceIndex) stepFloor(step int, at, floor int64) int64 {
	if within := ix.steps[step].within; within > 0 {
		return max(floor, at-within+1)
	}
	return floor
}

// scope returns the first instant of a complete chain that ends at an event, Never if
// the event is out of scope.
func (ix *sequenceIndex) scope(e *Evaluator, x *stepEvent) int64 {
	switch {
	case x.root:
		return firstInstant
	case !ix.session:
		return ix.earliest(x)
	}
	if begin, ok := e.state.sessionBegin(x.at, e.idle); ok {
		return max(begin, ix.earliest(x))
	}
	return membership.Never
}

// completes reports whether a complete, unbroken chain ends at an event of the last step.
func (ix *sequenceIndex) completes(e *Evaluator, x *stepEvent) bool {
	ix.top, ix.whole = x.step, ix.absence != nil
	return ix.precedes(x, ix.scope(e, x), ix.newContext())
}

// begins reports whether the steps up to an event's have a chain that ends at it and
// starts at floor or later.
func (ix *sequenceIndex) begins(x *stepEvent, floor int64) bool {
	ix.top, ix.whole = x.step, false
	return ix.precedes(x, floor, ix.newContext())
}

// precedes picks an event before those already picked, and reports whether the chain can
// be extended from it to the first step.
func (ix *sequenceIndex) precedes(x *stepEvent, floor int64, context uint64) bool {
	if x.at < floor || x.failed == context {
		return false
	}
	j := x.step
	ix.picked[j], x.failed = x, context
	if !ix.consistent(j) {
		return false
	}
	if j == 0 || x.root {
		return true
	}
	context = ix.enter(&ix.backward[j], context, x)
	from := ix.stepFloor(j, x.at, floor)
	if p := x.previous; p != nil && p.live && p.at >= from && ix.precedes(p, floor, context) {
		return true
	}
	return !ix.excluded(x, j-1) && ix.anyList(&ix.live[j-1], j-1, j, ix.top, func(list *eventList) bool {
		at, _ := list.search(&x.moment)
		for at--; at >= 0 && list.events[at].at >= from; at-- {
			if ix.precedes(list.events[at], floor, context) {
				x.previous = list.events[at]
				return true
			}
			if !list.mixed && !ix.bounded(j-1) { // an earlier equal has fewer predecessors
				break
			}
		}
		return false
	})
}

// bounded reports whether a step has to follow its predecessor within some time.
func (ix *sequenceIndex) bounded(step int) bool { return step > 0 && ix.steps[step].within > 0 }

// consistent compares the references for which step j is the earliest that they read.
// The steps from j to the top are picked.
func (ix *sequenceIndex) consistent(j int) bool {
	for s := j + 1; s <= ix.top; s++ {
		for r, earliest := range ix.plan.steps[s].earliest {
			if earliest == j && !ix.refHolds(&ix.steps[s].refs[r], ix.picked[s]) {
				return false
			}
		}
	}
	return !ix.whole || ix.plan.steps[len(ix.steps)].decided != j || !ix.broken(j)
}

func (ix *sequenceIndex) refHolds(ref *earlierValue, x *stepEvent) bool {
	if ix.plan.keysOnly {
		for range commonKeys(x.keys, ix.picked[ref.earlier[0].step].keys) {
			return true
		}
		return false
	}
	own := valueOf(x.values[ref.own])
	return ref.holds(&own, func(i int) value {
		return valueOf(ix.picked[ref.earlier[i].step].values[ref.earlier[i].path])
	}, x.at)
}

// broken reports whether an event of the absence follows the chain picked from step j on.
func (ix *sequenceIndex) broken(j int) bool {
	breaks := func(list *eventList) bool {
		for _, x := range slices.Backward(list.after(&ix.picked[ix.top].moment)) {
			fits := true
			for r := range ix.absence.refs {
				fits = fits && ix.refHolds(&ix.absence.refs[r], x)
			}
			if fits || !list.mixed {
				return fits
			}
		}
		return false
	}
	set := &ix.live[len(ix.steps)]
	if keyed := ix.keyedBy(len(ix.steps), j, ix.top); keyed != nil && len(keyed.keys) > 1 {
		return set.anyKey(ix.absentKeys(keyed), breaks)
	}
	return ix.anyList(set, len(ix.steps), j, ix.top, breaks)
}

// absenceMemo saves looking up every member of a list again for each event.
type absenceMemo struct {
	keyed *stepEvent
	seen  int      // how many events of the absence had been added
	keys  []string // in order
}

// recentAbsencesMax bounds the absence events with which a memo can catch up.
const recentAbsencesMax = 64

// absentKeys returns a superset of the keys that keyed shares with the absence events after the picked chain.
func (ix *sequenceIndex) absentKeys(keyed *stepEvent) []string {
	top := ix.picked[ix.top]
	m := top.absent
	if m == nil || m.keyed != keyed || ix.absences-m.seen > len(ix.recentAbsences) {
		m = &absenceMemo{keyed: keyed, seen: ix.absences}
		for _, key := range keyed.keys {
			if list := ix.live[len(ix.steps)].byKey[key]; list != nil && len(list.after(&top.moment)) > 0 {
				m.keys = append(m.keys, key)
			}
		}
	}
	for _, x := range ix.recentAbsences[len(ix.recentAbsences)-(ix.absences-m.seen):] {
		for key := range commonKeys(x.keys, keyed.keys) {
			if at, found := slices.BinarySearch(m.keys, key); !found && compareMoments(&x.moment, &top.moment) > 0 {
				m.keys = slices.Insert(m.keys, at, key)
			}
		}
	}
	top.absent, m.seen = m, ix.absences
	return m.keys
}

// noteAbsence counts a new event of the absence.
func (ix *sequenceIndex) noteAbsence(x *stepEvent) {
	if len(ix.recentAbsences) == recentAbsencesMax {
		ix.recentAbsences = slices.Delete(ix.recentAbsences, 0, recentAbsencesMax/2)
	}
	ix.recentAbsences = append(ix.recentAbsences, x)
	ix.absences++
}

// commonKeys yields the keys that are in two ordered lists. It reads only the shorter.
func commonKeys(a, b []string) iter.Seq[string] {
	if len(a) > len(b) {
		a, b = b, a
	}
	return func(yield func(string) bool) {
		for _, key := range a {
			if _, found := slices.BinarySearch(b, key); found && !yield(key) {
				return
			}
		}
	}
}

// keyedBy returns the event, of the picked steps from one to another, with which an event of
// a step must share a key; nil if there is none.
func (ix *sequenceIndex) keyedBy(step, from, to int) *stepEvent {
	plan := ix.plan.steps
	for s := from; s <= to && plan[step].key >= 0; s++ {
		// Equality is transitive only without lists.
		if plan[s].key >= 0 && (ix.lists == 0 || plan[s].parent == step || plan[step].parent == s) {
			return ix.picked[s]
		}
	}
	return nil
}

// anyList calls f, until it reports true, with lists that hold every event of a step's
// set whose key may fit the picked steps from one to another.
func (ix *sequenceIndex) anyList(set *eventSet, step, from, to int, f func(*eventList) bool) bool {
	if keyed := ix.keyedBy(step, from, to); keyed != nil {
		return set.anyKey(keyed.keys, f)
	}
	return f(&set.all)
}

// anyKey calls f, until it reports true, with the lists of some keys.
func (s *eventSet) anyKey(keys []string, f func(*eventList) bool) bool {
	for _, key := range keys {
		if list := s.byKey[key]; list != nil && f(list) {
			return true
		}
	}
	return false
}

// continueFrom makes the waiting events live that have a chain through a live one.
func (ix *sequenceIndex) continueFrom(e *Evaluator, x *stepEvent) {
	if ix.suspended() {
		for j := x.step + 1; j <= ix.lastStep(); j++ {
			ix.revive(j, interval{x.at, membership.Never})
		}
		return
	}
	ix.follow(e, x, x, ix.newContext())
}

// follow tries the successors of x, which is picked in a chain through start.
func (ix *sequenceIndex) follow(e *Evaluator, start, x *stepEvent, context uint64) {
	j, base := x.step, len(ix.candidates)
	ix.picked[j] = x
	ix.pushSuccessors(start, x)
	context = ix.enter(&ix.forward[j], context, x)
	for len(ix.candidates) > base { // the latest first, so that earlier ones find it live
		y := pop(&ix.candidates, 1)[0]
		if y.followed == context || y.root {
			continue
		}
		y.followed = context
		if !ix.extends(e, start, y) {
			continue
		}
		if !y.live {
			y.previous = x
			ix.toggle(y)
		}
		if y.step < ix.lastStep() {
			ix.follow(e, start, y, context)
		}
	}
}

// extends reports whether the chain picked from start on can continue with y. Only for
// a waiting event does it look at the steps before start.
func (ix *sequenceIndex) extends(e *Evaluator, start, y *stepEvent) bool {
	floor := ix.earliest(y)
	if y.step == ix.lastStep() {
		floor = ix.scope(e, y)
	}
	ix.picked[y.step] = y
	ix.top = y.step
	ix.whole = y.step == ix.lastStep() && ix.absence != nil
	for j := y.step; j > start.step; j-- {
		if !ix.consistent(j) {
			return false
		}
	}
	if y.live {
		return ix.consistent(start.step)
	}
	return ix.precedes(start, floor, ix.newContext())
}

// pushSuccessors pushes the events of the next step that may gain a chain by following x.
func (ix *sequenceIndex) pushSuccessors(start, x *stepEvent) {
	next, end := x.step+1, membership.Never
	noCandidates := len(ix.waiting[next].all.events) == 0 && next == ix.lastStep()
	if noCandidates || ix.excluded(x, next) {
		return
	}
	if within := ix.steps[next].within; within > 0 {
		end = x.at + within
	}
	if ix.last > 0 {
		end = min(end, start.at+ix.last-ix.wait())
	}
	stand := ix.standIn(x)
	push := func(list *eventList) bool {
		for _, y := range list.after(&x.moment) {
			if y.at >= end {
				break
			}
			if stand != nil && compareMoments(&y.moment, &stand.moment) > 0 {
				break
			}
			ix.candidates = append(ix.candidates, y)
		}
		return false
	}
	ix.anyList(&ix.waiting[next], next, start.step, x.step, push)
	if next < ix.lastStep() {
		ix.anyList(&ix.live[next], next, start.step, x.step, push)
	}
}

// standInsMax bounds the events that are read to find an equal one.
const standInsMax = 16

// standIn returns a later event that can replace x in every chain whose next step
// follows it, nil if it finds none.
func (ix *sequenceIndex) standIn(x *stepEvent) *stepEvent {
	list := &ix.live[x.step].all
	if len(x.keys) > 0 {
		list = ix.live[x.step].byKey[x.keys[0]]
	}
	later := list.after(&x.moment)
	at := slices.IndexFunc(later[:min(len(later), standInsMax)], func(y *stepEvent) bool { return ix.plan.equal(x, y) })
	switch {
	case at < 0:
		return nil
	case !ix.bounded(x.step):
		return later[at]
	case !ix.plan.monotone || ix.lists > 0:
		return nil
	}
	picked := ix.picked
	ok := ix.begins(later[at], ix.earliest(later[at]))
	ix.picked = picked
	if !ok {
		return nil
	}
	return later[at]
}

// orderBound lets a search give up at once on a reference such as "price greater than the
// view's" that no pair of events satisfies. For each of the two steps it keeps the best
// number up to or from every moment. Dropped events stay in it, which only makes it
// exclude less.
type orderBound struct {
	step, earlier    int // consecutive
	own, earlierPath int
	sign             float64 // numbers are multiplied by it, so that the later must be greater
	strict           bool
	least            staircase // of the earlier step's numbers, up to a moment
	greatest         staircase // of the later step's, from a moment on; in reverse and negated
}

// staircase holds the numbers that are less than all before them.
type staircase []stair

type stair struct {
	at     int64
	number float64
}

// newOrderBounds returns a bound for every ordering reference to the previous step.
func newOrderBounds(l *sequenceLeaf) (bounds []orderBound) {
	for j := range l.steps {
		for _, ref := range l.steps[j].refs {
			for i, of := range ref.earlier {
				op := ref.refs[i].op
				b := orderBound{step: j, earlier: of.step, own: ref.own, earlierPath: of.path, sign: 1, strict: op == audience.OpGt || op == audience.OpLt}
				if op == audience.OpLt || op == audience.OpLte {
					b.sign = -1
				}
				if of.step == j-1 && (b.strict || op == audience.OpGte || op == audience.OpLte) {
					bounds = append(bounds, b)
				}
			}
		}
	}
	return bounds
}

// number returns an event's number. Another type of value gets the most favorable number, because it is
// compared as text or by its members. A missing value fits nothing.
func (b *orderBound) number(x *stepEvent) float64 {
	path, favorable := b.own, math.Inf(1)
	if x.step == b.earlier {
		path, favorable = b.earlierPath, math.Inf(-1)
	}
	v := valueOf(x.values[path])
	if n, ok := v.asNumber(); ok {
		return b.sign * n
	}
	if v.kind == missingValue {
		return -favorable
	}
	return favorable
}

func (b *orderBound) add(x *stepEvent) {
	switch x.step {
	case b.earlier:
		b.least.add(x.at, b.number(x))
	case b.step:
		b.greatest.add(-x.at, -b.number(x))
	}
}

// excludes reports whether an event has no partner in an adjacent step.
func (b *orderBound) excludes(x *stepEvent, partner int) bool {
	var low, high float64
	switch {
	case x.step == b.step && partner == b.earlier:
		low, high = b.least.upTo(x.at), b.number(x)
	case x.step == b.earlier && partner == b.step:
		low, high = b.number(x), -b.greatest.upTo(-x.at)
	default:
		return false
	}
	if high == low {
		return b.strict && !math.IsInf(low, 0)
	}
	return high < low
}

// excluded reports whether some bound leaves an event no partner in an adjacent step.
func (ix *sequenceIndex) excluded(x *stepEvent, partner int) bool {
	for i := range ix.bounds {
		if ix.bounds[i].excludes(x, partner) {
			return true
		}
	}
	return false
}

// count returns how many stairs are at an instant or before.
func (s staircase) count(at int64) int {
	return sort.Search(len(s), func(i int) bool { return s[i].at > at })
}

// upTo returns the least number at an instant or before.
func (s staircase) upTo(at int64) float64 {
	if n := s.count(at); n > 0 {
		return s[n-1].number
	}
	return math.Inf(1)
}

func (s *staircase) add(at int64, number float64) {
	if s.upTo(at) <= number {
		return
	}
	from := s.count(at)
	to := from
	for to < len(*s) && (*s)[to].number >= number {
		to++
	}
	*s = slices.Replace(*s, from, to, stair{at, number})
	if len(*s) > 2*audience.OccurrencesMax { // merge neighbours: the earlier instant with the lesser number
		for i := range len(*s) / 2 {
			(*s)[i] = stair{(*s)[2*i].at, (*s)[2*i+1].number}
		}
		*s = append((*s)[:len(*s)/2], (*s)[len(*s)&^1:]...)
	}
}
