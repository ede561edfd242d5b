package rules

import (
	"cmp"
	"slices"
	"sort"

	"github.com/usher-audiences/usher/rules/audience"
	"github.com/usher-audiences/usher/rules/membership"
)

// A sequence with lasts can be true, or wait for its absence, long after the session in
// which its steps must lie. So while a rule set has such a sequence, the sessions that leave
// State.sessions go to an archive, for as long as the sequence can ask for them.

// archiveMax bounds an archive. Sessions without a retained step are dropped first, then the oldest.
const archiveMax = audience.OccurrencesMax

// archivedSession is the first and the last activity of a session.
type archivedSession struct{ begin, last int64 }

// archive holds sessions in order, none of which could join another. After a merge or a
// backfill they may overlap State.sessions. It is replaced, never changed in place.
type archive []archivedSession

// archived returns the state's archive.
func (s *State) archived() archive {
	if s.archive == nil {
		return nil
	}
	return *s.archive
}

func (s *State) setArchive(a archive) {
	s.archive = nil
	if len(a) > 0 {
		s.archive = &a
	}
}

// upTo returns how many sessions begin at an instant or before.
func (a archive) upTo(at int64) int {
	return sort.Search(len(a), func(i int) bool { return a[i].begin > at })
}

// with returns the union with more sessions, which may come in any order.
func (a archive) with(more archive, idle audience.Millis) archive {
	all := slices.Concat(a, more)
	slices.SortFunc(all, func(x, y archivedSession) int { return cmp.Compare(x.begin, y.begin) })
	union := all[:0]
	for _, x := range all {
		if n := len(union); n > 0 && x.begin < later(union[n-1].last, idle) {
			union[n-1].last = max(union[n-1].last, x.last)
		} else {
			union = append(union, x)
		}
	}
	return union
}

// cut divides an archive after an instant. A session that spans it is in both parts.
func (a archive) cut(at int64) (before, behind archive) {
	n := a.upTo(at)
	before, behind = slices.Clone(a[:n]), slices.Clone(a[n:])
	if n > 0 && a[n-1].last > at {
		before[n-1].last = at
		behind = slices.Insert(behind, 0, archivedSession{at + 1, a[n-1].last})
	}
	return before, behind
}

func archiveOf(sessions []session) archive {
	a := make(archive, len(sessions))
	for i := range sessions {
		a[i] = archivedSession{sessions[i].begin, sessions[i].last}
	}
	return a
}

// sessionBegin returns the start of the known session in which an instant lies. If there is
// none, it returns the instant and false.
func (s *State) sessionBegin(at int64, idle audience.Millis) (begin int64, ok bool) {
	a := s.archived()
	for begin = at; ; at = begin { // a session may continue in the other list
		if v := s.sessionAt(at); v != nil && v.holds(at, idle) {
			begin, ok = v.begin, true
		}
		if n := a.upTo(begin); n > 0 && begin < later(a[n-1].last, idle) {
			begin, ok = a[n-1].begin, true
		}
		if begin == at || len(a) == 0 {
			return begin, ok
		}
	}
}

// horizon returns the first instant of the sessions that matter for a span, including those
// that a merge may join to them.
func (e *Evaluator) horizon(span int64) int64 { return e.now - span - mergeHorizonIdles*int64(e.idle) }

// archiveSessions adds sessions to the archive, and drops those that no sequence needs. The caller
// then calls limitArchive.
func (e *Evaluator) archiveSessions(more archive) {
	st := e.state
	if e.set.sessionSpan == 0 {
		st.archive = nil
		return
	}
	a, from := st.archived().with(more, e.idle), e.horizon(e.set.sessionSpan)
	for len(a) > 0 && later(a[0].last, e.idle) <= from {
		a = a[1:]
	}
	st.setArchive(a)
}

// limitArchive drops the sessions beyond archiveMax. The state must hold all their steps by now.
func (e *Evaluator) limitArchive() {
	a := e.state.archived()
	over := len(a) - archiveMax
	if over <= 0 {
		return
	}
	a = slices.DeleteFunc(slices.Clone(a), func(x archivedSession) bool {
		if over == 0 || e.holdsStep(x) {
			return false
		}
		over--
		return true
	})
	if over > 0 {
		a = a[over:]
		e.markSessionsLost(a[0].begin)
	}
	e.state.setArchive(a)
}

// holdsStep reports whether a sequence that needs the archive retains an event of a session.
func (e *Evaluator) holdsStep(x archivedSession) bool {
	st := e.state
	for i := range st.records {
		if e.set.conds[st.records[i].cond].spans.session > 0 {
			if refs := st.referencesOf(i); st.before(refs, later(x.last, e.idle)) > st.before(refs, x.begin) {
				return true
			}
		}
	}
	return false
}

// markSessionsLost marks the sequences as inexact that have steps in sessions before an instant.
func (e *Evaluator) markSessionsLost(before int64) {
	st := e.state
	for i := range st.records {
		if span := e.set.conds[st.records[i].cond].spans.session; span > 0 {
			refs := st.referencesOf(i)
			st.records[i].truncated = st.records[i].truncated || st.before(refs, before) > st.before(refs, e.horizon(span))
		}
	}
}

// restoreSessions archives those of some sessions that the state has only counted.
func (e *Evaluator) restoreSessions(found archive) {
	st := e.state
	if st.sessionsBefore == 0 || len(st.sessions) == 0 {
		return
	}
	found = found[:found.upTo(st.sessions[0].begin-1)]
	if len(found) > 0 {
		e.archiveSessions(found)
		st.summaries = nil // a sequenceIndex follows only State.sessions
	}
}

// archiveEvaluation is the first evaluation whose states have an archive.
const archiveEvaluation = 17

// inferSessions fills the archive of a state from before archiveEvaluation. Its only record of older sessions
// is the retained events, of which those ingested in time were activity.
func (e *Evaluator) inferSessions() {
	if e.set.sessionSpan == 0 {
		return
	}
	var activity archive
	for _, r := range e.state.references {
		if m := &e.state.moments[r.moment()]; m.part != importPartition && int64(m.late) < int64(e.idle) {
			activity = append(activity, archivedSession{m.at, m.at})
		}
	}
	e.restoreSessions(activity.with(nil, e.idle))
	e.limitArchive()
}

func (a archive) write(w *SnapshotWriter) {
	w.List(2 * len(a))
	var last int64
	for _, x := range a {
		w.Int(x.begin - last)
		w.Int(x.last - x.begin)
		last = x.last
	}
}

func readArchive(r *SnapshotReader) (a archive) {
	n := r.List()
	if n%2 != 0 || n > 2*(archiveMax+sessionsMax) {
		r.Fail("an archive of %d instants", n)
	}
	var last int64
	for range n / 2 {
		begin := last + r.instant()
		if len(a) > 0 && begin <= last {
			r.Fail("archived sessions out of order")
		}
		last = begin + r.Count(membership.TimeMax)
		if r.err != nil {
			return nil
		}
		a = append(a, archivedSession{begin, last})
	}
	return a
}
