package sim

import (
	"fmt"
	"testing"

	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/e2e/audit"
	"github.com/usher-audiences/usher/e2e/generate"
	"github.com/usher-audiences/usher/internal/testutil"
	"github.com/usher-audiences/usher/rules"
	"github.com/usher-audiences/usher/rules/audience"
)

const (
	// followedDefinitions takes the original's condition, status and lifecycle.
	followedDefinitions = `
{audience: other, when: {type: track, within: 1h}}
---
{audience: original, when: %s, status: %s, %s}
`
	// followerDefinitions takes the first follower's condition and lifecycle.
	followerDefinitions = `---
{audience: follower, follow: true, when: %s, %s}
---
{audience: second, follow: true, when: {audience: follower}}
`
)

// drawFollowers draws a case in which an audience is often edited, paused, made a shadow and resumed. Its followers
// come and go, so that some of its waits are older than they are.
func drawFollowers(t *testing.T, seed uint64) *differentialCase {
	t.Helper()
	c := &differentialCase{
		revisions: make(map[uint64][]audience.Versioned),
		applied:   make(map[uint64]uint64),
		now:       start,
		pace:      pace{gapMax: 40 * 60 * 1000},
	}
	source := generate.New(seed, 2)
	traffic := source.Traffic(2)
	traffic.SignIns = seed%2 == 0
	for revision := uint64(1); revision <= 6; revision++ {
		parsed, err := rules.Parse("followers.yaml", []byte(drawFollowerDefinitions(source)))
		testutil.Must(t, err)
		var defs []audience.Versioned
		for _, d := range parsed {
			defs = append(defs, audience.Versioned{Definition: d, Version: revision})
		}
		c.change(source, revision, defs)
		for range source.IntN(8) {
			c.pass(source)
			m := traffic.Next(c.now)
			c.add(source, audit.Message{Kind: m.Kind, Encoding: m.Encoding, Payload: m.Payload})
		}
		c.now += int64(source.IntN(60 * 60 * 1000))
	}
	c.now += 5 * 60 * 60 * 1000
	c.add(source, audit.Message{Kind: subject.KindTick, Payload: []byte("{}")})
	return c
}

func drawFollowerDefinitions(source *generate.Source) string {
	oneOf := func(of ...string) string { return of[source.IntN(len(of))] }
	lifecycles := []string{
		"", "", "hold_for: 40m", "hold_for: 40m", "linger: 30m", "cooldown: 1h", "on_session_end: exit",
		"max_entries: {count: 1, within: 2h}", "holdout: {percent: 50, new_entries_only: true}",
	}
	when := oneOf(
		"{type: track, within: 1h}",
		"{not: {type: track, within: 1h}}",
		"{held: {type: track, within: 1h}, for: 30m}",
	)
	status := oneOf("active", "active", "active", "active", "paused", "shadow")
	text := fmt.Sprintf(followedDefinitions, when, status, oneOf(lifecycles...))
	if source.IntN(3) == 0 {
		return text
	}
	when = oneOf(
		"{audience: original}",
		"{audience: original}",
		"{all: [{all: [{audience: original}]}, {audience: other}]}",
		"{all: [{audience: other, is: not_member}, {audience: original}]}",
		"{all: [{audience: other}, {audience: original}]}", // it follows the other
		"{any: [{audience: original}, {audience: other}]}", // it follows none
	)
	return text + fmt.Sprintf(followerDefinitions, when, oneOf(lifecycles...))
}

// Each case runs in one partition, in several, and with sweeps that skip users.
func TestFollowersAgreeWithTheAuditor(t *testing.T) {
	t.Parallel()
	first, last := valueCases()
	var share unjudged
	failed, swept := 0, make(map[string]int)
	for seed := uint64(first); seed < uint64(last) && failed < 5; seed++ {
		c := drawFollowers(t, seed)
		diffs, verdict, err := c.compare(seed)
		share.add(&verdict)
		if err == nil && len(diffs) == 0 {
			var apart partitionedResult
			apart, err = c.comparePartitioned(seed)
			diffs = apart.diffs
		}
		if err != nil || len(diffs) > 0 {
			failed++
			t.Errorf("case %d: %v\n%s", seed, err, lines(diffs))
		}
		if len(diffs) > 0 && *caseFlag >= 0 {
			t.Log(c)
		}
		c.checkSkipping(t, seed, swept)
	}
	t.Log(&share, swept)
}
