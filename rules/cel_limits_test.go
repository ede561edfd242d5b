package rules

import (
	"fmt"
	"strings"
	"testing"

	"github.com/usher-audiences/usher/rules/audience"
)

func TestCostlyExpressionIsRefusedUnlessStored(t *testing.T) {
	deep := "size(" + strings.Repeat("[", 33) + "1" + strings.Repeat("]", 33) + ") > 0"
	for _, form := range []string{
		"{audience: a, when: {event: A, where: %q}}",
		"{audience: a, when: {event: A, since: {event: B, where: %q}}}",
		"{audience: a, when: {sequence: [{event: A}, {event: B, where: %q}], within: 1d}}",
		"{audience: a, when: {last: {formula: %q}, of: A, eq: true}}",
		"{audience: a, when: {formula: %q}}",
		"{audience: a, when: {formula: x == true, with: {x: {formula: %q}}}}",
		"{audience: a, when: {event: A}, carry: {x: {formula: %q}}}",
		"{audience: a, when: {event: A}, goal: {event: B, within: 1d, where: %q}}",
		"{attribute: a, value: {formula: %q}}",
	} {
		const want = "33 levels deep: the limit is 32"
		text := fmt.Appendf(nil, form, deep)
		if _, err := Parse("f", text); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v, want %q", form, err, want)
		}
		stored, err := audience.Parse("f", text)
		if err != nil {
			t.Errorf("%s: %v", form, err)
			continue
		}
		if got := Judge(stored, idle); !strings.Contains(got.Error(), want) {
			t.Errorf("%s: got the warnings %v, want %q", form, got, want)
		}
	}
}
