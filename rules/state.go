package rules

import (
	"cmp"
	"slices"
)

// State is the state of one key: its sessions, traits, retained events and decisions. It is sparse: only
// differences from an empty state have a record. Most records hold no pointers, so that an idle key costs
// little memory and no garbage collection work.
//
// The zero value is the state of a key before its first message. Only an [Evaluator] applies messages to it.
//
// A condition retains a set of occurrences, ordered by position. So late events, identity merges and
// backfills all work alike: insert the occurrences, then drop the superfluous ones.
//
// Records refer to the conditions and decisions of one rule set by index; [State.Write] writes stable ids
// instead.
type State struct {
	// Traits is the trait cache: the latest value of each trait, as the log delivered it.
	Traits Traits

	known bool // some message has reached the key: see [Evaluator.InitKey]
	// identified is set if the key is a user id: see [Evaluator.SetIdentified]. It is not stored.
	identified bool
	// inTransit marks a temporary state that will be merged into one whose sessions may reach further back,
	// by an identity merge or a backfill. It is not stored.
	inTransit bool

	// The sessions.
	sessionsBefore  uint32    // the number of sessions older than those retained
	sessions        []session // oldest first; only the last can be open
	archive         *archive  // of older sessions; nil if it is empty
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
	members    []membershipState // a decision without a record is false, and has no deadline
	lifecycles []lifecycleRecord

	measurements *[]measurementState // sorted by id; nil if there are none
	dedup        *dedupList          // nil if no event had a dedupId
}

// Known reports whether the key has any history.
func (s *State) Known() bool { return s.known }

// Indices into a rule set. Conditions are numbered in id order, and decisions in evaluation order.
type (
	condIndex     uint32
	decisionIndex uint32
)

// membershipState is the state of an audience or a held condition. One that is false and has no deadline needs
// no record.
type membershipState struct {
	decision decisionIndex
	raw      bool // the result of the definition's when
	member   bool // raw, after hold_for, linger, cooldown and the limits on entries
	// grant is set from the merge of an id that was a member until the next decision. If the
	// rule is true then, or the id's linger goes on, the key enters at once.
	grant bool
	// heldOut is set for a member in the control group: only the lifecycle sees the membership.
	heldOut bool
	// awaitsSlot is set once a cap has blocked the entry, until the key enters or the rule turns false.
	awaitsSlot bool
	// interrupted is set while time alone may restore a membership that an edit has ended.
	interrupted bool
	// bySchedule is set while the key awaits an entry or exit that a schedule has caused: see evaluate_schedule.go.
	bySchedule bool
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

// searchMember returns the index of a decision's record, or its insertion point.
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

// searchLifecycle is searchMember for lifecycle records.
func searchLifecycle(rs []lifecycleRecord, d decisionIndex) (int, bool) {
	return slices.BinarySearchFunc(rs, d, func(r lifecycleRecord, d decisionIndex) int {
		return cmp.Compare(r.decision, d)
	})
}
