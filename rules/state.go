package rules

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/usher-audiences/usher/rules/audience"
	"github.com/usher-audiences/usher/rules/membership"
)

// Indices into a rule set. Conditions are numbered in id order, and decisions in evaluation order.
type (
	condIndex     uint32
	decisionIndex uint32
)

// State is the state of one key: its sessions, traits, retained events and decisions. It is sparse: only
// differences from an empty state have a record. Most records hold no pointers, so that an idle key costs
// little memory and no garbage collection work.
//
// A condition retains a set of occurrences, ordered by position. So late events, identity merges and
// backfills all work alike: insert the occurrences, then drop the superfluous ones.
//
// Records refer to the conditions and decisions of one rule set by index; [State.Write] writes stable ids
// instead.
type State struct {
	// Traits is the trait cache: the latest value of each trait, as the log delivered it.
	Traits Traits

	known bool // some message has reached the key
	// inTransit marks a temporary state that will be merged into one whose sessions may reach further back,
	// by an identity merge or a backfill. It is not stored.
	inTransit bool

	sessionsBefore  uint32 // the number of sessions older than those retained
	sessions        []session
	archive         *archive // of older sessions; nil if it is empty
	passive         []passiveEvent
	anonymousEvents []anonymousEvent
	latest          position // of the latest event, which supplies the context; zero before the first

	// The conditions' state. Records are sorted by condition.
	records    []conditionRecord
	references []reference // to moments, in the order of the records
	moments    []moment    // in any order; may include duplicates and unreferenced ones
	bits       []bitsRecord
	values     []valuesRecord  // for conditions that need more than one number per occurrence
	sums       []sumRecord     // totals of occurrences that are no longer retained
	context    []contextRecord // of the latest event, by path

	// slices is nil unless a condition has exceeded its limit. It is replaced, and never changed in place.
	slices map[condIndex]*sliceList

	summaries map[condIndex]summary // caches of conditions with many occurrences; not stored

	// The decisions' state, sorted by decision.
	members    []membershipState
	lifecycles []lifecycleRecord

	measurements *[]measurementState // sorted by id; nil if there are none
	dedup        *dedupList          // nil if no event had a dedupId
}

// Known reports whether the key has any history.
func (s *State) Known() bool { return s.known }

// membershipState is the state of an audience or a held condition. One that is false and has no deadline needs
// no record.
type membershipState struct {
	decision decisionIndex
	raw      bool // the result of when
	member   bool
	// grant is set from the merge of an id that was a member until the next decision. If the
	// rule is true then, or the id's linger goes on, the key enters at once.
	grant bool
	// heldOut is set for a member in the control group: only the lifecycle sees the membership.
	heldOut bool
	// awaitsSlot is set once a cap has blocked the entry, until the key enters or the rule turns false.
	awaitsSlot bool
	// interrupted is set while time alone may restore a membership that an edit has ended.
	interrupted bool
	// waitCause is the cause of the wait for an audience's next entry.
	waitCause WaitCause
	since     int64 // when member last changed; for a held condition, when raw did
	wake      int64 // the decision's own deadline, beside those of its conditions
}

// visible reports whether the membership is visible outside the lifecycle.
func (r membershipState) visible() bool { return r.member && !r.heldOut }

// lifecycleRecord is the state for an audience's hold_for, linger, cooldown and max_entries, or for a cap.
type lifecycleRecord struct {
	decision  decisionIndex
	exited    bool
	flippedAt int64   // when raw last changed; Never while no rule needs it
	exitAt    int64   // the last exit, if exited
	entries   []int64 // the newest of max_entries, ascending; never changed in place
}

func searchMember(rs []membershipState, d decisionIndex) (int, bool) {
	at, end := 0, len(rs)
	for at < end {
		middle := int(uint(at+end) / 2)
		if rs[middle].decision < d {
			at = middle + 1
		} else {
			end = middle
		}
	}
	return at, at < len(rs) && rs[at].decision == d
}

