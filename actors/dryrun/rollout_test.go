package dryrun_test

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/usher-audiences/usher/actors/dryrun"
	"github.com/usher-audiences/usher/actors/session"
	"github.com/usher-audiences/usher/rules"
	"github.com/usher-audiences/usher/rules/membership"
)

func TestPropertyRolloutsPredictTheFirstEvent(t *testing.T) {
	t.Parallel()
	toBuckets := strings.NewReplacer("trait:", "bucket: {salt:", "eq: true", "percent: 50}")
	for seed := range uint64(200) {
		text := "audience: a\neveryone: true\nwhen: " + toBuckets.Replace(randomCondition(rand.New(rand.NewPCG(seed, 0)), 3))
		definitions, err := rules.Parse("a.yaml", []byte(text))
		if err != nil {
			t.Fatal(err)
		}
		key := membership.UserKey(fmt.Sprint("u", seed))
		run := dryrun.New(compile(t, text), session.Config{}, func(*membership.Published) {})
		before, _ := run.Explain(key, 0, "a")
		body := fmt.Appendf(nil, `{"userId":%q,"event":"A"}`, key)
		if err := run.Apply(dryrun.Message{Kind: rules.EventInput, At: 1000, Seq: 1, Body: body}); err != nil {
			t.Fatal(err)
		}
		after, _ := run.Explain(key, run.Now(), "a")
		if got := rules.InRollout(rules.Rollouts(definitions)[0].When, key); got != after.Member {
			t.Fatalf("%s, %s: got %t, want %t", key, text, got, after.Member)
		}
		saysWhy := len(before.Gates) == 1 && before.Gates[0].Rule == "history"
		if (after.Member && !saysWhy) || len(after.Gates) > 0 {
			t.Fatalf("%s, %s: got the gates %v and then %v, want history and then none", key, text, before.Gates, after.Gates)
		}
	}
}

func TestOnlyTheKeyDecidesARollout(t *testing.T) {
	t.Parallel()
	definitions, err := rules.Parse("a.yaml", []byte(strings.ReplaceAll(`
- {audience: rollout, when: HALF, linger: 1h}
- {audience: paused, when: HALF, status: paused}
- {audience: shadow, when: HALF, status: shadow}
- {audience: waits, when: HALF, hold_for: 1h}
- {audience: dated, when: HALF, schedule: {end: 2027-11-30}}
- {audience: by-day, when: HALF, enter_during: {hour: {gte: 9}}}
- {audience: cools, when: HALF, cooldown: 1h}
- {audience: limited, when: HALF, max_entries: {count: 1, within: 1d}}
- {audience: capped, when: HALF}
- {audience: visit, when: HALF, on_session_end: exit}
- {audience: measured, when: HALF, holdout: {percent: 10}}
- {audience: no-buyer, when: {all: [HALF, {not: {event: Paid}}]}}
- {cap: few, audiences: [capped, no-buyer], max_entries: {count: 1, within: 1d}}
- {audience: no-plan, when: {any: [HALF, {trait: plan, exists: false}]}}
- {attribute: plan, value: {trait: plan}}
`, "HALF", "{bucket: {percent: 50}}")))
	if err != nil {
		t.Fatal(err)
	}
	var got []membership.AudienceKey
	for _, d := range rules.Rollouts(definitions) {
		got = append(got, d.Audience)
	}
	if len(got) != 1 || got[0] != "rollout" {
		t.Errorf("got %q, want only rollout", got)
	}
}
