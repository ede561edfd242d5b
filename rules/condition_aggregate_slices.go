package rules

import (
	"math"
	"slices"

	"github.com/usher-audiences/usher/rules/audience"
	"github.com/usher-audiences/usher/rules/membership"
)

// foldedShare is the part of its limit that a condition folds at once. Each fold copies the slices.
const foldedShare = 8

// hasSlices reports whether an aggregate without per folds its oldest occurrences into slices: see state_slices.go.
func (c *compiler) hasSlices(of *audience.Aggregate) bool {
	summed := of.Kind == audience.Sum || of.Kind == audience.Avg
	long := of.Within.This != "" || of.Within.Last >= dayMillis
	return summed && long && of.Since == nil && !of.Within.Session && c.rs.evaluation >= sliceEvaluation
}

// foldSlices brings the i-th record below its limit. It folds the oldest logged occurrences. Imported ones are dropped,
// oldest first, as far as they leave no room for a fold.
func (l *aggregateLeaf) foldSlices(e *Evaluator, c condIndex, i int) {
	st := e.state
	list, refs, bits := st.slicesOf(c), st.referencesOf(i), st.bitsOf(c)
	if st.records[i].truncated {
		list = list.withLoss(st.moments[refs[0].moment()].at)
		st.records[i].truncated = false
	}
	batch := max(1, l.keep/foldedShare)
	surplus := len(refs) - l.keep - 1 + batch
	read, folded := make([]occurrence, 0, surplus), 0
	for len(read) < len(refs) && folded < surplus {
		o := occurrence{moment: st.moments[refs[len(read)].moment()], bits: bits[len(read)]}
		if read = append(read, o); !o.imported() {
			folded++
		}
	}
	if folded > 0 {
		e.dropWhere(i, read, func(o occurrence) bool { return !o.imported() })
		list = list.plus(foldedList(slices.DeleteFunc(read, occurrence.imported)))
	}
	if gone := int(st.records[i].n) - (l.keep - batch/2); gone > 0 {
		list = list.withLoss(st.moments[st.referencesOf(i)[gone-1].moment()].at)
		e.drop(i, 0, gone)
	}
	st.setSlices(c, list.since(l.floor(e)))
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
	return e.state.incomplete(i, n) || list != nil && list.inexactFrom(l.from(e))
}

func (l *aggregateLeaf) explain(e *Evaluator, c condIndex, source audience.Condition, x *membership.Explained) {
	l.window.explain(e, c, source, x)
	live := l.live(e, c)
	x.EventsFound += live.folded.n
	if len(live.slices) > 0 && l.last > 0 {
		x.Fades = explainedAt(l.nextDeparture(e, &live))
	}
}
