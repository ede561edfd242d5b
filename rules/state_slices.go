package rules

import (
	"cmp"
	"maps"
	"math"
	"slices"

	"github.com/usher-audiences/usher/rules/audience"
	"github.com/usher-audiences/usher/rules/membership"
)

// A sum, an average or a count as a value folds its oldest occurrences into slices when it has too many. A slice is
// the number and the exact sum of the folded occurrences of one quarter of an hour. Every zone's days begin with a
// slice, so calendar windows stay exact. A sliding window loses a slice with the slice's first instant.
//
// Slices and occurrences never hold the same number, but may overlap in time: a late event is an occurrence until the
// next fold.
//
// Only its position reveals that an imported event comes again, in an import, as a live copy or in a merge. So imported
// occurrences have their own room, and are folded only once the key's [ImportLedger] no longer lists them.

const (
	// sliceEvaluation is the first evaluation version that has slices.
	sliceEvaluation = 21
	// importRoomEvaluation is the first one in which imported events do not count against the limit.
	importRoomEvaluation = 22
	// importRoom is how many times its limit a condition retains at most, with the occurrences that it cannot fold.
	importRoom = 8
	// retainedMax bounds the occurrences of any condition.
	retainedMax = importRoom * audience.OccurrencesMax
	sliceMillis = 15 * 60 * 1000
	// slicesMax bounds the slices per condition and key.
	slicesMax = audience.OccurrencesMax
)

// timeSlice holds the folded occurrences of the quarter of an hour from start.
type timeSlice struct {
	start int64
	amount
}

// amount is a number of occurrences and their exact sum.
type amount struct {
	n     int
	total decimal
}

func (a amount) plus(b amount) amount { return amount{a.n + b.n, a.total.plus(b.total)} }

func (a amount) minus(b amount) amount { return amount{a.n - b.n, a.total.plus(b.total.negated())} }

// amountOf returns the amount of one occurrence.
func amountOf(bits uint64) amount { return amount{1, decimalOf(math.Float64frombits(bits))} }

// sliceStart returns the first instant of the slice that contains an instant.
func sliceStart(at int64) int64 { return at - (at%sliceMillis+sliceMillis)%sliceMillis }

// sliceList is the slices of one condition. It is immutable, so that a step need not copy it, and nil is empty.
type sliceList struct {
	slices []timeSlice // by start; none is empty
	sum    amount      // of all slices
	// No folded event is before oldest or after newest.
	oldest, newest int64
	// lost is the latest event time at which the condition may be wrong, or firstInstant. It replaces
	// conditionRecord.truncated, which can tell only of losses before the oldest occurrence.
	lost int64
}

// newSliceList returns a list that owns all. It drops the oldest slices beyond the limit.
func newSliceList(all []timeSlice, oldest, newest, lost int64) *sliceList {
	if surplus := len(all) - slicesMax; surplus > 0 {
		lost = max(lost, all[surplus-1].start+sliceMillis-1)
		all = all[surplus:]
	}
	if len(all) == 0 && lost == firstInstant {
		return nil
	}
	l := &sliceList{slices: all, oldest: membership.Never, newest: firstInstant, lost: lost}
	if len(all) > 0 {
		l.oldest = max(oldest, all[0].start)
		l.newest = min(newest, all[len(all)-1].start+sliceMillis-1)
	}
	for i := range all {
		l.sum = l.sum.plus(all[i].amount)
	}
	return l
}

// orEmpty returns the list by value.
func (l *sliceList) orEmpty() sliceList {
	if l == nil {
		return sliceList{oldest: membership.Never, newest: firstInstant, lost: firstInstant}
	}
	return *l
}

// search returns how many slices start before an instant, and whether the next one starts at it.
func (l *sliceList) search(start int64) (int, bool) {
	if l == nil {
		return 0, false
	}
	return slices.BinarySearchFunc(l.slices, start, func(s timeSlice, at int64) int { return cmp.Compare(s.start, at) })
}

