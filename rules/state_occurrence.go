package rules

import (
	"cmp"
	"math"
	"slices"
	"sort"
)

// position orders the messages of a key: by event time, then by when and where each first entered a log. It
// also identifies a message: equal positions mean the same message.
type position struct {
	at       int64  // event time, Unix milliseconds
	ingested int64  // ingestion time; not before at
	seq      uint64 // in its partition's log
	part     uint16 // the partition
}

// before reports whether p precedes q.
func (p *position) before(q *position) bool { return comparePositions(p, q) < 0 }

func comparePositions(p, q *position) int {
	if p.at != q.at {
		return cmp.Compare(p.at, q.at)
	}
	return cmp.Or(cmp.Compare(p.ingested, q.ingested), cmp.Compare(p.part, q.part), cmp.Compare(p.seq, q.seq))
}

// marks are the roles in which an event feeds a condition: counted or since for most kinds, and one bit per
// step for a sequence.
type marks uint32

// The marks of all conditions but sequences.
const (
	counted marks = 1 << iota
	since         // it resets the condition: only later events count
)

// occurrence is one event that a condition retains. A state stores its moment once for all conditions, and a
// reference to that for each.
type occurrence struct {
	moment
	bits uint64 // a number, the hash of a value, or the steps of a sequence
	// since marks the event that last reset the condition. It precedes all other occurrences.
	since bool
}

// lateMax is the greatest ingestion delay that still orders events with the same event time.
const lateMax = math.MaxUint32

func newOccurrence(p *position, bits uint64) occurrence {
	late := uint32(min(p.ingested-p.at, lateMax))
	return occurrence{moment: moment{at: p.at, seq: p.seq, late: late, part: p.part}, bits: bits}
}

// moment is the compact form of a retained event's [position].
type moment struct {
	at   int64
	seq  uint64
	late uint32 // ingestion time - at, at most lateMax
	part uint16
}

// compareMoments orders moments like their positions.
func compareMoments(a, b *moment) int {
	if a.at != b.at {
		return cmp.Compare(a.at, b.at)
	}
	return cmp.Or(cmp.Compare(a.late, b.late), cmp.Compare(a.part, b.part), cmp.Compare(a.seq, b.seq))
}

// reference is the stored form of an occurrence: twice the index of its moment, plus one for a since.
type reference uint32

func newReference(moment int, since bool) reference {
	r := reference(moment) << 1
	if since {
		r++
	}
	return r
}

func (r reference) moment() int { return int(r >> 1) }
func (r reference) since() bool { return r&1 != 0 }

// conditionRecord is a key's state of one condition: its last result, its next deadline, and its range of
// State.references. A condition without a record has no occurrences, and its result is that for a key without
// history.
type conditionRecord struct {
	cond      condIndex
	n         uint32 // occurrences
	from      uint32 // where they begin
	holds     bool
	truncated bool // occurrences were dropped at a limit, so the result is inexact
	next      int64
}

// bitsRecord holds occurrence.bits for each occurrence of a condition that uses them.
type bitsRecord struct {
	cond condIndex
	bits []uint64
}

// valuesRecord holds condition.width values for each occurrence of a condition, in order. Few kinds have any.
type valuesRecord struct {
	cond   condIndex
	values []any
}

// sumRecord holds the number and the exact sum of the occurrences that a lifetime sum no
// longer retains.
type sumRecord struct {
	cond  condIndex
	n     uint32
	total decimal
}

// reserve allocates room for one event's occurrences in a single step. Most keys never need more.
func (s *State) reserve(n int) {
	if cap(s.references)-len(s.references) < n {
		s.references = slices.Grow(s.references, n)
	}
	if cap(s.records)-len(s.records) < n && len(s.records) < n {
		s.records = slices.Grow(s.records, n)
	}
}

// search returns the index of a condition's record, or its insertion point.
func (s *State) search(c condIndex) (int, bool) {
	at, end := 0, len(s.records)
	for at < end {
		middle := int(uint(at+end) / 2)
		if s.records[middle].cond < c {
			at = middle + 1
		} else {
			end = middle
		}
	}
	return at, at < len(s.records) && s.records[at].cond == c
}

