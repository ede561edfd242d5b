package audience

import (
	"slices"
	"testing"
)

func parsedWhen(t *testing.T, when string) Condition {
	t.Helper()
	defs, err := Parse("f", []byte("audience: a\neveryone: true\nwhen: "+when))
	if err != nil {
		t.Fatalf("%s: %v", when, err)
	}
	return defs[0].When
}

func TestEveryKindSaysWhichTraitsItReads(t *testing.T) {
	t.Parallel()
	for _, when := range Examples() {
		Walk(parsedWhen(t, when), func(c Condition) {
			if _, known := classifyReads(c); !known {
				t.Errorf("%s: classifyReads lacks a case for %T", when, c)
			}
		})
	}
}

func TestTraitsAreReadWithTheirRoles(t *testing.T) {
	t.Parallel()
	const tz = "tz: {trait: zone}"
	roles := map[TraitRole]string{CurrentValue: "current ", EarlierValue: "earlier ", ZoneName: "tz "}
	for when, want := range map[string][]string{
		"{not: {trait: plan, eq: pro}}":                                {"current plan"},
		"{changed: plan, to: free, within: 1d}":                        {"earlier plan", "current plan"},
		"{formula: n > 1, with: {n: {trait: seats}}}":                  {"current seats"},
		"{trait: pets, some: {due: {within_last: 1d, " + tz + "}}}":    {"current pets", "tz zone"},
		"{time: {hour: 9, " + tz + "}}":                                {"tz zone"},
		"{event: A, within: {this: day, " + tz + "}}":                  {"tz zone"},
		"{sum: n, of: A, gt: 1, per: {calendar: day, " + tz + "}}":     {"tz zone"},
		"{context: due, within_next: 1d, " + tz + "}":                  {"tz zone"},
		"{event: A, where: {plan: pro}, within: {this: day, tz: UTC}}": nil,
	} {
		var got []string
		Walk(parsedWhen(t, when), func(c Condition) {
			for _, read := range TraitsRead(c) {
				got = append(got, roles[read.Role]+read.Path)
			}
		})
		if !slices.Equal(got, want) {
			t.Errorf("%s: got %q, want %q", when, got, want)
		}
	}
}
