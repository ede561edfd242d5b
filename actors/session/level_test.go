package session_test

import (
	"fmt"
	"maps"
	"strings"
	"testing"
	"time"

	"github.com/usher-audiences/usher/actors/session"
	"github.com/usher-audiences/usher/internal/base/level"
	"github.com/usher-audiences/usher/rules"
	"github.com/usher-audiences/usher/rules/membership"
)

// On 2027-01-01, level 23 moves Vancouver from UTC-8 to UTC-7, and Casablanca from UTC+1 to UTC.
const (
	vancouverDay  = "{time: {hour: {gte: 9, lt: 21}, tz: America/Vancouver}}"
	casablancaDay = "{time: {hour: {gte: 9, lt: 21}, tz: Africa/Casablanca}}"
	hasCart       = "{event: Cart, within: 30d}"
	beforeSale    = "{attribute: sale, within_next: 30d}"
	saleAttribute = "\n---\nattribute: sale\nvalue: {formula: \"'2027-01-20'\"}"
	onceOnly      = "\nmax_entries: {count: 1, per: lifetime, new_entries_only: true}"
)

// newLevelScript starts a user at level 22, with an audience a. The line "rules final" raises the level.
func newLevelScript(t *testing.T, when string) *script {
	t.Helper()
	return newScriptFrom(t, level.Base, when)
}

// newScriptFrom is newLevelScript for a user who starts at another level.
func newScriptFrom(t *testing.T, first level.Level, when string) *script {
	t.Helper()
	sc := &script{t: t, sets: map[string]*rules.RuleSet{}, ev: rules.NewEvaluator()}
	for name, at := range map[string]level.Level{"": first, "final": level.Newest} {
		sc.sets[name] = compileAtLevel(t, at, uint64(at), "audience: a\nwhen: "+when)
	}
	sc.set = sc.sets[""]
	sc.session = session.New("u", sc.set, sc.cfg)
	return sc
}

// newEditScript starts a user at a level. The line "rules edited" adds definitions.
func newEditScript(t *testing.T, at level.Level, first, added string) *script {
	t.Helper()
	sc := &script{t: t, set: compileAtLevel(t, at, 1, first), ev: rules.NewEvaluator()}
	sc.sets = map[string]*rules.RuleSet{"": sc.set, "edited": compileAtLevel(t, at, 2, first+"\n---\n"+added)}
	sc.session = session.New("u", sc.set, sc.cfg)
	return sc
}

// compileAtLevel gives every definition version 1, so that a new level or an added audience edits no other.
func compileAtLevel(t *testing.T, at level.Level, revision uint64, text string) *rules.RuleSet {
	t.Helper()
	return compileVersion(t, at, revision, 1, text)
}

// runIn2027 applies lines whose times count from 2027-01-01, and lists the transitions with their times in UTC.
func (sc *script) runIn2027(timeline string) string {
	var got []string
	for line := range strings.SplitSeq(timeline, "; ") {
		sc.restore()
		sc.set = sc.session.Rules()
		in := sc.input("365d" + line)
		sc.log = append(sc.log, in)
		out, err := sc.session.Step(sc.ev, in)
		if err != nil {
			sc.t.Fatalf("%s: %v", line, err)
		}
		for _, x := range out.Transitions {
			got = append(got, fmt.Sprintf("%s %s %s %s", time.UnixMilli(x.Position.At).UTC().Format("15:04"), x.Kind, x.Audience, x.Cause))
		}
	}
	return strings.Join(got, "; ")
}

type levelCase struct{ when, timeline, want string }

func correctedClockCases() map[string]levelCase {
	return map[string]levelCase{
		"forward past the opening hour": {
			vancouverDay + onceOnly, "10h track Cart; 16h30m rules final; 42h tick",
			"16:30 entered a window; 04:00 exited a window",
		},
		"a follower is reminded too": {
			vancouverDay + "\n---\naudience: b\nfollow: true\nwhen: {audience: a}", "10h track Cart; 16h30m rules final",
			"16:30 entered a window; 16:30 entered b window",
		},
		"hold_for starts at the skipped hour": {
			vancouverDay + "\nhold_for: 10m", "10h track Cart; 16h30m rules final; 18h tick", "16:40 entered a deadline",
		},
		"forward past the closing hour": {
			vancouverDay, "1h track Cart; 4h30m rules final; 18h tick",
			"01:00 entered a session_start; 04:30 exited a rule_changed; 16:00 entered a window",
		},
		"back before the opening hour": {
			casablancaDay, "1h track Cart; 8h30m rules final; 10h tick",
			"08:00 entered a window; 08:30 exited a rule_changed; 09:00 entered a rule_changed",
		},
		"back before a single hour": {
			"{time: {hour: {eq: 9}, tz: Africa/Casablanca}}", "1h track Cart; 8h30m rules final; 9h tick",
			"08:00 entered a window; 08:30 exited a rule_changed; 09:00 entered a rule_changed",
		},
		"back before the closing hour": {
			casablancaDay, "19h track Cart; 20h30m rules final; 34h tick",
			"19:00 entered a session_start; 20:00 exited a window; 20:30 entered a rule_changed; 21:00 exited a window; 09:00 entered a window",
		},
		"a limit is not spent silently": {
			casablancaDay + "\nmax_entries: {count: 1, per: lifetime}", "20h15m track Cart; 20h30m rules final", "20:30 entered a window",
		},
		"a birthday begins": {
			"{trait: born, within_last: 1d, yearly: true, tz: {trait: zone}}",
			`1h traits {"born":"1990-01-01","zone":"America/Vancouver"}; 7h30m rules final`, "07:30 entered a window",
		},
		"a calendar window ends earlier": {
			"{event: Cart, within: {this: day, tz: America/Vancouver}}", "1h track Cart; 2h rules final; 9h tick",
			"01:00 entered a session_start; 07:00 exited a window",
		},
		"a daily limit ends": {
			"{event: Cart, within: 1h}\nmax_entries: {count: 1, per: day, tz: America/Vancouver}",
			"1h track Cart; 7h15m track Cart; 7h30m rules final",
			"01:00 entered a session_start; 02:00 exited a window; 07:30 entered a deadline",
		},
		"where is matched once": {
			"{event: Cart, where: {due: {more_than_ago: 1m, tz: America/Vancouver}}, within: 1d}",
			`7h20m track Cart {"properties":{"due":"2027-01-01"}}; 7h30m rules final; 7h40m track Cart {"properties":{"due":"2027-01-01"}}`,
			"07:40 entered a event",
		},
	}
}

