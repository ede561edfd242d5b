//go:build compat

package compat

import (
	"testing"

	"github.com/usher-audiences/usher/e2e/program"
)

// TestQuickStartOnReleaseDirectory follows the README in a directory where the last release has stored a member of
// the same audience.
func TestQuickStartOnReleaseDirectory(t *testing.T) {
	t.Parallel()
	const readme = root + "/README.md"
	data := t.TempDir()
	old := serve(t, latest.binary, "--listen", program.AnyPort, "--data", data)
	old.apply(t, program.CodeBlocks(t, readme, "yaml")[0])
	old.run(t, "publish", "earlier", `{"event": "Product Added", "properties": {"price": 120}}`)
	awaitMembers(t, connect(t, old), "big-cart", "earlier")
	old.stop(t)

	url := program.FollowReadme(t, readme, current.path(t), data)
	awaitMembers(t, connect(t, &node{nats: url}), "big-cart", "earlier u_42")
}
