//go:build compat

package compat

import (
	"flag"
	"fmt"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/e2e/servers"
	"github.com/usher-audiences/usher/internal/testutil"
	"github.com/usher-audiences/usher/rules"
)

var crowd = flag.Int("crowd", 12_000, "users whose snapshots TestShardMigrationSurvivesKill migrates")

// TestShardMigrationSurvivesKill kills a node while it copies the snapshots of evaluation 15.
// That release refuses the installation from then on, and the next nodes finish the migration.
func TestShardMigrationSurvivesKill(t *testing.T) {
	t.Parallel()
	current.path(t)
	c := servers.Start(t, servers.Config{Partitions: 2})
	js, err := jetstream.New(c.Connect(t, "usher"))
	testutil.Must(t, err)
	n := serveOn(t, release15.binary, c)
	n.run(t, "apply", audiences)
	for i := range *crowd {
		event := fmt.Appendf(nil, `{"userId": "u%d", "event": "Bought", "properties": {"price": 60}}`, i)
		if _, err := js.PublishAsync("events.u"+strconv.Itoa(i), event, jetstream.WithStallWait(testutil.Timeout)); err != nil {
			t.Fatal(err)
		}
	}
	<-js.PublishAsyncComplete()
	testutil.Eventually(t, func() error { return wantMessages(t, js, *crowd+2, "KV_usher_snapshots") }) // with two scan markers

	copying, err := js.Conn().SubscribeSync("usher.snapshots.>")
	if err != nil || copying.AutoUnsubscribe(100) != nil {
		t.Fatal(err)
	}

	// A new node waits while the release runs, whose saves in the meantime are kept.
	serveArgs := asNode(c, "serve", "--http", "", "--lease", "10s")
	polls, err := js.Conn().SubscribeSync(subject.RequestStatus)
	testutil.Must(t, err)
	testutil.Must(t, js.Conn().FlushTimeout(testutil.Timeout))
	killed := start(t, current, serveArgs...)
	for range 3 {
		_, err = polls.NextMsg(testutil.Timeout)
		testutil.Must(t, err)
	}
	testutil.Must(t, polls.Unsubscribe())
	n.run(t, "publish", "last", `{"event": "Bought", "properties": {"price": 60}}`)
	testutil.Eventually(t, func() error { return wantMessages(t, js, *crowd+3, "KV_usher_snapshots") })
	n.Signal(t, syscall.SIGTERM)
	for i := 0; i < 100 && err == nil; i++ {
		_, err = copying.NextMsg(testutil.Timeout)
	}
	if killed.Kill(t); err != nil {
		t.Fatalf("%v\n%s", err, killed.Err)
	}
	t.Log("after the kill:", wantMessages(t, js, *crowd+1, "SNAPSHOTS_0", "SNAPSHOTS_1"))
	wantReleaseRefuses(t, release15, c, "evaluation "+strconv.Itoa(rules.EvaluationVersion))

	// A backup of the half-migrated installation is restored at the end.
	backup := filepath.Join(t.TempDir(), "half.zip")
	run(t, current, asNode(c, "backup", backup)...)
	begun := time.Now()
	other := start(t, current, serveArgs...)
	n = serveOn(t, current, c)
	t.Logf("ready after %v:\n%s%s", time.Since(begun), other.Err, n.Err)
	other.Await(t, other.Err, "is ready")
	wantCrowdKept(t, n)
	other.Kill(t)
	n.stop(t)
	wantReleaseRefuses(t, release15, c, "KV_usher_snapshots")
	if old := start(t, release15.binary, asNode(c, "backup", filepath.Join(t.TempDir(), "empty.zip"))...); old.End(t) == 0 {
		t.Error("the release wrote a backup without the snapshots")
	}

	restored := t.TempDir()
	run(t, current, "restore", backup, "--data", restored)
	wantCrowdKept(t, serveData(t, current, restored))
}

func wantMessages(t *testing.T, js jetstream.JetStream, want int, streams ...string) error {
	t.Helper()
	got := 0
	for _, name := range streams {
		s, err := js.Stream(t.Context(), name)
		if err != nil {
			return err
		}
		got += int(s.CachedInfo().State.Msgs)
	}
	if got != want {
		return fmt.Errorf("%v: %d messages of %d", streams, got, want)
	}
	return nil
}

func wantReleaseRefuses(t *testing.T, r *release, c *servers.Cluster, reason string) {
	t.Helper()
	old := start(t, r.binary, asNode(c, "serve", "--http", "")...)
	if code := old.End(t); code == 0 || !strings.Contains(old.Err.String(), reason) {
		t.Errorf("the release ended with code %d, want a refusal that names %q:\n%s", code, reason, old.Err)
	}
}

// wantCrowdKept checks that users throughout the crowd still have their first purchase.
func wantCrowdKept(t *testing.T, n *node) {
	t.Helper()
	keys := []string{"last", "u0", "u1", "u" + strconv.Itoa(*crowd/2), "u" + strconv.Itoa(*crowd-1)}
	for _, key := range keys {
		n.run(t, "publish", key, `{"event": "Bought", "properties": {"price": 40}}`)
	}
	awaitMembers(t, connect(t, n), "big-spender", strings.Join(slices.Sorted(slices.Values(keys)), " "))
}
