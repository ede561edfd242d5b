package rules

import "slices"

// importLateMin is how late a live event must be, in milliseconds, to have been imported first.
const importLateMin = 5000

// Imported sets the ledger of the key at hand, until the next [Evaluator.Begin].
func (e *Evaluator) Imported(l *ImportLedger) { e.ledger = l }

// skipImported removes the conditions that have an imported copy of the live event at hand
// from those that it feeds. The copy's time may be truncated to seconds.
func (e *Evaluator) skipImported(ev *Event) {
	at := e.place.at
	if e.now-at < importLateMin || len(e.fed) == 0 {
		return
	}
	name := importedName(ev)
	e.fed = slices.DeleteFunc(e.fed, func(f fed) bool {
		return e.hasImported(f.cond, name, at) || e.hasImported(f.cond, name, at-at%1000)
	})
}

// hasImported reports whether a condition has taken an imported event of a name and time.
func (e *Evaluator) hasImported(c condIndex, name uint64, at int64) bool {
	if i, ok := e.state.search(c); ok {
		refs := e.state.referencesOf(i)
		first := moment{at: at, seq: name << ordinalBits, part: importPartition}
		last := first
		last.seq += ImportOrdinalsMax - 1
		if n, _ := e.state.upTo(refs, &last); n > 0 && compareMoments(&first, &e.state.moments[refs[n-1].moment()]) <= 0 {
			return true
		}
	}
	return e.ledger != nil && slices.ContainsFunc(e.ledger.totals, func(t *importedTotal) bool {
		return t.id == e.set.conds[c].id && slices.ContainsFunc(t.ranges, func(r importRange) bool {
			return r.first.name() == name && r.first.at <= at && at <= r.last.at
		})
	})
}
