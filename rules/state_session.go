package rules

import (
	"cmp"
	"slices"
	"strconv"

	"github.com/usher-audiences/usher/rules/audience"
)

// A late event can join two sessions, and an identity merge can join any number: one id's activity may fill
// all gaps between the other's. So a key retains events for as long as the user may have been active under
// another id: mergeHorizonIdles times the idle timeout, a day by default. A merged session that is longer
// lacks the older events.
const mergeHorizonIdles = 48

// Beyond the merge horizon, the newest sessionsKept sessions retain their bounds, so that a merge counts
// overlapping sessions once. sessionsMax is exceeded only if the installation's idle timeout was raised.
const (
	sessionsKept = 8
	sessionsMax  = 64
)

// session is a run of user activity without a gap as long as the idle timeout.
type session struct {
	begin, last int64 // first and last activity
	events      uint32
	pages       uint32
	id          string // from the latest event that had one, which is idOf
	idOf        moment
	entry
}

// entry holds a session's entry properties. They come from its earliest event that names a page, or else from
// its earliest event. An entry is immutable, and zero if unknown.
type entry struct {
	entryOf moment // the event
	paged   bool
	entered []entryText
}

// entryText is one property of an entry, by its index in entryPaths.
type entryText struct {
	property int
	text     string
}

// earlier reports whether an entry takes precedence over another of the same session.
func (n *entry) earlier(than *entry) bool {
	switch {
	case n.entryOf == moment{} || than.entryOf == moment{}:
		return than.entryOf == moment{}
	case n.paged != than.paged:
		return n.paged
	}
	return compareMoments(&n.entryOf, &than.entryOf) < 0
}

// passiveEvent is an event that is not activity and lies outside every session. It is retained while a
// session may still grow to include it.
type passiveEvent struct {
	at   int64
	page bool
}

// anonymousEvent records an event of an anonymous key, so that an identity merge can split its session at the
// time of the link.
type anonymousEvent struct {
	at           int64
	active, page bool
}

// anonymousEventsMax bounds State.anonymousEvents. The oldest are dropped first.
const anonymousEventsMax = 32

// passiveMax bounds State.passive, and oldPassiveMax the events there that only a merge, and no late event,
// can still bring into a session. The oldest are dropped first.
const (
	passiveMax    = 512
	oldPassiveMax = 64
)

// count adds an event to the session's counts.
func (v *session) count(page bool) {
	v.events++
	if page {
		v.pages++
	}
}

// discount subtracts the counts that moved to another session.
func (v *session) discount(w *session) {
	v.events -= min(v.events, w.events)
	v.pages -= min(v.pages, w.pages)
}

// holds reports whether an instant lies in the session.
func (v *session) holds(at int64, idle audience.Millis) bool {
	return v.begin <= at && at < later(v.last, idle)
}

// addPassive counts a passive event in the session that contains it, or else retains it.
func (s *State) addPassive(at int64, page bool, idle audience.Millis, now int64) {
	if v := s.sessionAt(at); v != nil && v.holds(at, idle) {
		v.count(page)
		return
	}
	i := len(s.passive)
	for i > 0 && s.passive[i-1].at > at {
		i--
	}
	s.passive = slices.Insert(s.passive, i, passiveEvent{at, page})
	s.trimPassive(idle, now)
}

// trimPassive drops the passive events that no session can reach any more, and the oldest beyond the limits.
// They are sorted by time.
func (s *State) trimPassive(idle audience.Millis, now int64) {
	from, gone := s.retentionHorizon(idle, now), 0
	for n := len(s.passive); gone < n; gone++ {
		most := passiveMax
		if later(s.passive[gone].at, idle) <= now {
			most = oldPassiveMax
		}
		if s.passive[gone].at >= from && n-gone <= most {
			break
		}
	}
	s.passive = slices.Delete(s.passive, 0, gone)
}

// absorbPassive moves the passive events that an extended session now contains into its counts.
func (s *State) absorbPassive(v *session, idle audience.Millis) {
	if len(s.passive) == 0 {
		return
	}
	s.passive = slices.DeleteFunc(s.passive, func(x passiveEvent) bool {
		inside := v.holds(x.at, idle)
		if inside {
			v.count(x.page)
		}
		return inside
	})
}

// openSession returns the session that is open at e.now, nil if none is.
func (e *Evaluator) openSession() *session { return e.state.open(e.idle, e.now) }

func (s *State) open(idle audience.Millis, now int64) *session {
	if n := len(s.sessions); n > 0 && now < later(s.sessions[n-1].last, idle) {
		return &s.sessions[n-1]
	}
	return nil
}

// sessionCount returns the number of sessions so far.
func (s *State) sessionCount() int { return int(s.sessionsBefore) + len(s.sessions) }

