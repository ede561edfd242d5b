package sim

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/usher-audiences/usher/rules/audience"
	"github.com/usher-audiences/usher/rules/membership"
)

// The laws of this file look only at the transitions, so they also reject a fault that the engine and the
// auditor share.

// checkInvariant evaluates random cases with the engine and with the auditor. check returns the violations
// and how many transitions it examined.
func checkInvariant(t *testing.T, draw func(seed uint64) *twinCase, check func([]membership.Published) (violations []string, examined int)) {
	t.Helper()
	for name, evaluate := range evaluators() {
		total := 0
		for _, seed := range lawCases() {
			c := draw(seed)
			ts, err := evaluate(c)
			if err != nil {
				t.Fatalf("%s, case %d: %v", name, seed, err)
			}
			violations, examined := check(ts)
			if total += examined; len(violations) > 0 {
				t.Errorf("%s, case %d: %s", name, seed, violations[0])
				if *lawCaseFlag >= 0 {
					t.Log(c, strings.Join(summaries(c, ts), "\n"))
				}
			}
		}
		if *lawCaseFlag < 0 && total < *lawsFlag/4 {
			t.Errorf("%s: only %d transitions examined", name, total)
		}
	}
}

// TestLawEvaluatedOnce checks that a merge changes each of the user's memberships at most once. With
// TestLawSigningIn, which fixes the result, it rules out false entries.
func TestLawEvaluatedOnce(t *testing.T) {
	t.Parallel()
	draw := func(seed uint64) *twinCase { return drawMerges(seed, func(*audience.Definition) {}).other }
	checkInvariant(t, draw, func(ts []membership.Published) (violations []string, examined int) {
		seen := make(map[string]bool)
		for i := range ts {
			p := &ts[i]
			if p.Key != ada || p.Position.Seq == 0 {
				continue
			}
			register := fmt.Sprint(p.Audience, " at message ", p.Position.Seq)
			if seen[register] {
				violations = append(violations, "two transitions of "+register)
			}
			if seen[register] = true; p.Cause == membership.CauseMerge {
				examined++
			}
		}
		return violations, examined
	})
}

// TestLawLingerFollowsTruth gives every audience a linger and a twin without one. A user
// must enter together with the twin and exit one linger after it. Only a merged id's running
// linger can take the twin's place, and it ends when it would have ended for that id.
func TestLawLingerFollowsTruth(t *testing.T) {
	t.Parallel()
	const linger, bare = 7 * 60 * 1000, "-bare"
	draw := func(seed uint64) *twinCase {
		ls := drawMerges(seed, func(*audience.Definition) {})
		c := ls.other
		for _, v := range slices.Clone(c.revisions[1]) {
			*v.Definition = audience.Definition{Audience: v.Audience, When: v.When, Everyone: true, Linger: linger}
			twin := audience.Definition{Audience: v.Audience + bare, When: v.When, Everyone: true}
			c.revisions[1] = append(c.revisions[1], audience.Versioned{Definition: &twin, Version: 1})
		}
		endBoth(ls.one, c, ls.one.now+linger)
		return c
	}
	checkInvariant(t, draw, func(ts []membership.Published) (violations []string, examined int) {
		for i := range ts {
			p := &ts[i]
			if p.Key != ada || strings.HasSuffix(string(p.Audience), bare) {
				continue
			}
			examined++
			at := p.Position.At
			if p.Kind == membership.Exited {
				at -= linger
			}
			explains := func(twin membership.Published) bool {
				return twin.Key == ada && twin.Audience == p.Audience+bare && twin.Kind == p.Kind && twin.Position.At == at
			}
			inherited := func(twin membership.Published) bool {
				if twin.Key == ada || twin.Audience != p.Audience+bare || twin.Kind != membership.Exited {
					return false
				}
				handedOver := func(q membership.Published) bool {
					return q.Key == twin.Key && q.Audience == p.Audience && q.Kind == membership.Exited &&
						q.Position.At == twin.Position.At && q.Position.Seq == twin.Position.Seq
				}
				if slices.ContainsFunc(ts, handedOver) {
					return false
				}
				if p.Kind == membership.Exited {
					return twin.Position.At == at
				}
				return p.Cause == membership.CauseMerge && twin.Position.At <= at && at < twin.Position.At+linger
			}
			if !slices.ContainsFunc(ts, explains) && !slices.ContainsFunc(ts, inherited) {
				violations = append(violations, summary(p)+": the rule did not change for the user at "+membership.FormatTime(at))
			}
		}
		return violations, examined
	})
}
