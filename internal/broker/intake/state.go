// Package intake finds gaps: periods in which producers could not store or forward events. The producers retry
// afterwards, so a trigger that says "has not ordered" must wait for them.
//
// The nodes share one record, which any of them renews every second by compare-and-set. It shows three kinds of gap:
//
//  1. The record was not renewed, because NATS or all nodes were down. Only the part of that time in which no log
//     stored an event is a gap, since NATS needs no node to store events.
//  2. A log was full or had no leader. A producer's batch fails as a whole, so this concerns every partition.
//  3. A forwarder stopped announcing that it works. One with a backlog keeps announcing.
package intake

import "time"

// WaitMax bounds the wait for one gap.
const WaitMax = 5 * time.Minute

// Gap is a period in which events could not be stored or forwarded, by the servers' clock.
type Gap struct {
	Began time.Time `json:"began"`
	Ended time.Time `json:"ended"`
}

func (g Gap) length() time.Duration { return g.Ended.Sub(g.Began) }

// waitEnd returns when the gap has been over for as long as it lasted.
func (g Gap) waitEnd() time.Time { return g.Ended.Add(min(g.length(), WaitMax)) }

// State is what a node knows of gaps. Its times are by the servers' clock.
type State struct {
	Now time.Time `json:"now"`
	// Past is the gap whose wait ends last.
	Past Gap `json:"past,omitzero"`
	// OpenSince is when a gap began that has not ended, or zero.
	OpenSince time.Time `json:"openSince,omitzero"`
}

// WaitUntil returns until when an entry waits. The wait takes at most half the time that is left until each of the
// deadlines, unless that had passed before it began.
func (s *State) WaitUntil(stored time.Time, deadlines ...time.Time) time.Time {
	until := shorten(later(stored, s.Past.Ended), s.Past.waitEnd(), deadlines)
	if s.OpenSince.IsZero() {
		return until
	}
	from := later(stored, s.OpenSince)
	return later(until, shorten(from, from.Add(WaitMax), deadlines))
}

func shorten(from, until time.Time, deadlines []time.Time) time.Time {
	for _, deadline := range deadlines {
		if deadline.After(from) {
			until = earlier(until, from.Add(deadline.Sub(from)/2))
		}
	}
	return until
}

func later(a, b time.Time) time.Time {
	if a.After(b) {
		return a
	}
	return b
}

func earlier(a, b time.Time) time.Time {
	if a.Before(b) {
		return a
	}
	return b
}
