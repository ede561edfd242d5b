package main

import (
	"archive/zip"
	"io"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/usher-audiences/usher/bus"
	"github.com/usher-audiences/usher/bus/backup"
	"github.com/usher-audiences/usher/bus/embedded"
	"github.com/usher-audiences/usher/internal/ops/datadir"
	"github.com/usher-audiences/usher/internal/testutil"
)

// TestRestoreLeavesNoHalf: after a failed restore no node starts, and the next restore
// into the same directory or onto the same servers succeeds.
func TestRestoreLeavesNoHalf(t *testing.T) {
	t.Parallel()
	i := serveForTest(t)
	dir := t.TempDir()
	good, damaged, wrong := filepath.Join(dir, "good.zip"), filepath.Join(dir, "damaged.zip"), filepath.Join(dir, "wrong.zip")
	mustRun(t, "keys", "create", "leaked", "--nats", i.url)
	mustRun(t, "accounts", "create", "former", "--nats", i.url)
	mustRun(t, "backup", good, "--nats", i.url)
	text, err := os.ReadFile(good)
	if err != nil {
		t.Fatal(err)
	}
	text[dataOf(t, good)] ^= 0xff
	if err := os.WriteFile(damaged, text, 0o600); err != nil {
		t.Fatal(err)
	}
	spoil(t, good, wrong, "TRANSITIONS")
	data := t.TempDir()
	wantNamed(t, []nonsense{
		{"restore " + damaged + " --data " + data, exitFailed, "the backup is damaged"},
		{"restore " + wrong + " --data " + data, exitFailed, "restore TRANSITIONS"},
		{"serve --http= --listen 127.0.0.1:0 --data " + data, exitFailed, datadir.FailedRestoreFile},
		{"restore " + good + " --data " + dir, exitFailed, "is not empty"},
	})
	_, said := mustRun(t, "restore", good, "--data", data)
	if strings.Contains(said, "WARN") || !strings.Contains(said, "revoked") || !strings.Contains(said, "leaked") || !strings.Contains(said, "former") {
		t.Errorf("want a notice that names the key and the account, and no warning:\n%s", said)
	}

	url := natsForTest(t, 2)
	wantNamed(t, []nonsense{
		{"restore " + wrong + " --nats " + url, exitFailed, "restore TRANSITIONS"},
		{"serve --http= --nats " + url, exitFailed, bus.ErrRestoreIncomplete.Error()},
	})
	mustRun(t, "restore", good, "--nats", url)
	wantNamed(t, []nonsense{
		{"restore " + good + " --nats " + url, exitFailed, "--replace"},
		{"restore " + wrong + " --replace --nats " + url, exitFailed, backup.ErrUnchanged.Error()},
	})
	mustRun(t, "publish", "u", `{"event": "Later"}`, "--nats", url)
	_, said = mustRun(t, "restore", good, "--nats", url, "--replace")
	if want := "this discards 1 event and 0 trait updates, received from"; !strings.HasPrefix(said, want) {
		t.Errorf("got %q, want %q first", said, want)
	}
	if want := "if any users were erased since the backup"; !strings.Contains(said, want) {
		t.Errorf("without any erasure: got %q, want %q", said, want)
	}
	if saved, err := filepath.Glob(filepath.Join(dir, "usher-before-restore-*.zip")); err != nil || len(saved) != 1 {
		t.Errorf("safety copies = %v, %v; want one", saved, err)
	}
}

