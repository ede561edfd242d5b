package rules

import "github.com/usher-audiences/usher/rules/membership"

// fewOccurrences is how many occurrences a condition may read for each event. One that
// has more, or large values, keeps a summary.
const fewOccurrences = 32

// summary is derived from a condition's occurrences and follows every put and drop, so
// that the cost of an event does not grow with their number. It is a cache: it is never
// stored, and no result depends on whether or when it was built.
type summary interface {
	added(e *Evaluator, o occurrence, values []any)
	removed(o occurrence, values []any)
}

// summaryOf returns the summary of the i-th record, which is built if there is none.
func (e *Evaluator) summaryOf(i int, empty func() summary) summary {
	st := e.state
	c := st.records[i].cond
	if s := st.summaries[c]; s != nil {
		return s
	}
	s, width, values := empty(), e.set.conds[c].width, st.valuesOf(c)
	os := e.occurrencesOf(i)
	for at := range os {
		s.added(e, os[at], values[at*width:(at+1)*width])
	}
	if st.summaries == nil {
		st.summaries = make(map[condIndex]summary)
	}
	st.summaries[c] = s
	return s
}

// unsummarize takes occurrences that the i-th record is about to drop out of its summary.
func (e *Evaluator) unsummarize(i, from, to int) {
	st := e.state
	rec := &st.records[i]
	s := st.summaries[rec.cond]
	if s == nil {
		return
	}
	if int(rec.n)-(to-from) < max(to-from, e.few/2) && !e.large(st.valuesOf(rec.cond)) { // cheaper to rebuild, if it is needed at all
		delete(st.summaries, rec.cond)
		return
	}
	refs, bits := st.referencesOf(i), st.bitsOf(rec.cond)
	width, values := e.set.conds[rec.cond].width, st.valuesOf(rec.cond)
	for at := from; at < to; at++ {
		s.removed(occurrence{moment: st.moments[refs[at].moment()], bits: bits[at], since: refs[at].since()}, values[at*width:(at+1)*width])
	}
}

// nextChange returns when a truth changes as occurrences leave a sliding window, the
// oldest first. without reports the truth once so many have left; its argument grows.
//
// Where only a wake-up time is wanted, it reads few occurrences and returns a lower
// bound. The evaluation at that time reads them all.
func (w *window) nextChange(e *Evaluator, refs []reference, holds bool, without func(gone int) bool) int64 {
	moments := e.state.moments
	for i := range refs {
		at := moments[refs[i].moment()].at
		if i >= e.few && e.scheduling {
			return min(at+w.last, later(e.now, e.idle))
		}
		together := i+1 < len(refs) && moments[refs[i+1].moment()].at == at
		if !together && without(i+1) != holds {
			return at + w.last
		}
	}
	return membership.Never
}
