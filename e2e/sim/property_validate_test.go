package sim

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/usher-audiences/usher/e2e/generate"
	"github.com/usher-audiences/usher/rules"
	"github.com/usher-audiences/usher/rules/audience"
	"github.com/usher-audiences/usher/rules/membership"
)

// TestJudgeIsRight checks the claims of validate against runs: no user enters by a condition that is never
// true, or exits by one that is always true. Each condition is tried alone, and with each other of its kind.
func TestJudgeIsRight(t *testing.T) {
	claims := 0
	for seed := range uint64(metamorphicCases) {
		c := drawDifferential(seed, generate.Whole).unchanged()
		c.revisions[1] = slices.Clone(c.revisions[1])
		says := make(map[membership.AudienceKey]string)
		add := func(when audience.Condition, claim string) {
			d := &audience.Definition{Audience: membership.AudienceKey(fmt.Sprintf("judged-%d", len(c.revisions[1]))), When: when, Everyone: true}
			for _, found := range rules.Judge([]*audience.Definition{d}, audience.SessionIdle) {
				if strings.Contains(found.Message, claim) {
					says[d.Audience] = found.Message
					claims++
				}
			}
			c.revisions[1] = append(c.revisions[1], audience.Versioned{Definition: d, Version: 1})
		}
		for _, v := range c.revisions[1] {
			judgeable(v.When, add)
		}
		for _, tr := range allOf(c.deliveries(t)) {
			said := says[tr.Audience]
			never := strings.Contains(said, "never true")
			if said != "" && (never || tr.Kind == membership.Exited && tr.Cause != membership.CauseMerge) {
				when := c.revisions[1][slices.IndexFunc(c.revisions[1], func(v audience.Versioned) bool { return v.Audience == tr.Audience })].When
				t.Errorf("case %d: %s %s, of whom it is said: %s\n%s", seed, tr.Key, tr.Kind, said, audience.CanonicalCondition(when))
			}
		}
	}
	if t.Logf("%d claims", claims); claims < metamorphicCases/5 {
		t.Error("too few to tell anything")
	}
}

// judgeable calls add with each leaf of a condition, and with the all and the any of each pair of one kind.
// claim is the text by which a finding about that whole condition is recognized.
func judgeable(when audience.Condition, add func(when audience.Condition, claim string)) {
	var leaves []audience.Condition
	audience.Walk(when, func(c audience.Condition) {
		if len(c.Inner()) > 0 {
			return
		}
		add(c, " true: ")
		for _, other := range leaves {
			if fmt.Sprintf("%T", other) == fmt.Sprintf("%T", c) {
				add(&audience.Group{Kind: audience.All, Of: []audience.Condition{other, c}}, "never true together")
				add(&audience.Group{Kind: audience.Any, Of: []audience.Condition{other, c}}, "is always true")
			}
		}
		leaves = append(leaves, c)
	})
}
