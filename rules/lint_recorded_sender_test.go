package rules

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/usher-audiences/usher/rules/audience"
	"github.com/usher-audiences/usher/rules/membership"
)

// sentBy returns ten rounds of a client's calls, and of one that all clients send.
func sentBy(library, version string, calls ...string) (bodies []string) {
	for range 10 {
		for _, call := range append([]string{`"event":"Opened"`}, calls...) {
			const form = `"userId":"u",%s,"context":{"library":{"name":%q},"app":{"version":%q}}`
			bodies = append(bodies, fmt.Sprintf(form, call, library, version))
		}
	}
	return bodies
}

// onDevices returns the calls of some devices, a second apart: i identifies, u has the userId, and a lacks it.
func onDevices(devices int, calls string) (bodies []string) {
	for d := range devices {
		for i, call := range calls {
			body := fmt.Sprintf(`"anonymousId":"d%d","timestamp":"2025-12-01T00:00:%02dZ",`, d, i)
			if call != 'a' {
				body += fmt.Sprintf(`"userId":"u%d",`, d)
			}
			if call == 'i' {
				bodies = append(bodies, body+`"type":"identify"`)
			} else {
				bodies = append(bodies, body+`"event":"A","properties":{"v":1}`)
			}
		}
	}
	return bodies
}

func sentOrderAt(clock, ids, order string) string {
	return fmt.Sprintf(`"userId":"u","event":"A","timestamp":"2025-12-01T00:%sZ",%s,"properties":{"order_id":%q,"n":5}`, clock, ids, order)
}

func senderNotes(t *testing.T, when string, linkCalls bool, bodies []string) audience.Diagnostics {
	t.Helper()
	set, err := Compile(1, nil)
	if err != nil {
		t.Fatal(err)
	}
	s := set.SecondReading(parseRule(t, when))
	s.LinkCalls(linkCalls)
	for _, body := range bodies {
		ev, err := set.DecodeEvent([]byte("{"+body+"}"), membership.JSON)
		if err != nil {
			t.Fatal(err)
		}
		s.Event(ev, readingTime)
	}
	return s.Misreadings()
}

func checkSenderNotes(t *testing.T, cases []misreadCase) {
	t.Helper()
	for i, c := range cases {
		got := senderNotes(t, c.when, false, c.bodies)
		if c.want == "" && len(got) == 0 {
			continue
		}
		if c.want == "" || len(got) != 1 || !got[0].Note || !strings.Contains(got[0].Message, c.want) {
			t.Errorf("case %d, %s: got %v, want a note only with %q", i, c.when, got, c.want)
		}
	}
}

func TestClientWithItsOwnNameIsNoted(t *testing.T) {
	versions := func(usual, own string) []string {
		return slices.Concat(sentBy("ios", "2", usual), sentBy("ios", "1", own), sentBy("ios", "0", own))
	}
	platforms := func(web, app string) []string { return slices.Concat(sentBy("js", "", web), sentBy("ios", "1", app)) }
	runs := versions(`"event":"Run Completed"`, `"event":"Run Finished"`)
	totals := versions(`"event":"A","properties":{"total":1}`, `"event":"A","properties":{"revenue":1}`)
	const screen = `"type":"screen","name":`
	screens := slices.Concat(sentBy("ios", "2", screen+`"Help"`, screen+`"Shop"`), sentBy("java", "1", screen+`"HelpView"`, screen+`"ShopView"`))
	const order = `,"properties":{"a":1,"b":1,"c":1}`
	server := slices.Repeat([]string{`"userId":"u","event":"Order Refunded"` + order}, 20)
	checkSenderNotes(t, []misreadCase{
		{`{event: Run Completed}`, runs, `may miss 10 events, because the client "ios 1" sends "Run Finished" and never "Run Completed" (about 10 expected)`},
		{`{screen: Shop}`, screens, `sends "ShopView"`},
		{`{sum: total, of: A, gt: 1}`, totals, `sends "revenue" and never "total"`},
		{`{event: A, where: {total: 1}}`, totals, `sends "revenue" and never "total"`},
		{`{event: [Run Completed, Run Finished]}`, runs, ""},
		{`{any: [{event: Run Completed}, {event: Run Finished}]}`, runs, ""},
		{`{any: [{event: A, where: {total: 1}}, {event: A, where: {revenue: 1}}]}`, totals, ""},
		{`{event: A}`, totals, ""},
		{`{event: Run Completed}`, runs[:24], ""},
		{`{event: Banner Clicked}`, platforms(`"event":"Banner Clicked"`, `"event":"Push Clicked"`), ""},
		{`{event: Video Shared}`, platforms(`"event":"Video Shared"`, `"event":"Video Downloaded"`), ""},
		{`{event: A, where: {browser: x}}`, platforms(`"event":"A","properties":{"browser":"x"}`, `"event":"A","properties":{"model":"x"}`), ""},
		{`{event: Order Completed}`, slices.Concat(sentBy("js", "", `"event":"Order Completed"`+order), server), ""},
	})
	got := senderNotes(t, `{event: Run Completed}`, false, runs)
	if len(got) != 1 || got[0].Edit != nil {
		t.Errorf("got %+v, want a note without an edit", got)
	}
}

func TestEventsWithoutTheUserIDAreNoted(t *testing.T) {
	lossy := onDevices(5, "aiuau")
	backwards := slices.Clone(lossy)
	slices.Reverse(backwards)
	const want = "counts 5 of its events for a guest, because at least 5 of 5 signed-in devices leave out userId"
	checkSenderNotes(t, []misreadCase{
		{`{event: A}`, lossy, want},
		{`{event: A}`, backwards, want},
		{`{any: [{event: A}, {event: A, where: {v: 1}}]}`, lossy, want},
		{`{event: B}`, lossy, ""},
		{`{event: A, where: {v: 2}}`, lossy, ""},
		{`{event: A}`, onDevices(4, "iuau"), ""},
		{`{event: A}`, onDevices(9, "iuaa"), ""},  // a sign-out
		{`{event: A}`, onDevices(9, "iuaiu"), ""}, // and another sign-in
	})
	if got := senderNotes(t, `{event: A}`, true, lossy); len(got) > 0 {
		t.Errorf("with linked calls: got %v, want nothing", got)
	}
}

func TestResentOrdersAreNoted(t *testing.T) {
	first := sentOrderAt("00:00", `"messageId":"1","dedupId":"x"`, "o1")
	then := func(clock, ids, order string) []string { return []string{first, sentOrderAt(clock, ids, order)} }
	resent := then("00:04", `"messageId":"2"`, "o1")
	const sum = `{sum: n, of: A, gt: 1}`
	checkSenderNotes(t, []misreadCase{
		{sum, resent, "counts 1 of 1 orders twice"},
		{`{event: A, count: 2}`, resent, "--deduplicate-by order_id"},
		{`{event: A}`, resent, ""},
		{`{max: n, of: A, gt: 1}`, resent, ""},
		{sum, then("00:04", `"messageId":"1"`, "o1"), ""},
		{sum, then("00:04", `"messageId":"2","dedupId":"x"`, "o1"), ""},
		{sum, then("00:04", `"messageId":"2"`, "o2"), ""},
		{sum, then("09:00", `"messageId":"2"`, "o1"), ""},
	})
}
