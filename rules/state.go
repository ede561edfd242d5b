package rules

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/usher-audiences/usher/rules/audience"
	"github.com/usher-audiences/usher/rules/membership"
)

// Indices into a rule set. Conditions are numbered in the order of their ids,
// decisions in the order of evaluation.
type (
	condIndex     uint32
	decisionIndex uint32
)

// State is what is known of one key: its visits, its traits, what each
// condition remembers, and what was decided. It is kept sparse: only what
// differs from a key of which nothing is known has a record. Most records are
// flat and hold no pointers, so that an idle key costs little memory and the
// garbage collector nothing.
//
// What a condition remembers is a set of occurrences, each with its place. So
// events that come late, two histories that are joined and a log that is read
// again are the same: put in, and drop what is superfluous.
//
// The records refer to conditions and decisions of one rule set by index;
// [State.Write] writes stable ids instead.
type State struct {
	Traits Traits

	known bool // some message has reached the key
	// inTransit is set of what is on its way to a state whose visits may reach
	// further back: another key's, or one with new conditions. It is not stored.
	inTransit bool

	sessionsBefore  uint32 // older than those remembered
	sessions        []session
	archive         *archive // of sessions that have left visits; nil if it is empty
	passive         []passiveEvent
	anonymousEvents []anonymousEvent
	latest          position // of the latest event, whose context counts; zero before the first

	// What the conditions remember, each sorted by condition.
	records    []conditionRecord
	references []reference // to moments, in the order of the records
	moments    []moment    // in any order; some may be there twice, or of no use any more
	bits       []bitsRecord
	values     []valuesRecord  // more of each occurrence, where one number is not enough
	sums       []sumRecord     // of what is too old to be remembered one by one
	context    []contextRecord // of the latest event, by path

	summaries map[condIndex]summary // of conditions that remember much; not stored

	// What was decided, sorted by decision.
	members    []memberRecord
	lifecycles []lifecycleRecord

	measurements *[]measurementState // sorted by id; nil if there are none
	dedup        *dedupList          // nil if no event had a dedupId
}

// Known reports whether anything is known of the key.
func (s *State) Known() bool { return s.known }

// memberRecord is an audience, or a held condition, that is not simply false.
type memberRecord struct {
	decision decisionIndex
	raw      bool // the truth of when
	member   bool
	// grant is set from the merge of an id that was a member until the next decision. If the
	// rule is true then, or the id's linger goes on, the key enters regardless of hold_for,
	// cooldown and max_entries.
	grant bool
	// heldOut is set for a member who is held out: only the lifecycle sees the membership.
	heldOut bool
	// waitCause is what began the wait for an audience's next entry.
	waitCause WaitCause
	since     int64 // when member last changed; of a held condition: raw
	wake      int64 // when to decide again though no condition's record says so
}

// visible reports whether others see a member.
func (r memberRecord) visible() bool { return r.member && !r.heldOut }

// lifecycleRecord is what the lifecycle of an audience has to remember.
type lifecycleRecord struct {
	decision  decisionIndex
	exited    bool
	flippedAt int64   // when raw last turned; Never while nothing counts from there
	exitAt    int64   // the last exit, if exited
	entries   []int64 // the newest of max_entries, ascending; never changed in place
}

func searchMember(rs []memberRecord, d decisionIndex) (int, bool) {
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

// Deadline returns the next instant at which time alone may change something:
// the end of the open visit, or an instant that a record waits for. Now is the
// last instant at which something happened.
func (s *State) Deadline(rs *RuleSet, idle audience.Millis, now int64) int64 {
	next := membership.Never
	if v := s.open(idle, now); v != nil {
		next = min(later(v.last, idle), rs.sessionIndex.deadline(v, now))
	}
	for i := range s.records {
		next = min(next, s.records[i].next)
	}
	for i := range s.members {
		next = min(next, s.members[i].wake)
	}
	return next
}

// FreeSince tells since when no audience holds the key: the end of the last
// cooldown that it remembers, 0 if it remembers none, and Never while the key
// is a member of an audience, shadow ones included.
func (s *State) FreeSince(rs *RuleSet) int64 {
	for i := range s.members {
		if rec := &s.members[i]; rec.member && rs.decisions[rec.decision].audience.Definition != nil {
			return membership.Never
		}
	}
	return s.cooldownEnd(rs)
}

// cooldownEnd returns the end of the last cooldown that the state remembers, 0 if there is none.
func (s *State) cooldownEnd(rs *RuleSet) int64 {
	since := int64(0)
	for i := range s.lifecycles {
		if life := &s.lifecycles[i]; life.exited {
			since = max(since, later(life.exitAt, rs.decisions[life.decision].audience.Cooldown))
		}
	}
	return since
}

// copyRecords makes s equal to t but for the occurrences, reusing s's memory. What is
// replaced and never changed in place is shared.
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
	if len(s.sums)+len(t.sums) > 0 {
		s.sums = slices.Grow(s.sums[:0], len(t.sums))[:len(t.sums)]
		for i := range t.sums {
			s.sums[i] = sumRecord{t.sums[i].cond, t.sums[i].n, overwrite(s.sums[i].partials, t.sums[i].partials)}
		}
	}
}

// copyOccurrences copies what copyRecords leaves out.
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

// overwrite copies src into the memory of dst, as far as it goes.
func overwrite[T any](dst, src []T) []T { return append(dst[:0], src...) }

// Check evaluates every decision of the rule set, as of now, and reports the
// first that was last decided otherwise, or a deadline that has passed. Now
// must be the instant of the last evaluation. It is what the simulation asks
// after each step: evaluation looks only at what it knows to have changed, and
// this is how that is held against looking at everything.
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
		if raw := !dec.paused() && dec.root.holds(e); raw != rec.raw {
			return fmt.Errorf("key %q: %s was decided %v at %d, and is %v", key, dec.name, rec.raw, now, raw)
		}
	}
	return nil
}
