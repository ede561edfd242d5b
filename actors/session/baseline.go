package session

import (
	"slices"

	"github.com/usher-audiences/usher/rules"
	"github.com/usher-audiences/usher/rules/membership"
)

// Baseline returns the part of the state from which a replay can start. Later steps do not change it.
func (s *Session) Baseline() *rules.Baseline {
	return &rules.Baseline{
		Traits: slices.Clone(s.state.Traits), Heard: s.lastMessageAt, Known: s.state.Known(), Identified: s.Identified(), Idle: s.idle, Owner: s.owner(),
	}
}

// DecodeBaseline is [Session.Baseline] of a snapshot. It needs no rule set, and reads only the snapshot's start.
func DecodeBaseline(key membership.UserKey, state []byte, cfg Config) (*rules.Baseline, error) {
	s, r := New(key, nil, cfg), rules.NewSnapshotReader(state)
	s.readHead(r)
	s.state.ReadThroughTraits(r)
	return s.Baseline(), r.Err()
}

// Seed starts a new state from a rewound baseline, just before its horizon. The memberships that follow from the
// baseline have no transitions.
func (s *Session) Seed(ev *rules.Evaluator, b *rules.Baseline, h rules.Horizon) {
	s.at, s.lastMessageAt = h.At-1, b.Heard
	if b.Identified {
		s.userID = string(s.key)
	}
	if declaresOwner(s.Entity()) && b.Owner.At < h.At {
		s.claim(b.Owner, true)
	}
	ev.Begin(&s.state, s.key, s.set, s.idle)
	ev.At(s.at)
	ev.Seed(b)
	st := step{s: s, ev: ev, in: rules.Input{Kind: rules.TraitsInput, At: s.at}}
	st.evaluate(st.onMessage(membership.CauseTraits))
	s.next = s.withOwnDeadlines(st.deadline())
}

// Report tells a baseline what the replayed state has learned so far.
func (s *Session) Report(b *rules.Baseline) { b.Observe(&s.state, s.at) }
