package main

import (
	"fmt"
	"strings"
	"testing"

	"github.com/usher-audiences/usher/internal/testutil"
)

func TestDroppingABacklogAsksAtATerminalAndWarnsAScript(t *testing.T) {
	t.Parallel()
	const group = "destination: crm\nto: workers\nmode: trigger\n"
	in := serveForTest(t, "--audiences", write(t, "all.yaml", buyersText+"---\n"+viewers(2)+"---\n"+group+"audience: buyers"))
	mustRun(t, "publish", "u_1", `{"event": "Order Completed", "userId": "u_1"}`, "--nats", in.url)
	testutil.Eventually(t, func() error {
		if out, _ := mustRun(t, "destinations", "list", "--json", "--nats", in.url); !strings.Contains(out, `"pending":1,`) {
			return fmt.Errorf("got %s", out)
		}
		return nil
	})

	for _, args := range [][]string{{"status"}, {"destinations", "list"}} {
		if out, _ := mustRun(t, append(args, "--nats", in.url)...); !strings.Contains(out, "crm: no workers") {
			t.Errorf("%v does not say that the group has no workers:\n%s", args, out)
		}
	}

	const warning = "drops 1 pending transition"
	replaced := write(t, "replaced.yaml", group+"audience: viewers")
	for _, args := range [][]string{{"apply", replaced}, {"delete", "destination/crm"}, {"destinations", "skip", "crm"}} {
		said := newTranscript()
		code := run(t.Context(), append(args, "--nats", in.url), &terminal{
			in: strings.NewReader("n\n"), out: newTranscript(), err: said, outTerminal: true, errTerminal: true,
			env: func(string) (string, bool) { return "", false },
		})
		if code == 0 || !strings.Contains(said.String(), warning) || !strings.Contains(said.String(), "[y/N]") {
			t.Errorf("%v: got exit code %d, want a question with the count:\n%s", args, code, said)
		}
	}
	if _, _, said := usherRun(t, "diff", write(t, "widened.yaml", group), "--nats", in.url); strings.Contains(said, "drop") {
		t.Errorf("widening drops nothing, but diff says:\n%s", said)
	}
	if _, said := mustRun(t, "apply", replaced, "--nats", in.url); !strings.Contains(said, warning) {
		t.Errorf("a script got no warning with the count:\n%s", said)
	}
}
