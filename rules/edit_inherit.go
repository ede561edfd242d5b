package rules

import "slices"

// State migration. Conditions that differ only in their window or comparison retain the same events. So after
// an edit, a new condition inherits the occurrences of such conditions in the previous rule set, and of those that
// it widens (see edit_names.go). This needs only the user's state, not the log.

// migration is a new condition, and the old conditions whose state it inherits.
type migration struct {
	to   condIndex
	from []condIndex
	// total says that it inherits a lifetime total, which cannot deduplicate. All of from have the same names, and
	// each key inherits from one of them.
	total bool
	// addsNames says that the total has more names than those. Only then is it backfilled, with their events alone.
	addsNames bool
	// overlap is that of the states of from and the backfill.
	overlap overlap
}

// inheritedState is the state that one old condition passes to a new one.
type inheritedState struct {
	migration *migration
	slicedState
	values []any
	sum    *sumRecord
}

// planMigrations finds the old conditions from which each new one inherits.
func (diff *ruleDiff) planMigrations() {
	before := newPredecessorIndex(diff.from)
	for i := range diff.to.conds {
		c := &diff.to.conds[i]
		if _, kept := diff.from.condition(c.id); kept {
			continue
		}
		h := migration{to: condIndex(i)}
		h.from, h.total = before.of(c)
		if diff.to.evaluation < widenEvaluation {
			h.from = slices.DeleteFunc(h.from, func(old condIndex) bool { return diff.from.conds[old].eventKey != c.eventKey })
			if h.total && len(h.from) > 1 {
				continue
			}
		}
		if len(h.from) == 0 {
			continue
		}
		if h.total {
			diff.chooseTotals(&h)
		}
		h.overlap = editOverlap(slices.ContainsFunc(h.from, func(old condIndex) bool { return diff.from.conds[old].eventKey != c.eventKey }))
		diff.migrations = append(diff.migrations, h)
	}
	diff.planHeldMigrations()
	diff.planChangeMigrations()
}

// chooseTotals reduces a total's predecessors to those of one list of names.
func (diff *ruleDiff) chooseTotals(h *migration) {
	var sources []totalSource
	for _, from := range h.from {
		old := &diff.from.conds[from]
		_, kept := diff.to.condition(old.id)
		sources = append(sources, totalSource{old.parts[0].names, kept})
	}
	names := inheritedNames(sources)
	h.from = slices.DeleteFunc(h.from, func(old condIndex) bool { return !slices.Equal(diff.from.conds[old].parts[0].names, names) })
	h.addsNames = !names.covers(diff.to.conds[h.to].parts[0].names)
}

// sourcesOf returns the old conditions from which the current key inherits. Totals of the same events differ only
// in how far back they reach, so it takes the most complete one. It runs under the old rule set.
func (e *Evaluator) sourcesOf(h *migration) []condIndex {
	if !h.total || len(h.from) == 1 {
		return h.from
	}
	best := h.from[0]
	for _, c := range h.from[1:] {
		if e.reachesFurther(c, best) {
			best = c
		}
	}
	return []condIndex{best}
}

// reachesFurther reports whether a total covers more of the key's events than another of its kind.
func (e *Evaluator) reachesFurther(c, other condIndex) bool {
	st := e.state
	if e.set.conds[c].sumsLifetime || st.summands(c) == 0 || st.summands(other) == 0 {
		return st.summands(c) > st.summands(other)
	}
	return compareMoments(&st.occurrences(c)[0].moment, &st.occurrences(other)[0].moment) < 0 // a first drops later events
}

// collectInherited copies the state that new conditions inherit. It runs under the old rule set.
func (e *Evaluator) collectInherited(diff *ruleDiff) (out []inheritedState) {
	for i := range diff.migrations {
		h := &diff.migrations[i]
		for _, from := range e.sourcesOf(h) {
			l := inheritedState{migration: h}
			if i, ok := searchSum(e.state.sums, from); ok { // it has no record if all its events are added up
				l.sum = new(e.state.sums[i])
			}
			at, recorded := e.state.search(from)
			if recorded {
				l.occs, l.truncated = e.occurrencesOf(at), e.state.records[at].truncated
			} else if l.sum == nil {
				continue
			}
			if !h.total {
				start := diff.from.conds[from].stateful.from(e)
				l.occs, l.list = after(l.occs, start), e.state.slicesOf(from).since(start)
			}
			if values := e.state.valuesOf(from); values != nil {
				l.values = slices.Clone(values[len(values)-len(l.occs)*diff.from.conds[from].width:])
				rearrange(l.values, diff.from.conds[from].valueNames, diff.to.conds[h.to].valueNames)
			}
			out = append(out, l)
		}
	}
	return out
}

// inheritedLedger returns the current key's import ledger for the new rule set. It runs under the old one.
func (e *Evaluator) inheritedLedger(diff *ruleDiff) *ImportLedger {
	if e.ledger == nil {
		return nil
	}
	successors := make(map[uint64][]condIndex) // by the id of the total that they inherit
	for i := range diff.migrations {
		if h := &diff.migrations[i]; h.total {
			id := diff.from.conds[e.sourcesOf(h)[0]].id
			successors[id] = append(successors[id], h.to)
		}
	}
	return e.ledger.under(diff.to, func(sum uint64) []condIndex { return successors[sum] })
}

// inherit gives new conditions their inherited state. Events that the backfill also supplied are
// deduplicated.
func (e *Evaluator) inherit(from []inheritedState, held []membershipState) {
	for i := range from {
		l := &from[i]
		if len(l.occs) > 0 || l.list != nil {
			e.dropCopies(l.migration.to, l.occs)
			rest := e.joinSlices(l.migration.to, l.slicedState, l.migration.overlap)
			e.joinRecord(l.migration.to, rest.occs, l.values, rest.truncated)
		}
		if l.sum != nil && l.migration.total {
			e.state.addSum(sumRecord{l.migration.to, l.sum.n, l.sum.total})
		}
		e.touch(l.migration.to)
	}
	for _, rec := range held {
		e.storeRecord(rec)
		e.mark(rec.decision)
	}
}

// skipsBackfill reports whether a condition inherits a total of all its events.
func (diff *ruleDiff) skipsBackfill(c condIndex) bool {
	return slices.ContainsFunc(diff.migrations, func(h migration) bool { return h.to == c && h.total && !h.addsNames })
}

// rearrange reorders the values of each occurrence from one condition's valueNames to another's.
func rearrange(values []any, from, to []string) {
	if slices.Equal(from, to) {
		return
	}
	for event := range slices.Chunk(values, len(to)) {
		before := slices.Clone(event)
		for i, name := range to {
			event[i] = before[slices.Index(from, name)]
		}
	}
}
