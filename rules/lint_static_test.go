package rules

import (
	"flag"
	"fmt"
	"os"
	"strings"
	"testing"

	"github.com/usher-audiences/usher/rules/audience"
	"github.com/usher-audiences/usher/rules/membership"
)

var rewrite = flag.Bool("rewrite", false, "write what the script gives as what it should give")

// TestJudgeScript runs testdata/judge/findings.txt. Its documents are separated by "---" and form one set.
// Each line is followed by its findings, in comments that start with "#>".
func TestJudgeScript(t *testing.T) {
	const file = "testdata/judge/findings.txt"
	text, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	source := stripFindings(string(text))
	defs, err := audience.Parse("a.yaml", []byte(source))
	if err != nil {
		t.Fatal(err)
	}
	byLine := make(map[int][]string)
	for _, d := range Judge(defs, audience.SessionIdle) {
		byLine[d.Line] = append(byLine[d.Line], d.Message)
		if d.Note {
			byLine[d.Line][len(byLine[d.Line])-1] = "note: " + d.Message
		}
		if d.Column == 0 || d.File != "a.yaml" {
			t.Errorf("%s: a finding needs a place", d)
		}
	}
	var out strings.Builder
	for i, line := range strings.Split(strings.TrimSuffix(source, "\n"), "\n") {
		out.WriteString(line + "\n")
		for _, message := range byLine[i+1] {
			out.WriteString("#> " + message + "\n")
		}
	}
	if *rewrite {
		if err := os.WriteFile(file, []byte(out.String()), 0o600); err != nil {
			t.Fatal(err)
		}
	} else if out.String() != string(text) {
		t.Errorf("got\n%s", out.String())
	}
}

// stripFindings removes the comments, so that places do not move when they
// change.
func stripFindings(text string) string {
	var out strings.Builder
	for line := range strings.Lines(text) {
		if !strings.HasPrefix(line, "#> ") {
			out.WriteString(line)
		}
	}
	return out.String()
}

// linted returns the findings on one condition, without notes.
func linted(t *testing.T, when string) string {
	t.Helper()
	defs, err := audience.Parse("f", []byte("audience: a\nwhen: "+when+"\n---\naudience: plain\nwhen: {event: P}\n---\naudience: all-users\neveryone: true\nwhen: {none: [{event: Q, within: lifetime}]}\n"))
	if err != nil {
		t.Fatalf("%s: %v", when, err)
	}
	var out []string
	for _, d := range Judge(defs, audience.SessionIdle) {
		if !d.Note {
			out = append(out, d.String())
		}
	}
	return strings.Join(out, "\n")
}

// TestJudgeOfUsersWithoutHistory tries conditions that may be true for a user without history.
func TestJudgeOfUsersWithoutHistory(t *testing.T) {
	for text, want := range map[string]bool{
		"{event: X}":                                        false,
		"{event: X, count: 0}":                              true,
		"{event: X, count: {lt: 2}}":                        true,
		"{event: X, count: [0, 3]}":                         true,
		"{event: X, count: {not_in: [0]}}":                  false,
		"{event: X, count: {between: [0, 1]}}":              true,
		"{sum: p, of: X, lt: 10}":                           true,
		"{distinct: p, of: X, eq: 0}":                       true,
		"{avg: p, of: X, lt: 10}":                           false,
		"{avg: p, of: X, neq: 10}":                          true,
		"{avg: p, of: X, exists: false}":                    true,
		"{last: p, of: X, neq: a}":                          true,
		"{last: p, of: X, exists: false}":                   true,
		"{sequence: [{event: X}, {absent: Y, for: 1}]}":     false,
		"{not: {sequence: [{event: X}], lasts: 1d}}":        true,
		"{trait: p, neq: x}":                                true,
		"{trait: p, not_contains: x}":                       true,
		"{trait: p, neq: x, exists: true}":                  false,
		"{trait: p, exists: false}":                         true,
		"{not: {trait: p, exists: true}}":                   true,
		"{context: p, exists: false}":                       false,
		"{context: p, neq: x}":                              false,
		"{session: events, lt: 10}":                         false,
		"{session: id, exists: false}":                      false,
		"{not: {session: events, lt: 10}}":                  true,
		"{audience: plain}":                                 false,
		"{audience: plain, is: not_member}":                 true,
		"{audience: all-users}":                             true,
		"{held: {event: X}, for: 1m}":                       false,
		"{held: {none: [{event: X, within: 1d}]}, for: 1m}": true,
		"{time: {hour: 9}}":                                 true,
		"{not: {time: {hour: {gte: 0}, weekday: mon}}}":     true,
		"{bucket: {percent: 10}}":                           true,
		"{all: [{event: X}, {time: {hour: 9}}]}":            false,
		"{any: [{event: X}, {time: {hour: 9}}]}":            true,
		"{none: [{event: X, within: 1d}]}":                  true,
		"{at_least: {n: 2, of: [{event: X}, {bucket: {percent: 5}}, {time: {hour: 3}}]}}": true,
		"{at_least: {n: 2, of: [{event: X}, {event: Y}, {time: {hour: 3}}]}}":             false,
	} {
		if got := linted(t, text); strings.Contains(got, "users without any history") != want || want != (got != "") {
			t.Errorf("%s: got %q, want that it says so: %v", text, got, want)
		}
	}
}