// latestBegin is when the latest session began, 0 before the first.
func (s *State) latestBegin() int64 {
	if n := len(s.sessions); n > 0 {
		return s.sessions[n-1].begin
	}
	return 0
}

// lateHorizon returns the earliest instant to which late events can extend an open or future session. An
// event that affects sessions is at most the idle timeout late, so it can move or join only the latest two.
func (s *State) lateHorizon(idle audience.Millis, now int64) int64 {
	begin := now - int64(idle) + 1
	if n := len(s.sessions); n > 0 {
		begin = min(begin, s.sessions[max(n-2, 0)].begin)
	}
	return begin
}

// mergeHorizon returns the earliest instant to which an identity merge can extend a session.
func (s *State) mergeHorizon(idle audience.Millis, now int64) int64 {
	return min(s.lateHorizon(idle, now), now-mergeHorizonIdles*int64(idle)+1)
}

// retentionHorizon returns the earliest instant whose events a session may still need.
func (s *State) retentionHorizon(idle audience.Millis, now int64) int64 {
	if s.inTransit {
		return firstInstant
	}
	return s.mergeHorizon(idle, now)
}

// recordActivity applies activity at an instant: it starts a session, extends one, or joins two. It returns
// the session's index, and whether it is new.
func (e *Evaluator) recordActivity(at int64) (i int, began bool) {
	s, idle := e.state, e.idle
	i = len(s.sessions)
	for i > 0 && s.sessions[i-1].begin > at {
		i--
	}
	// The activity lies at or after the start of session i-1, if there is one, and before the start of
	// session i.
	joinsEarlier := i > 0 && at < s.sessions[i-1].last+int64(idle)
	joinsLater := i < len(s.sessions) && s.sessions[i].begin < at+int64(idle)
	switch {
	case joinsEarlier && joinsLater:
		s.sessions[i-1].join(&s.sessions[i])
		s.sessions = slices.Delete(s.sessions, i, i+1)
		return i - 1, false
	case joinsEarlier:
		s.sessions[i-1].last = max(s.sessions[i-1].last, at)
		return i - 1, false
	case joinsLater:
		s.sessions[i].begin = at
		return i, false
	}
	s.sessions = slices.Insert(s.sessions, i, session{begin: at, last: at})
	i = max(0, i-e.trimSessions())
	e.limitArchive()
	return i, true
}

// trimSessions drops the session data that neither a late event nor a merge can need. It returns the number
// of sessions removed, which remain counted and may be archived.
func (e *Evaluator) trimSessions() (gone int) {
	s := e.state
	from, n := s.retentionHorizon(e.idle, e.now), len(s.sessions)
	for n-gone > sessionsMax || (n-gone > sessionsKept && s.sessions[gone].last < from) {
		gone++
	}
	if gone > 0 && (e.set.sessionSpan > 0 || s.archive != nil) {
		e.archiveSessions(archiveOf(s.sessions[:gone]))
	}
	s.sessions = slices.Delete(s.sessions, 0, gone)
	s.sessionsBefore += uint32(gone)
	for i := range s.sessions {
		if s.sessions[i].last < from {
			s.sessions[i].id = ""
			s.sessions[i].idOf = moment{}
			s.sessions[i].entry = entry{}
		}
	}
	return gone
}

// join merges an overlapping session into v.
func (v *session) join(w *session) {
	v.begin, v.last = min(v.begin, w.begin), max(v.last, w.last)
	v.events += w.events
	v.pages += w.pages
	if w.id != "" && (v.id == "" || compareMoments(&w.idOf, &v.idOf) >= 0) {
		v.id, v.idOf = w.id, w.idOf
	}
	if w.earlier(&v.entry) {
		v.entry = w.entry
	}
}

// sessionID returns the id that the session's events carried, or else its start in milliseconds.
func (v *session) sessionID() string {
	if v.id != "" {
		return v.id
	}
	return strconv.FormatInt(v.begin, 10)
}

// sessionAt returns the latest session that begins at an instant or before, nil if
// there is none.
func (s *State) sessionAt(at int64) *session {
	for i := len(s.sessions) - 1; i >= 0; i-- {
		if s.sessions[i].begin <= at {
			return &s.sessions[i]
		}
	}
	return nil
}

// lastEnd returns the end of the latest finished session, or firstInstant if there is none.
func (s *State) lastEnd(idle audience.Millis, now int64) int64 {
	for i := len(s.sessions) - 1; i >= 0; i-- {
		if end := s.sessions[i].last + int64(idle); end <= now {
			return end
		}
	}
	return firstInstant
}

// finalSessionEnd returns the end of the latest session that neither a late event nor a merge can reopen or
// join with a later one, or firstInstant if there is none.
func (s *State) finalSessionEnd(idle audience.Millis, now int64) int64 {
	from := s.retentionHorizon(idle, now)
	for i := len(s.sessions) - 3; i >= 0; i-- {
		if s.sessions[i].last < from {
			return later(s.sessions[i].last, idle)
		}
	}
	return firstInstant
}

