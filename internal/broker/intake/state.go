// Package intake finds gaps: periods in which producers could not store or forward events. The producers retry
// afterwards, so a trigger that says "has not ordered" must wait for them.
//
// The nodes share one record, which any of them renews every second by compare-and-set. It shows three kinds of gap:
//
//  1. The record was not renewed, because NATS or all nodes were down. Events that were stored meanwhile prove
//     nothing: a backend needs no node to publish, but a gateway usually stops with its node.
//  2. A log was full or had no leader. A producer's batch fails as a whole, so this concerns every partition.
//  3. A forwarder stopped announcing that it works. One with a backlog keeps announcing.
package intake

import (
	"fmt"
	"time"
)

// WaitMax bounds the wait after a gap, and all waits of one entry while nodes run.
const WaitMax = 5 * time.Minute

// Cause is what has kept events from the logs. It is zero in a gap that release 0.7.0 recorded.
type Cause struct {
	Nodes     bool   `json:"nodes,omitempty"`
	Log       bool   `json:"log,omitempty"`
	Forwarder string `json:"forwarder,omitempty"`
}

// String describes a gap that has not ended.
func (c Cause) String() string {
	switch {
	case c.Forwarder != "":
		return "the forwarder " + c.Forwarder + " has stopped or cannot store"
	case c.Log:
		return "a log is full or has no leader"
	}
	return "no node has confirmed that events can be stored"
}

// Gap is a period in which events could not be stored or forwarded, by the servers' clock.
type Gap struct {
	Began time.Time `json:"began"`
	Ended time.Time `json:"ended"`
	Cause Cause     `json:"cause,omitzero"`
}

// String describes a gap that has ended. It gives the times, because the gap need not be the latest outage: after
// one of 96 s and then one of 13 s, entries can still wait for the first. A gap of the nodes also includes their
// start-up and, after a restore, the age of the backup.
func (g Gap) String() string {
	what := "events could not be stored or forwarded"
	switch {
	case g.Cause.Forwarder != "":
		what = "the forwarder " + g.Cause.Forwarder + " did not work"
	case g.Cause.Log:
		what = "a log refused events"
	case g.Cause.Nodes:
		what = "no node reported that it was serving"
	}
	began, ended := g.Began.UTC().Round(time.Second), g.Ended.UTC().Round(time.Second)
	layout := time.TimeOnly
	if g.length() >= 24*time.Hour {
		layout = time.DateTime
	}
	return fmt.Sprintf("%s from %s to %s UTC (%v)", what, began.Format(layout), ended.Format(layout), ended.Sub(began))
}

func (g Gap) length() time.Duration { return g.Ended.Sub(g.Began) }

// waitEnd returns when the gap has been over for as long as it lasted.
func (g Gap) waitEnd() time.Time { return g.Ended.Add(min(g.length(), WaitMax)) }

// or returns the gap whose wait ends later. Another period that is too short is no gap.
func (g Gap) or(other Gap) Gap {
	if other.length() >= gapMin && other.waitEnd().After(g.waitEnd()) {
		return other
	}
	return g
}

// State is what a node knows of gaps. Its times are by the servers' clock.
type State struct {
	Now time.Time `json:"now"`
	// Resumed is the end of the last time without a node.
	Resumed time.Time `json:"resumed,omitzero"`
	// Past is the gap whose wait ends last.
	Past Gap `json:"past,omitzero"`
	// OpenSince is when a gap began that has not ended, or zero.
	OpenSince time.Time `json:"openSince,omitzero"`
	OpenCause Cause     `json:"openCause,omitzero"`
}

// WaitUntil returns until when an entry waits. However many gaps follow each other, it has one bound, which counts
// from its storing or from Resumed: WaitMax, and half the time that is then left until each of the deadlines.
func (s *State) WaitUntil(stored time.Time, deadlines ...time.Time) time.Time {
	from := later(stored, s.Resumed)
	bound := from.Add(WaitMax)
	for _, deadline := range deadlines {
		if deadline.After(from) {
			bound = earlier(bound, from.Add(deadline.Sub(from)/2))
		}
	}
	if s.OpenSince.IsZero() {
		return earlier(bound, s.Past.waitEnd())
	}
	return bound
}

// Hold says what holds an entry, and until when.
type Hold struct {
	Reason    string    `json:"reason" doc:"For people. Do not match it."`
	Until     time.Time `json:"until"`
	Open      bool      `json:"open,omitempty" doc:"The gap has not ended, and until is the latest end of the hold."`
	Forwarder string    `json:"forwarder,omitempty" doc:"The silent forwarder, as STREAM/CONSUMER. Retiring it ends its hold."`
}

// Hold describes the result of [State.WaitUntil]. It returns nil if the entry does not wait.
func (s *State) Hold(stored time.Time, deadlines ...time.Time) *Hold {
	until := s.WaitUntil(stored, deadlines...).UTC()
	switch {
	case !until.After(s.Now):
		return nil
	case s.OpenSince.IsZero():
		return &Hold{Reason: s.Past.String(), Until: until}
	}
	return &Hold{Reason: s.OpenCause.String(), Until: until, Open: true, Forwarder: s.OpenCause.Forwarder}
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
