package rules

import (
	"slices"

	"github.com/usher-audiences/usher/rules/audience"
	"github.com/usher-audiences/usher/rules/membership"
)

// ForgetAnonymousDefault is the retention of anonymous visitors in a new installation.
const ForgetAnonymousDefault audience.Millis = 30 * dayMillis

// WithForgetAnonymous returns the rule set with a retention for anonymous visitors.
// With 0, which [Compile] sets, they expire like other users.
func (rs *RuleSet) WithForgetAnonymous(retention audience.Millis) *RuleSet {
	if retention == rs.forgetAnonymous {
		return rs
	}
	with := *rs
	with.forgetAnonymous = retention
	return &with
}

// ForgetAnonymous returns the revision's retention of anonymous visitors, 0 if it has none.
func (rs *RuleSet) ForgetAnonymous() audience.Millis { return rs.forgetAnonymous }

// WithForgetBlank returns the rule set with a shorter retention for blank visitors: anonymous ones whose state no
// definition can use any more. With 0, which [Compile] sets, they expire like other anonymous visitors.
func (rs *RuleSet) WithForgetBlank(retention audience.Millis) *RuleSet {
	if retention == rs.forgetBlank {
		return rs
	}
	with := *rs
	with.forgetBlank = retention
	return &with
}

// ForgetBlank returns the revision's retention of blank visitors, 0 if it has none.
func (rs *RuleSet) ForgetBlank() audience.Millis { return rs.forgetBlank }

// NeededUntil returns the instant before which an anonymous visitor must not expire: a window still
// counts one of their events, or a linger, cooldown or window of max_entries still runs.
// No session is open after quiet.
func (s *State) NeededUntil(rs *RuleSet, quiet int64) int64 {
	until := quiet
	for i := range s.records {
		if refs, span := s.referencesOf(i), rs.conds[s.records[i].cond].spans.retention; span > 0 && len(refs) > sinceOffset(refs) {
			until = max(until, later(s.moments[refs[len(refs)-1].moment()].at, span))
		}
	}
	for c, list := range s.slices { // finds a maximum; the order does not matter
		if len(list.slices) > 0 {
			until = max(until, later(list.newest, rs.conds[c].spans.retention))
		}
	}
	var linger audience.Millis
	for i := range s.members {
		if a := rs.decisions[s.members[i].decision].audience.Definition; a != nil && s.members[i].member {
			linger = max(linger, a.Linger)
		}
	}
	return max(later(until, linger), s.limitsEnd(rs))
}

// HasServerTraits reports whether a trait has a value that did not come with a public key.
func (s *State) HasServerTraits() bool {
	return slices.ContainsFunc(s.Traits, func(t trait) bool { return t.fromServer() })
}

func (t *trait) fromServer() bool { return !t.public && t.value != nil && t.mark != pageWithdrawal }

// ExitAll returns an exit for each membership, in the order of evaluation. The exits have
// no reasons. The caller reads their data, and then calls [Evaluator.Forget].
func (e *Evaluator) ExitAll() []Change {
	e.changes = e.changes[:0]
	for _, rec := range e.state.members {
		if a := e.set.decisions[rec.decision].audience; rec.member && a.Definition != nil {
			e.changes = append(e.changes, Change{
				Audience: a, Kind: membership.Exited, Shadow: a.Status == audience.Shadow, HeldOut: rec.heldOut, expired: true,
			})
		}
	}
	return e.changes
}