// referencesOf returns the references of the i-th record, in position order.
func (s *State) referencesOf(i int) []reference {
	r := &s.records[i]
	return s.references[r.from : r.from+r.n]
}

// before returns how many of the references precede an instant.
func (s *State) before(refs []reference, from int64) int {
	if len(refs) == 0 || s.moments[refs[0].moment()].at >= from {
		return 0
	}
	at, end := 1, len(refs)
	for at < end {
		if middle := int(uint(at+end) / 2); s.moments[refs[middle].moment()].at < from {
			at = middle + 1
		} else {
			end = middle
		}
	}
	return at
}

// appendOccurrences appends the occurrences of the i-th record, in position order.
func (s *State) appendOccurrences(to []occurrence, i int) []occurrence {
	bits := s.bitsOf(s.records[i].cond)
	for at, r := range s.referencesOf(i) {
		o := occurrence{moment: s.moments[r.moment()], since: r.since()}
		if bits != nil {
			o.bits = bits[at]
		}
		to = append(to, o)
	}
	return to
}

// occurrencesOf returns the occurrences of the current state's i-th record. They are valid until the next
// step.
func (e *Evaluator) occurrencesOf(i int) []occurrence {
	from := len(e.occurrenceBuffer)
	e.occurrenceBuffer = e.state.appendOccurrences(e.occurrenceBuffer, i)
	return e.occurrenceBuffer[from:len(e.occurrenceBuffer):len(e.occurrenceBuffer)]
}

// put inserts an occurrence and its values into the i-th record, at index at.
func (e *Evaluator) put(i, at int, o occurrence, values ...any) {
	st := e.state
	rec := &st.records[i]
	cond := &e.set.conds[rec.cond]
	r := e.reference(&o)
	e.undo.edited = true
	if e.logging() {
		e.logEdit(i, at, 1, 0)
	}
	if cond.width > 0 {
		if len(values) == 0 {
			values = make([]any, cond.width)
		}
		all := st.valuesFor(rec.cond)
		*all = insertTight(*all, at*cond.width, values...)
	}
	if cond.hasBits {
		all := st.bitsFor(rec.cond)
		*all = insertTight(*all, at, o.bits)
	}
	st.references = slices.Insert(st.references, int(rec.from)+at, r)
	rec.n++
	for j := i + 1; j < len(st.records); j++ {
		st.records[j].from++
	}
	if s := st.summaries[rec.cond]; s != nil {
		s.added(e, o, st.valuesOf(rec.cond)[at*cond.width:(at+1)*cond.width])
	}
}

// drop removes occurrences of the i-th record.
func (e *Evaluator) drop(i, from, to int) {
	if from == to {
		return
	}
	st := e.state
	rec := &st.records[i]
	cond := &e.set.conds[rec.cond]
	e.undo.edited = true
	if e.logging() {
		e.logEdit(i, from, 0, to-from)
	}
	e.unsummarize(i, from, to)
	if v, ok := searchValues(st.values, rec.cond); ok && cond.width > 0 {
		st.values[v].values = deleteRange(st.values[v].values, from*cond.width, to*cond.width)
		if len(st.values[v].values) == 0 {
			st.values = slices.Delete(st.values, v, v+1)
		}
	}
	if b, ok := searchBits(st.bits, rec.cond); ok && cond.hasBits {
		st.bits[b].bits = deleteRange(st.bits[b].bits, from, to)
		if len(st.bits[b].bits) == 0 {
			st.bits = slices.Delete(st.bits, b, b+1)
		}
	}
	st.references = deleteRange(st.references, int(rec.from)+from, int(rec.from)+to)
	gone := uint32(to - from)
	rec.n -= gone
	for j := i + 1; j < len(st.records); j++ {
		st.records[j].from -= gone
	}
}

