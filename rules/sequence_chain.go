package rules

import (
	"slices"

	"github.com/usher-audiences/usher/rules/audience"
	"github.com/usher-audiences/usher/rules/membership"
)

// chain is an assignment of events to the first steps of a sequence.
type chain struct {
	steps       int
	first, prev int64 // when the first and the latest step occurred
	// took are the events, as places among those remembered; untold for steps
	// that have been folded.
	took [audience.StepsMax]uint16
}

const foldedStep = ^uint16(0)

// chainsMax bounds the beginnings of a sequence with references that are
// followed per step: more than one for each event only where several earlier
// ones fit.
const chainsMax = 4096

// completed is when the sequence is complete with the chain's last step.
func (ch *chain) completed(l *sequenceLeaf) int64 {
	if l.absence != nil {
		return ch.prev + l.absence.after
	}
	return ch.prev
}

// chains finds the assignments that satisfy a sequence, in one pass over the
// events in the order of the list. It is memory that is used again.
//
// Without references, one beginning stands in for another that has as many
// steps if both its first and its latest step occurred later: it satisfies
// every bound that the other does. So those of a step that are worth following
// are a list in which the latest step occurs ever later and the first ever
// earlier, and for an event the foremost that its bound admits is the best.
type chains struct {
	lists [audience.StepsMax][]chain // by last step
	heads [audience.StepsMax]int     // those before are out of every bound
	done  []chain                    // complete and within bounds: the newest; with an absence, all that nothing breaks
}

// run looks at events, with the values that are remembered of them.
func (cs *chains) run(e *Evaluator, l *sequenceLeaf, os []occurrence, values []any) {
	for j := range l.steps {
		cs.lists[j], cs.heads[j] = cs.lists[j][:0], 0
	}
	cs.done = cs.done[:0]
	for i := range os {
		bits := os[i].bits
		if l.absence != nil && bits>>len(l.steps)&1 != 0 {
			cs.done = slices.DeleteFunc(cs.done, func(ch chain) bool { return l.fits(l.absence, &ch, i, os[i].at, values) })
		}
		for j := len(l.steps) - 1; j >= 0; j-- {
			if bits>>(stepBits+j)&1 != 0 {
				ch := chain{steps: j + 1, first: os[i].at, prev: os[i].at}
				for s := range ch.took {
					ch.took[s] = foldedStep
				}
				ch.took[j] = uint16(i)
				cs.add(l, &ch, true)
			} else if bits>>j&1 != 0 {
				cs.extend(e, l, os[i].at, i, j, values)
			}
		}
	}
}

// extend takes an event as the j-th step of every beginning that it fits.
func (cs *chains) extend(e *Evaluator, l *sequenceLeaf, at int64, i, j int, values []any) {
	next := func(ch chain) {
		ch.steps, ch.prev, ch.took[j] = j+1, at, uint16(i)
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

// add keeps a beginning, or a complete chain that is within bounds.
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

// value returns what a step had at a path.
func (ch *chain) value(l *sequenceLeaf, of stepValue, values []any) value {
	return valueOf(values[int(ch.took[of.step])*len(l.paths)+of.path])
}

// fits compares the i-th event, which occurred at an instant, with what a step
// refers to.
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

// completion returns the newest chain that is complete at now, nil if none is,
// and when the next absence is.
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

// ends returns for each event which beginnings of the sequence it ends that
// nothing newer stands in for, as bits of an occurrence.
func (cs *chains) ends(l *sequenceLeaf, os []occurrence) []uint64 {
	kept := make([]uint64, len(os))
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

// furthest returns the beginning that has the most steps of those that an
// event now could continue, of several the one that waits longest, and how
// many others there are. Without any it is one without steps.
func (cs *chains) furthest(e *Evaluator, l *sequenceLeaf) (best chain, others int) {
	alive := 0
	look := func(list []chain) {
		for i := range list {
			until := l.until(e, &list[i])
			if until <= e.now {
				continue
			}
			alive++
			if list[i].steps > best.steps || list[i].steps == best.steps && until > l.until(e, &best) {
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

// until is from when on the next step of a beginning comes too late; of an
// absence, when it is complete.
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
		bound := ch.first + l.last
		if l.absence != nil {
			bound -= l.absence.after
		}
		until = min(until, bound)
	}
	return until
}