// inWindow returns the slices that start at or after an instant, and their sum.
func (l *sliceList) inWindow(from int64) (live []timeSlice, sum amount) {
	if l == nil {
		return nil, amount{}
	}
	if len(l.slices) == 0 || l.slices[0].start >= from {
		return l.slices, l.sum
	}
	gone, _ := l.search(from)
	live = l.slices[gone:]
	if len(live) < gone {
		for i := range live {
			sum = sum.plus(live[i].amount)
		}
		return live, sum
	}
	sum = l.sum
	for i := range gone {
		sum = sum.minus(l.slices[i].amount)
	}
	return live, sum
}

// mayHold reports whether an event with a time from first to last, which lie in at most two slices, may be folded.
func (l *sliceList) mayHold(first, last int64) bool {
	if l == nil || last < l.oldest || first > l.newest {
		return false
	}
	_, early := l.search(sliceStart(first))
	_, late := l.search(sliceStart(last))
	return early || late
}

// reaches reports whether a folded or lost event may be at or after an instant.
func (l *sliceList) reaches(from int64) bool { return l != nil && max(l.newest, l.lost) >= from }

// inexactFrom reports whether a window that begins at an instant may have a wrong result.
func (l *sliceList) inexactFrom(from int64) bool { return l != nil && l.lost >= from }

// withLoss returns the list with a loss at an event time.
func (l *sliceList) withLoss(at int64) *sliceList {
	with := l.orEmpty()
	if at <= with.lost {
		return l
	}
	with.lost = at
	return &with
}

// since returns the list without the slices and the loss that a window from an instant does not count.
func (l *sliceList) since(from int64) *sliceList {
	if l == nil {
		return nil
	}
	lost := l.lost
	if lost < from {
		lost = firstInstant
	}
	if lost == l.lost && (len(l.slices) == 0 || l.slices[0].start >= from) {
		return l
	}
	live, _ := l.inWindow(from)
	return newSliceList(live, l.oldest, l.newest, lost)
}

// plus returns the sum of two lists that hold different events.
func (l *sliceList) plus(other *sliceList) *sliceList {
	if l == nil || other == nil {
		return cmp.Or(l, other)
	}
	a, b := l.slices, other.slices
	all := make([]timeSlice, 0, len(a)+len(b))
	for len(a) > 0 && len(b) > 0 {
		switch {
		case a[0].start < b[0].start:
			all, a = append(all, a[0]), a[1:]
		case b[0].start < a[0].start:
			all, b = append(all, b[0]), b[1:]
		default:
			all = append(all, timeSlice{a[0].start, a[0].plus(b[0].amount)})
			a, b = a[1:], b[1:]
		}
	}
	all = append(append(all, a...), b...)
	return newSliceList(all, min(l.oldest, other.oldest), max(l.newest, other.newest), max(l.lost, other.lost))
}

// cut divides the list at an instant. A slice that may have events on both sides goes to the earlier part, and makes
// both parts inexact.
func (l *sliceList) cut(at int64) (earlier, rest *sliceList) {
	if l == nil || !l.reaches(later(at, 1)) {
		return l, nil
	}
	lostEarlier, lostRest := min(l.lost, at), int64(firstInstant)
	if l.lost > at {
		lostRest = l.lost
	}
	n := 0
	if at >= l.oldest {
		n, _ = l.search(at + 1)
	}
	newest := min(l.newest, at)
	if n > 0 {
		if end := min(l.newest, l.slices[n-1].start+sliceMillis-1); end > at {
			newest = end
			lostEarlier = end
			lostRest = max(lostRest, end)
		}
	}
	return newSliceList(l.slices[:n], l.oldest, newest, lostEarlier), newSliceList(l.slices[n:], l.oldest, l.newest, lostRest)
}

// halved returns the list without the older half of its slices.
func (l *sliceList) halved() *sliceList {
	gone := (len(l.slices) + 1) / 2
	lost := max(l.lost, l.slices[gone-1].start+sliceMillis-1)
	return newSliceList(l.slices[gone:], l.oldest, l.newest, lost)
}