// TestRestoreChecksMapping: a backup of two partitions changes nothing on a server that maps
// producers' subjects to three, whether there is an installation or not.
func TestRestoreChecksMapping(t *testing.T) {
	t.Parallel()
	file := filepath.Join(t.TempDir(), "two.zip")
	mustRun(t, "backup", file, "--nats", serveForTest(t).url)
	url := natsForTest(t, 3)
	refused := []nonsense{
		{"restore " + file + " --nats " + url, exitFailed, "mapped to 3 partitions, but the installation has 2"},
		{"restore " + file + " --nats " + url + " --replace", exitFailed, "mapped to 3 partitions, but the installation has 2"},
	}
	wantNamed(t, refused)
	conn, err := bus.Connect(t.Context(), bus.Config{URL: url})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(conn.Close)
	if parts, err := conn.Parts(t.Context()); err != nil || len(parts) > 0 {
		t.Errorf("on an empty server it left %v, %v", parts, err)
	}
	if _, err := conn.Install(t.Context(), bus.Installation{Partitions: 3}); err != nil {
		t.Fatal(err)
	}
	wantNamed(t, refused[1:])
	if inst, err := conn.Installation(t.Context()); err != nil || inst.Partitions != 3 {
		t.Errorf("of the installation that was there is left %+v, %v", inst, err)
	}
}

func TestRestoreStopsWaitingForServers(t *testing.T) {
	t.Parallel()
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	testutil.Must(t, err)
	defer listener.Close()
	go func() { // a server that never becomes ready
		for {
			conn, err := listener.Accept()
			if err != nil {
				return
			}
			_ = conn.Close()
		}
	}()
	flags := restoreFlags{connFlags: connFlags{url: listener.Addr().String()}}
	_, err = flags.awaitServers(t.Context(), &terminal{err: io.Discard}, time.Millisecond)
	for _, want := range []string{"nothing was restored: NATS was not ready within 1ms", "Start no node"} {
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %q", err, want)
		}
	}
}

// natsForTest starts a server without an installation, and returns its URL.
func natsForTest(t *testing.T, partitions int) string {
	t.Helper()
	server, err := embedded.Start(embedded.Config{Data: t.TempDir(), Listen: "127.0.0.1:0", Partitions: partitions})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := server.Shutdown(); err != nil {
			t.Error(err)
		}
	})
	return server.ClientURL()
}

// dataOf returns where the data of an archive's first part begins.
func dataOf(t *testing.T, path string) int64 {
	t.Helper()
	archive, err := zip.OpenReader(path)
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = archive.Close() }() // it was only read
	at, err := archive.File[0].DataOffset()
	if err != nil {
		t.Fatal(err)
	}
	return at
}

// spoil copies an archive with a whole part that the server cannot use.
func spoil(t *testing.T, from, to, stream string) {
	t.Helper()
	archive, err := zip.OpenReader(from)
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = archive.Close() }() // it was only read
	file, err := os.Create(to)
	if err != nil {
		t.Fatal(err)
	}
	w := zip.NewWriter(file)
	for _, part := range archive.File {
		if !strings.Contains(part.Name, stream) {
			err = w.Copy(part)
		} else {
			var into io.Writer
			if into, err = w.Create(part.Name); err == nil {
				_, err = io.WriteString(into, "nothing")
			}
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	if err := w.Close(); err != nil {
		t.Fatal(err)
	}
	if err := file.Close(); err != nil {
		t.Fatal(err)
	}
}

func TestMoveNeedsAStoppedNode(t *testing.T) {
	t.Parallel()
	i, file := serveForTest(t), filepath.Join(t.TempDir(), "backup.zip")
	wantNamed(t, []nonsense{
		{"backup " + file + " --stopped " + i.data, exitFailed, "stop the node"},
		{"backup " + file + " --stopped " + t.TempDir(), exitUsage, "not a data directory"},
		{"backup " + file + " --stopped " + i.data + " --nats " + i.url, exitUsage, "not both"},
	})
	mustRun(t, "backup", file, "--nats", i.url)
	wantNamed(t, []nonsense{{"restore " + file + " --moved --nats " + natsForTest(t, 2), exitFailed, "--stopped"}})
}

func TestRestoreDoesNotUnderstateWhatItDiscards(t *testing.T) {
	t.Parallel()
	for want, got := range map[string]string{
		"no event or trait update": describeDiscarded(backup.Discarded{}, nil, "saved.zip"),
		"no longer retain":         describeDiscarded(backup.Discarded{Purged: true}, nil, "saved.zip"),
		"could not be counted":     describeDiscarded(backup.Discarded{}, io.EOF, "saved.zip"),
	} {
		if !strings.Contains(got, want) {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}
