package dryrun_test

import (
	"os"
	"testing"

	"github.com/usher-audiences/usher/actors/dryrun"
	"github.com/usher-audiences/usher/actors/session"
	"github.com/usher-audiences/usher/rules"
	"github.com/usher-audiences/usher/rules/audience"
)

// checkAll runs every test block of a source.
func checkAll(t *testing.T, source []byte, each func(test *audience.Test, o *dryrun.Outcome, err error)) {
	t.Helper()
	defs, err := rules.Parse("attributes.yaml", source)
	if err != nil {
		t.Fatal(err)
	}
	var versioned []audience.Versioned
	for _, d := range defs {
		again, err := rules.Parse("canonical", d.Canonical())
		if err != nil || again[0].Digest() != d.Digest() {
			t.Fatalf("%s does not read back: %v", d.Canonical(), err)
		}
		versioned = append(versioned, audience.Versioned{Definition: d, Version: 1})
	}
	set, err := rules.Compile(1, versioned)
	if err != nil {
		t.Fatal(err)
	}
	for _, d := range defs {
		for i := range d.Tests {
			o, err := dryrun.Check(set, d.Audience, &d.Tests[i], session.Config{})
			each(&d.Tests[i], o, err)
		}
	}
}

func TestAttributeCases(t *testing.T) {
	t.Parallel()
	source, err := os.ReadFile("testdata/attributes.yaml")
	if err != nil {
		t.Fatal(err)
	}
	checkAll(t, source, func(test *audience.Test, o *dryrun.Outcome, err error) {
		if err != nil {
			t.Errorf("%s: %v", test.Name, err)
		} else if !o.Passed() {
			t.Errorf("%s: missing %+v, surplus %+v, wrong %v", test.Name, o.Missing, o.Surplus, o.Wrong)
		}
	})
}

func TestWrongValuesFail(t *testing.T) {
	t.Parallel()
	const source = `
attribute: n
value: {event: A}
---
audience: a
when: {event: A}
carry: {n: {attribute: n}}
tests:
  - {name: data, timeline: [{at: 0s, track: A}], expect: [{at: 0s, entered: true, data: {}}]}
  - {name: attribute n, timeline: [{at: 0s, track: A}], expect: [{at: 0s, entered: true}, {at: 1s, attributes: {n: null}}]}
  - {name: unknown, timeline: [], expect: [{at: 0s, attributes: {typo: null}}]}
`
	checkAll(t, []byte(source), func(test *audience.Test, o *dryrun.Outcome, err error) {
		if (err != nil) != (test.Name == "unknown") || err == nil && (o.Passed() || o.Wrong.What != test.Name) {
			t.Errorf("%s: got %+v, %v", test.Name, o, err)
		}
	})
}

func TestMeasurementCases(t *testing.T) {
	t.Parallel()
	source, err := os.ReadFile("testdata/measurement.yaml")
	if err != nil {
		t.Fatal(err)
	}
	checkAll(t, source, func(test *audience.Test, o *dryrun.Outcome, err error) {
		if err != nil {
			t.Errorf("%s: %v", test.Name, err)
		} else if !o.Passed() {
			t.Errorf("%s: missing %+v, surplus %+v, wrong %v", test.Name, o.Missing, o.Surplus, o.Wrong)
		}
	})
}

func TestWrongConversionsFail(t *testing.T) {
	t.Parallel()
	const source = `
audience: a
when: {event: A}
holdout: {percent: 10}
goal: {event: B, within: 1d, sum: total}
tests:
  - {name: converted, held_out: true, timeline: [{at: 0s, track: A}], expect: [{at: 1s, converted: true}]}
  - {name: revenue, held_out: true, timeline: [{at: 0s, track: A}, {at: 1s, track: B}], expect: [{at: 1s, converted: true, revenue: 1}]}
`
	checkAll(t, []byte(source), func(test *audience.Test, o *dryrun.Outcome, err error) {
		if err != nil || o.Wrong == nil || o.Wrong.What != test.Name {
			t.Errorf("%s: %+v, %v", test.Name, o, err)
		}
	})
}
