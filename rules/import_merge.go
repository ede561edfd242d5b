package rules

import (
	"fmt"
	"slices"

	"github.com/usher-audiences/usher/rules/membership"
)

// A live copy of an imported event is not recognized on arrival if it has another key, or
// if a backfill reads it. The two then meet when states are joined, and the copy is dropped.

// MergeImports prepares [Evaluator.MergeHistory]: it merges the ledgers, and drops the live events of each
// side that the other has imported. Counted are the messageIds that the key has counted, as
// hashes. The rejection says that some event may count twice.
func (e *Evaluator) MergeImports(t *Transfer, counted []uint64) *membership.Rejection {
	own := e.ledger
	noImports := own == nil && t.Imports == nil
	if noImports || t.history == nil {
		return nil
	}
	e.ledger = own.with(t.Imports)
	if latest := t.history.latest; t.Late && len(t.Counted) == 1 { // a single event, so the id is its own
		if i := slices.IndexFunc(e.ledger.entries, func(x importEntry) bool { return x.id == t.Counted[0] }); i >= 0 {
			e.ledger = e.ledger.with(e.ledger.entries[i].copied(latest.ingested, latest.at))
		}
	}
	unsure := !t.Imported && !t.Recalled && (e.misses(own, t.Imports, t.history, t.Counted) || e.misses(t.Imports, own, e.state, counted))
	for _, c := range t.history.conditions() {
		e.dropBoth(c, own, t)
	}
	if !unsure {
		return nil
	}
	return &membership.Rejection{Reason: membership.ReasonImportOverlap, Detail: fmt.Sprintf(
		"%q was merged, but one of the two ids has imported events that the other may have received live; those count twice", t.From)}
}

func (o occurrence) imported() bool { return o.part == importPartition }

func (o occurrence) logged() bool { return !o.imported() }

// conditions returns the conditions that have a record or a total.
func (s *State) conditions() (all []condIndex) {
	for i := range s.records {
		all = append(all, s.records[i].cond)
	}
	for i := range s.sums {
		if _, listed := s.search(s.sums[i].cond); !listed {
			all = append(all, s.sums[i].cond)
		}
	}
	return all
}

// occurrences returns a condition's retained occurrences.
func (s *State) occurrences(c condIndex) []occurrence {
	if i, ok := s.search(c); ok {
		return s.appendOccurrences(nil, i)
	}
	return nil
}

// dropBoth drops one condition's copies from the state and from a transfer's history. own is the state's
// ledger.
func (e *Evaluator) dropBoth(c condIndex, own *ImportLedger, t *Transfer) {
	cond := &e.set.conds[c]
	here, there := e.state.occurrences(c), t.history.occurrences(c)
	var repeated []occurrence
	if cond.sumsLifetime { // it drops positions, so only the ledgers have them
		taken := func(o occurrence) bool {
			return o.imported() && slices.Contains(own.entry(importMark{o.at, o.seq}).sums, cond.id)
		}
		repeated = slices.DeleteFunc(slices.Clone(there), func(o occurrence) bool { return !taken(o) })
		here, there = own.takenBy(cond.id), slices.DeleteFunc(t.Imports.takenBy(cond.id), taken)
	}
	e.dropCopies(c, there)
	copies := slices.Concat(repeated, e.copiesAmong(c, t.history.occurrences(c), here))
	if len(copies) > 0 {
		e.withState(t.history, func() { e.dropEvents(c, copies) })
	}
}

// dropCopies drops a condition's live copies of the imported events that it is about to take.
func (e *Evaluator) dropCopies(c condIndex, others []occurrence) {
	if e.ledger != nil {
		e.dropEvents(c, e.copiesAmong(c, e.state.occurrences(c), others))
	}
}

// copiesAmong returns the logged occurrences of a condition that are copies of imported ones
// among others. One that the others have too was already found to be a different event.
func (e *Evaluator) copiesAmong(c condIndex, occs, others []occurrence) (copies []occurrence) {
	if !slices.ContainsFunc(others, occurrence.imported) {
		return nil
	}
	sameEvent := func(a, b occurrence) bool { return a.moment == b.moment }
	logged := slices.DeleteFunc(slices.CompactFunc(occs, sameEvent), func(o occurrence) bool {
		_, both := slices.BinarySearchFunc(others, o, func(a, b occurrence) int { return compareMoments(&a.moment, &b.moment) })
		return both || o.imported()
	})
	for i, imported := range others {
		if !imported.imported() {
			continue
		}
		if i > 0 && sameEvent(imported, others[i-1]) {
			continue
		}
		first, last := sameTimes(imported.at)
		if at := e.ledger.entry(importMark{imported.at, imported.seq}).liveAt; at != 0 {
			first, last = at, at
		}
		for n := len(logged) - len(after(logged, first)); n < len(logged) && logged[n].at <= last; n++ {
			if o := logged[n]; e.set.conds[c].sameRole(o, imported) {
				copies, logged = append(copies, o), slices.Delete(logged, n, n+1)
				break
			}
		}
	}
	return copies
}

// sameRole reports whether two occurrences fed a condition with the same marks.
func (c *condition) sameRole(a, b occurrence) bool {
	return a.since == b.since && a.bits&c.markBits == b.bits&c.markBits
}

// dropEvents removes events from a condition.
func (e *Evaluator) dropEvents(c condIndex, occs []occurrence) {
	i, _ := e.state.search(c)
	for _, o := range occs {
		for {
			n, found := e.state.upTo(e.state.referencesOf(i), &o.moment)
			if !found {
				break
			}
			e.drop(i, n-1, n)
		}
	}
}

// misses reports whether a state may have live copies of a ledger's events that their times
// do not reveal. Own is the state's ledger, and counted are the hashes of its messageIds.
func (e *Evaluator) misses(l, own *ImportLedger, s *State, counted []uint64) bool {
	if l == nil {
		return false
	}
	if slices.ContainsFunc(s.references, func(r reference) bool {
		m := &s.moments[r.moment()]
		return m.part != importPartition && l.dropped(m.at)
	}) {
		return true
	}
	var addedUp []uint64 // the sums that have added up live events
	for i := range s.sums {
		c := s.sums[i].cond
		if id := e.set.conds[c].id; s.summands(c) > uint64(len(own.takenBy(id))+len(slices.DeleteFunc(s.occurrences(c), occurrence.imported))) {
			addedUp = append(addedUp, id)
		}
	}
	counted = slices.Sorted(slices.Values(counted))
	for i := range l.entries {
		x := &l.entries[i]
		if x.ingested != 0 || e.ledger.entry(x.mark).ingested != 0 {
			continue // its copy is known
		}
		if _, same := slices.BinarySearch(counted, x.id); same && !s.hasEventBetween(sameTimes(x.mark.at)) {
			return true
		}
		if slices.ContainsFunc(addedUp, func(sum uint64) bool { return slices.Contains(x.sums, sum) }) {
			return true
		}
	}
	return false
}

func (s *State) hasEventBetween(first, last int64) bool {
	return slices.ContainsFunc(s.moments, func(m moment) bool { return first <= m.at && m.at <= last })
}
