package main

import (
	"fmt"
	"regexp"
	"strings"
	"testing"
)

// TestValidateFindings: each valid but surely mistaken construct is reported once.
func TestValidateFindings(t *testing.T) {
	t.Parallel()
	path := write(t, "a.yaml", `audience: never
when: {event: A, count: {gte: 3, lt: 3}}
---
audience: reversed
when: {trait: age, between: [9, 3]}
---
audience: contrary
when:
  all:
    - {trait: plan, eq: pro}
    - {trait: plan, neq: pro}
`)
	got := runWith(t, "", "validate", path)
	if got.code != exitOK || strings.Count(got.err, "warning: ") != 3 || !strings.Contains(got.out, "3 audiences in 1 file: valid, 3 warnings") ||
		!strings.Contains(got.err, "a.yaml:2:7: never true") || !strings.Contains(got.err, "a.yaml:11:7: this contradicts the condition at "+path+":10:7") {
		t.Errorf("got code %d\n%s%s", got.code, got.out, got.err)
	}
	denied := write(t, "denied.yaml", "audience: denied\nwhen:\n  all:\n    - {event: A, count: {gte: 5}}\n    - none: [{event: A}]\n")
	if got := runWith(t, "", "validate", denied); !strings.Contains(got.err, "denied.yaml:5:14: this contradicts") {
		t.Errorf("a contradiction on the line of another warning: got\n%s%s", got.out, got.err)
	}
	both := write(t, "both.yaml", "audience: both\nwhen: {all: [{trait: plan, eq: pro}, {trait: plan, eq: free}]}\n")
	if got := runWith(t, "", "validate", both, "--strict"); got.code != exitOK || !strings.Contains(got.err, "note: "+both+":2:38: this and the condition at "+both+":2:14 can both be true only for a list") {
		t.Errorf("what only lists satisfy: got code %d\n%s%s", got.code, got.out, got.err)
	}
	zone := write(t, "zone.yaml", "audience: a\nwhen: {all: [{event: A}, {time: {hour: 3, tz: Mars/North}}]}\n")
	if got := runWith(t, "", "validate", zone); got.code != exitUsage || !strings.Contains(got.err, "Mars/North") {
		t.Errorf("a zone that does not exist: got code %d\n%s%s", got.code, got.out, got.err)
	}
}

func TestValidateLog(t *testing.T) {
	t.Parallel()
	path := write(t, "a.yaml", seenYAML+"---\naudience: typo\nwhen: {event: Prodct}\n---\naudience: rare\nwhen: {event: Product, where: {x: 1}}\n")
	log := seenLog + "oops\n" + `{"type":"track","event":"Product","userId":"v","properties":{"x":2},"timestamp":"2026-01-01T00:00:06Z"}` + "\n"
	file := write(t, "log.jsonl", log)
	if got := runWith(t, "", "validate", path, "--log", file); strings.Contains(got.err, "budget") {
		t.Errorf("the default budget, without flapping: got\n%s", got.err)
	}
	got := runWith(t, "", "validate", path, "--log", file, "--budget", "0.1")
	for _, want := range []string{
		`audience "seen" would have 0.333 transitions per event (1 over 3 events): the budget is 0.1`,
		"the log has no event Prodct", `did you mean "Product"?`,
		"a.yaml:8:32: no recorded event Product has x = 1", "checked against 3 events, 1 line rejected; 1 transition",
	} {
		if !strings.Contains(got.err, want) {
			t.Errorf("no %q in\n%s", want, got.err)
		}
	}
	if got.code != exitOK || strings.Count(got.err, "warning: ") != 3 {
		t.Errorf("got code %d\n%s%s", got.code, got.out, got.err)
	}
	got = runWith(t, "", "validate", path, "--log", file, "--budget", "0.4", "--json")
	if strings.Count(got.out, "\n") != 2 || strings.Contains(got.out, "budget") {
		t.Errorf("--budget 0.4 --json: got\n%s%s", got.out, got.err)
	}
}

// TestValidateStrict makes warnings fail, and warns of files that define
// nothing and expressions that decide nothing.
func TestValidateStrict(t *testing.T) {
	t.Parallel()
	path := write(t, "a.yaml", "audience: a\nwhen: {event: A, where: 'properties.x > 1.0 && false'}\n---\n")
	empty := write(t, "empty.yaml", "# nothing yet\n")
	got := runWith(t, "", "validate", path, empty)
	if got.code != exitOK || !strings.Contains(got.err, "a.yaml:2:25: the expression is false for every event") || !strings.Contains(got.err, "empty.yaml: the file defines no audience") {
		t.Errorf("got code %d\n%s%s", got.code, got.out, got.err)
	}
	if got := runWith(t, "", "validate", path, "--strict"); got.code != exitDifference {
		t.Errorf("--strict: got code %d, want %d", got.code, exitDifference)
	}
	if got := runWith(t, "", "validate", path, "--log", path, "--from", "1h"); got.code != exitUsage {
		t.Errorf("--log and --from: got code %d, want %d", got.code, exitUsage)
	}
}

func TestValidateKnowsWhatASyncSupplies(t *testing.T) {
	t.Parallel()
	const rule = "{audience: a, when: {trait: %s, eq: gold}}\n---\n{entity: shop}\n---\n{sync: crm, directory: exports, path: a.csv, key: id%s}"
	log := write(t, "log.jsonl", `{"type":"identify","userId":"u","traits":{"plan":"free"},"timestamp":"2026-01-01T00:00:00Z"}`)
	for _, c := range []struct{ trait, sync, want string }{
		{"tier", ", columns: [{tier: level}]", ""},
		{"plan_b", ", columns: [plan_b]", ""},
		{"plan", ", columns: [plan]", "note"},
		{"tier", "", "note"},
		{"tier", ", columns: [tie]", "warning"},
		{"tier", ", columns: [tier], entity: shop", "warning"},
	} {
		_, stderr := mustRun(t, "validate", write(t, "a.yaml", fmt.Sprintf(rule, c.trait, c.sync)), "--log", log)
		got := ""
		if found := regexp.MustCompile(`(?m)^(\w+): .*no recorded`).FindStringSubmatch(stderr); found != nil {
			got = found[1]
		}
		if got != c.want {
			t.Errorf("%s with %q: got %q, want %q\n%s", c.trait, c.sync, got, c.want, stderr)
		}
	}
}

func TestSimulateCountsTheMembersAtTheEnd(t *testing.T) {
	t.Parallel()
	path := write(t, "a.yaml", "[{audience: cart, when: {event: Added, since: Paid, within: 1d}}, {audience: nobody, when: {event: B}}]")
	log := write(t, "log.jsonl", `{"event":"Added","userId":"paid","timestamp":"2026-01-01T00:00:00Z"}
{"event":"Added","userId":"early","timestamp":"2026-01-01T00:00:00Z"}
{"event":"Paid","userId":"paid","timestamp":"2026-01-01T00:01:00Z"}
{"event":"Added","anonymousId":"guest","timestamp":"2026-01-01T12:00:00Z"}
{"type":"identify","anonymousId":"guest","userId":"late","timestamp":"2026-01-01T12:01:00Z"}
`)
	for end, want := range map[string]string{"2026-01-01T13:00:00Z": "2 members", "2026-01-02T01:00:00Z": "1 member"} {
		_, stderr := mustRun(t, "simulate", "--audiences", path, "--log", log, "--end", end)
		if !regexp.MustCompile(`cart +` + want + ` at the end\n +nobody +0 members`).MatchString(stderr) {
			t.Errorf("until %s: got\n%swant %s", end, stderr, want)
		}
	}
}
