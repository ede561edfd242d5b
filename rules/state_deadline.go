package rules

import (
	"github.com/usher-audiences/usher/rules/audience"
	"github.com/usher-audiences/usher/rules/membership"
)

// Deadline returns the next instant at which time alone may change the state: a record's deadline, or the end of
// the open session if anything depends on it. now is the time of the last input.
func (s *State) Deadline(rs *RuleSet, idle audience.Millis, now int64) int64 {
	next := membership.Never
	if v := s.open(idle, now); v != nil {
		end := later(v.last, idle)
		if point := rs.sessionIndex.deadline(v, now); point < end {
			next = point
		} else if s.dependsOnSessionEnd(rs) {
			next = end
		}
	}
	for i := range s.records {
		next = min(next, s.records[i].next)
	}
	for i := range s.members {
		next = min(next, s.members[i].wake)
	}
	return next
}

// dependsOnSessionEnd reports whether an evaluation at the end of the open session could change a record or a
// value. The session itself needs none: whether it is open follows from its last activity.
func (s *State) dependsOnSessionEnd(rs *RuleSet) bool {
	for i := range s.records {
		rec := &s.records[i]
		cond := &rs.conds[rec.cond]
		if !cond.scoped {
			continue
		}
		if cond.value != nil || rec.holds != cond.emptyResult || rec.next != membership.Never {
			return true
		}
	}
	for i := range s.members {
		rec := &s.members[i]
		exits := (rec.member || rec.bySchedule) && rs.decisions[rec.decision].exitsWithSession()
		waits := rec.interrupted || rec.waitCause != OwnWait // it may end with the session: see Evaluator.barred
		if exits || waits {
			return true
		}
	}
	return rs.sessionIndex.hasValue
}

// FreeSince returns the time from which no audience needs the key: the end of its last cooldown or window of
// max_entries, or 0 if it has none. It returns Never while the key is a member of any audience, including a
// shadow one.
func (s *State) FreeSince(rs *RuleSet) int64 {
	for i := range s.members {
		rec := &s.members[i]
		if rec.member && rs.decisions[rec.decision].audience.Definition != nil {
			return membership.Never
		}
	}
	return s.limitsEnd(rs)
}

// limitsEnd returns the end of the state's last cooldown or window of max_entries, or 0 if there is none.
func (s *State) limitsEnd(rs *RuleSet) int64 {
	since := int64(0)
	for i := range s.lifecycles {
		life := &s.lifecycles[i]
		dec := &rs.decisions[life.decision]
		if life.exited {
			since = max(since, later(life.exitAt, dec.audience.Cooldown))
		}
		perWindow := dec.limit != nil && dec.limit.Per == audience.PerWindow
		if n := len(life.entries); n > 0 && perWindow {
			since = max(since, later(life.entries[n-1], dec.limit.Within))
		}
	}
	return since
}
