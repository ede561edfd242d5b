package main

import (
	"encoding/json"
	"strings"
	"testing"

	"github.com/usher-audiences/usher/rules/membership"
)

const explainedYAML = `audience: keen
when:
  all:
    - {event: View, where: {plan: pro}, count: {gte: 3}, within: 10m}
    - {trait: plan, in: [free, trial]}
    - none: [{event: Order, within: lifetime}]
    - any:
        - {held: {trait: plan, eq: trial}, for: 5m}
        - {sum: price, of: Add, gte: 100}
hold_for: 30s
---
audience: other
when: {all: [{audience: keen, is: not_member}, {event: View}]}
`

const explainedLog = `{"t":"2026-01-01T00:00:00.000Z","kind":"traits","body":{"userId":"u","traits":{"plan":"trial"}}}
{"t":"2026-01-01T00:04:00.000Z","kind":"event","body":{"type":"track","event":"View","userId":"u","properties":{"plan":"pro"}}}
{"t":"2026-01-01T00:04:00.500Z","kind":"event","body":{"type":"track","event":"View","userId":"other","properties":{"plan":"pro"}}}
{"t":"2026-01-01T00:06:00.000Z","kind":"event","body":{"type":"track","event":"View","userId":"u","properties":{"plan":"pro"}}}
{"t":"2026-01-01T00:06:30.000Z","kind":"event","body":{"type":"track","event":"Add","userId":"u","properties":{"price":60.5}}}
{"t":"2026-01-01T00:07:00.000Z","kind":"event","body":{"type":"track","event":"View","userId":"u","properties":{"plan":"pro"}}}
`

// TestExplainOffline explains one person at several instants of a log.
func TestExplainOffline(t *testing.T) {
	t.Parallel()
	audiences, log := write(t, "a.yaml", explainedYAML), write(t, "l.jsonl", explainedLog)
	for _, c := range []struct{ at, want string }{
		{"2026-01-01T00:04:30Z", `
u is not a member of keen
[ ] all: 2 of 4 true, needs 4 of 4
    [ ] event View where plan = pro within 10m: 1, needs >= 3 (2 more, 9m30s left)
        counted: View 00:04:00.000
    [x] trait plan: trial, needs in [free, trial]
    [x] none: 0 of 1 true, needs none
        [ ] event Order within lifetime: 0, needs >= 1
    [ ] any: 0 of 2 true, needs 1 of 2
        [ ] held trait plan: 4m30s, needs for 5m (30s more, becomes true in 30s)
            [x] trait plan: trial, needs = trial
        [ ] sum price of event Add: 0, needs >= 100 (100 more)
what is missing:
  event View where plan = pro within 10m: 1 of 3, 2 more, 9m30s left
  1 of 2: held trait plan: 4m30s, needs for 5m, 30s more, becomes true in 30s
  1 of 2: sum price of event Add: 0 of 100, 100 more
no time-based change is pending
`},
		{"2026-01-01T00:06:30Z", `
    [ ] event View where plan = pro within 10m: 2, needs >= 3 (1 more, 7m30s left)
        [ ] sum price of event Add: 60.5, needs >= 100 (39.5 more)
`},
		{"2026-01-01T00:07:10Z", `
u is not a member of keen
[x] all: 4 of 4 true, needs 4 of 4
    [x] event View where plan = pro within 10m: 3, needs >= 3 (becomes false in 6m50s)
hold_for: the condition must be true for 30s, until
next time-based change no sooner than
`},
		{"2026-01-01T00:07:30Z", "u is a member of keen since\n"},
	} {
		got := runWith(t, "", "explain", "keen", "u", "--audiences", audiences, "--log", log, "--at", c.at)
		rest := got.out
		for line := range strings.Lines(strings.TrimPrefix(c.want, "\n")) {
			_, after, found := strings.Cut(rest, strings.TrimSuffix(line, "\n"))
			if !found || got.code != exitOK {
				t.Fatalf("%s: got code %d, no %q at its place in\n%s%s", c.at, got.code, line, got.out, got.err)
			}
			rest = after
		}
	}
}

