package rules

import (
	"slices"

	"github.com/usher-audiences/usher/rules/audience"
	"github.com/usher-audiences/usher/rules/membership"
)

// chain is an assignment of events to a prefix of a sequence's steps.
type chain struct {
	steps       int
	first, prev int64 // when the first and the latest step occurred
	// took holds each step's event as an index among the occurrences, or foldedStep.
	took [audience.StepsMax]uint16
}

const foldedStep = ^uint16(0)

// chainsMax bounds the prefixes per step that a sequence with references follows. An event has more than one
// only if several earlier events fit it.
const chainsMax = 4096

// completed returns when a chain of all steps completes the sequence.
func (ch *chain) completed(l *sequenceLeaf) int64 {
	return ch.prev + l.wait()
}

// chains finds the assignments that satisfy a sequence, in one pass over the events by event time. It is
// reusable scratch memory.
//
// Without references, a prefix dominates another of the same length if both its first and its latest step are
// later: it satisfies every bound that the other does. So in each step's list of undominated prefixes the
// latest step ascends and the first step descends, and the best prefix for an event is the first that its
// bound admits.
type chains struct {
	lists [audience.StepsMax][]chain // by last step
	heads [audience.StepsMax]int     // earlier prefixes in each list are too old to continue
	done  []chain                    // complete and within bounds: the newest or, with an absence, all unbroken ones
}

// run finds the chains among occurrences, given their retained values.
func (cs *chains) run(e *Evaluator, l *sequenceLeaf, occs []occurrence, values []any) {
	for j := range l.steps {
		cs.lists[j], cs.heads[j] = cs.lists[j][:0], 0
	}
	cs.done = cs.done[:0]
	for i := range occs {
		bits := occs[i].bits
		if l.absence != nil && bits>>len(l.steps)&1 != 0 {
			cs.done = slices.DeleteFunc(cs.done, func(ch chain) bool { return l.fits(l.absence, &ch, i, occs[i].at, values) })
		}
		for j := len(l.steps) - 1; j >= 0; j-- {
			if bits>>(stepBits+j)&1 != 0 {
				ch := chain{steps: j + 1, first: occs[i].at, prev: occs[i].at}
				for s := range ch.took {
					ch.took[s] = foldedStep
				}
				ch.took[j] = uint16(i)
				cs.add(l, &ch, true)
			} else if bits>>j&1 != 0 {
				cs.extend(e, l, occs[i].at, i, j, values)
			}
		}
	}
}

// extend adds the i-th event, as step j, to every prefix that it fits.
func (cs *chains) extend(e *Evaluator, l *sequenceLeaf, at int64, i, j int, values []any) {
	next := func(ch chain) {
		ch.steps = j + 1
		ch.prev = at
		ch.took[j] = uint16(i)
		cs.add(l, &ch, j == len(l.steps)-1 && l.inScope(e, &ch))
	}
	if j == 0 {
		next(chain{first: at})
		return
	}
	s := &l.steps[j]
	before := cs.lists[j-1]
	if s.within > 0 {
		for cs.heads[j-1] < len(before) && before[cs.heads[j-1]].prev <= at-s.within {
			cs.heads[j-1]++
		}
	}
	for _, ch := range before[cs.heads[j-1]:] {
		if l.fits(s, &ch, i, at, values) {
			next(ch)
			if !l.refers() {
				return
			}
		}
	}
}

// add keeps a prefix, or a complete chain that is within bounds.
func (cs *chains) add(l *sequenceLeaf, ch *chain, within bool) {
	j := ch.steps - 1
	switch {
	case j == len(l.steps)-1 && !within:
	case j == len(l.steps)-1 && l.absence == nil:
		cs.done = append(cs.done[:0], *ch)
	case j == len(l.steps)-1:
		cs.done = append(cs.done, *ch)
	case l.refers():
		if len(cs.lists[j]) == chainsMax {
			cs.lists[j] = slices.Delete(cs.lists[j], 0, chainsMax/2)
			cs.heads[j] = max(0, cs.heads[j]-chainsMax/2)
		}
		cs.lists[j] = append(cs.lists[j], *ch)
	default:
		list := cs.lists[j]
		for len(list) > cs.heads[j] && list[len(list)-1].first <= ch.first {
			list = list[:len(list)-1]
		}
		cs.lists[j] = append(list, *ch)
	}
}

// value returns a retained value of one of the chain's steps.
func (ch *chain) value(l *sequenceLeaf, of stepValue, values []any) value {
	return valueOf(values[int(ch.took[of.step])*len(l.paths)+of.path])
}