func searchLifecycle(rs []lifecycleRecord, d decisionIndex) (int, bool) {
	return slices.BinarySearchFunc(rs, d, func(r lifecycleRecord, d decisionIndex) int { return cmp.Compare(r.decision, d) })
}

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
		if cond.scoped && (cond.value != nil || rec.holds != cond.emptyResult || rec.next != membership.Never) {
			return true
		}
	}
	for i := range s.members {
		rec := &s.members[i]
		exits := rec.member && rs.decisions[rec.decision].exitsWithSession()
		if exits || rec.interrupted || rec.waitCause != OwnWait { // the wait may end with the session: see Evaluator.barred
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
		if rec := &s.members[i]; rec.member && rs.decisions[rec.decision].audience.Definition != nil {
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
		if n := len(life.entries); n > 0 && dec.limit != nil && dec.limit.Per == audience.PerWindow {
			since = max(since, later(life.entries[n-1], dec.limit.Within))
		}
	}
	return since
}

// copyRecords copies t to s, except for the occurrences, and reuses s's memory. Immutable parts are shared.
func (s *State) copyRecords(t *State) {
	s.Traits, s.known, s.sessionsBefore, s.latest = t.Traits, t.known, t.sessionsBefore, t.latest
	s.measurements, s.dedup, s.archive = t.measurements, t.dedup, t.archive
	s.sessions = overwrite(s.sessions, t.sessions)
	s.passive = overwrite(s.passive, t.passive)
	s.anonymousEvents = overwrite(s.anonymousEvents, t.anonymousEvents)
	s.records = overwrite(s.records, t.records)
	s.members = overwrite(s.members, t.members)
	s.lifecycles = overwrite(s.lifecycles, t.lifecycles)
	s.context = overwrite(s.context, t.context)
	s.sums = overwrite(s.sums, t.sums)
	s.slices = t.slices
}

// copyOccurrences copies the parts that copyRecords omits.
func (s *State) copyOccurrences(t *State) {
	s.summaries = nil
	s.references = overwrite(s.references, t.references)
	s.moments = overwrite(s.moments, t.moments)
	if len(s.values)+len(t.values) > 0 {
		s.values = slices.Grow(s.values[:0], len(t.values))[:len(t.values)]
		for i := range t.values {
			s.values[i] = valuesRecord{t.values[i].cond, overwrite(s.values[i].values, t.values[i].values)}
		}
	}
	if len(s.bits)+len(t.bits) > 0 {
		s.bits = slices.Grow(s.bits[:0], len(t.bits))[:len(t.bits)]
		for i := range t.bits {
			s.bits[i] = bitsRecord{t.bits[i].cond, overwrite(s.bits[i].bits, t.bits[i].bits)}
		}
	}
}

// overwrite copies src into the memory of dst, which it grows if necessary.
func overwrite[T any](dst, src []T) []T { return append(dst[:0], src...) }

// Check evaluates every decision from scratch, and returns an error for the first that differs from the
// stored result, or for a missed deadline. now must be the time of the last evaluation. The simulation calls
// it after each step to verify incremental evaluation.
func (s *State) Check(key membership.UserKey, rs *RuleSet, idle audience.Millis, now int64) error {
	if next := s.Deadline(rs, idle, now); next <= now {
		return fmt.Errorf("key %q: the deadline %d has passed at %d", key, next, now)
	}
	if !s.known {
		return nil
	}
	e := NewEvaluator()
	e.Begin(s, key, rs, idle)
	e.At(now)
	for i := range rs.decisions {
		dec := &rs.decisions[i]
		rec := e.record(decisionIndex(i))
		if raw := dec.scope == e.scope && !dec.paused() && dec.root.holds(e); raw != rec.raw {
			return fmt.Errorf("key %q: %s was decided %v at %d, and is %v", key, dec.name, rec.raw, now, raw)
		}
	}
	return nil
}
