package rules

import (
	"slices"

	"github.com/usher-audiences/usher/rules/audience"
	"github.com/usher-audiences/usher/rules/membership"
)

// A state is blank if every later message would be decided as for a key without a history. Discarding it then
// changes no membership under the same rule set. The test is conservative: it accepts only the parts of a state that
// are known to stop mattering, which are sessions, ended cooldowns, and events that have left their windows.
//
// Snapshots keep such events until the condition's next one. So the test does not ask whether they are gone, but
// when the last of them stops counting.

// blankness holds what a rule set reads of every user's past, whichever events they sent.
type blankness struct {
	readsSessions bool
	readsNumber   bool  // of the session
	readsContext  bool  // of the latest event
	sessionSpan   int64 // see spans.session
}

// add includes a condition.
func (b *blankness) add(c *condition) {
	if c.scope != 0 {
		return
	}
	b.readsSessions = b.readsSessions || c.scoped
	b.sessionSpan = max(b.sessionSpan, c.spans.session)
	switch l := c.leaf.(type) {
	case *sessionLeaf:
		b.readsNumber = b.readsNumber || l.property == sessionNumber
	case *contextLeaf:
		b.readsContext = true
	}
}

// sameBlankExpiry reports whether two rule sets let a state that is valid under both expire as blank at one instant.
func sameBlankExpiry(a, b *RuleSet) bool {
	return a.forgetBlank == b.forgetBlank && (a.forgetBlank == 0 || a.blankness == b.blankness)
}

// fades reports whether time alone ends the effect of every event that the condition retains.
func (c *condition) fades() bool {
	s := &c.spans
	bounded := s.retention > 0 || s.openSession || s.session > 0
	return bounded && s.lookback != Everything
}

// BlankFrom returns the instant from which the state is blank if no input follows, or Never while it has data
// that time does not outdate, or a condition or decision with a deadline. heard is the time of the key's last message.
func (s *State) BlankFrom(rs *RuleSet, idle audience.Millis, heard int64) int64 {
	if s.hasLastingData() || s.hasLastingRecord(rs) {
		return membership.Never
	}
	reads, hasSessions := &rs.blankness, s.sessionCount() > 0
	if reads.readsNumber && hasSessions {
		return membership.Never
	}
	if reads.readsContext && s.latest != (position{}) {
		return membership.Never
	}
	quiet := later(heard, idle)
	if reads.readsSessions && s.known { // a merge may still join its events and sessions to one that matters
		quiet = later(heard, mergeHorizonIdles*idle+audience.Millis(reads.sessionSpan))
	}
	return s.NeededUntil(rs, quiet)
}

// hasLastingData reports whether the state has anything beside its conditions that a later message could use. Every
// membership, wait and held start has a record among the members.
func (s *State) hasLastingData() bool {
	hasEntries := func(life lifecycleRecord) bool { return len(life.entries) > 0 }
	return len(s.members) > 0 || len(s.Traits) > 0 || len(s.sums) > 0 || s.measurements != nil || s.dedup != nil ||
		slices.ContainsFunc(s.lifecycles, hasEntries)
}

// hasLastingRecord reports whether a condition differs from that of an empty state, or may do so again.
func (s *State) hasLastingRecord(rs *RuleSet) bool {
	for i := range s.records {
		rec := &s.records[i]
		cond := &rs.conds[rec.cond]
		if rec.holds != cond.emptyResult || rec.next != membership.Never || rec.truncated {
			return true
		}
		if refs := s.referencesOf(i); len(refs) > 0 && (refs[0].since() || !cond.fades()) {
			return true
		}
	}
	return false
}
