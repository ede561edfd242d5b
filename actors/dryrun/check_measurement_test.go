package dryrun_test

import (
	"os"
	"testing"

	"github.com/usher-audiences/usher/actors/dryrun"
	"github.com/usher-audiences/usher/rules/audience"
)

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
