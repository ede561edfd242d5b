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
	left := slices.Clone(e.left)
	past := e.cut(at)
	if e.left = left; past != nil {
		older.moveLifecycles(past)
		if len(past.sums) == 0 { // totals cannot be divided
			past.sums, older.sums = older.sums, nil
		}
	} else {
		older.moveLifecycles(e.state)
	}
	_ = e.Join(&Transfer{past: older}) // every trait has room: it was here
	return past
}

func (e *Evaluator) cut(at int64) *State {
	if !e.state.reaches(at) {
		return nil
	}
	st, before := e.state, e.state.Traits
	past := &State{known: true, dedup: st.dedup, latest: st.latest}
	e.cutConditions(past, at)
	if st.beganBy(at) {
		past.sums, st.sums = st.sums, nil
		past.visitsBefore, st.visitsBefore = st.visitsBefore, 0
	}
	st.cutVisits(past, at, e.idle)
	st.cutTrials(past, at)
	past.Traits, st.Traits = st.Traits.divide(at)
	past.context = slices.Clone(st.context)
	past.members = slices.Clone(st.members)
	past.lives = slices.Clone(st.lives)
	e.left = append(e.left[:0], st.members...)
	st.members, st.lives = nil, nil
	if st.latest.at <= at {
		st.latest, st.context = place{}, nil
	} else {
		past.latest, past.context = place{}, nil
	}
	st.known = st.historyReaches(membership.Never)
	e.renew(before)
	return past
}

// reaches reports whether anything is known that happened up to an instant.
func (s *State) reaches(at int64) bool { return s.historyReaches(at) || s.trialsReach(at) }

// historyReaches is reaches without measurements.
func (s *State) historyReaches(at int64) bool {
	return (s.visitsBefore > 0 || len(s.sums) > 0) && s.beganBy(at) || s.latest != place{} && s.latest.at <= at ||
		slices.ContainsFunc(s.visits, func(v visit) bool { return v.begin <= at }) ||
		s.archived().upTo(at) > 0 ||
		slices.ContainsFunc(s.strays, func(x stray) bool { return x.at <= at }) ||
		slices.ContainsFunc(s.deeds, func(d deed) bool { return d.at <= at }) ||
		slices.ContainsFunc(s.Traits, func(t trait) bool { return t.at <= at || t.hidden != nil && t.hidden.at <= at }) ||
		slices.ContainsFunc(s.references, func(r reference) bool { return s.moments[r.moment()].at <= at })
}

// beganBy reports whether what is remembered as a number only, visits and sums of long
// ago, goes with what happened up to an instant: if some visit that is still known does.
// So a key that hears very late of a call from before its time gives none of it away.
func (s *State) beganBy(at int64) bool { return len(s.visits) == 0 || s.visits[0].begin <= at }

// Nothing reports whether a past has been divided until nothing was left. One of whose
// conditions none is in force any more still says how far audiences have come.
func (t *Transfer) Nothing() bool { return t.spent }

// cutConditions divides what conditions remember.
func (e *Evaluator) cutConditions(past *State, at int64) {
	st := e.state
	for i := range st.records {
		rec, os := st.records[i], e.remembered(i)
		gone := len(os) - len(after(os, at+1))
		if gone == 0 {
			continue
		}
		cond := &e.set.conds[rec.cond]
		var values []any
		if cond.width > 0 {
			values = slices.Clone(st.valuesOf(rec.cond)[:gone*cond.width])
		}
		past.append(cond, conditionRecord{cond: rec.cond, lost: rec.lost, next: membership.Never}, os[:gone], values)
		e.drop(i, 0, gone)
		st.records[i].lost = false
	}
}

