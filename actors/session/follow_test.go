package session_test

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/usher-audiences/usher/actors/session"
	"github.com/usher-audiences/usher/rules/membership"
)

// followedStory returns a script in which the audience "original" is edited at random. From the first edit on,
// "campaign" follows it, and "second" follows that.
func followedStory(r *rand.Rand) sections {
	pick := func(of ...string) string { return of[r.IntN(len(of))] }
	when := pick(
		"{event: A, within: SPAN}", "{event: A, since: B}", "{none: [{event: A, within: SPAN}]}",
		"{sequence: [{event: A}, {absent: B, for: SPAN}], within: lifetime, lasts: 3h}",
		"{held: {event: A, since: B, within: 1d}, for: SPAN}",
		"{all: [{event: A, within: 1d}, {time: {hour: {gte: 3, lt: 6}}}]}",
	)
	var story sections
	var timeline strings.Builder
	minute := 0
	for _, name := range []string{"", "launch", "b", "c", "d", "e"} {
		lifecycle := pick("", "hold_for: 40m", "linger: 30m", "cooldown: 1h", "on_session_end: exit",
			"max_entries: {count: 1, within: 2h}", "holdout: {percent: 99.99, new_entries_only: true}")
		text := fmt.Sprintf("audience: original\nwhen: %s\nstatus: %s\n%s\n",
			strings.ReplaceAll(when, "SPAN", pick("10m", "2h")), pick("active", "active", "active", "paused", "shadow"), lifecycle)
		if name != "" {
			measured := pick("", "goal: {event: B, within: 1d}", "holdout: {percent: 0.01, new_entries_only: true}")
			text += "---\naudience: campaign\nfollow: true\nwhen: {audience: original}\n" + measured
			text += "\n---\n{audience: second, follow: true, when: {all: [{audience: campaign}]}}"
			fmt.Fprintf(&timeline, "%dm rules %s\n", minute, name)
		}
		story = append(story, section{name: "rules " + name, body: text})
		for range 3 {
			minute += 1 + r.IntN(50)
			fmt.Fprintf(&timeline, "%dm %s\n", minute, pick("track A", "track A", "track B", "tick", "tick", "tick"))
		}
	}
	return append(story, section{name: "timeline", body: timeline.String()})
}

func TestFollowerFiresExactlyWhenItsOriginalDoes(t *testing.T) {
	t.Parallel()
	total := 0
	for seed := range uint64(300) {
		story := followedStory(rand.New(rand.NewPCG(seed, 0)))
		sc := newScript(t, story)
		sc.session = session.New("u", sc.set, sc.cfg)
		fired := make(map[membership.AudienceKey][]int64)
		for line := range strings.Lines(story.body("timeline")) {
			in := sc.input(strings.TrimSpace(line))
			sc.log = append(sc.log, in)
			sc.restore()
			out, err := sc.session.Step(sc.ev, in)
			if err != nil {
				t.Fatal(err)
			}
			sc.set = sc.session.Rules()
			for _, tr := range out.Transitions {
				launched := tr.Version > 1
				if launched && tr.Kind == membership.Entered && tr.Live() && !tr.Shadow {
					fired[tr.Audience] = append(fired[tr.Audience], tr.Position.At)
				}
			}
		}
		want := fired["original"]
		if !slices.Equal(fired["campaign"], want) || !slices.Equal(fired["second"], want) {
			t.Fatalf("seed %d: got live entries at %v, want the same for all three\n%v", seed, fired, story)
		}
		total += len(want)
	}
	if total == 0 {
		t.Error("no story has a live entry")
	}
}

// A suspended follower has no members, so as an exclusion it would let every message through.
func TestSuspendedFollowerIsNoActiveExclusion(t *testing.T) {
	t.Parallel()
	const definitions = `
- {audience: original, status: %s, when: {event: A}}
- {audience: first, follow: true, when: {audience: original}}
- {audience: second, follow: true, when: {audience: first}}`
	for status, want := range map[string]bool{"active": true, "paused": false, "shadow": false} {
		r := newValuesRun(t, fmt.Sprintf(definitions, status), session.Config{})
		if _, got := r.s.Contact(r.ev, r.at, session.ContactQuery{Exclude: "second"}); got != want {
			t.Errorf("the original is %s: got %v, want %v", status, got, want)
		}
	}
}