// deleteRange is [slices.Delete] that moves the head of a long slice if that is the
// shorter part: the oldest occurrences go most often.
func deleteRange[T any](s []T, from, to int) []T {
	if len(s)-to <= from+8*fewOccurrences {
		return slices.Delete(s, from, to)
	}
	copy(s[to-from:], s[:from])
	clear(s[:to-from])
	return s[to-from:]
}

// append adds a condition's record with its occurrences. The condition must sort after all that the state
// has.
func (s *State) append(cond *condition, rec conditionRecord, occs []occurrence, values []any) {
	rec.n, rec.from = uint32(len(occs)), uint32(len(s.references))
	s.records = append(s.records, rec)
	var bits []uint64
	for i := range occs {
		r := newReference(s.moment(occs[i].moment), occs[i].since)
		s.references = append(s.references, r)
		bits = append(bits, occs[i].bits)
	}
	if cond.hasBits && len(bits) > 0 {
		s.bits = append(s.bits, bitsRecord{rec.cond, bits})
	}
	if len(values) > 0 {
		s.values = append(s.values, valuesRecord{rec.cond, values})
	}
}

func (s *State) bitsOf(c condIndex) []uint64 {
	if i, ok := searchBits(s.bits, c); ok {
		return s.bits[i].bits
	}
	return nil
}

func searchBits(rs []bitsRecord, c condIndex) (int, bool) {
	return slices.BinarySearchFunc(rs, c, func(r bitsRecord, c condIndex) int { return cmp.Compare(r.cond, c) })
}

// valuesOf returns the values of a condition's occurrences.
func (s *State) valuesOf(c condIndex) []any {
	if i, ok := searchValues(s.values, c); ok {
		return s.values[i].values
	}
	return nil
}

func searchValues(rs []valuesRecord, c condIndex) (int, bool) {
	return slices.BinarySearchFunc(rs, c, func(r valuesRecord, c condIndex) int { return cmp.Compare(r.cond, c) })
}

func searchSum(rs []sumRecord, c condIndex) (int, bool) {
	return slices.BinarySearchFunc(rs, c, func(r sumRecord, c condIndex) int { return cmp.Compare(r.cond, c) })
}

// firstInstant precedes every other instant.
const firstInstant = math.MinInt64

// after returns the occurrences at or after an instant.
func after(occs []occurrence, from int64) []occurrence {
	return occs[sort.Search(len(occs), func(i int) bool { return occs[i].at >= from }):]
}

// findSlot drops a condition's occurrences before floor, and returns its record and the index at which the
// current event belongs. It returns false if the event is irrelevant: it precedes floor or the since, or is a
// duplicate.
func (e *Evaluator) findSlot(c condIndex, floor int64) (i, at int, ok bool) {
	if e.position.at < floor {
		return 0, 0, false
	}
	st := e.state
	i, known := st.search(c)
	if !known {
		st.insertRecord(i, c, e.set.conds[c].emptyResult)
		return i, 0, true
	}
	refs := st.referencesOf(i)
	if gone := st.before(refs, floor); gone > 0 {
		e.drop(i, 0, gone)
		refs = st.referencesOf(i)
	}
	o := newOccurrence(&e.position, 0)
	at, found := st.upTo(refs, &o.moment)
	return i, at, !found && at >= sinceOffset(refs)
}

// resetSince makes the current event the condition's since, and drops earlier occurrences, unless it has a later one.
func (e *Evaluator) resetSince(c condIndex, floor int64) {
	if i, at, ok := e.findSlot(c, floor); ok {
		e.drop(i, 0, at)
		o := newOccurrence(&e.position, 0)
		o.since = true
		e.put(i, 0, o)
	}
}

// insertTight is [slices.Insert] that grows the slice by a quarter instead of doubling it. A
// user has one such slice per condition, and most stay short.
func insertTight[T any](s []T, at int, values ...T) []T {
	if cap(s)-len(s) < len(values) {
		s = append(slices.Grow([]T(nil), len(s)+max(len(values), len(s)/4)), s...)
	}
	return slices.Insert(s, at, values...)
}
