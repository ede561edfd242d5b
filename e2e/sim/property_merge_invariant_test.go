package sim

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/usher-audiences/usher/rules/audience"
	"github.com/usher-audiences/usher/rules/membership"
)

// The properties of this file look only at the transitions, so they also reject a fault that the engine and the
// auditor share.

// checkInvariant evaluates random cases with the engine and with the auditor. check returns the violations
// and how many transitions it examined.
func checkInvariant(t *testing.T, draw func(seed uint64) *differentialCase, check func([]membership.Published) (violations []string, examined int)) {
	t.Helper()
	for name, evaluate := range evaluators() {
		total := 0
		for _, seed := range propertyCases() {
			c := draw(seed)
			ts, err := evaluate(c)
			if err != nil {
				t.Fatalf("%s, case %d: %v", name, seed, err)
			}
			violations, examined := check(ts)
			if total += examined; len(violations) > 0 {
				t.Errorf("%s, case %d: %s", name, seed, violations[0])
				if *propertyCaseFlag >= 0 {
					t.Log(c, strings.Join(summaries(c, ts), "\n"))
				}
			}
		}
		if *propertyCaseFlag < 0 && total < *propertiesFlag/4 {
			t.Errorf("%s: only %d transitions examined", name, total)
		}
	}
}

// TestPropertyEvaluatedOnce checks that a merge changes each of the user's memberships at most once. With
// TestPropertySigningIn, which fixes the result, it rules out false entries.
func TestPropertyEvaluatedOnce(t *testing.T) {
	t.Parallel()
	draw := func(seed uint64) *differentialCase { return drawMerges(seed, func(*audience.Definition) {}).other }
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

// TestPropertyLingerFollowsTruth gives every audience a linger and a copy without one. A user
// must enter together with the copy and exit one linger after it. Only a merged id's running
// linger can take the copy's place, and it ends when it would have ended for that id.
func TestPropertyLingerFollowsTruth(t *testing.T) {
	t.Parallel()
	const linger, bare = 7 * 60 * 1000, "-bare"
	draw := func(seed uint64) *differentialCase {
		ls := drawMerges(seed, func(*audience.Definition) {})
		c := ls.other
		for _, v := range slices.Clone(c.revisions[1]) {
			*v.Definition = audience.Definition{Audience: v.Audience, When: v.When, Everyone: true, Linger: linger}
			plain := audience.Definition{Audience: v.Audience + bare, When: v.When, Everyone: true}
			c.revisions[1] = append(c.revisions[1], audience.Versioned{Definition: &plain, Version: 1})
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
			explains := func(plain membership.Published) bool {
				return plain.Key == ada && plain.Audience == p.Audience+bare && plain.Kind == p.Kind && plain.Position.At == at
			}
			inherited := func(plain membership.Published) bool {
				if plain.Key == ada || plain.Audience != p.Audience+bare || plain.Kind != membership.Exited {
					return false
				}
				handedOver := func(q membership.Published) bool {
					return q.Key == plain.Key && q.Audience == p.Audience && q.Kind == membership.Exited &&
						q.Position.At == plain.Position.At && q.Position.Seq == plain.Position.Seq
				}
				if slices.ContainsFunc(ts, handedOver) {
					return false
				}
				if p.Kind == membership.Exited {
					return plain.Position.At == at
				}
				return p.Cause == membership.CauseMerge && plain.Position.At <= at && at < plain.Position.At+linger
			}
			if !slices.ContainsFunc(ts, explains) && !slices.ContainsFunc(ts, inherited) {
				violations = append(violations, summary(p)+": the rule did not change for the user at "+membership.FormatTime(at))
			}
		}
		return violations, examined
	})
}
