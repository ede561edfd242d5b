package intake

import (
	"maps"
	"slices"
	"time"
)

const (
	// renewEvery is the interval of the record's renewals, and retryEvery the same during a gap.
	renewEvery = time.Second
	retryEvery = 250 * time.Millisecond
	// staleAfter is the age from which a record may hide a gap.
	staleAfter = 2500 * time.Millisecond
	// gapMin is the length of the shortest gap.
	gapMin = time.Second

	// silentAfter is how long a forwarder may be unheard. It covers the intervals of announcements and renewals.
	silentAfter = 3 * time.Second
	// forwardersMax bounds the remembered forwarders. A further one replaces the longest silent, or is ignored.
	forwardersMax = 64
	// retiredFor outlasts every node's memory of a retired forwarder's last announcement.
	retiredFor = time.Minute
)

// record is what the nodes share. Its times are by the servers' clock.
type record struct {
	Renewed time.Time `json:"renewed"`
	// Resumed is the end of the last time without a node.
	Resumed time.Time `json:"resumed,omitzero"`
	// Past is the gap of the nodes or the logs whose wait ends last.
	Past Gap `json:"past,omitzero"`
	// RefusingSince is set if a log refused events at the last renewal.
	RefusingSince time.Time `json:"refusingSince,omitzero"`
	// Forwarders has when each was last heard. Times without renewals are added, because nobody listened then.
	Forwarders map[string]time.Time `json:"forwarders,omitempty"`
	// Returned has each forwarder's own Past, so that retiring one ends no other wait.
	Returned map[string]Gap `json:"returned,omitempty"`
	// Retired has when forwarders were retired, for retiredFor.
	Retired map[string]time.Time `json:"retired,omitempty"`
}

// observation is what a node has found for one renewal.
type observation struct {
	now time.Time
	// unwatched is the part of the time since the last renewal that exceeds renewEvery.
	unwatched time.Duration
	// checking is how much of that this node has spent waiting for the logs. It ran meanwhile.
	checking time.Duration
	// jumped replaces unwatched if only the clock has advanced that far.
	jumped   time.Duration
	refusing bool
	heard    map[string]time.Time // by forwarder
}

// renewed returns the record's successor.
func (r *record) renewed(o *observation) *record {
	next := &record{Renewed: o.now, Resumed: earlier(r.Resumed, o.now), Past: o.kept(r.Past)}
	if down := o.unwatched - o.checking; down >= gapMin {
		next.Resumed = o.now
		next.Past = next.Past.or(Gap{Began: o.now.Add(-down), Ended: o.now, Cause: Cause{Nodes: true}})
	}
	switch wasRefusing := !r.RefusingSince.IsZero(); {
	case wasRefusing && o.refusing:
		next.RefusingSince = earlier(r.RefusingSince.Add(o.jumped), o.now)
	case wasRefusing:
		ended := earlier(r.Renewed, o.now).Add(o.unwatched)
		next.Past = next.Past.or(Gap{Began: r.RefusingSince, Ended: ended, Cause: Cause{Log: true}})
	case o.refusing:
		next.RefusingSince = o.now.Add(-o.unwatched)
	}
	next.followForwarders(r, o)
	next.admitForwarders(r, o)
	return next
}

// kept returns an earlier gap, unless the clock has been set back before its end.
func (o *observation) kept(g Gap) Gap {
	if g.Ended.Sub(o.now) >= staleAfter {
		return Gap{}
	}
	return g
}

func (r *record) followForwarders(before *record, o *observation) {
	r.Forwarders, r.Returned = make(map[string]time.Time), make(map[string]Gap)
	for name, last := range before.Forwarders {
		last = earlier(last.Add(o.unwatched+o.jumped), o.now)
		heard := later(last, o.heard[name])
		r.Forwarders[name] = heard
		past := o.kept(before.Returned[name])
		if heard.Sub(last) > silentAfter {
			past = past.or(Gap{Began: last.Add(renewEvery), Ended: heard, Cause: Cause{Forwarder: name}})
		}
		if past.waitEnd().After(o.now) {
			r.Returned[name] = past
		}
	}
}

// admitForwarders adds those that are new, or have started again after their retirement. Neither ends a gap.
func (r *record) admitForwarders(before *record, o *observation) {
	r.Retired = maps.Clone(before.Retired)
	maps.DeleteFunc(r.Retired, func(_ string, at time.Time) bool { return o.now.Sub(at).Abs() > retiredFor })
	for name, heard := range o.heard {
		_, known := r.Forwarders[name]
		if !known && heard.Sub(r.Retired[name]) > AnnounceEvery && r.makeRoom() {
			r.Forwarders[name] = heard
		}
	}
}

// makeRoom reports whether another forwarder fits. If necessary, it drops one that no longer holds entries.
func (r *record) makeRoom() bool {
	if len(r.Forwarders) < forwardersMax {
		return true
	}
	byLastHeard := func(a, b string) int { return r.Forwarders[a].Compare(r.Forwarders[b]) }
	oldest := slices.MinFunc(r.forwarderNames(), byLastHeard)
	if r.Renewed.Sub(r.Forwarders[oldest]) < WaitMax {
		return false
	}
	delete(r.Forwarders, oldest)
	return true
}

func (r *record) forwarderNames() []string { return slices.Sorted(maps.Keys(r.Forwarders)) }

// retire forgets a forwarder and its gaps.
func (r *record) retire(name string, now time.Time) {
	delete(r.Forwarders, name)
	delete(r.Returned, name)
	if r.Retired == nil {
		r.Retired = make(map[string]time.Time)
	}
	r.Retired[name] = now
}

// state returns the gaps. Of those that have not ended, it names the latest. A forwarder that has been silent for
// WaitMax may never return, and counts again only when it does.
func (r *record) state(now time.Time) *State {
	s := &State{Now: now, Resumed: r.Resumed, Past: r.Past}
	if !r.RefusingSince.IsZero() {
		s.OpenSince, s.OpenCause = r.RefusingSince, Cause{Log: true}
	}
	for _, name := range r.forwarderNames() {
		s.Past = s.Past.or(r.Returned[name])
		heard := r.Forwarders[name]
		silence := r.Renewed.Sub(heard)
		if silence > silentAfter && silence < WaitMax && heard.After(s.OpenSince) {
			s.OpenSince, s.OpenCause = heard, Cause{Forwarder: name}
		}
	}
	return s
}

func (r *record) stale(now time.Time) bool { return now.Sub(r.Renewed).Abs() > staleAfter }

// interval returns how long after its renewal the next one is due.
func (r *record) interval() time.Duration {
	if r.RefusingSince.IsZero() {
		return renewEvery
	}
	return retryEvery
}
