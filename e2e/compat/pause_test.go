//go:build compat

package compat

import (
	"fmt"
	"path/filepath"
	"testing"

	"github.com/usher-audiences/usher"
	"github.com/usher-audiences/usher/e2e/servers"
	"github.com/usher-audiences/usher/internal/testutil"
)

const pauseDefinitions = `{audience: pro, when: {trait: plan, eq: pro}, carry: {email: {trait: email}}}
---
{destination: mirror, audience: pro, url: '%s/mirror'}
---
{destination: trigger, audience: pro, mode: trigger, url: '%[1]s/trigger'}
---
{destination: second, audience: pro, mode: trigger, url: '%[1]s/second'}
`

func (r *receiver) allowed() string {
	return "--destination-allow-private=" + r.Listener.Addr().String()
}

func enterPro(t *testing.T, n *node, user string) {
	t.Helper()
	testutil.Must(t, connect(t, n).UpdateTraits(t.Context(), usher.UserKey(user), map[string]any{"plan": "pro", "email": user + "@x"}))
}

// backUpPending returns a backup in which each destination has a pending entry, and stops the node.
func (r *receiver) backUpPending(t *testing.T, n *node) string {
	t.Helper()
	n.apply(t, fmt.Sprintf(pauseDefinitions, r.URL))
	enterPro(t, n, "stuck")
	awaitStatus(t, n, "pending: 1")
	backup := filepath.Join(t.TempDir(), "before.zip")
	n.run(t, "backup", backup)
	n.stop(t)
	r.acceptAll()
	return backup
}

// TestPauseSurvivesRollback has this build restore a release's backup, over an installation that the
// release started last. The release obeys the pauses, and the next upgrade keeps each switch as it is.
func TestPauseSurvivesRollback(t *testing.T) {
	t.Parallel()
	eachReleaseSince(t, release16, func(t *testing.T, r *release) {
		got, c := newReceiver(t), servers.Start(t, servers.Config{Partitions: 2})
		backup, data := got.backUpPending(t, serveOn(t, r.binary, c, got.allowed())), t.TempDir()
		run(t, current, asNode(c, "restore", backup, "--replace")...)
		run(t, current, "restore", backup, "--data", data)
		if r == release16 && start(t, current, asNode(c, "destinations", "skip", "trigger")...).End(t) == 0 {
			t.Error("skip: got exit code 0, want a refusal, because the release would send the entries")
		}
		for _, serve := range []func(artifact) *node{
			func(binary artifact) *node { return serveOn(t, binary, c, got.allowed()) },
			func(binary artifact) *node { return serveData(t, binary, data, got.allowed()) },
		} {
			got.acceptAll()
			n := serve(r.binary)
			awaitStatus(t, n, "state: paused, pending: 1")
			got.await(t, "")
			for _, name := range destinations {
				n.run(t, "destinations", "resume", name)
			}
			got.await(t, "stuck")
			n.stop(t)

			n = serve(current)
			enterPro(t, n, "later")
			got.await(t, "later stuck")
			wantStatus(t, n, "[{name: second, state: paused, restored: true, pending: 2}]")
			n.stop(t)
		}
	})
}

// TestUpgradeConvertsPauses continues from a restore by 0.3.0, which sets no switch.
func TestUpgradeConvertsPauses(t *testing.T) {
	t.Parallel()
	eachOf(t, []*release{release16, release17}, func(t *testing.T, r *release) {
		got, data := newReceiver(t), t.TempDir()
		run(t, release17.binary, "restore", got.backUpPending(t, serveData(t, r.binary, t.TempDir(), got.allowed())), "--data", data)
		n := serveData(t, r.binary, data, got.allowed())
		n.run(t, "destinations", "resume", "trigger")
		got.await(t, "stuck")
		n.stop(t)
		backup, moved := filepath.Join(t.TempDir(), "paused.zip"), t.TempDir()
		run(t, current, "backup", backup, "--stopped", data)
		run(t, current, "restore", backup, "--moved", "--data", moved)

		second := "state: paused, restored: true, pending: 2"
		if r == release16 { // it ignored the pause, so the trigger was running
			second = "state: running, pending: 0"
		}
		for _, dir := range []string{data, moved} {
			got.acceptAll()
			n = serveData(t, current, dir, got.allowed())
			enterPro(t, n, "later")
			got.await(t, "later")
			wantStatus(t, n, "[{name: second, "+second+"}]")
			n.stop(t)
		}
	})
}
