package rules

import (
	"math"

	"github.com/usher-audiences/usher/rules/audience"
	"github.com/usher-audiences/usher/rules/membership"
)

// foldedShare is the part of its limit that a condition folds at once. Each fold copies the slices.
const foldedShare = 8

// slicedLeaf is the leaf of a condition that has slices.
type slicedLeaf interface {
	// foldBefore folds the occurrences before an instant, also the imported ones, if the condition is beyond its limit.
	foldBefore(e *Evaluator, c condIndex, until int64)
}

// draftSlices decides whether an aggregate without per folds its oldest occurrences into slices: see state_slices.go.
func (c *compiler) draftSlices(l *aggregateLeaf, of *audience.Aggregate) {
	summed := of.Kind == audience.Sum || of.Kind == audience.Avg
	long := of.Within.This != "" || of.Within.Last >= dayMillis
	l.sliced = summed && long && of.Since == nil && !of.Within.Session && c.rs.evaluation >= sliceEvaluation
	l.roomForImports = l.sliced && c.rs.evaluation >= importRoomEvaluation
}

// foldSlices brings the logged occurrences of the i-th record below their limit, by folding the oldest. Beyond the
// room for all occurrences it drops the oldest, but no more than it must, so that an event never lowers a count.
func (l *aggregateLeaf) foldSlices(e *Evaluator, c condIndex, i int) {
	st := e.state
	st.truncatedToLoss(i)
	batch := max(1, l.keep/foldedShare)
	unfolded := l.keep + 1 - batch
	if l.roomForImports {
		e.drop(i, 0, st.before(st.referencesOf(i), l.floor(e)))
		if logged := int(st.records[i].n) - e.runningSum(i).imported; logged > l.keep {
			e.fold(i, l.wholeSlicesFrom(e, i), logged-unfolded, occurrence.logged)
		}
		e.dropBeyond(i, l.keep*importRoom)
	} else {
		e.fold(i, 0, int(st.records[i].n)-unfolded, occurrence.logged)
		e.dropBeyond(i, l.keep-batch/2)
	}
	st.setSlices(c, st.slicesOf(c).since(l.floor(e)))
}

func (l *aggregateLeaf) foldBefore(e *Evaluator, c condIndex, until int64) {
	i, ok := e.state.search(c)
	if !ok || int(e.state.records[i].n) <= l.keep {
		return
	}
	from := l.wholeSlicesFrom(e, i)
	if n := e.state.before(e.state.referencesOf(i), until) - from; n > 0 {
		e.state.truncatedToLoss(i)
		e.fold(i, from, n, func(occurrence) bool { return true })
		e.touch(c)
	}
}

// wholeSlicesFrom returns the index of the i-th record's first occurrence whose slice would be in the window. Folding
// an earlier one would lower the result.
func (l *aggregateLeaf) wholeSlicesFrom(e *Evaluator, i int) int {
	return e.state.before(e.state.referencesOf(i), sliceStart(l.floor(e)+sliceMillis-1))
}

// fold moves the first n of the i-th record's selected occurrences, from an index on, to its slices.
func (e *Evaluator) fold(i, from, n int, selected func(occurrence) bool) {
	st := e.state
	c := st.records[i].cond
	refs, bits := st.referencesOf(i), st.bitsOf(c)
	var folded []occurrence
	end := from
	for ; end < len(refs) && len(folded) < n; end++ {
		if o := (occurrence{moment: st.moments[refs[end].moment()], bits: bits[end]}); selected(o) {
			folded = append(folded, o)
		}
	}
	e.dropWhere(i, from, end, selected)
	st.setSlices(c, st.slicesOf(c).plus(foldedList(folded)))
}

// dropBeyond drops all but the newest n occurrences of the i-th record, and notes the loss in its slices.
func (e *Evaluator) dropBeyond(i, n int) {
	st := e.state
	c, refs := st.records[i].cond, st.referencesOf(i)
	if gone := len(refs) - n; gone > 0 {
		st.setSlices(c, st.slicesOf(c).withLoss(st.moments[refs[gone-1].moment()].at))
		e.drop(i, 0, gone)
	}
}

// truncatedToLoss moves the mark of an earlier loss from the i-th record, which has occurrences, to its slices.
func (s *State) truncatedToLoss(i int) {
	if rec := &s.records[i]; rec.truncated {
		oldest := s.moments[s.referencesOf(i)[0].moment()].at
		s.setSlices(rec.cond, s.slicesOf(rec.cond).withLoss(oldest))
		rec.truncated = false
	}
}

// slicedChange evaluates a sum or an average that has slices in its window.
func (l *aggregateLeaf) slicedChange(e *Evaluator, c condIndex, live *liveOccurrences) (holds bool, next int64) {
	left := live.folded.plus(amount{len(live.bits), l.sum(e, c, live)})
	truth := func() bool {
		v := l.mean(left.total, left.n)
		return l.compare.holds(&v, e.now)
	}
	holds = truth()
	if l.last == 0 || e.scheduling {
		return holds, l.nextDeparture(e, live)
	}
	rest := *live
	for len(rest.slices)+len(rest.refs) > 0 {
		at := rest.oldest(e.state)
		if len(rest.slices) > 0 && rest.slices[0].start == at {
			left, rest.slices = left.minus(rest.slices[0].amount), rest.slices[1:]
		}
		for len(rest.refs) > 0 && e.state.moments[rest.refs[0].moment()].at == at {
			left = left.minus(amountOf(rest.bits[0]))
			rest.refs, rest.bits = rest.refs[1:], rest.bits[1:]
		}
		if truth() != holds {
			return holds, at + l.last
		}
	}
	return holds, membership.Never
}

// oldest returns the time of the first occurrence or the start of the first slice, whichever is earlier.
func (live *liveOccurrences) oldest(st *State) int64 {
	at := int64(math.MaxInt64)
	if len(live.slices) > 0 {
		at = live.slices[0].start
	}
	if len(live.refs) > 0 {
		at = min(at, st.moments[live.refs[0].moment()].at)
	}
	return at
}

// nextDeparture returns when the first occurrence or slice leaves the window.
func (l *aggregateLeaf) nextDeparture(e *Evaluator, live *liveOccurrences) int64 {
	switch {
	case len(live.slices) == 0:
		return l.slides(e, live.refs)
	case l.last > 0:
		return live.oldest(e.state) + l.last
	}
	_, end := l.currentPeriod(e)
	return end
}

// inexact reports whether the window may lack events, given that n occurrences are in it.
func (l *aggregateLeaf) inexact(e *Evaluator, c condIndex, n int) bool {
	i, ok := e.state.search(c)
	if !ok {
		return false
	}
	list := e.state.slicesOf(c)
	return e.state.incomplete(i, n) || (list != nil && list.inexactFrom(l.from(e)))
}

func (l *aggregateLeaf) explain(e *Evaluator, c condIndex, source audience.Condition, x *membership.Explained) {
	l.window.explain(e, c, source, x)
	live := l.live(e, c)
	x.EventsFound += live.folded.n
	if len(live.slices) > 0 && l.last > 0 {
		x.Fades = explainedAt(l.nextDeparture(e, &live))
	}
}
