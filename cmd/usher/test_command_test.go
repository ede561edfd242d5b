package main

import (
	"encoding/json"
	"encoding/xml"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

const testedYAML = `audience: keen
when:
  all:
    - {event: A, count: {gte: 2}, within: 1m}
    - {trait: plan, eq: pro}
linger: 30s
tests:
  - name: enters on the second, leaves a minute and the linger after the first
    traits: {plan: pro}
    timeline:
      - {at: 0s, track: A}
      - {at: 10s, track: A}
    expect:
      - {at: 10s, entered: true}
      - {at: 90s, exited: true}
  - name: free plans never do
    traits: {plan: free}
    timeline:
      - {at: 0s, track: A}
      - {at: 1s, track: A, properties: {price: 3}}
    expect: []
`

func TestTestPasses(t *testing.T) {
	t.Parallel()
	got := runWith(t, "", "test", write(t, "keen.yaml", testedYAML))
	if got.code != exitOK || got.out != "2 tests: 2 passed, 0 failed\n" || got.err != "" {
		t.Errorf("got code %d, out %q, err %q", got.code, got.out, got.err)
	}
}

// TestTestSaysWhatCouldNotBeCompared helps with a price that is no number, and with a
// trait that is no date.
func TestTestSaysWhatCouldNotBeCompared(t *testing.T) {
	t.Parallel()
	got := runWith(t, "", "test", write(t, "big.yaml", `audience: big
when: {all: [{event: A, where: {price: {gte: 100}}}, {trait: since, within_last: 3d}, {event: A, where: "properties.price > 9.0"}]}
tests:
  - timeline: [{at: 0s, identify: {since: "31.12.2025"}}, {at: 0s, track: A, properties: {price: "1,200"}}]
    expect: [{at: 0s, entered: true}]
`))
	for _, want := range []string{
		"  price of event A: 1 of 1 recorded values cannot be compared because they are not numbers or dates\n    recorded values: \"1,200\"\n",
		"  the trait since: 1 of 1 recorded values cannot be compared because they are not numbers or dates\n    recorded values: \"31.12.2025\"\n",
		"  where fails on 1 of 1 recorded event A, and is false for them: it cannot compare or convert a value\n    recorded values: properties.price \"1,200\"; ",
	} {
		if got.code != exitDifference || !strings.Contains(got.out, want) {
			t.Errorf("got code %d and\n%s\nwant in it\n%s", got.code, got.out, want)
		}
	}
}

// TestTestDifference shows each kind of first difference.
func TestTestDifference(t *testing.T) {
	t.Parallel()
	for _, c := range []struct{ name, from, to, want string }{
		{"surplus", "      - {at: 10s, entered: true}\n      - {at: 90s", "      - {at: 90s", `
FAIL keen: enters on the second, leaves a minute and the linger after the first (FILE:8:5)
          0s  traits {"plan":"pro"}
          0s  track A
         10s  track A
+        10s  -> entered, cause event
                [x] event A within 1m: 2, needs >= 2
                [x] trait plan: pro, needs = pro
-      1m30s  exited was expected, at FILE:14:9

2 tests: 1 passed, 1 failed
`},
		{"at another time", "at: 90s, exited", "at: 91s, exited", `
FAIL keen: enters on the second, leaves a minute and the linger after the first (FILE:8:5)
          0s  traits {"plan":"pro"}
          0s  track A
         10s  track A
         10s  -> entered, cause event
+      1m30s  -> exited, cause deadline
                [ ] event A within 1m: 0, needs >= 2
                [x] trait plan: pro, needs = pro
-      1m31s  exited was expected, at FILE:15:9

2 tests: 1 passed, 1 failed
`},
		{"missing", "    expect: []\n", "    expect: [{at: 2s, entered: true}]\n", `
FAIL keen: free plans never do (FILE:16:5)
          0s  traits {"plan":"free"}
          0s  track A
          1s  track A {"properties":{"price":3}}
-         2s  entered was expected, at FILE:21:14

2 tests: 1 passed, 1 failed
`},
		{"unusable", "track: A, properties: {price: 3}", `track: A, timestamp: "1930-01-01T00:00:00Z"`, `
FAIL keen: free plans never do (FILE:16:5)
  FILE:20:9: bad_timestamp: timestamp is outside the years 1970 to 9999: "1930-01-01T00:00:00Z"

2 tests: 1 passed, 1 failed
`},
	} {
		path := write(t, "keen.yaml", strings.Replace(testedYAML, c.from, c.to, 1))
		got := runWith(t, "", "test", path)
		want := strings.TrimPrefix(strings.ReplaceAll(c.want, "FILE", path), "\n")
		if got.code != exitDifference || got.out != want || got.err != "usher: 1 test of 2 failed\n" {
			t.Errorf("%s: got code %d, out\n%s\nerr %q\nwant\n%s", c.name, got.code, got.out, got.err, want)
		}
	}
}

func TestTestReports(t *testing.T) {
	t.Parallel()
	path := write(t, "keen.yaml", strings.Replace(testedYAML, "at: 90s, exited", "at: 91s, exited", 1)+`  - name: no year
    timeline: [{at: 0s, track: "<A>", timestamp: "1930-01-01T00:00:00Z"}]
    expect: []
`)
	report := filepath.Join(t.TempDir(), "report.xml")
	got := runWith(t, "", "test", path, "--json", "--junit", report)
	lines := strings.Split(strings.TrimSpace(got.out), "\n")
	var first testResult
	if err := json.Unmarshal([]byte(lines[0]), &first); err != nil || len(lines) != 3 {
		t.Fatalf("got %q: %v", got.out, err)
	}
	if first.Passed || first.Matched != 1 || len(first.Expected) != 2 || first.Observed[1] != (testTransition{At: "1m30s", Type: "exited"}) || first.Line != 8 {
		t.Errorf("got %+v", first)
	}
	data, err := os.ReadFile(report)
	if err != nil {
		t.Fatal(err)
	}
	var suites junitSuites
	if err := xml.Unmarshal(data, &suites); err != nil {
		t.Fatal(err)
	}
	if suites.Tests != 3 || suites.Failures != 1 || suites.Errors != 1 || len(suites.Suites) != 1 || len(suites.Suites[0].Cases) != 3 {
		t.Fatalf("got %+v", suites)
	}
	failure := suites.Suites[0].Cases[0].Failure
	if failure == nil || failure.Message != "exited at 1m31s was expected; exited at 1m30s happened" || !strings.Contains(failure.Text, "-> entered") {
		t.Errorf("got failure %+v", failure)
	}
	if e := suites.Suites[0].Cases[2].Error; e == nil || !strings.Contains(e.Message, "bad_timestamp") {
		t.Errorf("got error %+v", e)
	}
	if suites.Suites[0].Cases[1].Failure != nil {
		t.Errorf("the second test failed, too")
	}
}

// TestTestUsers gives lines without a user to the first that is named, with
// the traits of the beginning.
func TestTestUsers(t *testing.T) {
	t.Parallel()
	named := strings.ReplaceAll(testedYAML, "{at: 10s, track: A}", "{at: 10s, track: A, userId: someone}")
	if got := runWith(t, "", "test", write(t, "keen.yaml", named)); got.code != exitOK {
		t.Errorf("got code %d, out\n%s", got.code, got.out)
	}
	two := strings.ReplaceAll(named, "{at: 0s, track: A}", "{at: 0s, track: A, userId: other}")
	if got := runWith(t, "", "test", write(t, "keen.yaml", two)); got.code != exitDifference {
		t.Errorf("two users: got code %d, out\n%s", got.code, got.out)
	}
}

func TestTestNothing(t *testing.T) {
	t.Parallel()
	got := runWith(t, "", "test", write(t, "a.yaml", seenYAML))
	if got.code != exitOK || got.out != "" || got.err != "no tests in 1 audience\n" {
		t.Errorf("got code %d, out %q, err %q", got.code, got.out, got.err)
	}
	if got := runWith(t, "", "test"); got.code != exitUsage {
		t.Errorf("without a file: got code %d, want %d", got.code, exitUsage)
	}
	if got := runWith(t, "", "test", write(t, "wrong.yaml", "audience: seen\n")); got.code != exitUsage {
		t.Errorf("a wrong definition: got code %d, want %d", got.code, exitUsage)
	}
}

func TestTestAndExplainShowTheSameNearMiss(t *testing.T) {
	t.Parallel()
	rule := write(t, "shoes.yaml", `audience: shoes
when: {event: Viewed, where: {name: {contains: shoe}}}
tests:
  - timeline: [{at: 0s, event: Viewed, properties: {name: Red Shoes}}]
    expect: [{at: 0s, entered: true}]
`)
	const log = `{"userId": "ann", "event": "Viewed", "timestamp": "2026-01-01T00:00:00Z", "properties": {"name": "Red Shoes"}}
{"userId": "ann", "event": "Left", "timestamp": "2026-01-01T00:00:01Z"}
`
	const want = `needs name contains shoe, but name is "Red Shoes"`
	for _, args := range [][]string{{"test", rule}, {"explain", "shoes", "ann", "--audiences", rule, "--log", "-"}} {
		if got := runWith(t, log, args...); !strings.Contains(got.out, want) {
			t.Errorf("%s: got %q and %q, want %q", args[0], got.out, got.err, want)
		}
	}
}

func TestEntryAfterTheEndOfATestIsAWarning(t *testing.T) {
	t.Parallel()
	const wrong, right = "{event: Checkout Started, within: 1d}", "{event: Checkout Started, since: Order Completed, within: 1d}"
	for _, c := range []struct {
		name, when, lastLine, flag string
		code                       int
		warns                      bool
	}{
		{"the right rule", right, "", "--strict", exitOK, false},
		{"buyers are reminded", wrong, "", "--json", exitOK, true},
		{"strict", wrong, "", "--strict", exitDifference, true},
		{"a wait that ends before the entry", wrong, ", {at: 29m}", "--strict", exitOK, false},
		{"a wait that includes it", wrong, ", {at: 30m}", "--strict", exitDifference, false},
	} {
		got := runWith(t, "", "test", c.flag, write(t, "a.yaml", "audience: abandoned\nhold_for: 30m\nwhen: "+c.when+
			"\ntests: [{expect: [], timeline: [{at: 0s, event: Checkout Started}, {at: 5m, event: Order Completed}"+c.lastLine+"]}]"))
		warns := strings.Contains(got.err, "warning: abandoned") && strings.Contains(got.err, "entered at 30m")
		if got.code != c.code || warns != c.warns {
			t.Errorf("%s: got %+v, want code %d and a warning: %t", c.name, got, c.code, c.warns)
		}
	}
}

func TestEntityTestSaysHowToSetItsTraits(t *testing.T) {
	t.Parallel()
	const (
		paying = accountText + "audience: paying\nscope: account\nwhen: {trait: plan, eq: pro}\n"
		expect = `expect: [{at: 0s, key: "account:acme", entered: true}]`
	)
	wantOutput(t, exitDifference, `{at: 0s, userId: "account:ID", traits: {...}}`, "test",
		write(t, "a.yaml", paying+"tests: [{traits: {plan: pro}, timeline: [], "+expect+"}]"))
	wantOutput(t, exitOK, "1 passed", "test",
		write(t, "a.yaml", paying+`tests: [{timeline: [{at: 0s, userId: "account:acme", traits: {plan: pro}}], `+expect+"}]"))
}

func TestStrictWarningIsAFailureInTheReport(t *testing.T) {
	t.Parallel()
	report := filepath.Join(t.TempDir(), "report.xml")
	runWith(t, "", "test", "--strict", "--junit", report,
		write(t, "a.yaml", "{audience: a, hold_for: 1m, when: {event: A}, tests: [{expect: [], timeline: [{at: 0s, event: A}]}]}"))
	if got, err := os.ReadFile(report); err != nil || !strings.Contains(string(got), `failures="1"`) {
		t.Errorf("got %s and %v, want one failure", got, err)
	}
}