func TestFinalizing(t *testing.T) {
	t.Parallel()
	cases := map[string]levelCase{
		"an unaffected wait": {hasCart + "\nhold_for: 2h", "1h track Cart; 2h rules final; 4h tick", "03:00 entered a deadline"},
		"a message that a merge defers": {
			hasCart, `1h identify {"anonymousId":"a_9"}; 1h1s track Cart; 1h2s rules final; 2h tick`, "01:00 entered a event",
		},
		"a constant date for a new user":    {beforeSale + saleAttribute, "1h rules final; 2h track Cart", "02:00 entered a session_start"},
		"a constant date for a stored user": {beforeSale + saleAttribute, "1h track Cart; 2h rules final", "02:00 entered a rule_changed"},
		"a constant date during a merge": {
			beforeSale + saleAttribute, `1h identify {"anonymousId":"a_9"}; 1h2s rules final; 2h tick`, "01:00 entered a rule_changed",
		},
		"a constant date begins a silent wait": {
			"{all: [" + beforeSale + ", " + vancouverDay + "]}" + onceOnly + saleAttribute,
			"10h track Cart; 11h rules final; 18h tick", "16:00 entered a rule_changed",
		},
		"a constant date that was already read": {
			"{all: [" + hasCart + ", " + beforeSale + ", " + vancouverDay + "]}" + saleAttribute,
			"10h track Cart; 11h rules final; 18h tick", "16:00 entered a window",
		},
		"a default date": {
			beforeSale + "\n---\nattribute: sale\nvalue: {formula: \"own == null ? '2027-01-20' : own\", with: {own: {trait: sale}}}",
			"1h rules final; 2h track Cart", "02:00 entered a session_start",
		},
	}
	maps.Copy(cases, correctedClockCases())
	for name, c := range cases {
		if got := newLevelScript(t, c.when).runIn2027(c.timeline); got != c.want {
			t.Errorf("%s:\n got %s\nwant %s", name, got, c.want)
		}
	}
}

func TestFinalizingRewritesOnlyAffectedUsers(t *testing.T) {
	t.Parallel()
	for _, when := range []string{
		"{all: [" + hasCart + ", {time: {hour: {gte: 9, lt: 21}, tz: {trait: zone}}}]}",
		"{event: Cart, within: {this: month, tz: {trait: zone}}}",
		"{trait: born, within_last: 1d, yearly: true, tz: {trait: zone}}",
	} {
		for zone, want := range map[string]bool{"Europe/Paris": true, "America/Vancouver": false} {
			sc := newLevelScript(t, when)
			sc.runIn2027(`10h traits {"born":"1990-02-01","zone":"` + zone + `"}; 10h track Cart`)
			got := session.NewProbe(sc.cfg).Unaffected("u", sc.session.Encode(nil), sc.set, sc.input("365d12h rules final"))
			if got != want {
				t.Errorf("%s in %s: got unaffected %t, want %t", when, zone, got, want)
			}
		}
	}
	sc := newLevelScript(t, hasCart)
	if scope := rules.ScopeOf(sc.set, sc.sets["final"]); !scope.Dormant {
		t.Errorf("without a zone: got %+v, want a change that needs no scan", scope)
	}
}

func TestFinalizingFromLevel23RepeatsNoCorrection(t *testing.T) {
	t.Parallel()
	whens := []string{beforeSale + saleAttribute}
	for _, c := range correctedClockCases() {
		whens = append(whens, c.when)
	}
	for _, when := range whens {
		sc := newScriptFrom(t, level.Previous, when)
		if scope := rules.ScopeOf(sc.set, sc.sets["final"]); scope.Decisions != 0 || !scope.Dormant {
			t.Errorf("%s: got %+v, want a change that decides nothing again", when, scope)
		}
	}
}