const explainedStepsYAML = `audience: funnel
when:
  all:
    - sequence:
        - {as: view, event: Viewed}
        - {event: Added, where: {sku: {ref: view.sku}}, within: 5m}
        - {absent: Bought, for: 2m}
      within: 15m
    - {audience: eu}
    - {none: [{context: page.path, eq: /legal}, {session: events, gte: 5}]}
    - {bucket: {percent: 0.01, salt: s}}
---
audience: eu
when: {trait: region, eq: eu}
linger: 1m
`

const explainedStepsLog = `{"type":"track","event":"Viewed","userId":"u","messageId":"m1","properties":{"sku":"a"},"timestamp":"2026-01-01T00:00:00Z"}
{"type":"track","event":"Viewed","userId":"u","messageId":"m2","properties":{"sku":"b"},"timestamp":"2026-01-01T00:01:00Z"}
{"type":"track","event":"Added","userId":"u","messageId":"m3","properties":{"sku":"c"},"timestamp":"2026-01-01T00:02:00Z"}
{"type":"track","event":"Added","userId":"u","messageId":"m4","properties":{"sku":"b"},"timestamp":"2026-01-01T00:03:00Z","context":{"page":{"path":"/legal"}}}
`

// TestExplainSteps follows a sequence's progress: the completed steps with their events, the next step, and
// its deadline.
func TestExplainSteps(t *testing.T) {
	t.Parallel()
	audiences, log := write(t, "a.yaml", explainedStepsYAML), write(t, "l.jsonl", explainedStepsLog)
	for _, c := range []struct{ at, want string }{
		{"2026-01-01T00:00:30Z", `
        1. [x] event Viewed: Viewed 00:00:00.000 (m1)
        2. [ ] event Added where sku = view.sku, view.sku is a: next, until 2026-01-01 00:05:00.000, in 4m30s
        3. [ ] no event Bought for 2m
    [ ] audience eu: not_member, needs member (membership of eu)
        [ ] trait region: nothing, needs = eu (it is not set)
    [x] none: 0 of 2 true, needs none
        [ ] context page.path: nothing, needs = /legal
        [ ] session events: 1, needs >= 5
    [ ] bucket s:
what is missing:
  audience eu: trait region: nothing, needs = eu, it is not set
  bucket s:
`},
		{"2026-01-01T00:02:00Z", `
        1. [x] event Viewed: Viewed 00:01:00.000 (m2)
        2. [ ] event Added where sku = view.sku, view.sku is b: next, until 2026-01-01 00:06:00.000, in 4m
        1 match more in progress
`},
		{"2026-01-01T00:03:30Z", `
        1. [x] event Viewed: Viewed 00:01:00.000 (m2)
        2. [x] event Added where sku = view.sku: Added 00:03:00.000 (m4)
        3. [ ] no event Bought for 2m: next, until 2026-01-01 00:05:00.000, in 1m30s
    [ ] none: 1 of 2 true, needs none
        [x] context page.path: /legal, needs = /legal (it must be false)
what is missing:
  not context page.path: /legal
`},
		{"2026-01-01T00:05:00Z", `
    [x] sequence event Viewed, then event Added where sku = view.sku, then no event Bought for 2m within 15m: 3, needs 3 steps
        2. [x] event Added where sku = view.sku: Added 00:03:00.000 (m4)
        3. [x] no event Bought for 2m
`},
	} {
		got := runWith(t, "", "explain", "funnel", "u", "--audiences", audiences, "--log", log, "--at", c.at)
		rest := got.out
		for line := range strings.Lines(strings.TrimPrefix(c.want, "\n")) {
			_, after, found := strings.Cut(rest, strings.TrimSuffix(line, "\n"))
			if !found || got.code != exitOK {
				t.Fatalf("%s: got code %d, no %q at its place in\n%s%s", c.at, got.code, line, got.out, got.err)
			}
			rest = after
		}
	}
}

