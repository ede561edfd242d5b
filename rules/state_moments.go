package rules

import "slices"

// sharedMomentsMax bounds the search for a moment that another condition has added.
// One that is missed is held twice until the state is written.
const sharedMomentsMax = 32

// moment returns the index of a moment, which is appended unless it is among the
// latest. Appending keeps every reference valid, however late the event is.
func (s *State) moment(m moment) int {
	n := len(s.moments)
	for at := n - 1; at >= max(0, n-sharedMomentsMax) && s.moments[at].at >= m.at; at-- {
		if s.moments[at] == m {
			return at
		}
	}
	if n == cap(s.moments) && !s.compactMoments() {
		s.moments = slices.Grow(s.moments, 1)
	}
	s.moments = append(s.moments, m)
	return len(s.moments) - 1
}

// reference returns how the state at hand refers to an occurrence.
func (e *Evaluator) reference(o *occurrence) reference {
	if e.logging() && len(e.state.moments) == cap(e.state.moments) {
		e.saveOccurrences() // forgetMoments may renumber every reference
	}
	return newReference(e.state.moment(o.moment), o.since)
}

// compactMoments drops the moments that no condition refers to any more, and
// reports whether that is enough to go on with the memory there is.
func (s *State) compactMoments() bool {
	if len(s.moments) < 8 {
		return false
	}
	to := make([]int32, len(s.moments))
	for _, r := range s.references {
		to[r.moment()] = 1
	}
	kept := 0
	for i := range s.moments {
		if to[i] != 0 {
			s.moments[kept] = s.moments[i]
			to[i] = int32(kept)
			kept++
		}
	}
	gone := len(s.moments) - kept
	s.moments = s.moments[:kept]
	for i, r := range s.references {
		s.references[i] = newReference(int(to[r.moment()]), r.since())
	}
	return gone > 0 && 4*gone >= kept
}

// writeMoments writes the moments that conditions refer to, sorted and each once. It
// returns the place of each among them.
func (s *State) writeMoments(w *SnapshotWriter) (indexes []int) {
	n := len(s.moments)
	memory := make([]int, 2*n)
	indexes, used := memory[:n], memory[n:n]
	for _, r := range s.references {
		indexes[r.moment()] = 1
	}
	for i := range indexes {
		if indexes[i] != 0 {
			used = append(used, i)
		}
	}
	slices.SortFunc(used, func(a, b int) int { return compareMoments(&s.moments[a], &s.moments[b]) })
	distinct := used[:0]
	for _, i := range used {
		if len(distinct) == 0 || s.moments[distinct[len(distinct)-1]] != s.moments[i] {
			distinct = append(distinct, i)
		}
		indexes[i] = len(distinct) - 1
	}
	w.List(len(distinct))
	last := int64(0)
	for _, i := range distinct {
		s.moments[i].write(w, last)
		last = s.moments[i].at
	}
	return indexes
}

// upTo returns how many of the sorted references are to m or to earlier moments, and
// whether the last of these is m.
func (s *State) upTo(refs []reference, m *moment) (n int, found bool) {
	at, end := 0, len(refs)
	for middle := end - 1; at < end; middle = int(uint(at+end) / 2) { // most events are the latest
		if compareMoments(&s.moments[refs[middle].moment()], m) <= 0 {
			at = middle + 1
		} else {
			end = middle
		}
	}
	return at, at > 0 && s.moments[refs[at-1].moment()] == *m
}

// sinces returns 1 if the references begin with a since, else 0.
func sinces(refs []reference) int {
	if len(refs) > 0 && refs[0].since() {
		return 1
	}
	return 0
}
