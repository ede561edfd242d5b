package rules

import "slices"

// sharedMomentsMax bounds the search for a moment that another condition has added. A missed one is held
// twice until the state is written.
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

// reference returns the current state's reference to an occurrence, and adds its moment if necessary.
func (e *Evaluator) reference(o *occurrence) reference {
	if e.logging() && len(e.state.moments) == cap(e.state.moments) {
		e.saveOccurrences() // compactMoments may renumber every reference
	}
	return newReference(e.state.moment(o.moment), o.since)
}

// compactMoments drops the moments that no condition refers to, and reports whether that freed enough to
// avoid growing the slice.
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

// writeMoments writes the referenced moments, sorted and without duplicates. It returns each moment's index
// in that order.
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

// sinceOffset returns 1 if the references begin with a since, else 0.
func sinceOffset(refs []reference) int {
	if len(refs) > 0 && refs[0].since() {
		return 1
	}
	return 0
}