func TestExplainOfflineJSON(t *testing.T) {
	t.Parallel()
	audiences, log := write(t, "a.yaml", explainedYAML), write(t, "l.jsonl", "nonsense\n"+explainedLog)
	var x membership.Explanation
	got := runWith(t, "", "explain", "other", "u", "--audiences", audiences, "--log", log, "--json")
	if err := json.Unmarshal([]byte(got.out), &x); err != nil {
		t.Fatalf("%v: %s%s", err, got.out, got.err)
	}
	// At the end of the log: in, until half a minute from then makes u keen.
	if !x.Member || x.Changes == nil || *x.Changes != x.At+30_000 || len(x.When.Of) != 2 || x.When.Of[0].Group != "not" || x.When.Of[1].Observed != "2+" {
		t.Errorf("got %s", got.out)
	}
	got = runWith(t, "", "explain", "other", "nobody", "--audiences", audiences, "--log", log, "--json")
	if err := json.Unmarshal([]byte(got.out), &x); err != nil || x.Member || x.Key != "nobody" {
		t.Errorf("nobody: got %s%s", got.out, got.err)
	}
}

func TestExplainUsage(t *testing.T) {
	t.Parallel()
	audiences, log := write(t, "a.yaml", explainedYAML), write(t, "l.jsonl", explainedLog)
	for _, args := range [][]string{
		{"keen"}, {"keen", ""}, {"keen", "u", "--log", log}, {"keen", "u", "--at", "soon"},
		{"none", "u", "--audiences", audiences, "--log", log},
	} {
		if got := runWith(t, "", append([]string{"explain"}, args...)...); got.code != exitUsage || got.err == "" {
			t.Errorf("%q: got code %d, err %q, want code 2", args, got.code, got.err)
		}
	}
}

// TestExplainTellsOfNoNumbers has prices and traits that cannot be compared, in
// a log and at a node.
func TestExplainTellsOfNoNumbers(t *testing.T) {
	t.Parallel()
	audiences := write(t, "a.yaml", `audience: dear
when:
  all:
    - {event: View, where: {price: {gte: 100}, color: red}}
    - {sum: total, of: Order, gte: 100}
    - {trait: age, gte: 18}
    - {event: View, where: {seen: {before: 2026-12-25}}}
    - {event: Order, where: "properties.total >= 100.0"}
---
audience: done
when: {event: Done}
`)
	events := []string{
		`{"type":"identify","userId":"u","traits":{"age":"of age"}}`,
		`{"type":"track","event":"View","userId":"u","properties":{"price":"1,200","color":"red","seen":"31.12.2025"}}`,
		`{"type":"track","event":"View","userId":"u","properties":{"seen":"2027-01-01","price":"a lot","color":"red"}}`,
		`{"type":"track","event":"View","userId":"u","properties":{"price":"7","color":"red"}}`,
		`{"type":"track","event":"View","userId":"u","properties":{"color":"red"}}`,
		`{"type":"track","event":"Other","userId":"u","properties":{"price":"x","total":"x","color":"red"}}`,
		`{"type":"track","event":"Order","userId":"u","properties":{"total":"100 EUR"}}`,
	}
	var log strings.Builder
	for _, ev := range events {
		log.WriteString(`{"t":"2026-01-01T00:00:00.000Z","kind":"event","body":` + ev + "}\n")
	}
	i := serveForTest(t)
	mustRun(t, "apply", audiences, "--nats", i.url)
	for _, ev := range events {
		mustRun(t, "publish", "u", ev, "--nats", i.url)
	}
	mustRun(t, "publish", "u", `{"event": "Done"}`, "--nats", i.url) // behind all others
	begin(t, "", nil, "watch", "done", "--members", "--nats", i.url).out.await(t, "entered done +u ")
	offline, _ := mustRun(t, "explain", "dear", "u", "--audiences", audiences, "--log", write(t, "l.jsonl", log.String()))
	live, _ := mustRun(t, "explain", "dear", "u", "--nats", i.url)
	for _, out := range []string{offline, live} {
		for _, want := range []string{"price was not a number 2 times", "total was not a number once", "seen was not a date once", "where failed on a value once", "trait age: of age, needs >= 18 (it is not a number or date)"} {
			if !strings.Contains(out, want) {
				t.Errorf("no %q in\n%s", want, out)
			}
		}
	}
	mustRun(t, "apply", write(t, "b.yaml", "audience: later\nwhen: {event: View, where: {price: {gt: 5}}}\n"), "--nats", i.url)
	for name, want := range map[string]string{"dear": "total was not a number once", "later": "price was not a number 2 times"} {
		if out, _ := mustRun(t, "explain", name, "u", "--nats", i.url); !strings.Contains(out, want) {
			t.Errorf("after another change, %s: no %q in\n%s", name, want, out)
		}
	}
}