func TestFinalizingDuringAScheduleAnnouncesOnce(t *testing.T) {
	t.Parallel()
	const announcement = hasCart + onceOnly + `
schedule: {start: 2027-01-01T03:00, end: 2027-01-02, announce: true}
enter_during: {hour: {gte: 9, lt: 21}}`
	const want = "09:00 entered a deadline; 00:00 exited a rule_changed"
	for _, timeline := range []string{
		"1h track Cart; 60h tick",
		"1h track Cart; 2h rules final; 60h tick",  // before the start
		"1h track Cart; 5h rules final; 60h tick",  // while the entry waits for its hours
		"1h track Cart; 10h rules final; 60h tick", // after the entry
	} {
		if got := newScriptFrom(t, level.Previous, announcement).runIn2027(timeline); got != want {
			t.Errorf("%s:\n got %s\nwant %s", timeline, got, want)
		}
	}
}

// The edit begins a wait for 09:00. From 05:00, the user's date is too old, and the message at 06:00 renews it.
func TestOwnMessageAfterALapsedWaitFiresATrigger(t *testing.T) {
	t.Parallel()
	const (
		first    = "audience: other\nwhen: {trait: x, eq: 1}"
		added    = "audience: a\nwhen: {all: [{trait: seen, within_last: 4h}, {time: {hour: {gte: 9}}}]}"
		begun    = `1h traits {"seen":"2027-01-01T01:00:00Z"}; 2h rules edited; `
		lapsed   = begun + `6h traits {"seen":"2027-01-01T06:00:00Z"}; 9h tick`
		unbroken = begun + `4h traits {"seen":"2027-01-01T04:00:00Z"}; 7h traits {"seen":"2027-01-01T07:00:00Z"}; 9h tick`
	)
	for _, c := range []struct {
		level          level.Level
		timeline, want string
	}{
		{level.Previous, lapsed, "09:00 entered a rule_changed"},
		{level.Newest, lapsed, "09:00 entered a window"},
		{level.Newest, unbroken, "09:00 entered a rule_changed"},
	} {
		if got := newEditScript(t, c.level, first, added).runIn2027(c.timeline); got != c.want {
			t.Errorf("level %d, %s:\n got %s\nwant %s", c.level, c.timeline, got, c.want)
		}
	}
}

// As above, but the message at 06:00 is a guest's sign-in, and the lapsed wait is the guest's.
func TestSignInTakesNoCauseFromALapsedWait(t *testing.T) {
	t.Parallel()
	const (
		hour  = 60 * 60 * 1000
		first = "audience: other\nwhen: {trait: x, eq: 1}"
		added = "\n---\naudience: a\nwhen: {all: [{trait: seen, within_last: 4h}, {time: {hour: {gte: 9}}}]}"
	)
	seen := func(hours int64) string {
		return fmt.Sprintf(`"traits":{"seen":%q}}`, membership.FormatTime(start+hours*hour))
	}
	for at, want := range map[level.Level]string{level.Previous: "u entered a by rule_changed", level.Newest: "u entered a by window"} {
		p := newUserSet(t, compileAtLevel(t, at, 1, first))
		p.late = hour
		p.event("v", `{"type":"identify","anonymousId":"v",`+seen(1))
		p.rs = compileAtLevel(t, at, 2, first+added)
		p.step("v", rules.Input{Kind: rules.RulesInput, Rules: p.rs})
		p.late = 6 * hour
		demandTransitions(t, p.settle(p.event("u", `{"type":"identify","userId":"u","anonymousId":"v",`+seen(6))))
		p.late = 9 * hour
		demandTransitions(t, p.settle(p.step("u", rules.Input{Kind: rules.TickInput})), want)
	}
}

// The user waits for a slot of b until 06:00. The other audiences keep the edit small, so that its replay has a subset.
func TestBackfilledHeldOmitsTheWaitForASlot(t *testing.T) {
	t.Parallel()
	const first = `
- {audience: a, when: {trait: x, eq: 1}}
- {audience: b, when: {trait: x, eq: 1}}
- {cap: mail, audiences: [a, b], max_entries: {count: 1, within: 5h}}
- {audience: c, when: {trait: x, eq: 2}}
- {audience: d, when: {trait: x, eq: 3}}
- {audience: e, when: {trait: x, eq: 4}}
- {audience: f, when: {trait: x, eq: 5}}
- {audience: g, when: {trait: x, eq: 6}}
- {audience: h, when: {trait: x, eq: 7}}`
	const (
		added   = "audience: later\nwhen: {held: {audience: b}, for: 3h}"
		entries = "01:00 entered a traits; 06:00 entered b deadline; "
	)
	for at, want := range map[level.Level]string{
		level.Previous: entries + "07:00 entered later rule_changed",
		level.Newest:   entries + "09:00 entered later rule_changed",
	} {
		if got := newEditScript(t, at, first, added).runIn2027(`1h traits {"x":1}; 7h rules edited; 10h tick`); got != want {
			t.Errorf("level %d:\n got %s\nwant %s", at, got, want)
		}
	}
}
