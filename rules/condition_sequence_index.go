package rules

import (
	"slices"

	"github.com/usher-audiences/usher/rules/audience"
	"github.com/usher-audiences/usher/rules/membership"
)

// sequenceIndex is the summary of a sequence. It gives the same results as [chains], without a pass over all
// events.
//
// Each event of a step is live or waiting. No chain ends at a waiting event: it lacks a predecessor or, at
// the last step, the chain is out of scope or its absence is broken. Live events are candidates, which a
// [search] verifies. Dropping events and breaking absences only end chains, so they need no bookkeeping. A
// new chain passes through a new event or lies in a session that has grown, and is found from there.
type sequenceIndex struct {
	*sequenceLeaf
	live, waiting []eventSet // by step; the events of an absence are all live
	sessions      []interval // the sessions against which the waiting events were checked
	lists         int        // number of events with several keys, except those of an absence
	bounds        []orderBound
	original      *sequenceIndex // another index of the same events, whose keys it shares

	absences       int          // events of the absence ever added
	recentAbsences []*stepEvent // the last of them
	search
}

type interval struct{ begin, end int64 }

// stepEvent is an event as one step of the sequence.
type stepEvent struct {
	moment
	step   int
	values []any
	keys   []string
	root   bool // the steps before it were folded into it
	live   bool
	// previous is its predecessor in the chain that was found last. A search tries it first.
	previous *stepEvent
	absent   *absenceMemo // of the chain that was tried last
	// failed and followed are the last contexts in which the backward and forward searches visited it.
	failed, followed uint64
}

// eventSet holds events of one step, all together and by key.
type eventSet struct {
	all     eventList
	byKey   map[string]*eventList
	unkeyed bool // byKey stays empty
}

// eventList holds events in their order.
type eventList struct {
	events []*stepEvent
	mixed  bool // references may tell them apart
}

func newSequenceIndex(l *sequenceLeaf) *sequenceIndex {
	n := len(l.plan.steps)
	ix := &sequenceIndex{sequenceLeaf: l, live: make([]eventSet, n), waiting: make([]eventSet, n), bounds: newOrderBounds(l)}
	ix.live[ix.lastStep()].unkeyed = true // no search looks these up
	return ix
}

// indexOf returns the index of the i-th record, nil if [chains] has to decide: the
// events are few and small, or a search over them has no acceptable bound.
func (l *sequenceLeaf) indexOf(e *Evaluator, i int) *sequenceIndex {
	rec := &e.state.records[i]
	few := int(rec.n) <= e.unindexedMax && (!l.refers() || !e.large(e.state.valuesOf(rec.cond)))
	if few || l.plan.unbounded() {
		return nil
	}
	ix := e.summaryOf(i, func() summary { return newSequenceIndex(l) }).(*sequenceIndex)
	if l.session {
		ix.followSessions(e)
	}
	if ix.suspended() {
		return nil
	}
	return ix
}

func (ix *sequenceIndex) lastStep() int { return len(ix.steps) - 1 }

func (ix *sequenceIndex) added(e *Evaluator, o occurrence, values []any) {
	values = slices.Clone(values)
	for j := range ix.plan.steps {
		root := o.bits>>(stepBits+j)&1 != 0
		if !root && o.bits>>j&1 == 0 {
			continue
		}
		x := &stepEvent{moment: o.moment, step: j, values: values, keys: ix.keysOf(j, &o.moment, values), root: root}
		if len(x.keys) > 1 && j <= ix.lastStep() {
			ix.lists++
		}
		if j > ix.lastStep() {
			ix.noteAbsence(x)
		}
		for i := range ix.bounds {
			ix.bounds[i].add(x)
		}
		x.live = j >= ix.lastStep() || ix.suspended() || ix.begins(x, ix.earliest(x))
		if !x.live {
			ix.waiting[j].insert(&ix.plan, x)
			continue
		}
		ix.live[j].insert(&ix.plan, x)
		if j < ix.lastStep() {
			ix.continueFrom(e, x)
		}
	}
}

// suspended reports whether searches have no acceptable bound, because of lists. Then
// events that may have a chain become live without one.
func (ix *sequenceIndex) suspended() bool { return ix.plan.deep && ix.lists > 0 }

func (ix *sequenceIndex) removed(o occurrence, _ []any) {
	for j := range ix.plan.steps {
		if o.bits>>j&(1|1<<stepBits) == 0 {
			continue
		}
		x := ix.find(j, &o.moment)
		if len(x.keys) > 1 && j <= ix.lastStep() {
			ix.lists--
		}
		ix.setOf(x).remove(x)
		x.live = false
		x.previous = nil
		x.absent = nil
	}
}

// find returns the event of a step at a moment.
func (ix *sequenceIndex) find(step int, m *moment) *stepEvent {
	if x := ix.live[step].all.find(m); x != nil {
		return x
	}
	return ix.waiting[step].all.find(m)
}

func (ix *sequenceIndex) keysOf(step int, m *moment, values []any) []string {
	if ix.original != nil {
		return ix.original.find(step, m).keys
	}
	return ix.plan.keys(step, values)
}

