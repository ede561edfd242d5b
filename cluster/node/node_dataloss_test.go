package node

import (
	"os"
	"path/filepath"
	"testing"
)

// TestCleanStop checks when a start may skip the reconciliation.
func TestCleanStop(t *testing.T) {
	t.Parallel()
	data := t.TempDir()
	run := func(after string, intact bool, meanwhile func(*Node)) {
		t.Helper()
		n := startForTest(t, func(c *Config) { c.Server.Data, c.Audiences = data, definitions(t, buyersText) })
		if n.intact != intact {
			t.Errorf("after %s: intact is %t", after, n.intact)
		}
		if _, err := Reconcile(t.Context(), n.Conn().NATS()); err != nil { // it follows that of the start
			t.Fatal(err)
		}
		if _, clean := stoppedCleanly(data); clean {
			t.Errorf("after %s: a crash would count as a clean stop", after)
		}
		meanwhile(n)
		if err := n.Stop(t.Context()); err != nil {
			t.Fatal(err)
		}
	}
	nothing := func(*Node) {}
	run("no run", false, nothing)
	run("a clean stop", true, (*Node).noteDataLoss)
	run("a detected loss", false, nothing)
	run("its repair", true, nothing)
	if err := os.Truncate(filepath.Join(data, "jetstream", "$G", "streams", "SNAPSHOTS_0", "msgs", "1.blk"), 0); err != nil {
		t.Fatal(err)
	}
	run("a changed file", false, nothing)
}
