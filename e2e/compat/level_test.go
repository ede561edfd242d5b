//go:build compat

package compat

import (
	"maps"
	"strings"
	"testing"

	"github.com/usher-audiences/usher/internal/base/level"
)

// finalize checks that no start or restore has finalized the installation that a release has created, and does so.
func finalize(t *testing.T, n *node, creator *release) {
	t.Helper()
	definitions := connectBus(t, n.nats).Definitions()
	wantLevel := func(want level.Level) {
		if got, err := definitions.Level(t.Context()); err != nil || got != want {
			t.Fatalf("the level: got %d and %v, want %d", got, err, want)
		}
	}
	wantLevel(creator.level)
	n.run(t, "finalize", "--yes")
	wantLevel(level.Newest)
}

// TestReleaseContinuesAfterThisBuild has a node of this build store each feature's state in the last release's
// directory, which has no definition yet. The release must continue from there, whichever build's commands were used.
func TestReleaseContinuesAfterThisBuild(t *testing.T) {
	t.Parallel()
	for name, commands := range map[string]artifact{"released commands": latest.binary, "current commands": current} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			f, data := &features{dir: t.TempDir(), receiver: newReceiver(t)}, t.TempDir()
			f.serve(t, latest.binary, data).stop(t)
			n := f.serve(t, current, data)
			n.usher = commands
			f.populate(t, n)
			n.run(t, "status")
			n.backUp(t)
			n.stop(t)

			// This build may report more fields than the release.
			maps.DeleteFunc(f.reports, func(name string, _ any) bool {
				return name != "definitions" && name != "lift" && !strings.HasPrefix(name, "eras")
			})
			f.verify(t, latest.binary, data, false)
		})
	}
}
