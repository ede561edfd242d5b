package main

import (
	"fmt"
	"regexp"
	"testing"
	"time"

	"github.com/usher-audiences/usher"
	"github.com/usher-audiences/usher/internal/ops/demo"
	"github.com/usher-audiences/usher/rules/audience"
)

func TestLine(t *testing.T) {
	t.Parallel()
	at := time.Date(2026, 11, 23, 10, 0, 0, 123e6, time.Local)
	tests := []struct {
		transition usher.Transition
		want       string
	}{
		{
			usher.Transition{
				Type: usher.Entered, Audience: "high-intent", Key: "u_42", At: at, Cause: usher.CauseEvent,
				Because: []usher.Reason{
					{Condition: "event Pricing Viewed", Observed: 3, Needs: ">= 3", True: true},
					{Condition: "trait plan", Observed: "free", Needs: "in [free, trial]", True: true},
					{Condition: "event Order Completed", Observed: 0, Needs: ">= 1"},
				},
			},
			"10:00:00.123 entered high-intent              u_42                 event         | event Pricing Viewed: 3, needs >= 3, trait plan: free, needs in [free, trial]",
		},
		{
			usher.Transition{
				Type: usher.Exited, Audience: "an-audience-with-a-very-long-name", Key: "u", At: at, Cause: usher.CauseSessionEnd,
				Because: []usher.Reason{{Condition: "trait plan", Needs: "= pro", Inexact: true}},
			},
			"10:00:00.123 exited  an-audience-with-a-very-long-name u                    session_end   | trait plan: nothing, needs = pro (inexact)",
		},
		{
			usher.Transition{
				Type: usher.Exited, Audience: "a", Key: "u", At: at, Cause: usher.CauseEvent,
				Because: []usher.Reason{
					{Condition: "event Refund", Observed: 0, Needs: ">= 1"},
					{Condition: "event Order", Observed: 1, Needs: ">= 1", True: true, Decisive: true, Negated: true},
				},
			},
			"10:00:00.123 exited  a                        u                    event         | event Order: 1, needs not >= 1",
		},
		{
			usher.Transition{Type: usher.Exited, Audience: "a", Key: "u", At: at, Cause: usher.CauseRuleChanged},
			"10:00:00.123 exited  a                        u                    rule_changed",
		},
	}
	for _, tt := range tests {
		if got := formatTransition(tt.transition); got != tt.want {
			t.Errorf("line\n got %q\nwant %q", got, tt.want)
		}
	}
}

func TestShortDuration(t *testing.T) {
	t.Parallel()
	for d, want := range map[time.Duration]string{
		0: "0.00 ms", 420 * time.Microsecond: "0.42 ms", 1250 * time.Microsecond: "1.2 ms", 99 * time.Millisecond: "99.0 ms",
		1500 * time.Millisecond: "1500 ms", 61 * time.Second: "1m1s",
	} {
		if got := shortDuration(d); got != want {
			t.Errorf("shortDuration(%v) = %q, want %q", d, got, want)
		}
	}
}

// TestTally checks the demo's summary.
func TestTally(t *testing.T) {
	t.Parallel()
	n := demo.NewTally(definition(t, buyersText))
	now := time.Now()
	n.Published("m1", now)
	n.Received(usher.Transition{Type: usher.Entered, Audience: "buyers", MessageID: "m1", Cause: usher.CauseEvent}, now.Add(3*time.Millisecond))
	n.Received(usher.Transition{Type: usher.Exited, Audience: "buyers", At: now, Cause: usher.CauseWindow}, now.Add(7*time.Millisecond))
	n.Received(usher.Transition{Type: usher.Entered, Audience: "unknown"}, now)
	f := n.Figures()
	if f.Events != 1 || f.Transitions != 2 || f.P50 != 3*time.Millisecond || f.Late99 != 7*time.Millisecond {
		t.Errorf("figures %+v", f)
	}
	out := newTranscript()
	printDemoSummary(&terminal{out: out}, n, 7)
	out.await(t, `buyers +1 +1 +0  window 1\n`)
	out.await(t, `1 event in .*, 2 transitions; seed 7`)
	out.await(t, `p50 3\.0 ms, p99 3\.0 ms`)
	out.await(t, `time-based exits \(window 1\): received within 7\.0 ms`)
}

// TestTerminalView draws the demo's screen without a terminal.
func TestTerminalView(t *testing.T) {
	t.Parallel()
	definitions := []*audience.Definition{definition(t, buyersText)}
	for i := range 7 { // more than fit
		definitions = append(definitions, definition(t, fmt.Sprintf("{audience: other-%d, when: {event: A}}", i)))
	}
	n := demo.NewTally(definitions...)
	m := &demoModel{tally: n, nodes: func() int { return 3 }, length: time.Minute, pages: demoPages{"http://x", "http://y"}, width: 80, height: 24}
	entered := usher.Transition{
		Type: usher.Entered, Audience: "buyers", Key: "ada-lopez", Cause: usher.CauseEvent, Event: "Order Completed",
		Because: []usher.Reason{{Condition: "event Order Completed", Observed: 1, Needs: ">= 1", True: true}},
	}
	n.Received(entered, time.Now())
	m.take(entered)
	screen := m.screen()
	lines := regexp.MustCompile("\n").Split(screen, -1)
	if len(lines) > 24 {
		t.Errorf("%d lines on a screen of 24", len(lines))
	}
	for _, want := range []string{
		`buyers .*█ +1 +1 in, 0 out`, `▲ entered ada-lopez +Order Completed +1 \(>= 1\): event Order Completed`,
		`3 nodes`, `q quits`, `shop: http://x +console: http://y`,
	} {
		if !regexp.MustCompile(want).MatchString(screen) {
			t.Errorf("no %q on the screen:\n%s", want, screen)
		}
	}
}

func TestPlurals(t *testing.T) {
	t.Parallel()
	if got := count(1, "match") + ", " + count(2, "match") + ", " + count(0, "user"); got != "1 match, 2 matches, 0 users" {
		t.Errorf("got %q", got)
	}
}