// fits reports whether the i-th event, at event time at, satisfies a step's references to a chain.
func (l *sequenceLeaf) fits(s *sequenceStep, ch *chain, i int, at int64, values []any) bool {
	for r := range s.refs {
		ref := &s.refs[r]
		own := valueOf(values[i*len(l.paths)+ref.own])
		if !ref.holds(&own, func(of int) value { return ch.value(l, ref.earlier[of], values) }, at) {
			return false
		}
	}
	return true
}

// completion returns the newest chain that is complete at now, or nil, and when the next pending absence
// completes.
func (cs *chains) completion(l *sequenceLeaf, now int64) (done *chain, pending int64) {
	pending = membership.Never
	for i := range cs.done {
		if at := cs.done[i].completed(l); at > now {
			pending = min(pending, at)
		} else {
			done = &cs.done[i]
		}
	}
	return done, pending
}

// ends returns, for each event, the bits that mark the prefixes which end at it and which no newer one
// replaces.
func (cs *chains) ends(l *sequenceLeaf, occs []occurrence) []uint64 {
	kept := make([]uint64, len(occs))
	mark := func(ch *chain) {
		j := ch.steps - 1
		kept[ch.took[j]] |= 1 << (stepBits + j)
	}
	if n := len(cs.done); n > 0 {
		mark(&cs.done[n-1])
	}
	if !l.lifetime {
		return kept
	}
	for j := range len(l.steps) - 1 {
		if n := len(cs.lists[j]); n > cs.heads[j] {
			mark(&cs.lists[j][n-1])
		}
	}
	return kept
}

// furthest returns the longest prefix that an event could continue now, and how many other such prefixes
// there are. Of equally long ones it returns the last to expire; without any, an empty chain.
func (cs *chains) furthest(e *Evaluator, l *sequenceLeaf) (best chain, others int) {
	alive := 0
	look := func(list []chain) {
		for i := range list {
			until := l.until(e, &list[i])
			if until <= e.now {
				continue
			}
			alive++
			longer := list[i].steps > best.steps
			equallyLong := list[i].steps == best.steps
			if longer || (equallyLong && until > l.until(e, &best)) {
				best = list[i]
			}
		}
	}
	for j := range len(l.steps) - 1 {
		look(cs.lists[j][cs.heads[j]:])
	}
	if l.absence != nil {
		look(cs.done)
	}
	return best, max(alive-1, 0)
}

// until returns the instant from which a prefix's next step is too late or, for an absence, at which it
// completes.
func (l *sequenceLeaf) until(e *Evaluator, ch *chain) int64 {
	if ch.steps == 0 {
		return membership.Never
	}
	if ch.steps == len(l.steps) {
		return ch.completed(l)
	}
	until := membership.Never
	if l.session {
		v := e.openSession()
		if v == nil || ch.first < v.begin {
			return e.now
		}
		until = e.sessionEnd()
	}
	if within := l.steps[ch.steps].within; within > 0 {
		until = min(until, ch.prev+within)
	}
	if l.last > 0 {
		until = min(until, ch.first+l.last-l.wait())
	}
	return until
}

// A sequence that is still over its limit of events after a fold drops an eighth of them at
// once, so that finding its matches costs a bounded amount per event.

// priority orders the events of a full sequence. The lowest go first, and of those the oldest.
type priority uint8

const (
	unmatched priority = iota
	matched            // in a match that waits or lasts, or so new that it may begin one
	deciding           // in a match without which the sequence would be true for less time
)

// sequenceMatch is a complete, unbroken chain.
type sequenceMatch struct {
	completed int64
	events    []int // indices among the occurrences, from the last step backwards
}

// shed brings the i-th record below its limit.
func (l *sequenceLeaf) shed(e *Evaluator, c condIndex, i int) {
	occs := e.state.appendOccurrences(nil, i)
	matches := l.matches(e, i, occs, e.state.valuesOf(c))
	gone := make([]bool, len(occs))
	priorities, over := l.priorities(e, matches, len(occs)), len(occs)-l.keep+l.keep/8
	for p := unmatched; p <= deciding; p++ {
		for at := 0; at < len(occs) && over > 0; at++ {
			if priorities[at] == p {
				gone[at] = true
				over--
			}
		}
	}
	if l.absence != nil && len(l.absence.refs) > 0 {
		if len(l.steps) > 1 { // an index does not notice a chain that is no longer broken
			delete(e.state.summaries, c)
		}
		l.keepBroken(e, i, occs, gone, matches)
	}
	for to := len(occs); to > 0; {
		from := to
		for from > 0 && gone[from-1] {
			from--
		}
		e.drop(i, from, to)
		to = from - 1
	}
	e.state.records[i].truncated = true
}

