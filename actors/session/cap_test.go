package session_test

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"

	"github.com/usher-audiences/usher/rules"
	"github.com/usher-audiences/usher/rules/audience"
	"github.com/usher-audiences/usher/rules/membership"
)

const (
	week       = 7 * 24 * 60 * 60 * 1000
	cappedYAML = `
- {audience: checkout, when: {event: Checkout, within: 30d}}
- {audience: cart, when: {event: Cart, within: 30d}}
- {audience: browse, when: {event: Browse, within: 30d}}
- {audience: brief, when: {event: Brief, within: 1s}}
- {cap: marketing, audiences: [checkout, cart, browse, brief], max_entries: {count: 2, within: 7d}}
`
)

// TestMergeJoinsCaps has each id use one slot. The membership that moves uses none, so the third audience
// waits for the older of the two.
func TestMergeJoinsCaps(t *testing.T) {
	t.Parallel()
	p := newUserSet(t, compileYAML(t, 1, cappedYAML))
	demandTransitions(t, p.settle(p.event("a", `{"event":"Browse","anonymousId":"a"}`), p.event("u", `{"event":"Cart","userId":"u"}`)),
		"a entered browse by session_start", "u entered cart by session_start")
	demandTransitions(t, p.settle(p.event("u", signUp)), "a exited browse by merge", "u entered browse by merge")
	demandTransitions(t, p.settle(p.event("u", `{"event":"Checkout","userId":"u"}`)))

	at, _ := p.keys["u"].Applied()
	x, _ := p.keys["u"].Explain(at, "checkout", nil)
	got, err := json.Marshal(x.Gates)
	want := fmt.Sprintf(`[{"rule":"cap","cap":"marketing","text":"across the audiences of marketing, entered 2 of 2 times within 7d","until":%d}]`, start+1000+week)
	if err != nil || string(got) != want {
		t.Errorf("got the gates %s, %v; want %s", got, err, want)
	}

	p.late += week
	out := p.step("u", rules.Input{Kind: rules.TickInput})
	if len(out.Transitions) != 1 || out.Transitions[0].Position != (membership.Position{At: start + 1000 + week}) {
		t.Errorf("got %+v, want an entry a week after the first", out.Transitions)
	}
}

// TestCapDelaysExpiry keeps a visitor's used slots beyond the retention of an hour, until the window ends.
func TestCapDelaysExpiry(t *testing.T) {
	t.Parallel()
	p := newUserSet(t, compileYAML(t, 1, cappedYAML).WithForgetAnonymous(60*60*1000))
	entries := 0
	for range 3 {
		for _, c := range p.event("a", `{"event":"Brief","anonymousId":"a"}`).Transitions {
			if c.Kind == membership.Entered {
				entries++
			}
		}
		p.late += week / 7
	}
	if entries != 2 {
		t.Errorf("got %d entries in three days, want 2", entries)
	}
	p.late += week
	if out := p.step("a", rules.Input{Kind: rules.TickInput}); out.Expired != start+2000+week/7+week {
		t.Errorf("expired at %d, want a week after the last entry", out.Expired-start)
	}
}

func TestCapsAreLimited(t *testing.T) {
	t.Parallel()
	text := "- {audience: a, when: {event: A}}\n"
	for n := 1; n <= audience.CapsMax+1; n++ {
		text += fmt.Sprintf("- {cap: c%d, audiences: [a], max_entries: {count: 1, per: day}}\n", n)
		defs, err := rules.Parse("caps.yaml", []byte(text))
		if err != nil {
			t.Fatal(err)
		}
		err = audience.CheckSet(defs)
		if refused := err != nil && strings.Contains(err.Error(), "more than 16 caps"); refused != (n > audience.CapsMax) {
			t.Errorf("%d caps: got %v", n, err)
		}
	}
}
