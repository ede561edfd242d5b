package session_test

import (
	"testing"
	"time"

	"github.com/usher-audiences/usher/rules"
	"github.com/usher-audiences/usher/rules/audience"
)

func TestBackfillReadsOnlyItsReach(t *testing.T) {
	t.Parallel()
	const now, whole, open, skew = 1e12, 72 * time.Hour, 90 * time.Minute, 5 * time.Minute
	const steps = "sequence: [{event: A}, {absent: B, for: 1m}]"
	for when, want := range map[string]time.Duration{
		"{event: A, within: 10m}":                                    10*time.Minute + skew,
		"{event: A, within: 7d}":                                     whole,
		"{event: A, within: {this: day}}":                            48*time.Hour + skew,
		"{sum: x, of: A, gte: 1, within: {session: true, last: 1m}}": time.Minute + skew,
		"{event: A}":                                  open,
		"{event: A}, backfill: {replay: 1m}":          time.Minute,
		"{all: [{event: A}, {event: B, within: 3h}]}": 3*time.Hour + skew,
		"{" + steps + "}":                             open,
		"{" + steps + ", within: 1h, lasts: 2h}":      3*time.Hour + skew,
		"{" + steps + ", within: 1h}":                 whole,
		"{" + steps + ", lasts: 2h}":                  whole,
		"{event: A, within: lifetime}":                whole,
		"{type: identify, within: 10m}":               whole,
		"{context: locale, eq: en}":                   whole,
		"{held: {event: A, within: 10m}, for: 1m}":    whole,
	} {
		plan := rules.NewReplay(compileYAML(t, 1, ""), compileYAML(t, 2, "{audience: a, when: "+when+"}"))
		reach := rules.Reach{
			Until: now, Keep: audience.Millis(whole.Milliseconds()), Fixed: true, Sessions: rules.NewOpenSessions(now-open.Milliseconds(), nil),
		}
		if got := time.Duration(now-plan.Before(reach)) * time.Millisecond; got != want+time.Hour {
			t.Errorf("%s: got a read of %v, want %v and an hour for retries", when, got, want)
		}
		reach.Fixed = false
		if got, want := plan.Before(reach), reach.Before(plan.Spans[0]); got != want {
			t.Errorf("%s, stored before evaluation 18: got a read from %d, want %d", when, got, want)
		}
	}
}