// keepBroken clears the last step's bit of each unmatched event that outlives a later event of the absence.
// Dropping that event could otherwise turn a broken chain into a match.
func (l *sequenceLeaf) keepBroken(e *Evaluator, i int, occs []occurrence, gone []bool, matches []sequenceMatch) {
	ends := make([]bool, len(occs))
	for _, m := range matches {
		ends[m.events[0]] = true
	}
	last := uint64(1) << (len(l.steps) - 1)
	width := len(l.paths)
	outlives := false
	for at, o := range slices.Backward(occs) {
		if gone[at] {
			outlives = outlives || o.bits&(last<<1) != 0
		} else if outlives && !ends[at] && o.bits&last != 0 {
			values := slices.Clone(e.state.valuesOf(e.state.records[i].cond)[at*width : (at+1)*width])
			o.bits &^= last
			e.drop(i, at, at+1)
			e.put(i, at, o, values...)
		}
	}
}

// priorities returns the priority of each of n events. The deciding matches take at most half
// of the limit, the earliest first.
func (l *sequenceLeaf) priorities(e *Evaluator, matches []sequenceMatch, n int) []priority {
	all := make([]priority, n)
	for at := n - l.keep/8; at < n; at++ {
		all[at] = matched
	}
	covered, room := e.now, l.keep/2 // the deciding matches so far hold until covered
	for k, m := range matches {
		p := matched
		if room > 0 && (k == len(matches)-1 || matches[k+1].completed > covered) {
			p, covered = deciding, membership.Never
			if l.lasts > 0 {
				covered = m.completed + l.lasts
			}
		}
		for _, at := range m.events {
			if p == deciding && all[at] != deciding {
				room--
			}
			all[at] = max(all[at], p)
		}
	}
	return all
}

// matches returns the matches that wait or last, in the order of their completion: one for each
// event that ends any or, without an absence, only the newest.
func (l *sequenceLeaf) matches(e *Evaluator, i int, occs []occurrence, values []any) (found []sequenceMatch) {
	add := func(events []int) {
		ch := chain{prev: occs[events[0]].at}
		if at := ch.completed(l); at > e.now || l.stands(e, &ch) {
			found = append(found, sequenceMatch{at, events})
		}
	}
	if ix := l.freshIndex(e, i, occs, values); ix != nil {
		for _, x := range slices.Backward(ix.live[ix.lastStep()].all.events) {
			if ix.completes(e, x) {
				add(ix.pickedAmong(occs))
				if l.absence == nil {
					break
				}
			}
		}
	} else {
		e.chains.run(e, l, occs, values)
		previous := foldedStep
		for _, ch := range slices.Backward(e.chains.done) {
			if end := ch.took[ch.steps-1]; end != previous {
				previous = end
				add(ch.indices())
			}
		}
	}
	slices.Reverse(found)
	return found
}

// freshIndex builds a new index of the i-th record, or returns nil if [chains] is the cheaper way to its
// matches. The state's own index would not be deterministic: which chain of several steps it finds depends on
// its earlier searches, which no snapshot holds.
func (l *sequenceLeaf) freshIndex(e *Evaluator, i int, occs []occurrence, values []any) *sequenceIndex {
	if !l.refers() || l.plan.unbounded() {
		return nil
	}
	own := l.indexOf(e, i)
	if own != nil && len(l.steps) == 1 {
		return own
	}
	ix, width := newSequenceIndex(l), len(l.paths)
	ix.original = own
	for at := range occs {
		ix.added(e, occs[at], values[at*width:(at+1)*width])
		if ix.suspended() {
			return nil
		}
	}
	return ix
}

// pickedAmong returns the indices in occs of the chain that was just found, from its last step backwards.
func (ix *sequenceIndex) pickedAmong(occs []occurrence) (places []int) {
	for _, x := range slices.Backward(ix.picked[:len(ix.steps)]) {
		at, _ := slices.BinarySearchFunc(occs, x, func(o occurrence, x *stepEvent) int { return compareMoments(&o.moment, &x.moment) })
		places = append(places, at)
		if x.root {
			break
		}
	}
	return places
}

// indices returns the chain's retained events, from its last step backwards.
func (ch *chain) indices() (places []int) {
	for j := ch.steps - 1; j >= 0 && ch.took[j] != foldedStep; j-- {
		places = append(places, int(ch.took[j]))
	}
	return places
}