func (ix *sequenceIndex) setOf(x *stepEvent) *eventSet {
	if x.live {
		return &ix.live[x.step]
	}
	return &ix.waiting[x.step]
}

// toggle makes a waiting event live, and a live one waiting.
func (ix *sequenceIndex) toggle(x *stepEvent) {
	ix.setOf(x).remove(x)
	x.live = !x.live
	ix.setOf(x).insert(&ix.plan, x)
}

// revive makes the waiting events of a step live that occurred in an interval.
func (ix *sequenceIndex) revive(step int, in interval) {
	for _, x := range slices.Backward(slices.Clone(ix.waiting[step].all.within(in))) {
		ix.toggle(x)
	}
}

// followSessions finds the chains that have come into scope because a session has grown.
func (ix *sequenceIndex) followSessions(e *Evaluator) {
	known := ix.sessions
	for i := range e.state.sessions {
		v := interval{e.state.sessions[i].begin, later(e.state.sessions[i].last, e.idle)}
		for len(known) > 0 && known[0].begin < v.begin {
			known = known[1:]
		}
		if len(known) == 0 || known[0].begin >= v.end {
			ix.revive(ix.lastStep(), v)
			continue
		}
		ix.revive(ix.lastStep(), interval{known[0].end, v.end})
		earlier := interval{v.begin, known[0].begin}
		if ix.lastStep() == 0 {
			ix.revive(0, earlier)
			continue
		}
		for _, x := range ix.live[0].all.within(earlier) {
			ix.continueFrom(e, x)
		}
	}
	ix.sessions = ix.sessions[:0]
	for i := range e.state.sessions {
		ix.sessions = append(ix.sessions, interval{e.state.sessions[i].begin, later(e.state.sessions[i].last, e.idle)})
	}
}

// completion is [chains.completion], but fills in only the chain's steps and prev.
func (ix *sequenceIndex) completion(e *Evaluator) (done chain, ok bool, pending int64) {
	ends := &ix.live[ix.lastStep()].all
	at := ends.before(e.now - ix.wait() + 1)
	pending = membership.Never
	for at < len(ends.events) && pending == membership.Never {
		if x := ends.events[at]; ix.completes(e, x) {
			pending = x.at + ix.wait()
		} else {
			ix.toggle(x)
		}
	}
	for at--; at >= 0; at-- {
		x := ends.events[at]
		if ix.completes(e, x) {
			return chain{steps: len(ix.steps), prev: x.at}, true, pending
		}
		ix.toggle(x)
	}
	return chain{}, false, pending
}

// furthest returns the steps of the chain of [chains.furthest].
func (ix *sequenceIndex) furthest(e *Evaluator) int {
	if _, _, pending := ix.completion(e); pending != membership.Never {
		return len(ix.steps)
	}
	floor := int64(firstInstant)
	if ix.last > 0 {
		floor = e.now + ix.wait() - ix.last + 1
	}
	if ix.session {
		v := e.openSession()
		if v == nil {
			return 0
		}
		floor = max(floor, v.begin)
	}
	for j := ix.lastStep() - 1; j >= 0; j-- {
		for _, x := range slices.Backward(ix.live[j].all.within(interval{ix.stepFloor(j+1, e.now, floor), membership.Never})) {
			if ix.begins(x, floor) {
				return j + 1
			}
		}
	}
	return 0
}

func (s *eventSet) insert(p *sequencePlan, x *stepEvent) {
	s.all.insert(p, x)
	if s.unkeyed {
		return
	}
	for _, key := range x.keys {
		list := s.byKey[key]
		if list == nil {
			if s.byKey == nil {
				s.byKey = make(map[string]*eventList)
			}
			list = new(eventList)
			s.byKey[key] = list
		}
		list.insert(p, x)
	}
}

func (s *eventSet) remove(x *stepEvent) {
	s.all.remove(x)
	if s.unkeyed {
		return
	}
	for _, key := range x.keys {
		if list := s.byKey[key]; len(list.events) > 1 {
			list.remove(x)
		} else {
			delete(s.byKey, key)
		}
	}
}

func (l *eventList) insert(p *sequencePlan, x *stepEvent) {
	l.mixed = len(l.events) > 0 && (l.mixed || !p.equal(l.events[0], x))
	at, _ := l.search(&x.moment)
	l.events = slices.Insert(l.events, at, x)
}

func (l *eventList) remove(x *stepEvent) {
	at, _ := l.search(&x.moment)
	l.events = deleteRange(l.events, at, at+1)
}

func (l *eventList) find(m *moment) *stepEvent {
	if at, found := l.search(m); found {
		return l.events[at]
	}
	return nil
}

// search returns how many events precede a moment, and whether the next is at it.
func (l *eventList) search(m *moment) (int, bool) {
	at, end := 0, len(l.events)
	for middle := end - 1; at < end; middle = int(uint(at+end) / 2) { // most events are the latest
		if compareMoments(&l.events[middle].moment, m) < 0 {
			at = middle + 1
		} else {
			end = middle
		}
	}
	return at, at < len(l.events) && l.events[at].moment == *m
}

