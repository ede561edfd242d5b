package session_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/usher-audiences/usher/actors/session"
	"github.com/usher-audiences/usher/internal/base/level"
	"github.com/usher-audiences/usher/rules"
	"github.com/usher-audiences/usher/rules/audience"
	"github.com/usher-audiences/usher/rules/membership"
)

// The cases with one key are in testdata/spec/schedule.txt. Here the sale runs from 1d to 3d.
const (
	datedSale   = "audience: sale\nwhen: {event: View, since: Order, within: 30d}\nschedule: {start: 2026-01-02, end: 2026-01-03}"
	saleMail    = "\n---\naudience: mail\nfollow: true\nwhen: {audience: sale}\nschedule: {start: 2026-01-02, announce: true}" + onceOnly
	saleReader  = "\n---\naudience: later\nwhen: {held: {audience: sale}, for: 2h}"
	saleMissing = "\n---\naudience: out\nwhen: {all: [{event: View, within: 30d}, {not: {audience: sale}}]}"
	byDay       = "\nenter_during: {hour: {gte: 9, lt: 21}, tz: {trait: timezone}}"
)

// playSale runs lines of the form "TIME KEY ACTION" for the guest a and the user u, and lists the entries. Each state is
// restored from its snapshot before each line. The action "deliver" applies the oldest pending transfer.
func playSale(t *testing.T, definitions, timeline string) string {
	t.Helper()
	return playUnder(t, compileYAML(t, 1, definitions), timeline)
}

// playUnder is playSale for a rule set. The action "traits" is followed by the members of a trait update.
func playUnder(t *testing.T, rs *rules.RuleSet, timeline string) string {
	t.Helper()
	p := newUserSet(t, rs)
	var entries []string
	var pending session.Output
	for line := range strings.SplitSeq(timeline, "; ") {
		words := strings.Fields(line)
		key, action := membership.UserKey(words[1]), words[2]
		at, err := audience.ParseDuration(words[0])
		if s := p.keys[key]; s != nil && err == nil {
			p.keys[key], err = session.Decode(key, s.Encode(nil), p.rs, session.Config{})
		}
		if err != nil {
			t.Fatal(err)
		}
		p.late = int64(at) - int64(p.seq+1)*1000
		var out session.Output
		switch action {
		case "tick":
			out = p.step(key, rules.Input{Kind: rules.TickInput})
		case "traits":
			update, err := rules.DecodeTraits(fmt.Appendf(nil, `{"userId":%q,%s}`, key, words[3]), membership.JSON)
			if err != nil {
				t.Fatal(err)
			}
			out = p.step(key, rules.Input{Kind: rules.TraitsInput, Traits: update})
		case "deliver":
			out = p.give(session.Output{Transfers: pending.Transfers[:1]})
			pending.Transfers = pending.Transfers[1:]
		default:
			out = p.event(key, saleMessage(key, action))
		}
		pending.Transfers = append(pending.Transfers, out.Transfers...)
		for _, x := range out.Transitions {
			if x.Kind != membership.Entered {
				continue
			}
			entry := fmt.Sprintf("%s %s %s %s", caseTime(x.Position.At), x.Key, x.Audience, x.Cause)
			if x.Imported {
				entry += " (imported)"
			}
			entries = append(entries, entry)
		}
	}
	return strings.Join(entries, "; ")
}

func saleMessage(key membership.UserKey, action string) string {
	id := map[membership.UserKey]string{"a": `"anonymousId":"a"`, "u": `"userId":"u"`}[key]
	switch action {
	case "sign-in":
		return signUp
	case "import", "import-more":
		return fmt.Sprintf(`{%s,"type":"import","import":{"events":[],"more":%t}}`, id, action == "import-more")
	case "old-view":
		return fmt.Sprintf(`{%s,"event":"View","timestamp":"2025-12-20T00:00:00Z"}`, id)
	}
	return fmt.Sprintf(`{%s,"event":%q}`, id, action)
}

