package rules

import (
	"fmt"
	"slices"
	"strings"

	"github.com/usher-audiences/usher/rules/membership"
)

// Cut is the sender's half of an identity merge. It removes the history after since (0 for all) and up to at,
// and returns it, or nil if there is none. The key is re-evaluated on the remainder: it exits at once from
// every audience that it would not enter now.
func (e *Evaluator) Cut(since, at int64) *State {
	if since <= 0 || !e.state.reaches(since) {
		return e.cut(at)
	}
	older := e.cut(since)
	left := slices.Clone(e.beforeCut)
	history := e.cut(at)
	e.beforeCut = left
	if history != nil {
		older.moveLifecycles(history)
		if len(history.sums) == 0 { // totals cannot be divided
			history.sums, older.sums = older.sums, nil
		}
	} else {
		older.moveLifecycles(e.state)
	}
	_ = e.MergeHistory(&Transfer{history: older}) // all traits fit, since they came from this state
	return history
}

func (e *Evaluator) cut(at int64) *State {
	if !e.state.reaches(at) && !e.hasOnlyHeldStart(at) {
		return nil
	}
	st, before := e.state, e.state.Traits
	history := &State{known: true, dedup: st.dedup, latest: st.latest}
	e.cutConditions(history, at)
	e.dropChanges()
	if st.beganBy(at) {
		history.sums, st.sums = st.sums, nil
		history.sessionsBefore, st.sessionsBefore = st.sessionsBefore, 0
	}
	st.cutSessions(history, at, e.idle)
	st.cutMeasurements(history, at)
	history.Traits, st.Traits = st.Traits.split(at)
	history.context = slices.Clone(st.context)
	history.members = slices.Clone(st.members)
	history.lifecycles = slices.Clone(st.lifecycles)
	e.beforeCut = append(e.beforeCut[:0], st.members...)
	st.members, st.lifecycles = nil, nil
	if st.latest.at <= at {
		st.latest, st.context = position{}, nil
	} else {
		history.latest, history.context = position{}, nil
	}
	st.known = st.historyReaches(membership.Never)
	e.touchAfterMerge(before)
	return history
}

// hasOnlyHeldStart reports whether a replayed key's history is only a held condition that began by an instant. A key
// gets such a history from [Replay.Recall] if no new condition retains the events, and must pass it on like them.
func (e *Evaluator) hasOnlyHeldStart(at int64) bool {
	if !e.state.inTransit || !e.set.level.ForwardsHeldStarts() || e.state.reaches(membership.Never) {
		return false
	}
	return slices.ContainsFunc(e.state.members, func(rec membershipState) bool {
		return e.set.decisions[rec.decision].held > 0 && rec.raw && rec.since <= at
	})
}

// reaches reports whether the state has any data from at or before an instant.
func (s *State) reaches(at int64) bool { return s.historyReaches(at) || s.measurementsReach(at) }

// historyReaches is reaches without measurements.
func (s *State) historyReaches(at int64) bool {
	hasCountedData := s.sessionsBefore > 0 || len(s.sums) > 0
	if hasCountedData && s.beganBy(at) {
		return true
	}
	if s.latest != (position{}) && s.latest.at <= at {
		return true
	}
	return s.slicesReach(at) ||
		slices.ContainsFunc(s.sessions, func(v session) bool { return v.begin <= at }) ||
		s.archived().upTo(at) > 0 ||
		slices.ContainsFunc(s.passive, func(x passiveEvent) bool { return x.at <= at }) ||
		slices.ContainsFunc(s.anonymousEvents, func(d anonymousEvent) bool { return d.at <= at }) ||
		slices.ContainsFunc(s.Traits, func(t trait) bool { return t.setUntil(at) || t.hidden.setUntil(at) || t.page.setUntil(at) }) ||
		slices.ContainsFunc(s.references, func(r reference) bool { return s.moments[r.moment()].at <= at })
}

// beganBy reports whether data that is only counted (old sessions and totals) belongs to the history up to an
// instant. It does if a retained session began by then, or if none is retained. So a very late link from
// before the key's time takes none of that data.
func (s *State) beganBy(at int64) bool { return len(s.sessions) == 0 || s.sessions[0].begin <= at }

// Nothing reports whether [Evaluator.CutTransfer] has left none of the history. A history whose conditions are all
// deleted is not empty: it still has the progress of its audiences.
func (t *Transfer) Nothing() bool { return t.empty }