// renew has everything look again that another past may turn.
func (e *Evaluator) renew(before Traits) {
	st := e.state
	for i := range st.records {
		e.touch(st.records[i].cond)
	}
	if vs := e.set.values; vs != nil {
		e.touchAll(vs.sources)
	}
	for _, c := range e.set.session.all {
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
	for _, rs := range [...][]memberRecord{st.members, e.left} {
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
	past := t.past
	st, before := e.state, e.state.Traits
	e.joinDedup(past)
	e.Greet()
	traits, left := st.Traits.join(past.Traits)
	if st.Traits = traits; !t.Recalled && !t.Late {
		e.joinLingers(past, before)
	}
	if t.Recalled {
		e.restoreSessions(past.archived())
	} else {
		e.joinVisits(past) // first: conditions drop events by the joined sessions
	}
	e.joinConditions(t)
	e.limitArchive()
	for _, rec := range past.sums {
		i, ok := searchSum(st.sums, rec.cond)
		if !ok {
			st.sums = slices.Insert(st.sums, i, sumRecord{cond: rec.cond})
		}
		st.sums[i].n += rec.n
		for _, x := range rec.partials {
			st.sums[i].partials = addExact(st.sums[i].partials, x)
		}
	}
	if past.latest != (place{}) && (st.latest == place{} || st.latest.before(&past.latest)) {
		st.latest, st.context = past.latest, slices.Clone(past.context)
	}
	e.joinLifecycles(past)
	e.joinWaitCauses(past)
	e.joinTrials(past)
	e.renew(before)
	if len(left) == 0 {
		return nil
	}
	return &membership.Rejection{Reason: membership.ReasonTooLarge, Detail: fmt.Sprintf(
		"the user's traits would exceed %d bytes with all of %q's: %d were dropped, %s", TraitsMax, t.From, len(left), strings.Join(left[:min(len(left), 5)], ", "))}
}

// joinConditions puts in what the conditions of the other remember.
func (e *Evaluator) joinConditions(t *Transfer) {
	past := t.past
	for p := range past.records {
		rec := &past.records[p]
		if _, added := searchSum(e.state.sums, rec.cond); added && t.Recalled {
			continue // it may come twice, and a sum does not know what it has
		}
		e.joinRecord(rec.cond, past.appendRemembered(nil, p), past.valuesOf(rec.cond), rec.lost)
	}
}

// joinRecord puts occurrences in that a condition may remember already.
func (e *Evaluator) joinRecord(c condIndex, os []occurrence, values []any, lost bool) {
	cond := &e.set.conds[c]
	i, ok := e.state.search(c)
	if !ok {
		e.state.insertRecord(i, c, cond.blank)
	}
	for from := 0; from < len(os); {
		to := from + 1
		for to < len(os) && compareMoments(&os[from].moment, &os[to].moment) == 0 {
			to++
		}
		if cond.joinsSingly() || !e.remembers(i, &os[from]) {
			for at := from; at < to; at++ {
				cond.feeds.join(e, c, i, os[at], values[at*cond.width:(at+1)*cond.width])
			}
		}
		from = to
	}
	e.state.records[i].lost = e.state.records[i].lost || lost
	cond.feeds.trim(e, c, i)
}

// remembers reports whether the i-th record has the event of an occurrence, or
// begins after it.
func (e *Evaluator) remembers(i int, o *occurrence) bool {
	refs := e.state.referencesOf(i)
	at, found := e.state.upTo(refs, &o.moment)
	return found || at < sinces(refs)
}

// placeIn inserts an occurrence where it belongs; one that is a since leaves those
// after it.
func (e *Evaluator) placeIn(i int, o occurrence, values []any) {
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
	return e.apart(&State{known: true, passing: true}, happen)
}

// Divide takes from a past what [Evaluator.Cut] takes from a state, nil for nothing. How
// far audiences have come stays with what is left, if anything is.
func (e *Evaluator) Divide(t *Transfer, since, at int64) (gone *State) {
	if t.spent {
		return nil
	}
	if !t.past.reaches(membership.Never) && since <= 0 && at >= t.Link.At { // nothing of it is later
		t.spent = true
		return t.past
	}
	defer func() { t.spent = gone != nil && !t.past.reaches(membership.Never) }()
	t.past = e.apart(t.past, func() {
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
	if t.past == nil {
		return false
	}
	if l := t.Imports; l != nil && len(l.entries) > 0 { // first, since that changes no count
		t.Imports = l.clone()
		t.Imports.keep(len(l.entries) / 2)
		t.Imports.totals = nil
		return true
	}
	e.apart(t.past, func() {
		for i := range e.state.records {
			if n := int(e.state.records[i].n); n > 0 {
				e.drop(i, 0, (n+1)/2)
				e.state.records[i].lost, halved = true, true
			}
		}
	})
	return halved
}

// apart lets something happen to another state. Nothing is decided there. If it
// panics, the evaluator is back at its own, which [Evaluator.Restore] restores.
func (e *Evaluator) apart(st *State, happen func()) *State {
	defer func(own *State) { e.state = own }(e.state)
	e.state = st
	happen()
	for _, c := range e.touched {
		e.isTouched[c] = false
	}
	for _, d := range e.queue {
		e.queued[d] = false
	}
	e.touched, e.queue, e.left = e.touched[:0], e.queue[:0], e.left[:0]
	return st
}