func TestSchedulesThroughSignInsAndImports(t *testing.T) {
	t.Parallel()
	signIn := func(at string) string { return strings.ReplaceAll("T u sign-in; T a deliver; T u deliver", "T", at) }
	for name, c := range map[string]struct{ definitions, timeline, want string }{
		"both qualify, and sign in before the start": {
			datedSale + saleMail, "1h a View; 1h u View; " + signIn("2h") + "; 2d a tick; 2d u tick",
			"1d u sale rule_changed; 1d u mail window",
		},
		"the start falls into the sign-in": {
			datedSale + saleMail, "1h a View; 23h59m58s u sign-in; 23h59m59s a deliver; 1d1s u deliver",
			"1d1s u sale rule_changed; 1d1s u mail merge",
		},
		"the end falls into the sign-in": {
			datedSale + saleMissing, "2d a View; 2d23h59m58s u sign-in; 2d23h59m59s a deliver; 3d1s u deliver",
			"2d a sale session_start; 3d1s u out rule_changed",
		},
		"both wait for the morning": {
			datedSale + saleMail + byDay, "1h a View; 1h u View; " + signIn("26h") + "; 2d a tick; 2d u tick",
			"1d u sale rule_changed; 1d a sale rule_changed; 1d9h u mail deadline",
		},
		"the guest was told, and has left": {
			datedSale + saleMail, "1h a View; 25h a Order; " + signIn("26h") + "; 27h u View",
			"1d a sale rule_changed; 1d a mail window; 1d3h u sale session_start",
		},
		"the guest was told, and a cooldown keeps the user out": {
			datedSale + saleMail + "\ncooldown: 5h", "25h u old-view; 26h u Order; 27h a View; " + signIn("28h") + "; 2d u tick",
			"1d1h u sale event (imported); 1d1h u mail event (imported); 1d3h a sale session_start; 1d3h a mail session_start; 1d4h u sale merge",
		},
		"a guest's silent wait stays silent": {
			datedSale + saleReader, "1h a View; " + signIn("25h") + "; 2d u tick",
			"1d a sale rule_changed; 1d1h u sale merge; 1d2h u later rule_changed",
		},
		"old data before the start": {
			datedSale + saleMail, "1h u old-view; 2d u tick", "1d u sale deadline (imported); 1d u mail window",
		},
		"old data renews the followed membership at night": {
			"audience: sale\nwhen: {any: [{event: Peek, within: 1d}, {event: View, within: 30d}]}\nlinger: 1d" + saleMail + byDay,
			"1h u Peek; 26h u old-view; 2d u tick", "1h u sale session_start; 1d9h u mail deadline",
		},
		"the start falls into an import": {
			datedSale + saleMail, "1h u View; 23h59m58s u import-more; 1d1s u import",
			"1d1s u sale import (imported); 1d1s u mail window",
		},
		"the start falls into an import at night": {
			datedSale + saleMail + byDay, "1h u View; 23h59m58s u import-more; 1d1s u import; 2d u tick",
			"1d1s u sale import (imported); 1d9h u mail deadline",
		},
	} {
		if got := playSale(t, c.definitions, c.timeline); got != c.want {
			t.Errorf("%s:\n got %s\nwant %s", name, got, c.want)
		}
	}
}

func TestSchedulesAndHoursAreExplained(t *testing.T) {
	t.Parallel()
	const (
		beforeStart = "schedule: no entry before the start on 2 Jan 2026 at 00:00 UTC, until 1d; "
		closed      = "enter_during: no entry outside its hours, which open on "
	)
	for _, c := range []struct{ at, zone, want string }{
		{"1h", "Asia/Tokyo", beforeStart + "changes 1d"},
		{"1h", "Europe/Paris", beforeStart + closed + "2 Jan 2026 at 09:00 Europe/Paris, until 1d8h; changes 1d8h"},
		{"26h", "+09:00", closed + "2 Jan 2026 at 09:00 UTC (the trait timezone is not an IANA time zone), until 1d9h; changes 1d9h"},
		{"36h", "UTC", "changes 3d"},
		{"2d22h", "UTC", closed + "4 Jan 2026 at 09:00 UTC, until 3d9h; schedule: it ends on 4 Jan 2026 at 00:00 UTC, before the entry is due"},
		{"3d", "UTC", "schedule: it ended on 4 Jan 2026 at 00:00 UTC: it has no members"},
	} {
		sc := newScript(t, sections{
			{"rules", datedSale + byDay},
			{"timeline", fmt.Sprintf("0s traits {\"timezone\":%q}\n%s track View", c.zone, c.at)},
		})
		sc.run("plain")
		now, _ := sc.session.Applied()
		x, _ := sc.session.Explain(now, "sale", nil)
		var parts []string
		for _, gate := range x.Gates {
			text := gate.Rule + ": " + gate.Text
			if gate.Until != nil {
				text += ", until " + caseTime(*gate.Until)
			}
			parts = append(parts, text)
		}
		if x.Changes != nil {
			parts = append(parts, "changes "+caseTime(*x.Changes))
		}
		if got := strings.Join(parts, "; "); got != c.want {
			t.Errorf("at %s in %s:\n got %s\nwant %s", c.at, c.zone, got, c.want)
		}
	}
}

// The sweep of an edit skips the stored users whom the probe finds unaffected.
func TestEditedDatesAndHoursReachStoredUsers(t *testing.T) {
	t.Parallel()
	const before = datedSale + byDay
	for _, c := range []struct {
		viewed, old, edited string
		affected            bool
	}{
		{"12h", "start: 2026-01-02", "start: 2026-01-03", true},
		{"12h", "gte: 9", "gte: 7", true},
		{"36h", "end: 2026-01-03", "end: 2026-01-02", true},
		{"36h", "gte: 9", "gte: 7", false},
	} {
		sc := newScript(t, sections{
			{"rules", before},
			{"rules edited", strings.Replace(before, c.old, c.edited, 1)},
			{"timeline", c.viewed + " track View"},
		})
		sc.run("plain")
		unaffected := session.NewProbe(sc.cfg).Unaffected("u", sc.session.Encode(nil), sc.set, sc.input(c.viewed+"1m rules edited"))
		if unaffected == c.affected {
			t.Errorf("a view at %s, then %s: got affected %t, want %t", c.viewed, c.edited, !unaffected, c.affected)
		}
	}
}