func TestJudgeOfKnownAndAnonymousUsers(t *testing.T) {
	t.Parallel()
	const everyGuest = "every guest enters"
	for text, want := range map[string]string{
		"{user: known}": "",
		"{all: [{user: known}, {none: [{event: X, within: lifetime}]}]}": "",
		"{all: [{user: anonymous}, {event: X}]}":                         "",
		"{trait: userId, eq: u1}":                                        "",
		"{trait: user_id, blank: false}":                                 "",
		"{user: anonymous}":                                              everyGuest,
		"{not: {user: known}}":                                           everyGuest,
		"{any: [{user: anonymous}, {event: X}]}":                         everyGuest,
		"{all: [{user: anonymous}, {none: [{event: X, within: 1d}]}]}":   everyGuest,
		"{all: [{user: anonymous}, {user: known}]}":                      "never true",
		"{all: [{event: X}, {trait: userId, exists: false}]}":            "matches everybody",
		"{trait: userId, blank: true}":                                   "matches everybody",
		"{trait: userId, exists: true}":                                  "matches nobody",
		"{context: userId, blank: false}":                                "matches nobody",
	} {
		if got := linted(t, text); !strings.Contains(got, want) || want == "" && got != "" {
			t.Errorf("%s: got %q, want %q", text, got, want)
		}
	}
}

