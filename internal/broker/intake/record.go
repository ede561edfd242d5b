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
	// forwarderKept is how long a silent forwarder is remembered, so that its return ends a gap.
	forwarderKept = 24 * time.Hour
	// forwardersMax bounds the remembered forwarders. Further ones are ignored.
	forwardersMax = 64
)

// record is what the nodes share. Its times are by the servers' clock.
type record struct {
	Renewed time.Time `json:"renewed"`
	// Past is the gap whose wait ends last.
	Past Gap `json:"past,omitzero"`
	// RefusingSince is set if a log refused events at the last renewal.
	RefusingSince time.Time `json:"refusingSince,omitzero"`
	// Forwarders has when each was last heard. Times without renewals are added, because nobody listened then.
	Forwarders map[string]time.Time `json:"forwarders,omitempty"`
}

// observation is what a node has found for one renewal.
type observation struct {
	now time.Time
	// unwatched is the part of the time since the last renewal that exceeds renewEvery, and silences are the parts of
	// that in which no event was stored.
	unwatched time.Duration
	silences  []Gap
	// jumped replaces unwatched if only the clock has advanced that far.
	jumped   time.Duration
	refusing bool
	heard    map[string]time.Time // by forwarder
}

// renewed returns the record's successor.
func (r *record) renewed(o *observation) *record {
	next := &record{Renewed: o.now, Forwarders: make(map[string]time.Time, len(r.Forwarders))}
	if r.Past.Ended.Sub(o.now) < staleAfter { // or the clock was set back
		next.Past = r.Past
	}
	for _, silence := range o.silences {
		next.add(silence)
	}
	switch wasRefusing := !r.RefusingSince.IsZero(); {
	case wasRefusing && o.refusing:
		next.RefusingSince = earlier(r.RefusingSince.Add(o.jumped), o.now)
	case wasRefusing:
		next.add(Gap{Began: r.RefusingSince, Ended: earlier(r.Renewed, o.now).Add(o.unwatched)})
	case o.refusing:
		next.RefusingSince = o.now.Add(-o.unwatched)
	}
	next.followForwarders(r, o)
	return next
}

func (r *record) add(g Gap) {
	if g.length() >= gapMin && g.waitEnd().After(r.Past.waitEnd()) {
		r.Past = g
	}
}

func (r *record) followForwarders(before *record, o *observation) {
	for name, last := range before.Forwarders {
		last = earlier(last.Add(o.unwatched+o.jumped), o.now)
		heard := later(last, o.heard[name])
		if heard.Sub(last) > silentAfter {
			r.add(Gap{Began: last.Add(renewEvery), Ended: heard})
		}
		if o.now.Sub(heard) < forwarderKept {
			r.Forwarders[name] = heard
		}
	}
	for name, heard := range o.heard {
		if _, known := r.Forwarders[name]; !known && len(r.Forwarders) < forwardersMax {
			r.Forwarders[name] = heard
		}
	}
}

// open returns when the latest gap began that has not ended, and its cause. A forwarder that stays silent for
// WaitMax may have been retired, and no longer counts.
func (r *record) open() (since time.Time, cause string) {
	if since = r.RefusingSince; !since.IsZero() {
		cause = "a log is full or has no leader"
	}
	for _, name := range slices.Sorted(maps.Keys(r.Forwarders)) {
		heard := r.Forwarders[name]
		silence := r.Renewed.Sub(heard)
		if silence > silentAfter && silence < WaitMax && heard.After(since) {
			since, cause = heard, "the forwarder "+name+" has stopped or cannot store"
		}
	}
	return since, cause
}

// interval returns how long after its renewal the next one is due.
func (r *record) interval() time.Duration {
	if r.RefusingSince.IsZero() {
		return renewEvery
	}
	return retryEvery
}
