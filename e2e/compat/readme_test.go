//go:build compat

package compat

import (
	"strings"
	"testing"

	"github.com/usher-audiences/usher/e2e/program"
)

const readme = root + "/README.md"

// TestQuickStartOnReleaseDirectory follows the README in a directory where the last release has stored a member of
// the same audience.
func TestQuickStartOnReleaseDirectory(t *testing.T) {
	t.Parallel()
	data := t.TempDir()
	old := serve(t, latest.binary, "--listen", program.AnyPort, "--data", data)
	old.apply(t, program.CodeBlocks(t, readme, "yaml")[0])
	old.run(t, "publish", "earlier", `{"event": "Product Added", "properties": {"price": 120}}`)
	awaitMembers(t, connect(t, old), "big-cart", "earlier")
	old.stop(t)

	url := program.FollowReadme(t, readme, current.path(t), data)
	awaitMembers(t, connect(t, &node{nats: url}), "big-cart", "earlier u_42")
}

// TestQuickStartThroughRollback follows the README on one directory: with the last release, this build, the release
// again, and this build after finalizing. Each node is killed at the end of its turn.
func TestQuickStartThroughRollback(t *testing.T) {
	t.Parallel()
	data := t.TempDir()
	var visitors string
	follow := func(name string, build artifact) {
		t.Run(name, func(t *testing.T) {
			n := &node{usher: build, nats: program.FollowReadme(t, readme, build.path(t), data)}
			n.run(t, "publish", name, `{"event": "Product Added", "properties": {"price": 120}}`)
			visitors += name + " "
			awaitMembers(t, connect(t, n), "big-cart", visitors+"u_42")
			if got, want := transitions(t, n), len(strings.Fields(visitors))+1; len(got) != want {
				t.Errorf("transitions: got %q, want one for each of %d members", got, want)
			}
		})
	}
	follow("1-released", latest.binary)
	follow("2-upgraded", current)
	follow("3-rolled-back", latest.binary)

	n := serve(t, current, "--listen", program.AnyPort, "--data", data)
	n.Await(t, n.Err, "usher finalize")
	finalize(t, n, latest)
	n.stop(t)
	refused := program.LaunchNode(t, program.NodeConfig{Binary: latest.binary.path(t), Data: data})
	if code := refused.End(t); code != 1 || !strings.Contains(refused.Err.String(), "restore the backup") {
		t.Errorf("the release after finalizing: got exit code %d, want 1 and the way back\n%s", code, refused.Err)
	}
	follow("4-finalized", current)
}