// before returns how many events occurred before an instant.
func (l *eventList) before(instant int64) int {
	n, _ := l.search(&moment{at: instant})
	return n
}

// after returns the events that follow a moment.
func (l *eventList) after(m *moment) []*stepEvent {
	at, found := l.search(m)
	if found {
		at++
	}
	return l.events[at:]
}

func (l *eventList) within(in interval) []*stepEvent {
	if in.begin >= in.end {
		return nil
	}
	return l.events[l.before(in.begin):l.before(in.end)]
}

// searchDepthMax is how many steps a search may backtrack over when references make
// every event a different case. Its cost is bounded by the number of events to that power.
const searchDepthMax = 3

// sequencePlan is what a [sequenceIndex] derives from a sequence's references.
//
// Equality references join steps by a key, such as a product id. They form a tree: each
// keyed step but the first has the key of an earlier step, its parent. Other references,
// and equalities outside the tree, are only compared.
type sequencePlan struct {
	steps  []stepPlan // an absence is the last
	folded bool       // some key ignores case, so all are looked up folded
	// keysOnly is set if every reference is an equality of keys.
	keysOnly bool
	// monotone is set if, without lists, the later of two equal events of a step has the later first step:
	// every step has the key, or there are no references.
	monotone bool
	deep     bool // it has more steps to backtrack over than searchDepthMax
}

// unbounded reports whether a search of the index has no acceptable bound, whatever the events are.
func (p *sequencePlan) unbounded() bool { return p.deep && !p.keysOnly }

type stepPlan struct {
	key      int   // the path of the key, -1 for none
	parent   int   // -1 for none
	paths    []int // those that references compare
	earliest []int // by reference, the earliest step that it reads
	// decided is the step at which a backward search has picked all that the references read.
	decided int
	timed   bool // a reference depends on when the event occurred
}

func newSequencePlan(l *sequenceLeaf) sequencePlan {
	steps := l.steps
	if l.absence != nil {
		steps = append(slices.Clip(steps), *l.absence)
	}
	p := sequencePlan{keysOnly: true}
	for j := range steps {
		p.steps = append(p.steps, stepPlan{key: -1, parent: -1, decided: min(j, len(l.steps)-1)})
		for r := range steps[j].refs {
			p.addReference(j, &steps[j].refs[r])
		}
	}
	unkeyed := slices.ContainsFunc(p.steps[:len(l.steps)], func(s stepPlan) bool { return s.key < 0 })
	p.monotone = !l.refers() || (p.keysOnly && !unkeyed)
	depth := len(l.steps)
	if l.absence != nil && len(l.absence.refs) > 0 {
		depth++
	}
	p.deep = depth > searchDepthMax
	return p
}

func (p *sequencePlan) addReference(j int, ref *earlierValue) {
	s := &p.steps[j]
	s.paths = append(s.paths, ref.own)
	s.timed = s.timed || ref.rest.timed()
	p.keysOnly = p.keysOnly && len(ref.rest) == 0
	earliest := j
	for i, of := range ref.earlier {
		p.steps[of.step].paths = append(p.steps[of.step].paths, of.path)
		earliest = min(earliest, of.step)
		if !p.link(j, ref.own, of, ref.refs[i]) {
			p.keysOnly = false
		}
	}
	s.earliest, s.decided = append(s.earliest, earliest), min(s.decided, earliest)
}

// link adds a reference to the tree of keys, if it can be a part of it.
func (p *sequencePlan) link(j, own int, of stepValue, by refersTo) bool {
	equality := by.op == audience.OpEq || by.op == audience.OpIncludes
	if !equality || p.steps[j].key >= 0 {
		return false
	}
	folded := by.mode == caseFolded
	if !slices.ContainsFunc(p.steps, func(s stepPlan) bool { return s.key >= 0 }) {
		p.steps[of.step].key, p.folded = of.path, folded
	}
	if p.steps[of.step].key != of.path {
		return false
	}
	p.steps[j].key, p.steps[j].parent = own, of.step
	if folded != p.folded {
		p.folded, p.keysOnly = true, false
	}
	return true
}

// keys returns the distinct keys of an event as a step: several if the value is a list.
func (p *sequencePlan) keys(step int, values []any) (keys []string) {
	if p.steps[step].key < 0 {
		return nil
	}
	v := valueOf(values[p.steps[step].key])
	for member := range v.scalars {
		text, _ := member.asText()
		if p.folded {
			text = fold(text)
		}
		keys = append(keys, text)
	}
	return sortedSet(keys)
}

// equal reports whether no reference can tell two events of a step apart.
func (p *sequencePlan) equal(a, b *stepEvent) bool {
	s := &p.steps[a.step]
	switch {
	case a.root || b.root || s.timed:
		return a == b
	case p.keysOnly:
		return slices.Equal(a.keys, b.keys)
	}
	return !slices.ContainsFunc(s.paths, func(path int) bool { return !equalPlain(a.values[path], b.values[path]) })
}
