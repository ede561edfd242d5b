package rules

import (
	"slices"
	"strings"
	"testing"

	"github.com/usher-audiences/usher/rules/audience"
)

// wantFinding requires one finding with a text, or none for "".
func wantFinding(t *testing.T, when string, got audience.Diagnostics, want string) {
	t.Helper()
	if len(got) != min(len(want), 1) || !strings.Contains(got.Error(), want) {
		t.Errorf("%s: got %v, want %q", when, got, want)
	}
}

func TestEventsThatAFormulaSkipsAreCounted(t *testing.T) {
	t.Parallel()
	bodies := []string{`"event":"A","properties":{"n":1,"k":"a"}`, `"event":"A","properties":{"k":"b"}`}
	for sum, want := range map[string]string{
		`{formula: "-properties.n"}`:                             `skips 1 of 2 recorded event A, which lack a key such as "n"`,
		`{formula: "-properties.n"}, where: {k: a}`:              "",
		`{formula: "-properties.n"}, where: "has(properties.n)"`: "",
		`{formula: "properties.?n.orValue(1.0)"}`:                "",
		`{formula: "has(properties.n) ? properties.n : null"}`:   "",
	} {
		got := show(t, NewSightings(parseRule(t, `{of: A, gt: 0, sum: `+sum+`}`)), bodies...).Findings()
		wantFinding(t, sum, got, want)
		if len(got) > 0 && !got[0].Note {
			t.Errorf("%s: got a warning, want a note", sum)
		}
	}
}

func TestAcceptingAnyValuesLeavesWhatNeverOccurs(t *testing.T) {
	t.Parallel()
	for when, want := range map[string]string{
		`{event: A, where: {v: 2}}`:                    "",
		`{event: A, where: "properties.v > 2"}`:        "",
		`{trait: v, eq: 2}`:                            "",
		`{event: B}`:                                   "the log has no event B",
		`{event: A, where: {v: 2, w: 1}}`:              "has w",
		`{event: A, where: "properties.w > 2"}`:        "has properties.w",
		`{sum: w, of: A, gt: 1}`:                       "has w",
		`{sum: {formula: properties.w}, of: A, gt: 1}`: "has no result",
		`{trait: w, eq: 2}`:                            "has the trait w",
	} {
		s := NewSightings(parseRule(t, when))
		s.AcceptAnyValues()
		wantFinding(t, when, show(t, s, valuesOf("v", "1")...).Findings(), want)
	}
}

func TestRecordedObjectRefutesANoteAboutLists(t *testing.T) {
	t.Parallel()
	for _, when := range []string{
		`{event: A, where: {v.a: 1, v.b: 2}}`, `{sum: v.b, of: A, where: {v.a: 1}, gt: 1}`, `{all: [{trait: v.a, eq: 1}, {trait: v.b, eq: 2}]}`,
	} {
		defs := parseRule(t, when)
		notes := Judge(defs, audience.SessionIdle)
		if len(notes) != 1 {
			t.Fatalf("%s: got %v, want one note", when, notes)
		}
		for v, want := range map[string]bool{`{"a":1,"b":2}`: true, `[{"a":1,"b":2}]`: false, `null`: false} {
			if got := show(t, NewSightings(defs), valuesOf("v", v)...).Refutes(&notes[0]); got != want {
				t.Errorf("%s on %s: got %v, want %v", when, v, got, want)
			}
		}
	}
}

func TestEveryFormOfACELPathIsRead(t *testing.T) {
	t.Parallel()
	for _, where := range []string{
		`has(properties.x)`, `properties.?x.hasValue()`, `properties['x'] == 1`, `properties[?'x'].hasValue()`, `'x' in properties`,
		`properties[properties.x] == 1`,
	} {
		set, err := Compile(1, []audience.Versioned{{Definition: parseRule(t, `{event: A, where: "`+where+`"}`)[0], Version: 1}})
		if err != nil {
			t.Fatal(err)
		}
		if got := set.ReadPaths(); !slices.Contains(got, "x") {
			t.Errorf("%s: got %v, want x among them", where, got)
		}
	}
}

func TestResentOrderIsFoundUnderEcommerce(t *testing.T) {
	t.Parallel()
	for id, want := range map[string]string{"T1": "--deduplicate-by ecommerce.transaction_id", "(not set)": ""} {
		order := `"event":"A","properties":{"ecommerce":{"transaction_id":"` + id + `"},"batch":`
		wantFinding(t, id, show(t, NewSightings(parseRule(t, `{event: A, count: 2}`)), order+"1}", order+"2}").Findings(), want)
	}
}
