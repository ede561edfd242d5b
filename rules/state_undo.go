package rules

import "slices"

// undoLog lets a step be undone without copying a large state first. While it is active, Evaluator.saved
// lacks the occurrences, and every change to them is logged. Code that changes them other than by put and
// drop must call saveOccurrences first.
type undoLog struct {
	state   *State // nil while inactive
	moments int    // how many the state had at the start
	edited  bool   // the occurrences may have changed; set also while inactive
	edits   []edit
	// The dropped data, in the order of the edits.
	references []reference
	bits       []uint64
	values     []any
}

// edit is one put or drop.
type edit struct {
	cond      condIndex
	width     int  // of the condition
	hasBits   bool // likewise
	from, at  int  // the offset of the condition's references, and the index among them
	put, gone int
}

// save records the state that [Evaluator.Rollback] returns to.
func (e *Evaluator) save() {
	st, u := e.state, &e.undo
	e.saved.copyRecords(st)
	u.state = nil
	u.edited = false
	if e.copiesOccurrences() {
		e.saved.copyOccurrences(st)
		return
	}
	clear(u.values)
	*u = undoLog{st, len(st.moments), false, u.edits[:0], u.references[:0], u.bits[:0], u.values[:0]}
}

// copiesOccurrences reports whether the state is small enough to be saved whole.
func (e *Evaluator) copiesOccurrences() bool { return len(e.state.references) <= 4*e.unindexedMax }

// Try calls run, which may advance time and evaluate, and then undoes its changes, also if it panics. It must directly
// follow [Evaluator.Begin]. It does nothing for a state with many occurrences, all of which a deadline would read.
func (e *Evaluator) Try(run func()) {
	if !e.copiesOccurrences() {
		return
	}
	summaries := e.state.summaries
	e.state.summaries = nil // they must not see a later time
	defer func() {
		e.Rollback()
		e.state.summaries = summaries
	}()
	run()
}

// logging reports whether changes to the current state have to be logged.
func (e *Evaluator) logging() bool { return e.undo.state == e.state }

// logEdit logs that the i-th record is about to gain or lose occurrences at an index.
func (e *Evaluator) logEdit(i, at, put, gone int) {
	st, u := e.state, &e.undo
	rec := &st.records[i]
	cond := &e.set.conds[rec.cond]
	u.edits = append(u.edits, edit{rec.cond, cond.width, cond.hasBits, int(rec.from), at, put, gone})
	if gone == 0 {
		return
	}
	u.references = append(u.references, st.referencesOf(i)[at:at+gone]...)
	if cond.hasBits {
		u.bits = append(u.bits, st.bitsOf(rec.cond)[at:at+gone]...)
	}
	u.values = append(u.values, st.valuesOf(rec.cond)[at*cond.width:(at+gone)*cond.width]...)
}

// saveOccurrences completes the saved state and ends the logging.
func (e *Evaluator) saveOccurrences() {
	u, s := &e.undo, &e.saved
	u.edited = true
	if u.state == nil {
		return
	}
	s.copyOccurrences(u.state)
	s.moments, u.state = s.moments[:u.moments], nil
	for _, x := range slices.Backward(u.edits) {
		s.references = slices.Replace(s.references, x.from+x.at, x.from+x.at+x.put, pop(&u.references, x.gone)...)
		if x.hasBits {
			bits := s.bitsFor(x.cond)
			*bits = slices.Replace(*bits, x.at, x.at+x.put, pop(&u.bits, x.gone)...)
		}
		if x.width > 0 {
			values := s.valuesFor(x.cond)
			*values = slices.Replace(*values, x.at*x.width, (x.at+x.put)*x.width, pop(&u.values, x.gone*x.width)...)
		}
	}
	s.bits = slices.DeleteFunc(s.bits, func(r bitsRecord) bool { return len(r.bits) == 0 })
	s.values = slices.DeleteFunc(s.values, func(r valuesRecord) bool { return len(r.values) == 0 })
}

// pop removes the last n elements of a stack and returns them.
func pop[T any](stack *[]T, n int) []T {
	s := *stack
	*stack = s[:len(s)-n]
	return s[len(s)-n:]
}

// bitsFor returns a condition's bits, after adding their record if there is none.
func (s *State) bitsFor(c condIndex) *[]uint64 {
	i, ok := searchBits(s.bits, c)
	if !ok {
		s.bits = insertTight(s.bits, i, bitsRecord{cond: c})
	}
	return &s.bits[i].bits
}

// valuesFor returns a condition's values, after adding their record if there is none.
func (s *State) valuesFor(c condIndex) *[]any {
	i, ok := searchValues(s.values, c)
	if !ok {
		s.values = insertTight(s.values, i, valuesRecord{cond: c})
	}
	return &s.values[i].values
}
