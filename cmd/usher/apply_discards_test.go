package main

import (
	"fmt"
	"strings"
	"testing"

	"github.com/usher-audiences/usher/cluster/node"
	"github.com/usher-audiences/usher/internal/ops/aged"
	"github.com/usher-audiences/usher/internal/testutil"
	"github.com/usher-audiences/usher/internal/testutil/testnode"
)

// TestEditAfterAPurge adds names to a lifetime total and to an absence, and then tries to roll that back.
func TestEditAfterAPurge(t *testing.T) {
	t.Parallel()
	const text = `audience: customer
when: {sum: total, of: %s, within: lifetime, gte: 10}
---
audience: review
when: {sequence: [{event: Buy}, {absent: %s, for: 14d}], within: lifetime, lasts: 1d}
`
	first, renamed := fmt.Sprintf(text, "Buy", "Refund"), fmt.Sprintf(text, "[Buy, buy]", "[Refund, Cancel]")
	n := testnode.Start(t, node.Config{})
	usher := func(args ...string) string {
		t.Helper()
		_, said := mustRun(t, append(args, "--nats", n.URL())...)
		return said
	}
	want := func(step, said string, has, lacks []string) {
		t.Helper()
		for _, text := range has {
			if !strings.Contains(said, text) {
				t.Errorf("%s: got no %q in\n%s", step, text, said)
			}
		}
		for _, text := range lacks {
			if strings.Contains(said, text) {
				t.Errorf("%s: got %q in\n%s", step, text, said)
			}
		}
	}
	n.Apply(first)
	for _, event := range []string{`{"event": "Buy", "properties": {"total": 10}}`, `{"event": "Seen"}`} { // a purge leaves each log's last message
		for _, user := range []string{"ann", "bob", "cy"} {
			usher("publish", user, event)
		}
	}
	testutil.Eventually(t, func() error { return aged.Evaluated(t.Context(), n.Conn().NATS()) })
	n.Age()
	usher("publish", "cy", `{"event": "Cancel"}`)
	usher("publish", "dee", `{"event": "buy", "properties": {"total": 10}}`)

	said := usher("apply", write(t, "renamed.yaml", renamed))
	want("the edit", said, []string{"customer: 3 members; 1 enter, 0 leave"}, []string{"discards", "remove the condition"})

	rollback := write(t, "first.yaml", first)
	counts := []string{"warning: customer: this change discards", "this affects 3 users\n", "this affects 3 users, and ends 2 pending waits"}
	want("a dry run of its rollback", usher("apply", rollback, "--dry-run"), counts, nil)

	out, question := newTranscript(), newTranscript()
	terminal := &terminal{
		in: strings.NewReader("n\n"), out: out, err: question, outTerminal: true, errTerminal: true,
		env: func(string) (string, bool) { return "", false },
	}
	run(t.Context(), []string{"apply", rollback, "--nats", n.URL()}, terminal)
	want("on a terminal", question.String(), []string{"customer, review would lose history", "[y/N]"}, nil)

	want("in a script", usher("apply", rollback, "--count=false"), []string{"warning: review: this change discards", "were not counted"}, nil)
}
