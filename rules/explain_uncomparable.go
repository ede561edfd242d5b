package rules

import (
	"fmt"
	"slices"
	"strings"

	"github.com/usher-audiences/usher/rules/membership"
)

// typedRead is a part of a rule that needs a number, date or version from events. Events with another value
// there do not count.
type typedRead struct {
	path    string // as written; empty for all paths of a CEL expression
	date    bool   // it has to be a date
	version bool   // it has to be a version
	number  int    // in the rule set, from 1

	formula bool // it is the result of an aggregate's formula
}

// problem describes an uncomparable value for an explanation.
func (r *typedRead) problem() string {
	switch {
	case r.formula:
		return "the formula failed or gave no number"
	case r.path == "":
		return "where failed on a value"
	case r.version:
		return r.path + " was not a version"
	case r.date:
		return r.path + " was not a date"
	}
	return r.path + " was not a number"
}

// numberReadings numbers the typed reads, and adds those of each matcher to its conditions.
func (rs *RuleSet) numberReadings(matchers []*matcher) {
	number := func(r *typedRead) {
		if r.number == 0 {
			rs.reads++
			r.number = rs.reads
		}
	}
	for i := range rs.conds {
		for _, r := range rs.conds[i].reads { // of aggregates
			number(r)
		}
	}
	for _, m := range matchers {
		for _, r := range m.reads {
			number(r)
			for _, f := range m.feeds {
				if c := &rs.conds[f.cond]; !slices.Contains(c.reads, r) {
					c.reads = append(c.reads, r)
				}
			}
		}
	}
}

// uncomparableCounts counts the event values that had the wrong type, under the latest rule set that an
// evaluator has seen. Its size grows with the rules, not with the users.
type uncomparableCounts struct {
	of       *RuleSet
	counts   []uint64            // by typedRead.number
	replayed *uncomparableCounts // the counts of a backfill, for the next rule set
	// source is the key of the first counted value, and mixed is set once another key's was counted.
	source membership.UserKey
	mixed  bool
}

// use switches to a later rule set, and keeps the counts of the conditions that remain. Users switch one by
// one; events of those still under the previous rule set are not counted.
func (u *uncomparableCounts) use(rs *RuleSet) {
	if u.of == rs {
		return
	}
	if u.of != nil && rs.revision < u.of.revision {
		return
	}
	before := *u
	*u = uncomparableCounts{of: rs}
	u.take(&before)
	if before.replayed != nil {
		u.take(before.replayed)
	}
}

// take raises each count to that in from.
func (u *uncomparableCounts) take(from *uncomparableCounts) {
	if from.counts == nil {
		return
	}
	u.noteSource(from.source)
	u.mixed = u.mixed || from.mixed
	for i := range u.of.conds {
		c := &u.of.conds[i]
		at, known := from.of.condition(c.id)
		if !known || len(c.reads) == 0 {
			continue
		}
		times := from.times(&from.of.conds[at])
		for _, r := range c.reads {
			if n := times[r.problem()]; n > 0 {
				u.add(r, n-min(n, u.counted(r)))
			}
			delete(times, r.problem())
		}
	}
}

func (u *uncomparableCounts) counted(r *typedRead) uint64 {
	if u.counts == nil {
		return 0
	}
	return u.counts[r.number]
}

func (u *uncomparableCounts) add(r *typedRead, n uint64) {
	if u.counts == nil { // allocated lazily: most rule sets have no such values
		u.counts = make([]uint64, u.of.reads+1)
	}
	u.counts[r.number] += n
}

// TakeUnread adopts another evaluator's counts of uncomparable values, which it found in a replay. They apply
// from the next rule set on.
func (e *Evaluator) TakeUnread(from *Evaluator) {
	found := from.uncomparable
	e.uncomparable.replayed = &found
}

func (u *uncomparableCounts) note(rs *RuleSet, key membership.UserKey, r *typedRead) {
	if u.of == rs {
		u.add(r, 1)
		u.noteSource(key)
	}
}

func (u *uncomparableCounts) noteSource(key membership.UserKey) {
	if u.source == "" {
		u.source = membership.UserKey(strings.Clone(string(key)))
	}
	u.mixed = u.mixed || key != u.source
}

// times returns a condition's counts, by problem.
func (u *uncomparableCounts) times(c *condition) map[string]uint64 {
	times := make(map[string]uint64)
	for _, r := range c.reads {
		times[r.problem()] += u.counted(r)
	}
	return times
}

// describe summarizes a condition's uncomparable values, as in "price was not a number 3 times". It says
// so if they may not all be the key's.
func (u *uncomparableCounts) describe(rs *RuleSet, key membership.UserKey, c *condition) string {
	if u.of != rs || u.counts == nil {
		return ""
	}
	times := u.times(c)
	var words []string
	for _, r := range c.reads {
		at := r.problem()
		n := times[at]
		delete(times, at)
		switch n {
		case 0:
		case 1:
			words = append(words, at+" once")
		default:
			words = append(words, fmt.Sprintf("%s %d times", at, n))
		}
	}
	text := strings.Join(words, ", ")
	if text != "" && (u.mixed || u.source != key) {
		return "counting other users' events too, " + text
	}
	return text
}
