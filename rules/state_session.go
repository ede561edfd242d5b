package rules

import (
	"cmp"
	"slices"
	"strconv"

	"github.com/usher-audiences/usher/rules/audience"
)

// A late event can join two visits, signing in any number of them: what one id did in
// their gaps makes all of another's one. So a key remembers what it did for as long as
// somebody may have gone on under another id: joinedIdles times the idle time, a day by
// default. A visit that signing in makes longer than that lacks what is older.
const joinedIdles = 48

// Of older visits begin and last are remembered, of the newest visitsKept, so that those
// of two ids are counted once. There are more than visitsMax only if the idle time of an
// installation was raised.
const (
	visitsKept = 8
	visitsMax  = 64
)

// visit is a run of a person's activity without a gap of the idle time.
type visit struct {
	begin, last int64 // of its activity
	events      uint32
	pages       uint32
	id          string // that of the latest event that had one, idOf
	idOf        moment
	entry
}

// entry is what the visit came by: what its earliest event says that names a
// page or, if none does, its earliest event. It is replaced, never changed, and zero if it
// is not known.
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

// earlier reports whether an entry goes before another of the same visit.
func (n *entry) earlier(than *entry) bool {
	switch {
	case n.entryOf == moment{} || than.entryOf == moment{}:
		return than.entryOf == moment{}
	case n.paged != than.paged:
		return n.paged
	}
	return compareMoments(&n.entryOf, &than.entryOf) < 0
}

// stray is an event that is no activity and lies in no visit. It is remembered
// as long as a visit may yet begin before it.
type stray struct {
	at   int64
	page bool
}

// deed is when an anonymous key did something, and whether that was an activity
// and a page: if it signs in, its visit is divided there.
type deed struct {
	at           int64
	active, page bool
}

// deedsMax bounds them; beyond it the oldest go first.
const deedsMax = 32

// straysMax bounds them, and oldStraysMax those for which no event comes any more, but
// perhaps somebody who signs in; beyond it the oldest go first.
const (
	straysMax    = 512
	oldStraysMax = 64
)

// count counts an event in the visit.
func (v *visit) count(page bool) {
	v.events++
	if page {
		v.pages++
	}
}

// discount takes out what another visit counts now.
func (v *visit) discount(w *visit) {
	v.events -= min(v.events, w.events)
	v.pages -= min(v.pages, w.pages)
}

// holds reports whether an instant lies in the visit.
func (v *visit) holds(at int64, idle audience.Millis) bool {
	return v.begin <= at && at < later(v.last, idle)
}

// stray counts an event that is no activity in the visit in which it lies, or
// remembers it for one that may yet begin before it.
func (s *State) stray(at int64, page bool, idle audience.Millis, now int64) {
	if v := s.visitAt(at); v != nil && v.holds(at, idle) {
		v.count(page)
		return
	}
	i := len(s.strays)
	for i > 0 && s.strays[i-1].at > at {
		i--
	}
	s.strays = slices.Insert(s.strays, i, stray{at, page})
	s.trimStrays(idle, now)
}

// trimStrays forgets those that no visit can begin before any more, and the oldest of those
// that are too many. They are in the order of time.
func (s *State) trimStrays(idle audience.Millis, now int64) {
	from, gone := s.reach(idle, now), 0
	for n := len(s.strays); gone < n; gone++ {
		most := straysMax
		if later(s.strays[gone].at, idle) <= now {
			most = oldStraysMax
		}
		if s.strays[gone].at >= from && n-gone <= most {
			break
		}
	}
	s.strays = slices.Delete(s.strays, 0, gone)
}

// gather counts the strays that lie in a visit which has become longer.
func (s *State) gather(v *visit, idle audience.Millis) {
	if len(s.strays) == 0 {
		return
	}
	s.strays = slices.DeleteFunc(s.strays, func(x stray) bool {
		inside := v.holds(x.at, idle)
		if inside {
			v.count(x.page)
		}
		return inside
	})
}

// openVisit returns the visit that is open at e.now, nil if none is.
func (e *Evaluator) openVisit() *visit { return e.state.open(e.idle, e.now) }

func (s *State) open(idle audience.Millis, now int64) *visit {
	if n := len(s.visits); n > 0 && now < later(s.visits[n-1].last, idle) {
		return &s.visits[n-1]
	}
	return nil
}

