package rules

import (
	"slices"
	"strings"
)

// resetStep clears what the previous step has left, which was usually another user's.
func (e *Evaluator) resetStep() {
	e.WholeOnly = false
	e.linksKnownFrom = firstInstant
	e.ledger = nil
	e.liveCopy = nil
	e.sessionEnded = false
	e.valueScratch.publicTouched = false

	e.waits.cause = OwnWait
	e.waits.direct = false
	e.waits.near = false
	e.waits.unscheduled = false
	e.waits.expected = e.waits.expected[:0]
	e.waits.scheduled = e.waits.scheduled[:0]
	clear(e.waits.restoring)

	e.traitBuffers.begin()
	e.ignored = e.ignored[:0]
	e.declined = e.declined[:0]
	e.occurrenceBuffer = e.occurrenceBuffer[:0]
	e.beforeCut = e.beforeCut[:0]
	e.changes = e.changes[:0]
	e.inexact.conds = e.inexact.conds[:0]
}

// use selects a rule set, and makes room for its conditions and decisions.
func (e *Evaluator) use(rs *RuleSet) {
	e.set = rs
	if e.zones.Level != rs.level {
		e.zones.Level = rs.level
		e.period = cachedPeriod{} // it knows its zone by name
	}
	e.scope = scopeIndex(rs.scopes.Index(e.key) + 1)
	e.uncomparable.use(rs)
	e.inexact.use(rs)
	e.queued = atLeastLong(e.queued, len(rs.decisions))
	e.isTouched = atLeastLong(e.isTouched, len(rs.conds))
	e.values = atLeastLong(e.values, int(rs.paths.slots))
}

func atLeastLong[T any](s []T, n int) []T {
	if len(s) < n {
		s = append(s, make([]T, n-len(s))...)
	}
	return s
}

// Rollback undoes all changes to the state since [Evaluator.Begin].
func (e *Evaluator) Rollback() {
	e.dropPendingWork()
	summaries, edited := e.state.summaries, e.undo.edited
	e.saveOccurrences()
	e.state.copyRecords(&e.saved)
	e.state.copyOccurrences(&e.saved)
	if !edited { // otherwise each rejected message could force a rebuild
		e.state.summaries = summaries
	}
}

// dropPendingWork discards what an interrupted step has left in the evaluator.
func (e *Evaluator) dropPendingWork() {
	for _, d := range e.queue {
		e.queued[d] = false
	}
	e.queue = e.queue[:0]
	clear(e.isTouched)
	e.touched = e.touched[:0]
	clear(e.values)
	e.replaced = nil
	e.scheduling = false
	e.traitBuffers.replaced = nil
}

// Forget erases the key's state, except for its enrollments. No decision may be pending.
func (e *Evaluator) Forget() {
	e.saveOccurrences()
	e.ledger = nil
	*e.state = State{inTransit: e.state.inTransit, measurements: e.state.measurements}
	e.state.expireMeasurements(e.set)
}

// SetLinksKnownFrom sets the earliest time for which the key's identity links are known. No merge transfers earlier
// events, so a lifetime total must not absorb them.
func (e *Evaluator) SetLinksKnownFrom(from int64) { e.linksKnownFrom = from }

// Intern interns strings that the caller already retains, so that the state shares them instead of keeping
// copies.
func (e *Evaluator) Intern(ids ...string) { e.interned = append(e.interned[:0], ids...) }

// intern returns an equal string that does not keep a message's body alive: an interned one, or else a copy.
func (e *Evaluator) intern(text string) string {
	if i := slices.Index(e.interned, text); i >= 0 {
		return e.interned[i]
	}
	return strings.Clone(text)
}
