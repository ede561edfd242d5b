package session_test

import (
	"testing"

	"github.com/usher-audiences/usher/internal/base/level"
	"github.com/usher-audiences/usher/rules"
	"github.com/usher-audiences/usher/rules/audience"
)

// At 02:00 UTC, it is 11:00 in Tokyo.
const (
	viewedCart = "audience: cart\nwhen: {event: View, within: 30d}"
	syncTokyo  = ` u traits "imported":true,"traits":{"timezone":"Asia/Tokyo","vip":true}`
)

func TestAnImportedZoneLeavesAWaitItsCause(t *testing.T) {
	t.Parallel()
	const (
		atNight   = "1h u View; 2h" + syncTokyo + "; 12h u tick"
		followed  = viewedCart + byDay + "\n---\naudience: mail\nfollow: true\nwhen: "
		announced = "\nschedule: {start: 2026-01-01, announce: true}" + onceOnly
		sent      = "2h u cart deadline"
		silent    = "2h u cart import (imported)"
	)
	for name, c := range map[string]struct{ definitions, timeline, want string }{
		"the user's own wait":      {viewedCart + byDay, atNight, sent},
		"a follower":               {followed + "{audience: cart}", atNight, sent + "; 2h u mail window"},
		"a follower that waits":    {followed + "{audience: cart}\nhold_for: 1h", atNight, sent + "; 3h u mail deadline"},
		"a following announcement": {followed + "{audience: cart}" + announced, atNight, sent + "; 2h u mail window"},
		"the import qualifies for that announcement": {
			followed + "{all: [{audience: cart}, {trait: vip, eq: true}]}" + announced, atNight, sent + "; 2h u mail import (imported)",
		},
		"the import qualifies": {"audience: cart\nwhen: {trait: vip, eq: true}" + byDay, atNight, silent},
		"an import began the wait": {
			"audience: cart\nwhen: {trait: vip, eq: true}" + byDay, `1h u traits "imported":true,"traits":{"vip":true}; 2h` + syncTokyo, silent,
		},
		"an old event began the wait": {viewedCart + byDay, "1h u old-view; 2h" + syncTokyo, silent},
		"a start began the wait":      {viewedCart + byDay + "\nschedule: {start: 2026-01-01T01:30}", atNight, silent},
		"a time condition": {
			"audience: cart\nwhen: {all: [{event: View, within: 1d}, {time: {hour: {gte: 9}, tz: {trait: timezone}}}]}", atNight, silent,
		},
		"the day's limit blocks too": {
			"audience: cart\nwhen: {event: View, within: 2h}\nmax_entries: {count: 1, per: day, tz: {trait: timezone}}" +
				"\nenter_during: {hour: {gte: 7, lt: 21}, tz: {trait: timezone}}",
			"10h u View; 22h u View; 23h" + syncTokyo, "10h u cart session_start; 23h u cart import (imported)",
		},
	} {
		if got := playSale(t, c.definitions, c.timeline); got != c.want {
			t.Errorf("%s:\n got %s\nwant %s", name, got, c.want)
		}
	}
}

func TestZonesOfPagesAndImportsWaitForTheirLevel(t *testing.T) {
	t.Parallel()
	const (
		emptyCell = `1h u traits "traits":{"timezone":null}; 1h u traits "origin":"public","traits":{"timezone":"Asia/Tokyo"}; ` +
			"2h u View; 12h u tick"
		firstSync = "1h u View; 2h" + syncTokyo
	)
	defs, err := rules.Parse("rules.yaml", []byte(viewedCart+byDay))
	if err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct {
		level          level.Level
		timeline, want string
	}{
		{level.Previous, emptyCell, "9h u cart deadline"},
		{level.Newest, emptyCell, "2h u cart session_start"},
		{level.Previous, firstSync, "2h u cart import (imported)"},
		{level.Newest, firstSync, "2h u cart deadline"},
	} {
		rs, err := rules.CompileAt(rules.EvaluationVersion, c.level, 1, []audience.Versioned{{Definition: defs[0], Version: 1}})
		if err != nil {
			t.Fatal(err)
		}
		if got := playUnder(t, rs, c.timeline); got != c.want {
			t.Errorf("level %d, %s:\n got %s\nwant %s", c.level, c.timeline, got, c.want)
		}
	}
}