// number counts the visits up to the latest.
func (s *State) number() int { return int(s.visitsBefore) + len(s.visits) }

// latestBegin is when the latest visit began, 0 before the first.
func (s *State) latestBegin() int64 {
	if n := len(s.visits); n > 0 {
		return s.visits[n-1].begin
	}
	return 0
}

// settled returns the earliest instant to which a visit that is open now or
// later can reach back. An event comes at most the idle time late for a visit,
// so it can move the beginning of the open one and of the one before it, or
// join the two, and no other.
func (s *State) settled(idle audience.Millis, now int64) int64 {
	begin := now - int64(idle) + 1
	if n := len(s.visits); n > 0 {
		begin = min(begin, s.visits[max(n-2, 0)].begin)
	}
	return begin
}

// joinable returns the earliest instant to which a visit can reach back that signing in
// makes of several.
func (s *State) joinable(idle audience.Millis, now int64) int64 {
	return min(s.settled(idle, now), now-joinedIdles*int64(idle)+1)
}

// reach returns the earliest instant whose events a visit may ask for now or
// later.
func (s *State) reach(idle audience.Millis, now int64) int64 {
	if s.passing {
		return firstInstant
	}
	return s.joinable(idle, now)
}

// active lets an activity at an instant begin a visit, or take part in one or
// two, which are one then. It returns the visit's index, and whether it is
// new.
func (e *Evaluator) active(at int64) (i int, began bool) {
	s, idle := e.state, e.idle
	i = len(s.visits)
	for i > 0 && s.visits[i-1].begin > at {
		i--
	}
	// The activity lies at or after the beginning of visit i-1, if there is one,
	// and before that of i.
	joinsEarlier := i > 0 && at < s.visits[i-1].last+int64(idle)
	joinsLater := i < len(s.visits) && s.visits[i].begin < at+int64(idle)
	switch {
	case joinsEarlier && joinsLater:
		s.visits[i-1].join(&s.visits[i])
		s.visits = slices.Delete(s.visits, i, i+1)
		return i - 1, false
	case joinsEarlier:
		s.visits[i-1].last = max(s.visits[i-1].last, at)
		return i - 1, false
	case joinsLater:
		s.visits[i].begin = at
		return i, false
	}
	s.visits = slices.Insert(s.visits, i, visit{begin: at, last: at})
	i = max(0, i-e.trimVisits())
	e.limitArchive()
	return i, true
}

// trimVisits forgets of visits what neither a late event nor signing in asks for any more.
// It returns how many are only counted, and perhaps archived, from now on.
func (e *Evaluator) trimVisits() (gone int) {
	s := e.state
	from, n := s.reach(e.idle, e.now), len(s.visits)
	for n-gone > visitsMax || n-gone > visitsKept && s.visits[gone].last < from {
		gone++
	}
	if gone > 0 && (e.set.sessionSpan > 0 || s.archive != nil) {
		e.archiveSessions(archiveOf(s.visits[:gone]))
	}
	s.visits = slices.Delete(s.visits, 0, gone)
	s.visitsBefore += uint32(gone)
	for i := range s.visits {
		if s.visits[i].last < from {
			s.visits[i].id, s.visits[i].idOf, s.visits[i].entry = "", moment{}, entry{}
		}
	}
	return gone
}