// cutConditions moves the occurrences and slices up to an instant to history.
func (e *Evaluator) cutConditions(history *State, at int64) {
	st := e.state
	for i := range st.records {
		rec, occs := st.records[i], e.occurrencesOf(i)
		gone := len(occs) - len(after(occs, at+1))
		earlier, rest := st.slicesOf(rec.cond).cut(at)
		if gone == 0 && earlier == nil {
			continue
		}
		history.setSlices(rec.cond, earlier)
		st.setSlices(rec.cond, rest)
		cond := &e.set.conds[rec.cond]
		var values []any
		if cond.width > 0 {
			values = slices.Clone(st.valuesOf(rec.cond)[:gone*cond.width])
		}
		history.append(cond, conditionRecord{cond: rec.cond, truncated: rec.truncated, next: membership.Never}, occs[:gone], values)
		e.drop(i, 0, gone)
		st.records[i].truncated = false
	}
}

// touchAfterMerge touches every condition and queues every decision that a changed history can affect.
func (e *Evaluator) touchAfterMerge(before Traits) {
	st := e.state
	for i := range st.records {
		e.touch(st.records[i].cond)
	}
	if vs := e.set.values; vs != nil {
		e.touchAll(vs.sources)
	}
	e.touchAll(e.set.sessionIndex.all)
	for i := range e.set.context {
		e.touchAll(e.set.context[i].all)
	}
	for _, ts := range [...]Traits{before, st.Traits} {
		for i := range ts {
			e.set.traits.changed(e, ts[i].name, before, st.Traits)
		}
	}
	for _, rs := range [...][]membershipState{st.members, e.beforeCut} {
		for i := range rs {
			e.mark(rs[i].decision)
		}
	}
}

// MergeHistory is the receiver's half of an identity merge. It adds another key's history, so that conditions are
// evaluated on both together. If the other key was a member of an audience, this one enters at once, provided
// that the rule is true of the merged history or the other's linger continues. The rejection lists the traits
// that did not fit; it is nil if all did.
func (e *Evaluator) MergeHistory(t *Transfer) *membership.Rejection {
	history := t.history
	st, before := e.state, e.state.Traits
	e.noteInterrupted()
	e.joinDedup(history)
	e.InitKey()
	theirs := history.Traits.meantFor(before)
	if t.From != "" { // otherwise Cut is restoring the key's own
		theirs = e.withoutDeclined(theirs, before)
	}
	reserve := withdrawalReserve
	if e.WholeOnly {
		reserve = 0
	}
	traits, left := st.Traits.join(theirs, e.traitRules(), reserve)
	st.Traits = traits
	if !t.Recalled && !t.Late {
		e.joinLingers(history, before)
	}
	if t.Recalled {
		e.restoreSessions(history.archived())
	} else {
		e.joinSessions(history) // first: conditions drop events by the joined sessions
	}
	e.joinConditions(t)
	e.limitArchive()
	for _, rec := range history.sums {
		st.addSum(rec)
	}
	if history.latest != (position{}) && (st.latest == position{} || st.latest.before(&history.latest)) {
		st.latest, st.context = history.latest, slices.Clone(history.context)
	}
	e.joinLifecycles(history)
	e.joinWaitCauses(history)
	e.joinMeasurements(history)
	e.dropReplacedChanges(before)
	e.touchAfterMerge(before)
	if len(left) == 0 {
		return nil
	}
	return &membership.Rejection{Reason: membership.ReasonTooLarge, Detail: fmt.Sprintf(
		"the user's traits would exceed %d bytes with all of %q's: %d were dropped, %s", TraitsMax, t.From, len(left), strings.Join(left[:min(len(left), 5)], ", "))}
}

// joinConditions merges the occurrences of the other key's conditions.
func (e *Evaluator) joinConditions(t *Transfer) {
	history := t.history
	for p := range history.records {
		rec := &history.records[p]
		if _, added := searchSum(e.state.sums, rec.cond); added && t.Recalled {
			continue // a backfill may arrive twice, and a total cannot deduplicate
		}
		other := slicedState{history.slicesOf(rec.cond), history.appendOccurrences(nil, p), rec.truncated}
		other = e.joinSlices(rec.cond, other, e.overlapWith(t, rec.cond))
		e.joinRecord(rec.cond, other.occs, history.valuesOf(rec.cond), other.truncated)
	}
}

// overlapWith returns which events of a transfer a condition may have already. A backfill, and so every history in a
// replay, may arrive twice, and also as the history of the merge itself.
func (e *Evaluator) overlapWith(t *Transfer, c condIndex) overlap {
	inReplay := e.state.inTransit && t.From != "" // otherwise Cut is restoring the key's own
	if t.Recalled || inReplay || slices.Contains(t.inherited, c) {
		return unknownOverlap
	}
	return noOverlap
}

