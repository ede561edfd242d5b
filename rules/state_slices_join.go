package rules

import "slices"

// Slices have no positions, so two states of a condition cannot be deduplicated where either has one. What happens in
// those quarters of an hour depends on what the states can share. Everywhere else occurrences are joined by position.

// overlap says which events two states of a condition have in common.
type overlap uint8

const (
	// With noOverlap, the states belong to different keys. Their slices are added.
	noOverlap overlap = iota
	// With nestedOverlap, both have counted one key's events, for different spans. The one with more events in a slice
	// has all that the other has there.
	nestedOverlap
	// unknownOverlap is treated like nestedOverlap, which counts no event twice, but may lose some. The result is inexact.
	unknownOverlap
)

// editOverlap returns the overlap of the states that a condition takes at an edit.
func editOverlap(addsNames bool) overlap {
	if addsNames {
		return unknownOverlap
	}
	return nestedOverlap
}

// slicedState is a copy of the state of a condition that may have slices.
type slicedState struct {
	list      *sliceList
	occs      []occurrence
	truncated bool
}

// reconcile prepares two states to be joined by position. It returns the slices of the result, and the occurrences that
// each state keeps.
func reconcile(a, b slicedState, shared overlap) (list *sliceList, ofA, ofB []occurrence) {
	lost := max(a.lost(), b.lost())
	ofA, lostA := a.withoutImportsAmong(b)
	ofB, lostB := b.withoutImportsAmong(a)
	lost = max(lost, lostA, lostB)
	if shared == noOverlap {
		return a.list.plus(b.list).withLoss(lost), ofA, ofB
	}
	inA, inB := a.countBySlice(), b.countBySlice()
	isSliced := func(start int64) bool {
		_, slicedA := a.list.search(start)
		_, slicedB := b.list.search(start)
		return slicedA || slicedB
	}
	for start := range inA { // finds a maximum; the order does not matter
		if shared == unknownOverlap && inB[start] > 0 && isSliced(start) {
			lost = max(lost, start+sliceMillis-1)
		}
	}
	listA, ofA := without(a.list, ofA, func(start int64) bool { return inA[start] < inB[start] && isSliced(start) })
	listB, ofB := without(b.list, ofB, func(start int64) bool { return inB[start] <= inA[start] && isSliced(start) })
	return listA.plus(listB).withLoss(lost), ofA, ofB
}

// lost returns the latest event time at which the state may be wrong, or firstInstant.
func (s slicedState) lost() int64 {
	lost := s.list.orEmpty().lost
	if s.truncated && len(s.occs) > 0 {
		lost = max(lost, s.occs[0].at)
	}
	return lost
}

// countBySlice returns the number of logged occurrences, folded or not, by the start of their slice.
func (s slicedState) countBySlice() map[int64]int {
	counts := make(map[int64]int)
	for _, slice := range s.list.orEmpty().slices {
		counts[slice.start] = slice.n
	}
	for _, o := range s.occs {
		if !o.imported() {
			counts[sliceStart(o.at)]++
		}
	}
	return counts
}

// withoutImportsAmong returns the occurrences without the imported ones whose live copy the other state may have
// folded, and the time of the latest of those.
func (s slicedState) withoutImportsAmong(other slicedState) (kept []occurrence, lost int64) {
	lost = firstInstant
	for _, o := range s.occs {
		if o.imported() && other.list.mayHold(sameTimes(o.at)) && !hasMoment(other.occs, o.moment) {
			lost = o.at
		} else {
			kept = append(kept, o)
		}
	}
	return kept, lost
}

func hasMoment(occs []occurrence, m moment) bool {
	_, found := slices.BinarySearchFunc(occs, m, func(o occurrence, m moment) int { return compareMoments(&o.moment, &m) })
	return found
}

// without removes the slices and the logged occurrences of some quarters of an hour. It modifies occs.
func without(l *sliceList, occs []occurrence, removed func(start int64) bool) (*sliceList, []occurrence) {
	occs = slices.DeleteFunc(occs, func(o occurrence) bool { return !o.imported() && removed(sliceStart(o.at)) })
	if l == nil {
		return nil, occs
	}
	kept := slices.DeleteFunc(slices.Clone(l.slices), func(s timeSlice) bool { return removed(s.start) })
	return newSliceList(kept, l.oldest, l.newest, l.lost), occs
}

// folded returns the state with its oldest n occurrences folded, or lost if they were imported.
func (s slicedState) folded(n int) slicedState {
	list := s.list.withLoss(s.lost())
	var logged []occurrence
	for _, o := range s.occs[:n] {
		if o.imported() {
			list = list.withLoss(o.at)
		} else {
			logged = append(logged, o)
		}
	}
	return slicedState{list: list.plus(foldedList(logged)), occs: s.occs[n:]}
}

// flattened returns the state for a condition that has no slices, and counts no event before from.
func (s slicedState) flattened(from int64) slicedState {
	if !s.list.reaches(from) {
		return slicedState{occs: s.occs, truncated: s.truncated}
	}
	return slicedState{occs: after(s.occs, max(s.list.newest, s.list.lost)), truncated: true}
}

// joinSlices gives a condition the slices of another state, and returns what is left for [Evaluator.joinRecord].
func (e *Evaluator) joinSlices(c condIndex, other slicedState, shared overlap) slicedState {
	st, cond := e.state, &e.set.conds[c]
	if other.list == nil && st.slicesOf(c) == nil {
		return other
	}
	if !cond.hasSlices {
		return other.flattened(cond.stateful.from(e))
	}
	i, ok := st.search(c)
	if !ok {
		st.insertRecord(i, c, cond.emptyResult)
	}
	own := slicedState{st.slicesOf(c), st.appendOccurrences(nil, i), st.records[i].truncated}
	list, kept, joining := reconcile(own, other, shared)
	e.dropWhere(i, 0, len(own.occs), func(o occurrence) bool { return !hasMoment(kept, o.moment) })
	st.setSlices(c, list)
	st.records[i].truncated = false
	return slicedState{occs: joining, truncated: other.truncated && len(other.occs) == 0}
}

// dropWhere removes some of the i-th record's occurrences, from one index to before another. It gives gone only their
// moments.
func (e *Evaluator) dropWhere(i, first, end int, gone func(occurrence) bool) {
	for end > first {
		refs, from := e.state.referencesOf(i), end
		for from > first && gone(occurrence{moment: e.state.moments[refs[from-1].moment()]}) {
			from--
		}
		e.drop(i, from, end)
		end = from - 1
	}
}