func TestJudgeFindsWhatIsSurelyNotMeant(t *testing.T) {
	for text, want := range map[string]string{
		"{all: [{trait: p, eq: a}, {none: [{event: X}]}]}":                                                "enter when their session ends",
		"{all: [{trait: p, eq: a}, {none: [{event: X, within: lifetime}]}]}":                              "",
		"{all: [{trait: p, eq: a}, {not: {event: X, within: 10m}}]}":                                      "",
		"{all: [{trait: p, eq: a}, {not: {event: X, within: {session: true, last: 1m}}}]}":                "enter when their session ends",
		"{all: [{trait: p, eq: a}, {not: {sequence: [{event: X}]}}]}":                                     "enter when their session ends",
		"{all: [{event: Y}, {none: [{event: X}]}]}":                                                       "",
		"{all: [{session: pages, gte: 2}, {none: [{event: X}]}]}":                                         "",
		"{all: [{sequence: [{event: Y}, {absent: Z, for: 5m}]}, {none: [{event: X}]}]}":                   "",
		"{all: [{sequence: [{event: Y}, {absent: Z, for: 5m}], within: lifetime}, {none: [{event: X}]}]}": "",
		"{all: [{sequence: [{event: Y}, {absent: X, for: 5m}], lasts: 1d}, {none: [{event: X}]}]}":        "",
		"{time: {hour: {gte: 22, lt: 6}}}":                                                                "no hour matches",
		"{time: {hour: 24}}":                                                                              "no hour matches",
		"{session: idle, gte: 30m}":                                                                       "idle never reaches 30m",
		"{session: idle, between: [1m, 1h]}":                                                              "idle never reaches 1h",
		"{session: idle, gt: 29m}":                                                                        "",
		"{session: age, gt: 2h}":                                                                          "",
		"{event: X, where: {properties.plan: pro}}":                                                       "write plan",
		"{event: X, where: {id: 9007199254740993}}":                                                       "IEEE 754",
		"{event: X, where: {id: 9007199254740991}}":                                                       "",
		"{trait: p, between: [10, 5]}":                                                                    "bounds of between are reversed",
		"{trait: p, between: [5, 5]}":                                                                     "",
		"{bucket: {percent: 0.001}}":                                                                      "percent rounds to 0.00",
		"{sum: p, of: X, gte: 4097, within: 1d}":                                                          "",
		"{trait: p, in: []}":                                                                              "in of an empty list is never true",
		"{trait: p, contains: \"\"}":                                                                      "contains of an empty text is true of every value",
		"{sequence: [{event: X, within: 5m}, {event: Y}]}":                                                "no effect on the first step",
		"{sequence: [{event: X}, {absent: Y, for: 45m}]}":                                                 "a session ends after 30m",
		"{sequence: [{event: X}, {absent: Y, for: 45m}], lasts: 1d}":                                      "",
	} {
		if got := linted(t, text); want == "" && got != "" || !strings.Contains(got, want) {
			t.Errorf("%s: got %q, want %q", text, got, want)
		}
	}
}

func TestJudgeNotesHowExactASumIs(t *testing.T) {
	defs, err := audience.Parse("f", []byte("audience: a\nwhen: {sum: price, of: X, within: 7h, gte: 100}\n---\naudience: b\nwhen: {sum: price, of: X, gte: 100}\n"+
		"---\naudience: c\nwhen: {sum: price, of: X, within: 1d, gte: 100}\n"))
	if err != nil {
		t.Fatal(err)
	}
	found := Judge(defs, audience.SessionIdle)
	if len(found) != 1 || !found[0].Note || found[0].Message != "the sum over 7h is exact up to 4096 events per user; beyond that, only the latest count" {
		t.Errorf("got %v", found)
	}
}

// TestJudgeIsQuietAboutSamples expects no finding in the project's own samples.
func TestJudgeIsQuietAboutSamples(t *testing.T) {
	spec := readForTest(t, "SPEC.md")
	_, spec, _ = strings.Cut(spec, "```yaml\n")
	spec, _, _ = strings.Cut(spec, "```")
	for _, source := range []string{spec, readForTest(t, "../internal/ops/workload/audiences.yaml")} {
		defs, err := audience.Parse("a.yaml", []byte(source))
		if err != nil {
			t.Fatal(err)
		}
		for _, d := range Judge(defs, audience.SessionIdle) {
			if !d.Note {
				t.Errorf("got %v", d)
			}
		}
	}
}

