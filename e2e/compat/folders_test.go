//go:build compat

package compat

import (
	"fmt"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/usher-audiences/usher/e2e/program"
	"github.com/usher-audiences/usher/e2e/servers"
	"github.com/usher-audiences/usher/internal/testutil"
)

// TestClusterFolders has a release write a cluster's folders and store a user in them. This build must renew their
// certificates, and continue with the same settings, passwords and data.
func TestClusterFolders(t *testing.T) {
	t.Parallel()
	eachReleaseSince(t, release19, func(t *testing.T, r *release) {
		current.path(t) // build while no cluster runs
		c := clusterFolders{dir: filepath.Join(t.TempDir(), "prod"), hosts: servers.LoopbackHosts(3)}
		run(t, r.binary, append([]string{"cluster", "init", "--dir", c.dir, "--partitions", "1"}, c.hosts...)...)
		definitions := filepath.Join(t.TempDir(), "definitions.yaml")
		writeFile(t, definitions, change)

		stop := c.start(t, r.binary)
		c.await(t, r.binary, "", "apply", definitions)
		c.read(t, r.binary, 1)
		c.read(t, r.binary, 2)
		c.await(t, r.binary, "ann", "members", "twice")
		stop()

		run(t, current, "cluster", "renew", "--dir", c.dir)
		stop = c.start(t, current)
		c.read(t, current, 3)
		c.await(t, current, "ann", "members", "thrice")
		c.await(t, current, "0 errors", "doctor")
		stop()
	})
}

// clusterFolders is the result of `usher cluster init`.
type clusterFolders struct {
	dir   string
	hosts []string
}

// start runs the three servers, and a node beside the first. The node stops first, while the servers have a quorum.
func (c clusterFolders) start(t *testing.T, binary artifact) (stop func()) {
	t.Helper()
	running := []*program.Program{start(t, binary, "cluster", "start", filepath.Join(c.dir, c.hosts[0]), "--lease", "10s")}
	for _, host := range c.hosts[1:] {
		running = append(running, start(t, binary, "cluster", "server", filepath.Join(c.dir, host)))
	}
	running[0].Await(t, running[0].Err, "usher is ready")
	return func() {
		for _, p := range running {
			p.Signal(t, syscall.SIGTERM)
			if code := p.End(t); code != 0 {
				t.Fatalf("shutdown: got exit code %d, want 0\n%s", code, p.Err)
			}
		}
	}
}

// await repeats an operator's command until it succeeds and prints some text, because leaders may still be elected.
func (c clusterFolders) await(t *testing.T, binary artifact, want string, args ...string) {
	t.Helper()
	args = append(args, "--config", filepath.Join(c.dir, "operator"))
	testutil.Eventually(t, func() error {
		p := start(t, binary, args...)
		if code := p.End(t); code != 0 || !strings.Contains(p.Out.String(), want) {
			return fmt.Errorf("usher %s: got exit code %d, want 0 and %q\n%s%s", args[0], code, want, p.Out, p.Err)
		}
		return nil
	})
}

// read publishes Ann's nth event.
func (c clusterFolders) read(t *testing.T, binary artifact, n int) {
	t.Helper()
	c.await(t, binary, "", "publish", "ann", fmt.Sprintf(`{"event": "Read", "messageId": "m%d"}`, n))
}
