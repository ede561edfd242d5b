//go:build compat

package compat

import (
	"errors"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/usher-audiences/usher"
	"github.com/usher-audiences/usher/cluster/testnet"
	"github.com/usher-audiences/usher/e2e/servers"
	"github.com/usher-audiences/usher/internal/broker/natsconf"
	"github.com/usher-audiences/usher/internal/testutil"
)

// TestNewGrantsAreListed fails when deploy/nats has a grant that a release's files lack,
// unless the refusal of the first release's files names it.
func TestNewGrantsAreListed(t *testing.T) {
	t.Parallel()
	eachRelease(t, func(t *testing.T, r *release) {
		for _, name := range []string{"nodes.conf", "users.conf", "system.conf", "account.conf"} {
			known := natsconf.Grants(name, readFile(t, r.source.path(t), "deploy/nats", name))
			if r == release15 {
				known = append(known, natsconf.Added()...)
			}
			for _, g := range natsconf.Grants(name, readFile(t, root, "deploy/nats", name)) {
				if !slices.ContainsFunc(known, func(k natsconf.Grant) bool { return covers(k, g) }) {
					t.Errorf("the release's files lack a line, and no refusal names it: %s", g)
				}
			}
		}
	})
}

// covers reports whether line a contains line b. A list may have been split into lines.
func covers(a, b natsconf.Grant) bool {
	sameList := a.List == b.List || a.Account == "PRODUCERS" // whose one-line lists were split
	return a.File == b.File && a.Account == b.Account && sameList && strings.Contains(a.Line, b.Line)
}

// TestReleaseNATSFiles runs this build under each release's deploy/nats files.
func TestReleaseNATSFiles(t *testing.T) {
	t.Parallel()
	eachRelease(t, testReleaseNATSFiles)
}

func testReleaseNATSFiles(t *testing.T, r *release) {
	c := servers.Start(t, servers.Config{Edit: releaseFiles(t, r)})
	n := serveBackupRestore(t, c)
	useRoles(t, c, n)
	useCommands(t, n)
	if r == release15 {
		wantOutdated(t, c, n)
	}
	n.stop(t) // writes the final checkpoints

	// `usher doctor` confirms that an operator may not subscribe to transitions.>,
	// and checks the files' revision.
	for _, line := range regexp.MustCompile(`.*Violation.*`).FindAllString(c.Server(0).Log(), -1) {
		if r == release15 && strings.Contains(line, `"usher.admin.explain"`) {
			continue // these files lack usher.admin.>, so `usher explain` asks again without near misses
		}
		expected := strings.Contains(line, `Subscription Violation`) && strings.Contains(line, `"transitions.>"`)
		if !expected && !strings.Contains(line, `"usher-config.2"`) {
			t.Errorf("the server denied a request: %s", line)
		}
	}
}

// releaseFiles returns an edit that replaces each file of deploy/nats by a release's, for two partitions.
func releaseFiles(t *testing.T, r *release) func(name, text string) string {
	t.Helper()
	source := r.source.path(t)
	return func(name, text string) string {
		old, err := os.ReadFile(filepath.Join(source, "deploy", "nats", name))
		if err != nil {
			return text // the release includes no such file
		}
		return regexp.MustCompile(`partition\(\d+,`).ReplaceAllString(string(old), "partition(2,")
	}
}

// TestReleaseClusterFiles runs this build on three servers with the latest release's cluster.conf. Its
// accounts are those that TestReleaseNATSFiles covers.
func TestReleaseClusterFiles(t *testing.T) {
	t.Parallel()
	c := servers.Start(t, servers.Config{Servers: 3, Edit: releaseFiles(t, latest)})
	n := serveOn(t, current, c, "--replicas", "3")
	n.run(t, "apply", audiences)
	publish(t, client(t, c.Connect(t, "producer")), usher.Event{UserID: "ann", Event: "Viewed"})
	awaitMembers(t, client(t, c.Connect(t, "subscriber")), "viewer", "ann")
	testutil.Eventually(t, func() error { // until the replicas have caught up
		_, err := command(".", current.path(t), append([]string{"doctor", "--nats", n.nats}, n.login...)...)
		return err
	})
}

