package rules

import (
	"slices"

	"github.com/usher-audiences/usher/rules/membership"
)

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
	events    []int // places among those remembered, from the last step backwards
}

// shed brings the i-th record below its limit.
func (l *sequenceLeaf) shed(e *Evaluator, c condIndex, i int) {
	os := e.state.appendOccurrences(nil, i)
	matches := l.matches(e, i, os, e.state.valuesOf(c))
	gone := make([]bool, len(os))
	priorities, over := l.priorities(e, matches, len(os)), len(os)-l.keep+l.keep/8
	for p := unmatched; p <= deciding; p++ {
		for at := 0; at < len(os) && over > 0; at++ {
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
		l.keepBroken(e, i, os, gone, matches)
	}
	for to := len(os); to > 0; {
		from := to
		for from > 0 && gone[from-1] {
			from--
		}
		e.drop(i, from, to)
		to = from - 1
	}
	e.state.records[i].truncated = true
}

// keepBroken takes the last step from the events that end no match and outlive an event of the
// absence, which may be all that keeps them from ending one.
func (l *sequenceLeaf) keepBroken(e *Evaluator, i int, os []occurrence, gone []bool, matches []sequenceMatch) {
	ends := make([]bool, len(os))
	for _, m := range matches {
		ends[m.events[0]] = true
	}
	last, width, outlives := uint64(1)<<(len(l.steps)-1), len(l.paths), false
	for at, o := range slices.Backward(os) {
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
func (l *sequenceLeaf) matches(e *Evaluator, i int, os []occurrence, values []any) (found []sequenceMatch) {
	add := func(events []int) {
		ch := chain{prev: os[events[0]].at}
		if at := ch.completed(l); at > e.now || l.stands(e, &ch) {
			found = append(found, sequenceMatch{at, events})
		}
	}
	if ix := l.freshIndex(e, i, os, values); ix != nil {
		for _, x := range slices.Backward(ix.live[ix.lastStep()].all.events) {
			if ix.completes(e, x) {
				if add(ix.pickedAmong(os)); l.absence == nil {
					break
				}
			}
		}
	} else {
		e.chains.run(e, l, os, values)
		previous := foldedStep
		for _, ch := range slices.Backward(e.chains.done) {
			if end := ch.took[ch.steps-1]; end != previous {
				previous = end
				add(ch.places())
			}
		}
	}
	slices.Reverse(found)
	return found
}

// freshIndex indexes the i-th record, unless [chains] is the cheaper way to its matches. Which chain of
// several steps the state's own index finds depends on its earlier searches, which no snapshot holds.
func (l *sequenceLeaf) freshIndex(e *Evaluator, i int, os []occurrence, values []any) *sequenceIndex {
	if !l.refers() || l.plan.deep && !l.plan.keysOnly {
		return nil
	}
	own := l.indexOf(e, i)
	if own != nil && len(l.steps) == 1 {
		return own
	}
	ix, width := newSequenceIndex(l), len(l.paths)
	ix.original = own
	for at := range os {
		if ix.added(e, os[at], values[at*width:(at+1)*width]); ix.suspended() {
			return nil
		}
	}
	return ix
}

// pickedAmong returns the places of the chain that was just found, from its last step backwards.
func (ix *sequenceIndex) pickedAmong(os []occurrence) (places []int) {
	for _, x := range slices.Backward(ix.picked[:len(ix.steps)]) {
		at, _ := slices.BinarySearchFunc(os, x, func(o occurrence, x *stepEvent) int { return compareMoments(&o.moment, &x.moment) })
		if places = append(places, at); x.root {
			break
		}
	}
	return places
}

// places returns the events of a chain that are remembered, from its last step backwards.
func (ch *chain) places() (places []int) {
	for j := ch.steps - 1; j >= 0 && ch.took[j] != foldedStep; j-- {
		places = append(places, int(ch.took[j]))
	}
	return places
}
