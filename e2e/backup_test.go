package e2e_test

import (
	"bytes"
	"fmt"
	"math"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/usher-audiences/usher"
	"github.com/usher-audiences/usher/e2e/program"
	"github.com/usher-audiences/usher/e2e/servers"
	"github.com/usher-audiences/usher/internal/testutil"
)

// TestBackup writes a backup under a load with identity merges, restores it, and runs a node on the result.
// The auditor then checks that each transition that follows from the restored logs is stored once, and no
// other.
func TestBackup(t *testing.T) {
	t.Parallel()
	plan := newKillPlan(20_000, uint64(time.Now().UnixNano()))
	k := newKilling(t, plan, madeUpShop(plan))
	k.start()
	k.awaitReady()
	publishing := make(chan error, 1)
	go func() { publishing <- k.load.publish(t.Context(), k.url()) }()
	k.awaitMerges(plan.transitions / 10)
	k.load.allow(math.MaxInt64)
	<-k.load.reached(int64(plan.events / 4))

	file := filepath.Join(t.TempDir(), "backup.zip")
	mustRun(t, "backup", "--nats", k.url(), file)
	if err := <-publishing; err != nil {
		t.Fatalf("publish: %v", err)
	}
	if code, _, said := run(t, "backup", "--nats", k.url(), file); code != 1 || !strings.Contains(said, "already exists") {
		t.Errorf("over another backup: exit code %d, %s", code, said)
	}
	if code, _, said := run(t, "restore", "--data", k.data, file); code != 1 || !strings.Contains(said, "is not empty") {
		t.Errorf("over an installation: exit code %d, %s", code, said)
	}
	k.node.Kill(t)

	plan.transitions, plan.byTime = plan.transitions/4, plan.byTime/4
	restored := newKilling(t, plan, madeUpShop(plan))
	restored.data = filepath.Join(restored.data, "restored")
	mustRun(t, "restore", "--data", restored.data, file)
	restored.start()
	restored.awaitReady()
	restored.awaitQuiet()
	restored.node.Stop(t)
	restored.audit()
}

// awaitMerges lets the load advance slowly until identity merges have caused n transitions. A node that lags behind
// the full load merges ids only after their short windows have ended.
func (k *killing) awaitMerges(n int) {
	nc, err := nats.Connect(k.url())
	testutil.Must(k.t, err)
	defer nc.Close()
	var merges atomic.Int64
	_, err = nc.Subscribe("audiences.>", func(m *nats.Msg) {
		if bytes.Contains(m.Data, []byte(`"cause":"merge"`)) {
			merges.Add(1)
		}
	})
	testutil.Must(k.t, err)
	testutil.Must(k.t, nc.FlushTimeout(testutil.Timeout))
	testutil.Eventually(k.t, func() error {
		k.load.allow(k.load.sent.Load() + 25)
		if got := merges.Load(); got < int64(n) {
			return fmt.Errorf("transitions by a merge: got %d, want at least %d", got, n)
		}
		return nil
	})
}

// TestRestoreOnServers moves an installation between external servers with the users of deploy/nats: an
// operator backs up, the nodes' user restores, and a node continues from there. The same backup then replaces
// the newer installation, and a restore on a cluster names the missing setup.
func TestRestoreOnServers(t *testing.T) {
	t.Parallel()
	as := func(s *servers.Cluster, user string, args ...string) []string {
		return append(args, "--nats", s.URL(), "--user", user, "--password", user)
	}
	serveOn := func(s *servers.Cluster) *program.Program {
		n := start(t, as(s, "usher", "serve", "--http", "")...)
		n.AwaitReady(t)
		return n
	}
	page := func(s *servers.Cluster) {
		t.Helper()
		mustRun(t, as(s, "producer", "publish", "u", `{"type": "page", "name": "Home"}`)...)
	}
	first, second := servers.Start(t, servers.Config{}), servers.Start(t, servers.Config{})
	serveOn(first)
	mustRun(t, as(first, "operator", "apply", write(t, "audiences.yaml", audiencesText))...)
	page(first)
	file := filepath.Join(t.TempDir(), "backup.zip")
	mustRun(t, as(first, "operator", "backup", file)...)

	if code, _, said := run(t, as(second, "operator", "restore", file)...); code != 1 || !strings.Contains(said, "only the nodes' user may restore") {
		t.Errorf("restore as operator: exit code %d, %s", code, said)
	}
	mustRun(t, as(second, "usher", "restore", file)...)
	n := serveOn(second)
	page(second) // the second one: the first is in the backup
	over := as(second, "usher", "restore", file, "--replace")
	if code, _, said := run(t, over...); code != 1 || !strings.Contains(said, "stop all nodes first") {
		t.Errorf("restore below a node: exit code %d, %s", code, said)
	}
	n.Stop(t)
	mustRun(t, over...)
	serveOn(second)
	page(second) // again the second one
	c, err := usher.FromConn(second.Connect(t, "subscriber"))
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	w, err := c.Watch(limited(t), "readers", usher.WithMembers())
	if err != nil {
		t.Fatal(err)
	}
	defer w.Stop()
	expect(t, w, usher.Entered, "readers", "u")

	cluster := servers.Start(t, servers.Config{Servers: 3, Partitions: 16})
	if code, _, said := run(t, as(cluster, "usher", "restore", file)...); code != 0 || !strings.Contains(said, "start a node with --replicas 3") {
		t.Errorf("restored in a cluster from one server, exit code %d\n%s", code, said)
	}
}
