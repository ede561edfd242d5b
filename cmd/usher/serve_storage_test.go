package main

import (
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/internal/testutil"
)

// TestServeEndsWithItsStorage removes the snapshots' directory during writes. The node cannot repair that, so
// the process ends at once and says why, although a user is still unsaved.
func TestServeEndsWithItsStorage(t *testing.T) {
	t.Parallel()
	i := serveForTest(t, "--audiences", filepath.Dir(write(t, "buyers.yaml", buyersText)))
	mustRun(t, "publish", "u_1", `{"event": "Order Completed"}`, "--nats", i.url)
	begin(t, "", nil, "watch", "--members", "--nats", i.url).out.await(t, `entered +buyers +u_1 `)
	nc, err := nats.Connect(i.url)
	if err != nil {
		t.Fatal(err)
	}
	defer nc.Close()
	p := subject.Partition("u_1", 2)
	if err := os.RemoveAll(filepath.Join(i.data, "jetstream", "$G", "streams", subject.SnapshotLayout(2).Stream(p), "msgs")); err != nil {
		t.Fatal(err)
	}
	large := make([]byte, 4<<20)
	for end := time.Now().Add(testutil.Timeout); ; {
		select {
		case code := <-i.code:
			i.code <- code
			if code != exitFailed {
				t.Errorf("exit code %d, want %d", code, exitFailed)
			}
			i.err.await(t, `has stopped storing.*\n.*check for a full disk`)
			for _, misleading := range []string{"still draining", "drain timed out", "--drain-timeout"} {
				if strings.Contains(i.err.String(), misleading) {
					t.Errorf("it says %q, though nothing could be saved:\n%s", misleading, i.err)
				}
			}
			return
		default:
		}
		if time.Now().After(end) {
			t.Fatalf("it still runs:\n%s", i.err)
		}
		// Refused, or without an answer once the server has gone.
		_, _ = nc.Request(subject.SnapshotLayout(2).Prefix(p)+"eA", large, time.Second)
	}
}

// TestHalfAnInstallation: missing streams are not recreated silently, which would leave member lists empty
// without a hint.
func TestHalfAnInstallation(t *testing.T) {
	t.Parallel()
	data := t.TempDir()
	first := serveOn(t, data, "--audiences", filepath.Dir(write(t, "buyers.yaml", buyersText)))
	buy(t, first, "u_1")
	if err := os.RemoveAll(filepath.Join(data, "jetstream", "$G", "streams", "TRANSITIONS")); err != nil {
		t.Fatal(err)
	}
	wantNamed(t, []nonsense{
		{"serve --listen 127.0.0.1:0 --http= --data " + data, exitFailed, "the stream TRANSITIONS: part of the installation is missing"},
	})
	again := serveOn(t, data, "--recreate")
	begin(t, "", nil, "watch", "--members", "--nats", again.url).out.await(t, `entered +buyers +u_1 `)
}

// TestLostSettings: a power cut may empty a stream's metadata files. Its messages remain, and the next start
// recovers everything.
func TestLostSettings(t *testing.T) {
	t.Parallel()
	data := t.TempDir()
	buy(t, serveOn(t, data, "--audiences", filepath.Dir(write(t, "buyers.yaml", buyersText))), "u_1")
	for _, lost := range []string{"KV_" + subject.BucketDefinitions + "/meta.inf", "KV_" + subject.BucketInstallation + "/meta.inf", "TRANSITIONS/meta.sum"} {
		if err := os.Truncate(filepath.Join(data, "jetstream", "$G", "streams", lost), 0); err != nil {
			t.Fatal(err)
		}
	}
	for range 2 {
		i := serveOn(t, data)
		begin(t, "", nil, "watch", "--members", "--nats", i.url).out.await(t, `entered +buyers +u_1 `)
		i.cancel(&interruption{syscall.SIGTERM})
		if code := i.end(t); code != exitOK || strings.Contains(i.err.String(), "alarm") {
			t.Fatalf("serve: exit code %d\n%s", code, i.err)
		}
	}
}

// TestLostRecord goes on with the partitions that are there, and makes up nothing else.
func TestLostRecord(t *testing.T) {
	t.Parallel()
	data := t.TempDir()
	buy(t, serveOn(t, data, "--idle", "10m", "--audiences", filepath.Dir(write(t, "buyers.yaml", buyersText))), "u_1")
	if err := os.RemoveAll(filepath.Join(data, "jetstream", "$G", "streams", "KV_"+subject.BucketInstallation)); err != nil {
		t.Fatal(err)
	}
	serve := "serve --listen 127.0.0.1:0 --http= --data " + data
	wantNamed(t, []nonsense{
		{serve, exitFailed, "--recreate --session-timeout 30m --forget-keys 8760h"},
		{serve + " --recreate", exitFailed, "--recreate --session-timeout 30m --forget-keys 8760h"},
	})
	again := begin(t, "", nil, append(strings.Fields(serve), "--recreate", "--idle", "10m", "--forget-keys", "8760h")...)
	url := again.err.await(t, `(?s)NATS +(\S+)\n.* 2 partitions\n.*end after 10m0s`)[1]
	begin(t, "", nil, "watch", "--members", "--nats", url).out.await(t, `entered +buyers +u_1 `)
}

// TestServeEndsWithoutAStream: the node must stop, because it could store no transition and health checks
// would not notice.
func TestServeEndsWithoutAStream(t *testing.T) {
	t.Parallel()
	i := serveForTest(t)
	nc, err := nats.Connect(i.url)
	if err != nil {
		t.Fatal(err)
	}
	defer nc.Close()
	js, err := jetstream.New(nc)
	if err != nil {
		t.Fatal(err)
	}
	if err := js.DeleteStream(t.Context(), subject.StreamTransitions); err != nil {
		t.Fatal(err)
	}
	if code := i.end(t); code != exitFailed {
		t.Errorf("exit code %d, want %d", code, exitFailed)
	}
	i.err.await(t, `the stream TRANSITIONS: part of the installation is missing\n.*Restart the node`)
}