func readForTest(t *testing.T, file string) string {
	t.Helper()
	text, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

// TestEveryKind compiles conditions of every kind, and fails if a new kind is incomplete.
func TestEveryKind(t *testing.T) {
	for _, when := range audience.Examples() {
		defs, err := Parse("f", []byte("audience: a\nwhen: "+when+"\n---\naudience: buyers\nwhen: {event: Order Completed}\n---\nattribute: views\nvalue: {event: Product Viewed}\n---\nmodel: account\n"))
		if err != nil {
			t.Fatalf("%s: %v", when, err)
		}
		if _, err := Compile(1, []audience.Versioned{{Definition: defs[0]}, {Definition: defs[1]}, {Definition: defs[2]}, {Definition: defs[3]}}); err != nil {
			t.Errorf("%s: %v", when, err)
		}
	}
}

// FuzzJudge checks, for any definitions that parse, that linting does not panic and that Compile accepts or
// rejects them.
func FuzzJudge(f *testing.F) {
	for _, when := range audience.Examples() {
		f.Add("audience: a\nwhen: " + when + "\n")
	}
	event := `{"type":"track","event":"Order Completed","userId":"u","properties":{"price":"x","total":[1,{}]},"context":{"page":{"path":7}},"traits":{"plan":null}}`
	set, err := Compile(0, nil)
	if err != nil {
		f.Fatal(err)
	}
	ev, err := set.DecodeEvent([]byte(event), membership.JSON)
	if err != nil {
		f.Fatal(err)
	}
	f.Fuzz(func(t *testing.T, text string) {
		defs, err := Parse("f", []byte(text))
		if err != nil {
			return
		}
		s := NewSightings(defs)
		s.Event(ev, 1)
		s.Traits(&TraitUpdate{Traits: map[string]any{"plan": 3.0}}, 2)
		for _, d := range append(Judge(defs, audience.SessionIdle), s.Findings()...) {
			if d.Message == "" {
				t.Errorf("a finding says nothing of %q", text)
			}
		}
		versioned := make([]audience.Versioned, len(defs))
		for i, d := range defs {
			versioned[i] = audience.Versioned{Definition: d, Version: 1}
		}
		if _, err := Compile(1, versioned); err != nil && err.Error() == "" {
			t.Errorf("refused without a reason: %q", text)
		}
	})
}

// TestLongLists would take minutes if every value of a list were compared with every
// other.
func TestLongLists(t *testing.T) {
	var text strings.Builder
	for a := range 12 {
		fmt.Fprintf(&text, "---\naudience: listed-%d\nwhen: {event: Seen, where: {sku: {in: [v0", a)
		for i := range 25_000 {
			fmt.Fprintf(&text, ", v%d", i+a)
		}
		text.WriteString("]}}}\n")
	}
	defs, err := Parse("listed.yaml", []byte(text.String()))
	if err != nil {
		t.Fatal(err)
	}
	if found := Judge(defs, 1000); len(found) > 0 {
		t.Errorf("found %v, want nothing", found)
	}
	versioned := make([]audience.Versioned, len(defs))
	for i, d := range defs {
		versioned[i] = audience.Versioned{Definition: d, Version: 1}
	}
	if _, err := Compile(1, versioned); err != nil {
		t.Error(err)
	}
}

func TestRefToATraitNamesTheRemedy(t *testing.T) {
	t.Parallel()
	for _, when := range []string{
		"{event: A, where: {n: {ref: traits.n}}}", "{event: A, where: {n: {gt: {ref: traits.n}}}}", "{sequence: [{event: A, where: {n: {ref: traits.n}}}]}",
	} {
		if _, err := Parse("f", []byte("audience: a\nwhen: "+when)); err == nil || !strings.Contains(err.Error(), "{trait: NAME") {
			t.Errorf("%s: got %v, want an error that names the trait condition", when, err)
		}
	}
}

func TestFormulasThatMisleadGetAWarning(t *testing.T) {
	t.Parallel()
	const with, wait = ", with: {n: {event: A, within: 7d}, s: {event: B}, x: {trait: x}}}", "\nhold_for: 1h"
	for when, want := range map[string]string{
		"{formula: n > s && x != true" + with:                           "bool(x)",
		"{formula: n > s && 1.5 == x" + with:                            "double(x)",
		"{formula: n > 1.5 * x" + with:                                  "double(x)",
		"{formula: x <= n" + with:                                       "double(x)",
		"{formula: n > x.size() && x == 'plan-x'" + with:                "",
		"{formula: n > s && x >= '2027-01-01'" + with:                   "",
		"{formula: n > s && bool(x) == true" + with:                     "",
		"{formula: n > double(x) && s == 0.0" + with + wait:             "",
		"{formula: n > 0.0, with: {n: {event: A, within: 10m}}}" + wait: "at most 10m",
	} {
		if got := linted(t, when); !strings.Contains(got, want) || want == "" && got != "" {
			t.Errorf("%s: got %q, want %q", when, got, want)
		}
	}
}
