package audience

import (
	"errors"
	"fmt"
	"testing"
)

const measuredHead = "audience: a\nwhen: {event: A}\n"

func TestInvalidMeasurementsAreRefused(t *testing.T) {
	t.Parallel()
	for _, line := range []string{
		"holdout: 10", "holdout: {}", "holdout: {percent: 0}", "holdout: {percent: 100}", "holdout: {percent: 10.001}", `holdout: {percent: "10%"}`,
		"holdout: {percent: 10, seed: x}", "goal: B", "goal: {event: B}", "goal: {within: 1d}", "goal: {event: B, page: C, within: 1d}",
		"goal: {event: B, within: lifetime}", "goal: {event: B, within: 0}", "goal: {event: B, within: 1d, count: 2}", "goal: {event: B, within: 1d, sum: a..b}",
		"goal: {event: B, within: 1d, sum: {}}", "goal: {event: B, within: 1d, sum: {formula: ' '}}", "goal: {event: B, within: 1d, sum: {path: a}}",
		"tests: [{held_out: true, timeline: [], expect: []}]", "tests: [{timeline: [], expect: [{at: 0, converted: true}]}]",
	} {
		_, err := Parse("", []byte(measuredHead+line))
		if found, ok := errors.AsType[Diagnostics](err); !ok || found[0].Line != 3 {
			t.Errorf("%s: got %v", line, err)
		}
	}
	var many []*Definition
	for i := range MeasurementsMax + 1 {
		many = append(many, mustParseMeasured(t, fmt.Sprintf("audience: a%d\nwhen: {event: A}\nholdout: {percent: 1}", i)))
	}
	if CheckSet(many[1:]) != nil || CheckSet(many) == nil {
		t.Errorf("the limit is not %d measurements", MeasurementsMax)
	}
}

func mustParseMeasured(t *testing.T, source string) *Definition {
	t.Helper()
	defs, err := Parse("", []byte(source))
	if err != nil {
		t.Fatal(err)
	}
	return defs[0]
}

// TestMeasurementIdentity pins the text that stored enrollments and the split depend on.
func TestMeasurementIdentity(t *testing.T) {
	t.Parallel()
	const want = `{"audience":"a","goal":{"event":["B","C"],"sum":"total","within":"86400000ms"},"holdout":{"percent":0.07,"salt":"s"}}`
	d := mustParseMeasured(t, measuredHead+"linger: 1s\nholdout: {salt: s, percent: 0.070}\ngoal: {event: [C, B], within: 24h, sum: total}")
	text, err := d.YAML()
	if err != nil {
		t.Fatal(err)
	}
	for _, d := range []*Definition{d, mustParseMeasured(t, text), mustParseMeasured(t, string(d.Canonical()))} {
		if got := d.Measurement(); got != want {
			t.Errorf("got %s", got)
		}
	}
}

func TestGoalFormulaIsPartOfTheIdentity(t *testing.T) {
	t.Parallel()
	const want = `{"audience":"a","goal":{"event":["B"],"sum":{"formula":"properties.total / 100.0"},"within":"86400000ms"}}`
	d := mustParseMeasured(t, measuredHead+"goal: {event: B, within: 24h, sum: {formula: properties.total / 100.0}}")
	text, err := d.YAML()
	if err != nil {
		t.Fatal(err)
	}
	for _, d := range []*Definition{d, mustParseMeasured(t, text), mustParseMeasured(t, string(d.Canonical()))} {
		if got := d.Measurement(); got != want {
			t.Errorf("got %s, want %s", got, want)
		}
	}
}
