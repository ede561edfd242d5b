package sim

import (
	"testing"

	"github.com/usher-audiences/usher/e2e/audit"
	"github.com/usher-audiences/usher/e2e/generate"
	"github.com/usher-audiences/usher/rules/membership"
)

// coverage counts, for each kind of condition, operator and lifecycle option, the cases of TestDifferential in which
// an audience with it had a transition. It also counts the transitions' causes.
type coverage struct {
	kinds       map[string]int
	transitions int
	byTime      int
}

func newCoverage() *coverage { return &coverage{kinds: make(map[string]int)} }

func (v *coverage) add(c *differentialCase, expected []audit.Expected) {
	moved := make(map[membership.AudienceKey]bool)
	exercised := make(map[string]bool)
	for _, e := range expected {
		moved[e.Audience] = true
		exercised["cause "+string(e.Cause)] = true
		v.transitions++
		if e.Position.Seq == 0 {
			v.byTime++
		}
	}
	for _, defs := range c.revisions {
		for _, d := range defs {
			if !moved[d.Audience] {
				continue
			}
			for _, kind := range generate.Kinds(d.Definition) {
				exercised[kind] = true
			}
		}
	}
	for kind := range exercised {
		v.kinds[kind]++
	}
}

func (v *coverage) table() string { return table(v.kinds) }

// check fails a run that left a kind uncovered. A short run only needs enough transitions.
func (v *coverage) check(t *testing.T, cases int) {
	t.Helper()
	if v.transitions < cases || v.byTime < cases/4 {
		t.Errorf("%d transitions, %d of them by time: too few to tell anything", v.transitions, v.byTime)
	}
	if cases >= coverageMin {
		checkCovered(t, "case with a transition", v.kinds, differentialKinds())
	}
}

// coverageMin is from how many cases on every kind must have been exercised.
const coverageMin = 900

// differentialKinds must all have led to a transition in a run of so many cases.
func differentialKinds() []string {
	out := append(conditionKinds(),
		"within this day", "within this week", "within this month", "window in the user's zone", "time in the user's zone",
		"trait within_next", "where within_next", "trait yearly", "where yearly", "context yearly", "yearly in the user's zone",
		"trait some", "where some", "context some", "some with count", "row within_next", "row yearly", "trait through a list", "where through a list",
		"trait version", "where version", "context version",
	)
	for _, cause := range []membership.Cause{
		membership.CauseEvent, membership.CauseTraits, membership.CauseWindow, membership.CauseSessionStart,
		membership.CauseSessionEnd, membership.CauseDeadline, membership.CauseRuleChanged,
	} {
		out = append(out, "cause "+string(cause))
	}
	return out
}
