package rules

import (
	"fmt"
	"slices"
	"strings"

	"github.com/usher-audiences/usher/rules/membership"
)

// Cut takes from the state what happened after an instant, 0 for none, and up to another
// and returns it; nil if nothing did. The key begins anew with what is left: whoever is a
// member and would not enter now leaves at once.
func (e *Evaluator) Cut(since, at int64) *State {
	if since <= 0 || !e.state.reaches(since) {
		return e.cut(at)
	}
	older := e.cut(since)
	left := slices.Clone(e.beforeCut)
	history := e.cut(at)
	if e.beforeCut = left; history != nil {
		older.moveLifecycles(history)
		if len(history.sums) == 0 { // totals cannot be divided
			history.sums, older.sums = older.sums, nil
		}
	} else {
		older.moveLifecycles(e.state)
	}
	_ = e.Join(&Transfer{history: older}) // every trait has room: it was here
	return history
}

func (e *Evaluator) cut(at int64) *State {
	if !e.state.reaches(at) {
		return nil
	}
	st, before := e.state, e.state.Traits
	history := &State{known: true, dedup: st.dedup, latest: st.latest}
	e.cutConditions(history, at)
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

// reaches reports whether anything is known that happened up to an instant.
func (s *State) reaches(at int64) bool { return s.historyReaches(at) || s.measurementsReach(at) }

// historyReaches is reaches without measurements.
func (s *State) historyReaches(at int64) bool {
	return (s.sessionsBefore > 0 || len(s.sums) > 0) && s.beganBy(at) || s.latest != position{} && s.latest.at <= at ||
		slices.ContainsFunc(s.sessions, func(v session) bool { return v.begin <= at }) ||
		s.archived().upTo(at) > 0 ||
		slices.ContainsFunc(s.passive, func(x passiveEvent) bool { return x.at <= at }) ||
		slices.ContainsFunc(s.anonymousEvents, func(d anonymousEvent) bool { return d.at <= at }) ||
		slices.ContainsFunc(s.Traits, func(t trait) bool { return t.at <= at || t.hidden != nil && t.hidden.at <= at }) ||
		slices.ContainsFunc(s.references, func(r reference) bool { return s.moments[r.moment()].at <= at })
}

// beganBy reports whether what is remembered as a number only, visits and sums of long
// ago, goes with what happened up to an instant: if some visit that is still known does.
// So a key that hears very late of a call from before its time gives none of it away.
func (s *State) beganBy(at int64) bool { return len(s.sessions) == 0 || s.sessions[0].begin <= at }

// Nothing reports whether a past has been divided until nothing was left. One of whose
// conditions none is in force any more still says how far audiences have come.
func (t *Transfer) Nothing() bool { return t.empty }

// cutConditions divides what conditions remember.
func (e *Evaluator) cutConditions(history *State, at int64) {
	st := e.state
	for i := range st.records {
		rec, os := st.records[i], e.occurrencesOf(i)
		gone := len(os) - len(after(os, at+1))
		if gone == 0 {
			continue
		}
		cond := &e.set.conds[rec.cond]
		var values []any
		if cond.width > 0 {
			values = slices.Clone(st.valuesOf(rec.cond)[:gone*cond.width])
		}
		history.append(cond, conditionRecord{cond: rec.cond, truncated: rec.truncated, next: membership.Never}, os[:gone], values)
		e.drop(i, 0, gone)
		st.records[i].truncated = false
	}
}

// touchAfterMerge has everything look again that another past may turn.
func (e *Evaluator) touchAfterMerge(before Traits) {
	st := e.state
	for i := range st.records {
		e.touch(st.records[i].cond)
	}
	if vs := e.set.values; vs != nil {
		e.touchAll(vs.sources)
	}
	for _, c := range e.set.sessionIndex.all {
		e.touch(c)
	}
	for i := range e.set.context {
		e.set.context[i].each(e.touch)
	}
	for _, ts := range [...]Traits{before, st.Traits} {
		for i := range ts {
			e.set.traits.changed(e, ts[i].name, before, st.Traits)
		}
	}
	for _, rs := range [...][]memberRecord{st.members, e.beforeCut} {
		for i := range rs {
			e.mark(rs[i].decision)
		}
	}
}

// Join takes in what happened to another key, which is this one's now: its
// conditions are decided on both together. Who is in an audience there enters
// it here at once, if it is still true of both or its linger goes on. It returns which
// traits found no room, nil if all did.
func (e *Evaluator) Join(t *Transfer) *membership.Rejection {
	history := t.history
	st, before := e.state, e.state.Traits
	e.joinDedup(history)
	e.Greet()
	traits, left := st.Traits.join(history.Traits)
	if st.Traits = traits; !t.Recalled && !t.Late {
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
		i, ok := searchSum(st.sums, rec.cond)
		if !ok {
			st.sums = slices.Insert(st.sums, i, sumRecord{cond: rec.cond})
		}
		st.sums[i].n += rec.n
		for _, x := range rec.partials {
			st.sums[i].partials = addExact(st.sums[i].partials, x)
		}
	}
	if history.latest != (position{}) && (st.latest == position{} || st.latest.before(&history.latest)) {
		st.latest, st.context = history.latest, slices.Clone(history.context)
	}
	e.joinLifecycles(history)
	e.joinWaitCauses(history)
	e.joinMeasurements(history)
	e.touchAfterMerge(before)
	if len(left) == 0 {
		return nil
	}
	return &membership.Rejection{Reason: membership.ReasonTooLarge, Detail: fmt.Sprintf(
		"the user's traits would exceed %d bytes with all of %q's: %d were dropped, %s", TraitsMax, t.From, len(left), strings.Join(left[:min(len(left), 5)], ", "))}
}

// joinConditions puts in what the conditions of the other remember.
func (e *Evaluator) joinConditions(t *Transfer) {
	history := t.history
	for p := range history.records {
		rec := &history.records[p]
		if _, added := searchSum(e.state.sums, rec.cond); added && t.Recalled {
			continue // it may come twice, and a sum does not know what it has
		}
		e.joinRecord(rec.cond, history.appendOccurrences(nil, p), history.valuesOf(rec.cond), rec.truncated)
	}
}

// joinRecord puts occurrences in that a condition may remember already.
func (e *Evaluator) joinRecord(c condIndex, os []occurrence, values []any, lost bool) {
	cond := &e.set.conds[c]
	i, ok := e.state.search(c)
	if !ok {
		e.state.insertRecord(i, c, cond.emptyResult)
	}
	for from := 0; from < len(os); {
		to := from + 1
		for to < len(os) && compareMoments(&os[from].moment, &os[to].moment) == 0 {
			to++
		}
		if cond.partialEvents || !e.hasEvent(i, &os[from]) {
			for at := from; at < to; at++ {
				cond.stateful.join(e, c, i, os[at], values[at*cond.width:(at+1)*cond.width])
			}
		}
		from = to
	}
	e.state.records[i].truncated = e.state.records[i].truncated || lost
	cond.stateful.trim(e, c, i)
}

// hasEvent reports whether the i-th record has the event of an occurrence, or
// begins after it.
func (e *Evaluator) hasEvent(i int, o *occurrence) bool {
	refs := e.state.referencesOf(i)
	at, found := e.state.upTo(refs, &o.moment)
	return found || at < sinces(refs)
}

// insertSorted inserts an occurrence where it belongs; one that is a since leaves those
// after it.
func (e *Evaluator) insertSorted(i int, o occurrence, values []any) {
	at, _ := e.state.upTo(e.state.referencesOf(i), &o.moment)
	if o.since {
		e.drop(i, 0, at)
		at = 0
	}
	e.put(i, at, o, values...)
}

// Alone returns what the event at hand, or an update of traits, leaves of a key
// of which nothing else is known: the past of something that came late.
func (e *Evaluator) Alone(happen func()) *State {
	return e.withState(&State{known: true, inTransit: true}, happen)
}

// Divide takes from a past what [Evaluator.Cut] takes from a state, nil for nothing. How
// far audiences have come stays with what is left, if anything is.
func (e *Evaluator) Divide(t *Transfer, since, at int64) (gone *State) {
	if t.empty {
		return nil
	}
	if !t.history.reaches(membership.Never) && since <= 0 && at >= t.Link.At { // nothing of it is later
		t.empty = true
		return t.history
	}
	defer func() { t.empty = gone != nil && !t.history.reaches(membership.Never) }()
	t.history = e.withState(t.history, func() {
		if gone = e.Cut(since, at); gone != nil && e.state.reaches(membership.Never) {
			gone.moveLifecycles(e.state)
		}
	})
	return gone
}

// Halve forgets the older half of what each condition remembers of a past that is larger
// than [TransferMax], and has them say that they lack something. It reports whether there
// was any.
func (e *Evaluator) Halve(t *Transfer) (halved bool) {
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
			if n := int(e.state.records[i].n); n > 0 {
				e.drop(i, 0, (n+1)/2)
				e.state.records[i].truncated, halved = true, true
			}
		}
	})
	return halved
}

// withState lets something happen to another state. Nothing is decided there. If it
// panics, the evaluator is back at its own, which [Evaluator.Restore] restores.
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
	e.touched, e.queue, e.beforeCut = e.touched[:0], e.queue[:0], e.beforeCut[:0]
	return st
}
