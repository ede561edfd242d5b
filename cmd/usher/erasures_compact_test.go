package main

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/usher-audiences/usher/bus"
	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/internal/testutil"
)

// enlarge stores enough records for the installation to put off its compactions.
func enlarge(t *testing.T, url string) {
	nc, err := nats.Connect(url)
	testutil.Must(t, err)
	defer nc.Close()
	js, err := jetstream.New(nc)
	testutil.Must(t, err)
	for i := range 10_001 {
		_, err := js.PublishAsync(fmt.Sprint(subject.SnapshotLayout(1).ShardPrefix(0), "other", i), []byte("x"), jetstream.WithStallWait(testutil.Timeout))
		testutil.Must(t, err)
	}
	<-js.PublishAsyncComplete()
}

func TestErasuresCompactRemovesWaitingCopies(t *testing.T) {
	t.Parallel()
	const address = "ann@example.com"
	data := t.TempDir()
	url := serveOn(t, data).url
	says := func(line, want string) {
		t.Helper()
		out, said := mustRun(t, append(strings.Fields(line), "--nats", url)...)
		if !strings.Contains(out+said, want) {
			t.Errorf("usher %s: got\n%s%s\nwant %q", line, out, said, want)
		}
	}
	says("erasures compact", "no erasure awaits a compaction")
	enlarge(t, url)
	mustRun(t, "publish", "u_1", `{"type": "identify", "traits": {"email": "`+address+`"}}`, "--nats", url)
	says("reconcile", "match") // which saves the user
	says("forget u_1", "or now with `usher erasures compact`")
	says("erasures status --json", `"pending":true`)
	says("doctor", "their removal is due at")
	if onDisk(t, data, address) == 0 {
		t.Error("before the compaction: got no old copy on disk, want one")
	}

	says("erasures compact", "removed the old copies")
	if n := onDisk(t, data, address); n > 0 {
		t.Errorf("after the compaction: got the address %d times on disk, want 0", n)
	}
	says("erasures status", "no erasure awaits a compaction")
	says("audit", "erasures.compact")
}

func TestDescribeCompaction(t *testing.T) {
	t.Parallel()
	now := time.Date(2026, 1, 2, 3, 0, 0, 0, time.UTC)
	for want, c := range map[string]bus.Compaction{
		"is due now":                      {Due: now.Add(-time.Second)},
		"begins at 2026-01-02T04:00:00Z":  {Due: now.Add(time.Hour)},
		"was due at 2026-01-02T01:00:00Z": {Due: now.Add(-2 * time.Hour), Overdue: true},
	} {
		if got := describeCompaction(c, now); !strings.Contains(got, want) {
			t.Errorf("%+v: got %q, want %q", c, got, want)
		}
	}
}