func TestUsersAreKeptUntilTheEndAndVisitorsAreNot(t *testing.T) {
	t.Parallel()
	const lasting = "# forget-anonymous 2h\naudience: sale\nwhen: {event: View, within: lifetime}\nschedule: {start: 2026-01-02, end: 2026-01-03}"
	if got, want := playSale(t, lasting, "1h a View; 1h u View; 2d a tick; 2d u tick"), "1d u sale rule_changed"; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
	for at, want := range map[string]int64{"12h": membership.Never, "2d": membership.Never, "3d": start} {
		sc := newScript(t, sections{{"rules", lasting}, {"timeline", "0s track View\n" + at + " tick"}})
		sc.run("plain")
		if got := sc.session.RetentionStart(); got != want {
			t.Errorf("at %s: the retention counts from %d, want %d", at, got, want)
		}
	}
}

func TestTimingWaitsForItsLevel(t *testing.T) {
	t.Parallel()
	defs, err := rules.Parse("sale.yaml", []byte(datedSale+byDay))
	if err != nil {
		t.Fatal(err)
	}
	_, err = rules.CompileAt(rules.EvaluationVersion, level.Base, 1, []audience.Versioned{{Definition: defs[0]}})
	for _, want := range []string{"sale.yaml:3:11: schedule needs level 23", "sale.yaml:4:15: enter_during needs level 23"} {
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %s", err, want)
		}
	}
}

func TestTraitsAfterALoneTimezoneAreFirstTraits(t *testing.T) {
	t.Parallel()
	for first, want := range map[string]string{
		`1h traits {"timezone":"UTC"}`:                              "03:00 entered a traits",
		`1h traits {"timezone":"UTC"}; 2h rules final`:              "",
		`1h traits {"name":"Ann"}; 2h rules final`:                  "03:00 entered a traits",
		`1h traits {"timezone":"UTC","zip":"1000"}; 2h rules final`: "03:00 entered a traits",
	} {
		sc := newLevelScript(t, "{changed: plan, from: {exists: false}, within: 1d}")
		if got := sc.runIn2027(first + `; 3h traits {"plan":"pro"}`); got != want {
			t.Errorf("%s: got %q, want %q", first, got, want)
		}
	}
}

func TestACopiedTimezoneIsIgnoredWithoutANote(t *testing.T) {
	t.Parallel()
	for inContext, want := range map[string]bool{"Asia/Tokyo": false, "Europe/Paris": true} {
		p := newUserSet(t, compileYAML(t, 1, datedSale))
		p.event("u", `{"type":"identify","userId":"u","traits":{"timezone":"UTC"}}`)
		out := p.event("u", fmt.Sprintf(`{%s"type":"identify","userId":"u","traits":{"timezone":"Asia/Tokyo"},"context":{"timezone":%q}}`, stranger, inContext))
		if got := out.Ignored != nil; got != want {
			t.Errorf("%s in the context: got the note %v, want one: %t", inContext, out.Ignored, want)
		}
	}
}

// The order outlives the retention of visitors, and its hours ignore its owner's zone.
func TestAnEntityAwaitsItsStartAndItsOwnMorning(t *testing.T) {
	t.Parallel()
	r := newEntityRun(t)
	r.rs = compileYAML(t, 1, `# forget-anonymous 2d
- {entity: order, id: order_id, events: [Placed], owned: true}
- {audience: open, scope: order, when: {event: Placed, within: lifetime}, schedule: {start: 2026-01-11, end: 2026-01-11}}
- {audience: reader, scope: order, when: {audience: open}}
---
audience: told
scope: order
when: {audience: open}
schedule: {start: 2026-01-11, announce: true}`+onceOnly+byDay)
	r.send(`"type":"identify","anonymousId":"a","traits":{"timezone":"Asia/Tokyo"}`)
	r.send(stranger + `"event":"Placed","anonymousId":"a","properties":{"order_id":"1"}`)
	r.at += 12 * oneDay
	var got []string
	for _, x := range r.step("order:1", rules.Input{Kind: rules.TickInput}).Transitions {
		got = append(got, describeTransition(&x).head)
	}
	const want = "10d +open rule_changed; 10d +reader rule_changed; 10d9h +told deadline; " +
		"11d -open rule_changed; 11d -reader rule_changed; 11d -told rule_changed"
	if strings.Join(got, "; ") != want {
		t.Errorf("got %q, want %s", got, want)
	}
}

// A replay of a purged log cannot know whether a user entered before the night, or which zone they had.
func TestHoursAreAGapOfAReplay(t *testing.T) {
	t.Parallel()
	for lifecycle, want := range map[string]string{"": "", byDay: "the lifecycle of sale, the hours of sale"} {
		var got []string
		for _, gap := range compileYAML(t, 1, datedSale+lifecycle).Gaps("sale") {
			if strings.HasSuffix(gap.Condition, " of sale") {
				got = append(got, gap.Condition)
			}
		}
		if strings.Join(got, ", ") != want {
			t.Errorf("%q: got the gaps %q, want %q", lifecycle, got, want)
		}
	}
}