// join takes another visit in, that is one with it.
func (v *visit) join(w *visit) {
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

// sessionID names the visit: the id its events carried, else its beginning in
// milliseconds.
func (v *visit) sessionID() string {
	if v.id != "" {
		return v.id
	}
	return strconv.FormatInt(v.begin, 10)
}

// visitAt returns the latest visit that begins at an instant or before, nil if
// there is none.
func (s *State) visitAt(at int64) *visit {
	for i := len(s.visits) - 1; i >= 0; i-- {
		if s.visits[i].begin <= at {
			return &s.visits[i]
		}
	}
	return nil
}

// lastEnd returns when the latest visit that is over ended; the least instant
// if none is.
func (s *State) lastEnd(idle audience.Millis, now int64) int64 {
	for i := len(s.visits) - 1; i >= 0; i-- {
		if end := s.visits[i].last + int64(idle); end <= now {
			return end
		}
	}
	return firstInstant
}

// surelyEnded returns the end of the latest visit that neither a late event nor signing in
// can open again or join with a later one, the first instant if there is none.
func (s *State) surelyEnded(idle audience.Millis, now int64) int64 {
	from := s.reach(idle, now)
	for i := len(s.visits) - 3; i >= 0; i-- {
		if s.visits[i].last < from {
			return later(s.visits[i].last, idle)
		}
	}
	return firstInstant
}

// Visits returns how many visits the key has made.
func (s *State) Visits() int { return s.number() }

// LatestVisit returns the id of the latest visit, empty before the first.
func (s *State) LatestVisit() string {
	if n := len(s.visits); n > 0 {
		return s.visits[n-1].sessionID()
	}
	return ""
}

// SessionID returns the id of the open visit, empty if none is open.
func (e *Evaluator) SessionID() string {
	if v := e.openVisit(); v != nil {
		return v.sessionID()
	}
	return ""
}

// cutVisits moves what was done up to an instant from the visits.
func (s *State) cutVisits(past *State, at int64, idle audience.Millis) {
	var left []visit
	for _, v := range s.visits {
		switch {
		case v.last <= at:
			s.strand(&v, at, idle)
			past.visits = append(past.visits, v)
		case v.begin > at:
			left = append(left, v)
		default:
			before, behind := s.divide(v, at)
			past.visits, left = append(past.visits, before), append(left, behind)
		}
	}
	s.visits = left
	before, behind := s.archived().cut(at)
	past.setArchive(before)
	s.setArchive(behind)
	s.strays = slices.DeleteFunc(s.strays, func(x stray) bool {
		if x.at <= at {
			past.strays = append(past.strays, x)
		}
		return x.at <= at
	})
	var last deed
	s.deeds = slices.DeleteFunc(s.deeds, func(d deed) bool {
		if d.at <= at && d.at >= last.at {
			last = d
		}
		return d.at <= at
	})
	if last != (deed{}) { // so that a past has its time of which nothing else is known
		past.deeds = []deed{last}
	}
}

// strand takes out of a visit that goes what was no activity and came after an instant.
func (s *State) strand(v *visit, at int64, idle audience.Millis) {
	var behind visit
	for _, d := range s.deeds {
		if d.at > at && v.holds(d.at, idle) {
			behind.count(d.page)
			s.strays = append(s.strays, stray{d.at, d.page})
		}
	}
	v.discount(&behind)
	slices.SortStableFunc(s.strays, func(a, b stray) int { return cmp.Compare(a.at, b.at) })
}

// divide divides a visit by what is remembered of it.
func (s *State) divide(v visit, at int64) (before, behind visit) {
	before, behind = v, visit{begin: v.last, last: v.last}
	before.last = v.begin
	for _, d := range s.deeds {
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
		before.id, before.idOf, behind.id, behind.idOf = "", moment{}, v.id, v.idOf
	}
	if v.entryOf.at > at {
		before.entry, behind.entry = entry{}, v.entry
	}
	return before, behind
}

// joinVisits takes in the visits of another key.
func (e *Evaluator) joinVisits(past *State) {
	s, idle, now := e.state, e.idle, e.now
	old := past.archive != nil || len(past.visits) > 0 && past.visits[0].begin < later(s.joinable(idle, now), idle)
	if old && e.set.sessionSpan > 0 {
		e.archiveSessions(past.archived())
		s.summaries = nil // a sequenceIndex follows only State.visits
	}
	all := slices.Concat(past.visits, s.visits)
	slices.SortStableFunc(all, func(a, b visit) int { return cmp.Compare(a.begin, b.begin) })
	s.visits, s.visitsBefore = nil, s.visitsBefore+past.visitsBefore
	for i := range all {
		if n := len(s.visits); n > 0 && all[i].begin < later(s.visits[n-1].last, idle) {
			s.visits[n-1].join(&all[i])
		} else {
			s.visits = append(s.visits, all[i])
		}
	}
	e.trimVisits()
	s.strays = slices.Concat(s.strays, past.strays)
	for i := range s.visits {
		s.gather(&s.visits[i], idle)
	}
	slices.SortStableFunc(s.strays, func(a, b stray) int { return cmp.Compare(a.at, b.at) })
	s.trimStrays(idle, now)
}
