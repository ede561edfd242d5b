package audience

import (
	"fmt"
	"slices"

	"github.com/usher-audiences/usher/rules/membership"
)

// SessionIdle is the default idle timeout: a session ends this long after its last activity.
const SessionIdle = 30 * minute

// Meaning supplies the linter with the evaluator's semantics of comparisons and CEL expressions.
type Meaning interface {
	// Test returns a function that reports whether a value satisfies all operators of a comparison. Nil is a
	// missing value; others are float64, string, bool, []any and map[string]any. No operator has a Ref.
	Test(c *Comparison) func(value any) bool
	// Expression analyses a CEL expression without an event.
	Expression(text string) Expression
}

// Expression holds the possible results of a CEL expression, over all events.
type Expression struct {
	MayHold, MayFail bool
	// Mixed is a path that the expression uses in arithmetic with an integer, which always fails. It is empty
	// if there is none.
	Mixed string
}

// Judge lints definitions. It reports valid forms that are almost certainly unintended: conditions that are
// always or never true, contradictions, durations without effect, and audiences that include every user
// without saying so. idle is the sessions' idle timeout. Every finding is certain, but not every mistake is
// found.
func Judge(defs []*Definition, idle Millis, meaning Meaning) Diagnostics {
	j := judge{idle: idle, meaning: meaning, byKey: make(map[membership.AudienceKey]*Definition, len(defs)), known: make(map[membership.AudienceKey]truth)}
	for _, d := range defs {
		j.byKey[d.Audience] = d
	}
	for _, d := range defs {
		j.definition(d)
	}
	j.carryReaders(defs)
	return j.found.Sorted()
}

// judge walks definitions and visits each condition once. A condition's lint method reports its warnings and
// returns its possible results.
type judge struct {
	idle    Millis
	meaning Meaning
	byKey   map[membership.AudienceKey]*Definition
	known   map[membership.AudienceKey]truth // of when, by audience
	found   Diagnostics
	begun   int  // len(found) before the current condition
	quiet   bool // suppresses findings that are reported elsewhere
	// negated is set inside an odd number of none and not.
	negated bool
	// negatedSessions are the positions of negated conditions on the open session.
	returning []Place
	// sequenced is set by a sequence that is not negated. Such an audience describes one journey, so a
	// negation limited to the session is intended.
	sequenced bool
}

// chance is the set of results that a condition can have.
type chance struct{ holds, fails bool }

// open returns the outcomes of a condition that may be true or false.
func open() chance { return chance{true, true} }

// always returns the outcomes of a constant condition.
func always(holds bool) chance { return chance{holds, !holds} }

// truth holds a condition's outcomes for any user, for a user without history, and for a known user without
// an open session.
type truth struct{ ever, unknown, away chance }

func (t truth) opposite() truth {
	turn := func(c chance) chance { return chance{c.fails, c.holds} }
	return truth{turn(t.ever), turn(t.unknown), turn(t.away)}
}

// joined combines the analyses of a group that requires n true members.
func joined(of []truth, n int) truth {
	count := func(pick func(*truth) chance) chance {
		holds, fails := 0, 0
		for i := range of {
			c := pick(&of[i])
			if c.holds {
				holds++
			}
			if c.fails {
				fails++
			}
		}
		return chance{holds >= n, fails > len(of)-n}
	}
	return truth{
		ever:    count(func(t *truth) chance { return t.ever }),
		unknown: count(func(t *truth) chance { return t.unknown }),
		away:    count(func(t *truth) chance { return t.away }),
	}
}

// truth lints one condition.
func (j *judge) truth(c Condition) truth {
	begun := j.begun
	j.begun = len(j.found)
	t := c.judge(j)
	j.begun = begun
	return t
}

func (j *judge) truths(of []Condition) []truth {
	out := make([]truth, len(of))
	for i := range of {
		out[i] = j.truth(of[i])
	}
	return out
}

// denied runs of under a negation.
func (j *judge) denied(of func() truth) truth {
	j.negated = !j.negated
	t := of()
	j.negated = !j.negated
	return t
}

func (j *judge) report(at Place, message, remedy string) {
	if !j.quiet {
		j.found = append(j.found, Diagnostic{Place: at, Message: message, Remedy: remedy})
	}
}

// note adds information that needs no change.
func (j *judge) note(at Place, message, remedy string) {
	if !j.quiet {
		j.found = append(j.found, Diagnostic{Place: at, Message: message, Remedy: remedy, Note: true})
	}
}

// warned reports whether found has more than notes.
func warned(found Diagnostics) bool {
	return slices.ContainsFunc(found, func(d Diagnostic) bool { return !d.Note })
}

// visitWindow records a negated condition on the open session.
func (j *judge) visitWindow(at Place, within Window) {
	if j.negated && within.Session {
		j.returning = append(j.returning, at)
	}
}

func (j *judge) definition(d *Definition) {
	before := len(j.found)
	j.returning, j.sequenced = nil, false
	t := j.truth(d.When)
	j.known[d.Audience] = t
	defer j.intent(d)
	if d.Attribute() != "" {
		return
	}
	defer j.measurement(d)
	defer j.carry(d, t)
	if s, ok := d.When.(*Sequence); ok && s.Lasts > 0 && d.HoldFor >= s.Lasts {
		j.report(d.Place, fmt.Sprintf("hold_for, %s, is not shorter than lasts, %s: the sequence expires before a user can enter, unless it completes again", d.HoldFor, s.Lasts),
			"shorten hold_for, or lengthen lasts")
	}
	if warned(j.found[before:]) {
		return // further findings would be consequences of that one
	}
	switch {
	case !t.ever.holds:
		j.report(d.When.At(), fmt.Sprintf("the condition of audience %q is never true: it has no members", d.Audience), "change a condition that can never be true")
	case !t.ever.fails:
		j.report(d.When.At(), fmt.Sprintf("the condition of audience %q is always true: every user is a member", d.Audience), "change a condition that is always true, or delete the audience")
	case t.unknown.holds && !d.Everyone:
		j.report(d.When.At(), fmt.Sprintf("audience %q is true for users without any history: every user enters with their first message", d.Audience),
			"if that is intended, add everyone: true; otherwise add a condition that requires an event or a trait")
	case t.away.holds && !j.sequenced:
		for _, at := range j.returning {
			j.report(at, "this covers only the open session: the users it excludes enter when their session ends",
				"to keep them out, set within: to lifetime or a duration, or add a condition that requires an open session")
		}
	}
}

// other analyses a referenced audience without reporting its findings.
func (j *judge) other(d *Definition) truth {
	if t, ok := j.known[d.Audience]; ok {
		return t
	}
	j.known[d.Audience] = truth{open(), open(), open()} // ends a cycle, which CheckSet reports
	inner := *j
	inner.quiet, inner.negated, inner.returning = true, false, nil
	t := inner.truth(d.When)
	j.known[d.Audience] = t
	return t
}

// compares is a leaf that compares one value.
type compares interface{ compared() variable }

// leaf lints a condition that compares one value.
func (j *judge) leaf(c Condition, v variable) chance {
	t := j.can(v)
	switch {
	case len(v.compare.Operators) == 0: // a value
	case warned(j.found[min(j.begun, len(j.found)):]): // already reported in other words
	case !t.holds:
		j.report(c.At(), "never true: nothing satisfies "+operatorsText(v.compare.Operators), "remove an operator, or compare with a possible value")
	case !t.fails:
		j.report(c.At(), "always true: everything satisfies "+operatorsText(v.compare.Operators), "remove the condition, or narrow the comparison")
	}
	return t
}
