package rules

import (
	"strings"
	"testing"

	"github.com/usher-audiences/usher/rules/audience"
)

func TestNamedValuesAreChecked(t *testing.T) {
	t.Parallel()
	const when = "{formula: n > 1.0, with: {n: {event: A}}}"
	for _, c := range []struct{ source, want string }{
		{"[{attribute: n, value: {event: B}}, {audience: a, when: " + when + "}]", "both an attribute and a value"},
		{"{attribute: a, value: {formula: n, with: {n: {attribute: a}}}}", "circular"},
		{"{audience: a, when: {formula: n, with: {n: {attribute: b}}}}", `no attribute "b"`},
		{"{audience: a, when: {formula: n, with: {in: {event: A}}}}", "reserved word"},
		{"{audience: a, when: {formula: n, with: {n: {session: idle}}}}", "every millisecond"},
		{"{audience: a, when: {any: [" + strings.Repeat(when+",", 128) + "]}}", "more than 256 conditions"},
		{"{audience: a, when: {event: A}, carry: {f: {formula: n, with: {n: {session: id}}, trusted_only: true}}}", "reads the session"},
	} {
		defs, err := Parse("f", []byte("---\n"+c.source))
		if err == nil {
			var versioned []audience.Versioned
			for _, d := range defs {
				versioned = append(versioned, audience.Versioned{Definition: d})
			}
			_, err = Compile(1, versioned)
		}
		if err == nil || !strings.Contains(err.Error(), c.want) {
			t.Errorf("%.100s: got %v, want an error with %q", c.source, err, c.want)
		}
	}
}