// joinRecord inserts occurrences into a condition, and skips those that it already has.
func (e *Evaluator) joinRecord(c condIndex, occs []occurrence, values []any, lost bool) {
	cond := &e.set.conds[c]
	i, ok := e.state.search(c)
	if !ok {
		e.state.insertRecord(i, c, cond.emptyResult)
	}
	for from := 0; from < len(occs); {
		to := from + 1
		for to < len(occs) && compareMoments(&occs[from].moment, &occs[to].moment) == 0 {
			to++
		}
		if cond.partialEvents || !e.hasEvent(i, &occs[from]) {
			for at := from; at < to; at++ {
				cond.stateful.join(e, c, i, occs[at], values[at*cond.width:(at+1)*cond.width])
			}
		}
		from = to
	}
	e.state.records[i].truncated = e.state.records[i].truncated || lost
	cond.stateful.trim(e, c, i)
}

// hasEvent reports whether the i-th record has the event of an occurrence, or was reset after it.
func (e *Evaluator) hasEvent(i int, o *occurrence) bool {
	refs := e.state.referencesOf(i)
	at, found := e.state.upTo(refs, &o.moment)
	return found || at < sinceOffset(refs)
}

// insertSorted inserts an occurrence in order. A since drops all earlier occurrences.
func (e *Evaluator) insertSorted(i int, o occurrence, values []any) {
	at, _ := e.state.upTo(e.state.referencesOf(i), &o.moment)
	if o.since {
		e.drop(i, 0, at)
		at = 0
	}
	e.put(i, at, o, values...)
}

// OnEmptyState runs happen on an empty state, and returns that state. It turns a late event or trait update into a
// history that can be transferred.
func (e *Evaluator) OnEmptyState(happen func()) *State {
	st := e.withState(&State{known: true, inTransit: true}, happen)
	st.records = slices.DeleteFunc(st.records, func(rec conditionRecord) bool { return e.set.conds[rec.cond].readsChange() })
	return st
}

// CutTransfer is [Evaluator.Cut] for the history of a transfer. It returns the removed part, or nil. The progress
// of audiences stays with the remainder, if there is one.
func (e *Evaluator) CutTransfer(t *Transfer, since, at int64) (gone *State) {
	if t.empty {
		return nil
	}
	if !t.history.reaches(membership.Never) && since <= 0 && at >= t.Link.At { // none of it is later
		t.empty = true
		return t.history
	}
	if t.history.hasOnlyGoalsAfter(at) && e.set.level.SkipsEmptyParts() {
		return nil // Cut would take only the enrollments, as those of an expired id, but they stay with the goal events
	}
	defer func() { t.empty = gone != nil && !t.history.reaches(membership.Never) }()
	t.history = e.withState(t.history, func() {
		gone = e.Cut(since, at)
		if gone != nil && e.state.reaches(membership.Never) {
			gone.moveLifecycles(e.state)
		}
	})
	return gone
}

// ShrinkTransfer shrinks a transfer that exceeds [TransferMax]. It drops the older half of its import ledger or, once
// that is empty, of each condition's occurrences and slices, which makes them inexact. It reports whether it
// dropped anything.
func (e *Evaluator) ShrinkTransfer(t *Transfer) (halved bool) {
	if t.history == nil {
		return false
	}
	if l := t.Imports; l != nil && len(l.entries) > 0 { // first, since that changes no count
		t.Imports = l.clone()
		t.Imports.keep(len(l.entries) / 2)
		t.Imports.totals = nil
		return true
	}
	e.withState(t.history, func() {
		for i := range e.state.records {
			halved = e.halveRecord(i) || halved
		}
	})
	return halved
}

// halveRecord drops the older half of the i-th record's occurrences and slices, and reports whether it had any.
func (e *Evaluator) halveRecord(i int) (halved bool) {
	st := e.state
	rec := &st.records[i]
	list := st.slicesOf(rec.cond)
	if list != nil && len(list.slices) > 0 {
		list, halved = list.halved(), true
	}
	if gone := int(rec.n+1) / 2; gone > 0 {
		if list != nil {
			list = list.withLoss(st.moments[st.referencesOf(i)[gone-1].moment()].at)
		} else {
			rec.truncated = true
		}
		e.drop(i, 0, gone)
		halved = true
	}
	st.setSlices(rec.cond, list)
	return halved
}

// withState runs happen on another state, without making decisions. If happen panics, the evaluator returns
// to its own state, which [Evaluator.Rollback] can then restore.
func (e *Evaluator) withState(st *State, happen func()) *State {
	defer func(own *State) { e.state = own }(e.state)
	e.state = st
	happen()
	for _, c := range e.touched {
		e.isTouched[c] = false
	}
	for _, d := range e.queue {
		e.queued[d] = false
	}
	e.touched = e.touched[:0]
	e.queue = e.queue[:0]
	e.beforeCut = e.beforeCut[:0]
	return st
}