// wantOutdated checks that every role, and `usher doctor`, recognizes the release's files.
func wantOutdated(t *testing.T, c *servers.Cluster, n *node) {
	t.Helper()
	for _, user := range []string{"usher", "operator", "gateway", "subscriber", "producer"} {
		if err := natsconf.Require(t.Context(), c.Connect(t, user), "a feature"); !errors.Is(err, natsconf.ErrOutdated) {
			t.Errorf("%s: got %v, want %v", user, err, natsconf.ErrOutdated)
		}
	}
	if report := n.run(t, "doctor", "--json"); !strings.Contains(report, "usher.lookup.") {
		t.Errorf("usher doctor does not name the missing lines: %s", report)
	}
}

// serveBackupRestore populates an installation on external servers, backs it up,
// replaces it with the backup, and returns a node that serves the result.
func serveBackupRestore(t *testing.T, c *servers.Cluster) *node {
	t.Helper()
	n := serveOn(t, current, c)
	stored := populate(t, n)
	stored.closed = true
	backup := filepath.Join(t.TempDir(), "backup.zip")
	n.run(t, "backup", backup)
	n.stop(t)
	run(t, current, asNode(c, "restore", backup, "--replace")...)
	n = serveOn(t, current, c)
	stored.verify(t, n)
	return n
}

// asNode adds the servers' address and the nodes' credentials to a command.
func asNode(c *servers.Cluster, args ...string) []string {
	return append(args, "--nats", c.URL(), "--user", "usher", "--password", "usher")
}

// serveOn starts a node on external servers. Its commands run as the operator.
func serveOn(t *testing.T, binary artifact, c *servers.Cluster, args ...string) *node {
	t.Helper()
	n := serve(t, binary, append(asNode(c, "--partitions", "2"), args...)...)
	n.nats, n.login = c.URL(), []string{"--user", "operator", "--password", "operator"}
	return n
}

// useRoles does the work of a producer, a subscriber and a separate gateway.
func useRoles(t *testing.T, c *servers.Cluster, n *node) {
	t.Helper()
	producer, subscriber := client(t, c.Connect(t, "producer")), client(t, c.Connect(t, "subscriber"))
	publish(t, producer, usher.Event{UserID: "produced", Event: "Bought", Properties: map[string]any{"price": 100}})
	key, address := strings.TrimSpace(n.run(t, "keys", "create", "site", "--public")), testnet.FreeAddress(t)
	gateway := start(t, current, "gateway", "--listen", address, "--nats", c.URL(), "--user", "gateway", "--password", "gateway")
	gateway.Await(t, gateway.Err, regexp.QuoteMeta(address))
	const purchase = `{"userId": "visitor", "event": "Bought", "properties": {"price": 100}}`
	if got := request(t, http.MethodPost, "http://"+address+"/v1/track", key, purchase); got != http.StatusOK {
		t.Errorf("gateway: status %d, want 200", got)
	}
	awaitMembers(t, subscriber, "big-spender", "produced spender visitor")
	if is, err := subscriber.IsMember(t.Context(), "big-spender", "visitor"); err != nil || !is {
		t.Errorf("IsMember = %t, %v; want true", is, err)
	}
	if _, err := subscriber.Explain(t.Context(), "big-spender", "visitor"); err != nil {
		t.Error(err)
	}
}

// useCommands runs the release's operator commands that populate does not.
func useCommands(t *testing.T, n *node) {
	t.Helper()
	dir := t.TempDir()
	table, log := filepath.Join(dir, "customers.csv"), filepath.Join(dir, "events.jsonl")
	writeFile(t, table, "id,plan\nsynced,pro\n")
	writeFile(t, log, `{"userId": "replayed", "event": "Viewed", "timestamp": "2026-01-01T00:00:00Z"}`+"\n")
	for _, args := range [][]string{
		{"sync", table, "--key", "id", "--state", filepath.Join(dir, "state")},
		{"replay", log, "--shift-to-now"},
		{"publish", "published", "--traits", `{"plan": "pro"}`},
		{"status"}, {"doctor"}, {"cost"}, {"reconcile"}, {"keys", "list"}, {"accounts", "list"},
		{"versions", "viewer"}, {"timeline", "merged"}, {"explain", "viewer", "merged"}, {"events", "--names", "1h"},
		{"simulate", "--audiences", audiences, "--from", "1h"},
		{"forget", "merged", "--linked"},
		{"delete", "abandoned", "--yes"},
	} {
		n.run(t, args...)
	}
	c := connect(t, n)
	awaitMembers(t, c, "pro", "paying published synced waiting")
	awaitMembers(t, c, "viewer", "halfway leaver replayed saver")
}
