package rules

import (
	"fmt"
	"slices"
	"strings"
)

// typedRead is a place where events need a number or a date, or an aggregate takes a
// number. What has none there counts for nothing.
type typedRead struct {
	path    string // as a definition names it; empty for all that a CEL expression reads
	date    bool   // it has to be a date
	version bool   // it has to be a version
	number  int    // in the rule set, from 1

	formula bool // it is the result of an aggregate's formula
}

// problem says of a value there what it was not.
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

// numberReadings numbers the readings and tells each condition those of its
// events.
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

// uncomparableCounts counts, for the latest rule set that an evaluator has seen, how often
// an event had a value that was no number, or no date, where one was needed. It grows with
// the rules and not with the users.
type uncomparableCounts struct {
	of       *RuleSet
	counts   []uint64            // by number of the reading
	replayed *uncomparableCounts // what another evaluator counted in the log, for the next rule set
}

// use goes over to a later rule set, with what was counted for conditions that it has as
// well. Users come to it one after the other: what those count who are still under the
// one before is left out.
func (u *uncomparableCounts) use(rs *RuleSet) {
	if u.of == rs || u.of != nil && rs.revision < u.of.revision {
		return
	}
	before := *u
	*u = uncomparableCounts{of: rs}
	u.take(&before)
	if before.replayed != nil {
		u.take(before.replayed)
	}
}

// take counts what another has counted, if that is more.
func (u *uncomparableCounts) take(from *uncomparableCounts) {
	if from.counts == nil {
		return
	}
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
	if u.counts == nil { // most never need them
		u.counts = make([]uint64, u.of.reads+1)
	}
	u.counts[r.number] += n
}

// TakeUnread has an evaluator know, from the next rule set on, what another found in the
// log that could not be compared.
func (e *Evaluator) TakeUnread(from *Evaluator) {
	found := from.uncomparable
	e.uncomparable.replayed = &found
}

func (u *uncomparableCounts) note(rs *RuleSet, r *typedRead) {
	if u.of == rs {
		u.add(r, 1)
	}
}

// times is how often values of a condition's events lacked something, by what.
func (u *uncomparableCounts) times(c *condition) map[string]uint64 {
	times := make(map[string]uint64)
	for _, r := range c.reads {
		times[r.problem()] += u.counted(r)
	}
	return times
}

// describe says what could not be compared of the events of a condition: "price
// was no number 3 times".
func (u *uncomparableCounts) describe(rs *RuleSet, c *condition) string {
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
	return strings.Join(words, ", ")
}
