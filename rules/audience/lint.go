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
	// Trait is a path below traits that the expression reads, or empty.
	Trait string
}

// Judge lints definitions. It reports valid forms that are almost certainly unintended: conditions that are
// always or never true, contradictions, durations without effect, and audiences that include every user
// without saying so. idle is the sessions' idle timeout. Every finding is certain, but not every mistake is
// found.
func Judge(defs []*Definition, idle Millis, meaning Meaning) Diagnostics {
	l := linter{idle: idle, meaning: meaning, byKey: make(map[membership.AudienceKey]*Definition, len(defs)), known: make(map[membership.AudienceKey]analysis)}
	for _, d := range defs {
		l.byKey[d.Audience] = d
		if d.Model != nil {
			l.models = append(l.models, d.Model)
		}
	}
	for _, d := range defs {
		l.current = d.Scope
		l.found = append(l.found, d.doubts...)
		switch {
		case d.Entity != nil:
			l.entity(d, defs)
		case d.Cap != nil:
			l.capOfOwned(d)
		case !d.IsDeclaration():
			l.definition(d)
			l.scope(d)
			l.entityPaths(d)
		}
	}
	l.carryReaders(defs)
	return slices.Compact(l.found.Sorted()) // the copies of a step have equal findings
}

// linter walks definitions and visits each condition once. A condition's lint method reports its warnings and
// returns its possible results.
type linter struct {
	idle    Millis
	meaning Meaning
	byKey   map[membership.AudienceKey]*Definition
	models  []*Model
	known   map[membership.AudienceKey]analysis // of when, by audience
	found   Diagnostics
	begun   int // len(found) before the current condition
	// current is the scope of the definition that is being linted.
	current string
	// negated is set inside an odd number of none and not.
	negated bool
	// negatedSessions are the positions of negated conditions on the open session.
	negatedSessions []Place
	// sequenced is set by a sequence that is not negated. Such an audience describes one journey, so a
	// negation limited to the session is intended.
	sequenced bool
}

// outcomes is the set of results that a condition can have.
type outcomes struct{ holds, fails bool }

// either returns the outcomes of a condition that may be true or false.
func either() outcomes { return outcomes{true, true} }

// always returns the outcomes of a constant condition.
func always(holds bool) outcomes { return outcomes{holds, !holds} }

// analysis holds a condition's outcomes for any user, for a user without history, and for a known user without
// an open session.
type analysis struct{ ever, noHistory, noSession outcomes }

func (t analysis) opposite() analysis {
	turn := func(c outcomes) outcomes { return outcomes{c.fails, c.holds} }
	return analysis{turn(t.ever), turn(t.noHistory), turn(t.noSession)}
}

// combine combines the analyses of a group that requires n true members.
func combine(of []analysis, n int) analysis {
	count := func(pick func(*analysis) outcomes) outcomes {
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
		return outcomes{holds >= n, fails > len(of)-n}
	}
	return analysis{
		ever:      count(func(t *analysis) outcomes { return t.ever }),
		noHistory: count(func(t *analysis) outcomes { return t.noHistory }),
		noSession: count(func(t *analysis) outcomes { return t.noSession }),
	}
}

// analyze lints one condition.
func (l *linter) analyze(c Condition) analysis {
	begun := l.begun
	l.begun = len(l.found)
	t := c.lint(l)
	l.begun = begun
	return t
}

func (l *linter) analyzeAll(of []Condition) []analysis {
	return mapped(of, l.analyze)
}

// analyzeQuietly analyses a condition whose findings are reported elsewhere.
func (l *linter) analyzeQuietly(c Condition) analysis {
	return c.lint(&linter{idle: l.idle, meaning: l.meaning, byKey: l.byKey, known: l.known})
}

// negating runs of under a negation.
func (l *linter) negating(of func() analysis) analysis {
	l.negated = !l.negated
	t := of()
	l.negated = !l.negated
	return t
}

func (l *linter) report(at Place, message, remedy string) {
	l.found = append(l.found, Diagnostic{Place: at, Message: message, Remedy: remedy})
}

// reportLeniently adds a warning that passes a strict check, as each new one must.
func (l *linter) reportLeniently(at Place, message, remedy string) {
	l.found = append(l.found, Diagnostic{Place: at, Message: message, Remedy: remedy, Lenient: true})
}

// note adds information that needs no change.
func (l *linter) note(at Place, message, remedy string) {
	l.found = append(l.found, Diagnostic{Place: at, Message: message, Remedy: remedy, Note: true})
}

// assuming gives the latest finding a premise.
func (l *linter) assuming(p Premise) { l.found[len(l.found)-1].Premise = p }

// warned reports whether found has a warning that no caller can drop.
func warned(found Diagnostics) bool {
	return slices.ContainsFunc(found, func(d Diagnostic) bool { return !d.Note && d.Premise == "" })
}

// noteSessionWindow records a negated condition on the open session.
func (l *linter) noteSessionWindow(at Place, within Window) {
	if l.negated && within.Session {
		l.negatedSessions = append(l.negatedSessions, at)
	}
}

func (l *linter) definition(d *Definition) {
	before := len(l.found)
	l.negatedSessions, l.sequenced = nil, false
	t := l.analyze(d.When)
	l.known[d.Audience] = t
	defer l.intent(d)
	if d.Attribute() != "" {
		return
	}
	defer l.measurement(d)
	defer l.carry(d, t)
	defer l.holdFor(d)
	if warned(l.found[before:]) {
		return // further findings would be consequences of that one
	}
	switch {
	case !t.ever.holds:
		l.report(d.When.At(), fmt.Sprintf("the condition of audience %q is never true: it has no members", d.Audience), "change a condition that can never be true")
	case !t.ever.fails:
		l.report(d.When.At(), fmt.Sprintf("the condition of audience %q is always true: every user is a member", d.Audience), "change a condition that is always true, or delete the audience")
	case t.noHistory.holds && !d.Everyone && d.Followed() == "": // the followed audience has its own warning
		l.admitsEveryone(d)
	case t.noSession.holds && !l.sequenced:
		for _, at := range l.negatedSessions {
			l.report(at, "this covers only the open session: the users it excludes enter when their session ends",
				"to keep them out, set within: to lifetime or a duration, or add a condition that requires an open session")
		}
	}
}

// analyzeReferenced analyses a referenced audience without reporting its findings.
func (l *linter) analyzeReferenced(d *Definition) analysis {
	if t, ok := l.known[d.Audience]; ok {
		return t
	}
	l.known[d.Audience] = analysis{either(), either(), either()} // ends a cycle, which CheckSet reports
	t := l.analyzeQuietly(d.When)
	l.known[d.Audience] = t
	return t
}

// comparingLeaf is a leaf that compares one value.
type comparingLeaf interface{ compared() variable }

// leaf lints a condition that compares one value.
func (l *linter) leaf(c Condition, v variable) outcomes {
	t := l.outcomesOf(v)
	switch {
	case len(v.compare.Operators) == 0: // a value
	case warned(l.found[l.begun:]): // already reported in other words
	case !t.holds:
		l.report(c.At(), "never true: nothing satisfies "+operatorsText(v.compare.Operators), "remove an operator, or compare with a possible value")
	case !t.fails:
		l.report(c.At(), "always true: everything satisfies "+operatorsText(v.compare.Operators), "remove the condition, or narrow the comparison")
	}
	return t
}
