//go:build sdks

package sdks

import (
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/usher-audiences/usher/e2e/program"
)

const flagDefinitions = `audience: viewer
when: {event: Viewed}
---
audience: risk
public: false
when: {event: Viewed}
---
attribute: recent
value: {last: id, of: Viewed, keep: 2}
public: true
---
attribute: latest
value: {last: id, of: Viewed}
public: true
---
attribute: views
value: {event: Viewed}
---
attribute: spend
value: {sum: total, of: Paid}
public: true
`

// TestOpenFeature reads flags with the unmodified OFREP providers: from a node with a lookup
// token, and from a gateway in Chromium with a public key and the manual's example. The scripts hold the assertions.
func TestOpenFeature(t *testing.T) {
	t.Parallel()
	binary, err := program.Build("../../cmd/usher")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = os.RemoveAll(filepath.Dir(binary)) })
	node := program.StartNode(t, program.NodeConfig{
		Binary: binary, Data: t.TempDir(), HTTP: program.AnyPort, Gateway: program.AnyPort, Flags: []string{"--partitions", "2"},
	})
	run := func(args ...string) string {
		t.Helper()
		cmd := exec.Command(binary, append(args, "--nats", node.NATS)...)
		cmd.Stdin = strings.NewReader(flagDefinitions)
		out, err := cmd.Output()
		if err != nil {
			t.Fatalf("usher %v: %v", args, err)
		}
		return strings.TrimSpace(string(out))
	}
	run("apply", "-")
	args := []string{
		node.HTTP + "/", node.Gateway,
		run("tokens", "create", "flags", "--scope", "lookup"), run("keys", "create", "page", "--public", "--json"), run("keys", "create", "backend"),
	}
	snippets := program.CodeBlocks(t, "../../docs/reference/browser.md", "javascript")
	web := slices.IndexFunc(snippets, func(code string) bool { return strings.Contains(code, "OFREPWebProvider") })
	if web < 0 {
		t.Fatal("the manual has no example of the web provider")
	}
	for interpreter, script := range map[string]string{"node": "openfeature.cjs", "../../bin/python/bin/python": "openfeature-python.py"} {
		t.Run(script, func(t *testing.T) {
			cmd := exec.CommandContext(t.Context(), interpreter, append([]string{"testdata/" + script}, args...)...)
			cmd.Env = append(os.Environ(), "NODE_PATH=../../bin/events/node_modules", "WEB_SNIPPET="+snippets[web])
			if out, err := cmd.CombinedOutput(); err != nil {
				t.Fatalf("%v:\n%s", err, out)
			}
		})
	}
}
