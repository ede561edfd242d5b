package rules

import (
	"math"

	"github.com/usher-audiences/usher/rules/membership"
)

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
	s := empty()
	width := e.set.conds[c].width
	values := st.valuesOf(c)
	occs := e.occurrencesOf(i)
	for at := range occs {
		s.added(e, occs[at], values[at*width:(at+1)*width])
	}
	st.cache(c, s)
	return s
}

// unsummarize removes the occurrences that the i-th record is about to drop from its summary.
func (e *Evaluator) unsummarize(i, from, to int) {
	st := e.state
	rec := &st.records[i]
	s := st.summaries[rec.cond]
	if s == nil {
		return
	}
	if int(rec.n)-(to-from) < max(to-from, e.unindexedMax/2) && !e.large(st.valuesOf(rec.cond)) { // cheaper to rebuild, if it is needed at all
		delete(st.summaries, rec.cond)
		return
	}
	refs, bits := st.referencesOf(i), st.bitsOf(rec.cond)
	width, values := e.set.conds[rec.cond].width, st.valuesOf(rec.cond)
	for at := from; at < to; at++ {
		s.removed(occurrence{moment: st.moments[refs[at].moment()], bits: bits[at], since: refs[at].since()}, values[at*width:(at+1)*width])
	}
}

// keptValues is the summary of distinct, and of a value source that retains the events' values.
type keptValues struct {
	byHash map[uint64]moment // the occurrence of each value, for distinct
	bytes  int               // size of the retained values
}

func (e *Evaluator) keptValues(i int) *keptValues {
	return e.summaryOf(i, func() summary { return &keptValues{byHash: make(map[uint64]moment)} }).(*keptValues)
}

func (k *keptValues) added(_ *Evaluator, o occurrence, values []any) {
	if !o.since {
		k.byHash[o.bits] = o.moment
		for _, x := range values {
			k.bytes += plainSize(x)
		}
	}
}

func (k *keptValues) removed(o occurrence, values []any) {
	if !o.since {
		delete(k.byHash, o.bits)
		for _, x := range values {
			k.bytes -= plainSize(x)
		}
	}
}

// findDistinct returns the index of a value's hash among the occurrences of the i-th record, or -1.
func (e *Evaluator) findDistinct(i int, hash uint64) int {
	refs, bits := e.state.referencesOf(i), e.state.bitsOf(e.state.records[i].cond)
	end := len(refs)
	if end > e.unindexedMax {
		m, ok := e.keptValues(i).byHash[hash]
		if !ok {
			return -1
		}
		end, _ = e.state.upTo(refs, &m)
	}
	for at := end - 1; at >= sinceOffset(refs); at-- {
		if bits[at] == hash {
			return at
		}
	}
	return -1
}

// runningSum is the summary of sum and avg: the exact sum of the occurrences from an
// instant on.
type runningSum struct {
	from     int64
	total    decimal
	imported int // how many occurrences are imported, also before from
}

func (e *Evaluator) runningSum(i int) *runningSum {
	return e.summaryOf(i, func() summary { return &runningSum{from: membership.Never} }).(*runningSum)
}

func (s *runningSum) added(_ *Evaluator, o occurrence, _ []any) {
	if o.imported() {
		s.imported++
	}
	if !o.since && o.at >= s.from {
		s.total = s.total.plus(decimalOf(math.Float64frombits(o.bits)))
	}
}

func (s *runningSum) removed(o occurrence, _ []any) {
	if o.imported() {
		s.imported--
	}
	if !o.since && o.at >= s.from {
		s.total = s.total.plus(decimalOf(-math.Float64frombits(o.bits)))
	}
}
