package main

import (
	"encoding/json"
	"net/http"
	"path/filepath"
	"regexp"
	"syscall"
	"testing"
	"time"

	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/cluster/node"
	"github.com/usher-audiences/usher/internal/testutil"
)

// awaitHTTPStatus repeats a request until it gets the wanted status.
func awaitHTTPStatus(t *testing.T, want int, status func() int) {
	t.Helper()
	poll, deadline := time.NewTicker(50*time.Millisecond), time.After(testutil.Timeout)
	defer poll.Stop()
	for got := status(); got != want; got = status() {
		select {
		case <-poll.C:
		case <-deadline:
			t.Fatalf("got status %d, want %d", got, want)
		}
	}
}

// TestFullLogIsNotReady: a node whose log rejects ticks reports it until the log
// has room again, and then publishes the delayed exit.
func TestFullLogIsNotReady(t *testing.T) {
	t.Parallel()
	i := serveForTest(t)
	mustRun(t, "apply", write(t, "recent.yaml", "audience: recent\nwhen: {event: E, within: 3s}\n"), "--nats", i.url)
	watch := begin(t, "", nil, "watch", "recent", "--members", "--nats", i.url)
	watch.err.await(t, "watching")
	p := subject.Partition("u", 2)
	limit := limitLog(t, i.url, p)
	mustRun(t, "publish", "u", `{"event": "E"}`, "--nats", i.url)
	limit(1)
	readyz := func() int {
		response, err := http.Get(i.http + "/readyz")
		if err != nil {
			t.Fatal(err)
		}
		_ = response.Body.Close()
		return response.StatusCode
	}
	awaitHTTPStatus(t, http.StatusServiceUnavailable, readyz)
	out, _ := mustRun(t, "status", "--json", "--nats", i.url)
	var s node.ClusterStatus
	if err := json.Unmarshal([]byte(out), &s); err != nil || s.Ready || !s.Partitions[p].Stalled || s.Partitions[1-p].Stalled {
		t.Errorf("got %s, %v; want not ready, with only partition %d stalled", out, err, p)
	}
	limit(-1)
	watch.out.await(t, "exited +recent +u ")
	awaitHTTPStatus(t, http.StatusOK, readyz)
}

// TestHealthyRunLogsNoWarning covers a first start, a restart, a restore and a start
// on the restored directory.
func TestHealthyRunLogsNoWarning(t *testing.T) {
	t.Parallel()
	warning := regexp.MustCompile(`.*(WARN|ERROR).*`)
	check := func(step, log string) {
		t.Helper()
		if found := warning.FindAllString(log, -1); found != nil {
			t.Errorf("%s logged %q", step, found)
		}
	}
	stop := func(step string, i *installation) {
		t.Helper()
		i.cancel(&interruption{syscall.SIGTERM})
		i.end(t)
		check(step, i.err.String())
	}
	file, restored := filepath.Join(t.TempDir(), "backup.zip"), t.TempDir()
	first := serveForTest(t, "--lease", "1m", "--audiences", write(t, "buyers.yaml", buyersText))
	mustRun(t, "publish", "u", `{"event": "Order Completed"}`, "--nats", first.url)
	stop("the first start", first)
	second := serveOn(t, first.data, "--lease", "1m")
	mustRun(t, "backup", file, "--nats", second.url)
	stop("the restart", second)
	_, said := mustRun(t, "restore", file, "--data", restored)
	check("the restore", said)
	stop("the start after the restore", serveOn(t, restored, "--lease", "1m"))
}