// foldedList returns the slices of some occurrences, which are in order.
func foldedList(occs []occurrence) *sliceList {
	if len(occs) == 0 {
		return nil
	}
	var all []timeSlice
	for i := range occs {
		if start := sliceStart(occs[i].at); len(all) == 0 || all[len(all)-1].start != start {
			all = append(all, timeSlice{start: start})
		}
		last := &all[len(all)-1]
		last.amount = last.plus(amountOf(occs[i].bits))
	}
	return newSliceList(all, occs[0].at, occs[len(occs)-1].at, firstInstant)
}

// slicesOf returns a condition's slices. A condition that has a list also has a record.
func (s *State) slicesOf(c condIndex) *sliceList {
	if s.slices == nil { // spares most keys a call
		return nil
	}
	return s.slices[c]
}

// setSlices replaces a condition's slices.
func (s *State) setSlices(c condIndex, l *sliceList) {
	if s.slices[c] == l {
		return
	}
	all := make(map[condIndex]*sliceList, len(s.slices)+1)
	maps.Copy(all, s.slices)
	all[c] = l
	if l == nil {
		delete(all, c)
	}
	s.slices = all
	if len(all) == 0 {
		s.slices = nil
	}
}

// remapSlices renumbers the lists for another rule set.
func (s *State) remapSlices(to []int32) {
	old := s.slices
	s.slices = nil
	for c, l := range old { // fills a map; the order does not matter
		if renumber(&c, to) {
			s.setSlices(c, l)
		}
	}
}

// slicesReach reports whether a folded event may be at or before an instant.
func (s *State) slicesReach(at int64) bool {
	for _, l := range s.slices { // the order does not matter
		if len(l.slices) > 0 && l.oldest <= at {
			return true
		}
	}
	return false
}

// noteFolded makes a condition inexact if an event that must not count may be among its slices.
func (s *State) noteFolded(c condIndex, at int64) {
	if l := s.slicesOf(c); l.mayHold(at, at) {
		s.setSlices(c, l.withLoss(at))
	}
}

// write encodes the list. The usual total, one for each occurrence, is left out.
func (l *sliceList) write(w *SnapshotWriter) {
	w.List(3 + 3*len(l.slices))
	w.Int(l.oldest)
	w.Int(l.newest)
	w.Int(l.lost)
	previous := int64(0)
	for _, s := range l.slices {
		w.Int((s.start - previous) / sliceMillis)
		w.Uint(uint64(s.n))
		if s.total == ones(s.n) {
			w.Text("")
		} else {
			w.Text(s.total.String())
		}
		previous = s.start
	}
}

// ones returns the sum of n ones.
func ones(n int) decimal { return decimal{micros: int64(n) * microsInOne} }

func readSliceList(r *SnapshotReader) *sliceList {
	fields := r.List()
	if fields < 3 || fields%3 != 0 || fields > 3+3*slicesMax {
		r.Fail("%d fields of slices", fields)
		return nil
	}
	oldest := r.Int()
	newest := r.instant()
	lost := r.instant()
	all := make([]timeSlice, fields/3-1)
	const stepMax = 2 * membership.TimeMax / sliceMillis
	previous := int64(0)
	for i := range all {
		step, n := r.Int(), int(r.Count(1<<39))
		s := timeSlice{previous + step*sliceMillis, amount{n, ones(n)}}
		ok := true
		if text := r.Text(); text != "" {
			s.total, ok = parseDecimal(text)
		}
		ordered := i == 0 || step > 0
		inRange := -stepMax <= step && step <= stepMax && s.start <= membership.TimeMax
		if !ok || n == 0 || !ordered || !inRange {
			r.Fail("not a slice")
			return nil
		}
		all[i], previous = s, s.start
	}
	return newSliceList(all, oldest, newest, lost)
}