// SessionCount returns the key's number of sessions.
func (s *State) SessionCount() int { return s.sessionCount() }

// LatestSessionID returns the id of the latest session, empty before the first.
func (s *State) LatestSessionID() string {
	if n := len(s.sessions); n > 0 {
		return s.sessions[n-1].sessionID()
	}
	return ""
}

// SessionEnd returns when the latest session ends or has ended, or 0 before the first.
func (s *State) SessionEnd(idle audience.Millis) int64 {
	if n := len(s.sessions); n > 0 {
		return later(s.sessions[n-1].last, idle)
	}
	return 0
}

// SessionID returns the id of the open session, empty if none is open.
func (e *Evaluator) SessionID() string {
	if v := e.openSession(); v != nil {
		return v.sessionID()
	}
	return ""
}

// cutSessions moves the sessions and events up to an instant to history.
func (s *State) cutSessions(history *State, at int64, idle audience.Millis) {
	var left []session
	for _, v := range s.sessions {
		switch {
		case v.last <= at:
			s.releasePassive(&v, at, idle)
			history.sessions = append(history.sessions, v)
		case v.begin > at:
			left = append(left, v)
		default:
			before, behind := s.splitSession(v, at)
			history.sessions, left = append(history.sessions, before), append(left, behind)
		}
	}
	s.sessions = left
	before, behind := s.archived().cut(at)
	history.setArchive(before)
	s.setArchive(behind)
	s.passive = slices.DeleteFunc(s.passive, func(x passiveEvent) bool {
		if x.at <= at {
			history.passive = append(history.passive, x)
		}
		return x.at <= at
	})
	var last anonymousEvent
	s.anonymousEvents = slices.DeleteFunc(s.anonymousEvents, func(d anonymousEvent) bool {
		if d.at <= at && d.at >= last.at {
			last = d
		}
		return d.at <= at
	})
	if last != (anonymousEvent{}) { // dates a history that has no other data
		history.anonymousEvents = []anonymousEvent{last}
	}
}

// releasePassive takes the passive events after an instant out of a session that moves to another key, and
// retains them.
func (s *State) releasePassive(v *session, at int64, idle audience.Millis) {
	var behind session
	for _, d := range s.anonymousEvents {
		if d.at > at && v.holds(d.at, idle) {
			behind.count(d.page)
			s.passive = append(s.passive, passiveEvent{d.at, d.page})
		}
	}
	v.discount(&behind)
	slices.SortStableFunc(s.passive, func(a, b passiveEvent) int { return cmp.Compare(a.at, b.at) })
}

// splitSession splits a session at an instant, using the retained anonymous events.
func (s *State) splitSession(v session, at int64) (before, behind session) {
	before, behind = v, session{begin: v.last, last: v.last}
	before.last = v.begin
	for _, d := range s.anonymousEvents {
		switch {
		case d.at < v.begin || d.at > v.last:
		case d.at <= at && d.active:
			before.last = max(before.last, d.at)
		case d.at > at:
			behind.count(d.page)
			if d.active {
				behind.begin = min(behind.begin, d.at)
			}
		}
	}
	before.discount(&behind)
	if v.idOf.at > at {
		before.id, before.idOf = "", moment{}
		behind.id, behind.idOf = v.id, v.idOf
	}
	if v.entryOf.at > at {
		before.entry, behind.entry = entry{}, v.entry
	}
	return before, behind
}

// joinSessions merges the sessions of another key.
func (e *Evaluator) joinSessions(history *State) {
	s := e.state
	idle, now := e.idle, e.now
	old := history.archive != nil || (len(history.sessions) > 0 && history.sessions[0].begin < later(s.mergeHorizon(idle, now), idle))
	if old && e.set.sessionSpan > 0 {
		e.archiveSessions(history.archived())
		s.summaries = nil // a sequenceIndex follows only State.sessions
	}
	all := slices.Concat(history.sessions, s.sessions)
	slices.SortStableFunc(all, func(a, b session) int { return cmp.Compare(a.begin, b.begin) })
	s.sessions, s.sessionsBefore = nil, s.sessionsBefore+history.sessionsBefore
	for i := range all {
		if n := len(s.sessions); n > 0 && all[i].begin < later(s.sessions[n-1].last, idle) {
			s.sessions[n-1].join(&all[i])
		} else {
			s.sessions = append(s.sessions, all[i])
		}
	}
	e.trimSessions()
	s.passive = slices.Concat(s.passive, history.passive)
	for i := range s.sessions {
		s.absorbPassive(&s.sessions[i], idle)
	}
	slices.SortStableFunc(s.passive, func(a, b passiveEvent) int { return cmp.Compare(a.at, b.at) })
	s.trimPassive(idle, now)
}
