package control

import (
	"context"
	"strings"
	"testing"

	"github.com/usher-audiences/usher/actors/session"
	"github.com/usher-audiences/usher/internal/testutil"
	"github.com/usher-audiences/usher/rules"
	"github.com/usher-audiences/usher/rules/audience"
)

func runTestOf(ctx context.Context, t *testing.T, expect string) audience.Diagnostics {
	t.Helper()
	text := "audience: a\nwhen: {event: A, within: 1h}\ntests: [{name: one, timeline: [{at: 1m, track: A}], expect: [" + expect + "]}]"
	defs, err := rules.Parse("a.yaml", []byte(text))
	testutil.Must(t, err)
	set, err := rules.Compile(1, []audience.Versioned{{Definition: defs[0], Version: 1}})
	testutil.Must(t, err)
	return runTests(ctx, set, defs, session.Config{})
}

func TestFailingTestIsNamedWithItsFirstDifference(t *testing.T) {
	t.Parallel()
	const entry = "{at: 1m, entered: true}"
	if got := runTestOf(t.Context(), t, entry); len(got) != 0 {
		t.Errorf("a test that passes: got %v, want nothing", got)
	}
	for expect, want := range map[string]string{
		"":                                 "user entered at 1m, which it does not expect",
		"{at: 0s, entered: true}":          "the expected entry at 0s is missing",
		entry + ", {at: 5m, exited: true}": "the expected exit at 5m is missing",
		entry + ", {at: 2h, exited: true}": "user exited at 1h1m, which it does not expect",
	} {
		got := runTestOf(t.Context(), t, expect)
		if want = `the test "one" of a fails: ` + want; len(got) != 1 || got[0].Note || got[0].Message != want {
			t.Errorf("%s: got %v, want %s", expect, got, want)
		}
	}
}

func TestTestsThatWereNotRunAreNoted(t *testing.T) {
	t.Parallel()
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	if got := runTestOf(ctx, t, ""); len(got) != 1 || !got[0].Note || !strings.Contains(got[0].Remedy, "usher test") {
		t.Errorf("got %v, want a note", got)
	}
}

func TestTestsNeedNoLoadOfTheirModel(t *testing.T) {
	t.Parallel()
	defs, err := rules.Parse("a.yaml", []byte(`
- {model: product, id: product_id}
- audience: a
  when: {event: A, where: {product_id.brand: Acme}, within: 1h}
  tests:
    - timeline: [{at: 0s, rows: {product: {p1: {brand: Acme}}}}, {at: 1m, track: A, properties: {product_id: p1}}]
      expect: [{at: 1m, entered: true}]
`))
	testutil.Must(t, err)
	planned, err := rules.Compile(1, []audience.Versioned{{Definition: defs[0], Version: 1}, {Definition: defs[1], Version: 1}})
	testutil.Must(t, err)
	set, err := withAllColumns(planned.WithColumns(nil))
	testutil.Must(t, err)
	if got := runTests(t.Context(), set, defs, session.Config{}); len(got) != 0 {
		t.Errorf("got %v, want no failure", got)
	}
}
