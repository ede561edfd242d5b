package main

import (
	"maps"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/usher-audiences/usher/cluster/node"
)

// serveOnServer starts a node on a separate server.
func serveOnServer(t *testing.T, url string) *erasureTest {
	t.Helper()
	c := begin(t, "", nil, "serve", "--nats", url, "--http=", "--partitions", "2")
	c.err.await(t, "Ctrl-C")
	return connectForErasure(t, &installation{call: c, url: url})
}

func (e *erasureTest) stop() {
	e.Helper()
	e.cancel(&interruption{syscall.SIGTERM})
	if code := e.end(e.T); code != exitOK {
		e.Fatalf("serve: exit code %d\n%s", code, e.err)
	}
}

// identify gives a user a trait, and waits until it is applied.
func (e *erasureTest) identify(key, trait string) {
	e.Helper()
	e.send("events."+key, `{"type": "identify", "userId": %q, "traits": {%q: "%[1]s@example.com"}}`, key, trait)
	e.wantTraits(key, trait)
}

// wantErasedAgain checks an installation that was restored by TestRestoreErasesAgain.
func (e *erasureTest) wantErasedAgain() {
	e.Helper()
	for _, key := range []string{"erased-saved", "erased-logged"} {
		if n := e.stored(key); n > 0 {
			e.Errorf("%d messages name %s", n, key)
		}
		e.send("traits."+key, `{"userId": %q, "traits": {"plan": "pro"}}`, key)
		e.wantTraits(key)
	}
	e.wantTraits("stays", "email")
	e.wantTraits("returned", "second")
	e.send("traits.lifted", `{"userId": "lifted", "traits": {"plan": "pro"}}`)
	e.wantTraits("lifted", "plan")
	if status, err := node.Status(e.Context(), e.nc); err != nil || len(status.Alarms) > 0 {
		e.Errorf("got status %+v, %v, want no alarm", status, err)
	}
}

// TestRestoreErasesAgain restores a backup from before some erasures, in each way. The erased
// users' messages lie at the checkpoint and at the end of the log.
func TestRestoreErasesAgain(t *testing.T) {
	t.Parallel()
	url, dir := natsForTest(t, 2), t.TempDir()
	file, list := filepath.Join(dir, "backup.zip"), filepath.Join(dir, "erasures.json")
	e := serveOnServer(t, url)
	e.usher("apply", write(t, "a.yaml", "{audience: known, when: {type: identify}}"))
	e.identify("returned", "first")
	e.forget("returned")
	e.identify("returned", "second")
	for _, key := range []string{"stays", "lifted", "erased-saved"} {
		e.identify(key, "email")
	}
	e.stop()
	e.send("events.erased-logged", `{"type": "identify", "userId": "erased-logged"}`)
	e.usher("backup", file)
	e = serveOnServer(t, url)
	e.forget("erased-saved", "erased-logged", "lifted")
	e.usher("erasures", "lift", "lifted")
	e.usher("erasures", "export", list)
	if code, _, _ := usherRun(t, "erasures", "import", list, "--nats", url); code != exitFailed {
		t.Errorf("import beside a running node: got exit code %d, want %d", code, exitFailed)
	}
	e.stop()

	t.Run("replace", func(t *testing.T) {
		t.Parallel()
		mustRun(t, "restore", file, "--nats", url, "--replace")
		serveOnServer(t, url).wantErasedAgain()
	})
	t.Run("erasures", func(t *testing.T) {
		t.Parallel()
		data := t.TempDir()
		mustRun(t, "restore", file, "--data", data, "--erasures", list)
		connectForErasure(t, serveOn(t, data)).wantErasedAgain()
	})
	t.Run("import", func(t *testing.T) {
		t.Parallel()
		data := t.TempDir()
		mustRun(t, "restore", file, "--data", data)
		for range 2 { // it is idempotent
			mustRun(t, "erasures", "import", list, "--data", data)
		}
		connectForErasure(t, serveOn(t, data)).wantErasedAgain()
	})
}

// TestErasuresOutliveKilledRestore repeats a restore that was killed after it had deleted the
// installation. The list has another secret and another number of partitions than the backup.
func TestErasuresOutliveKilledRestore(t *testing.T) {
	t.Parallel()
	file := filepath.Join(t.TempDir(), "backup.zip")
	e := connectForErasure(t, serveForTest(t))
	e.identify("gone", "email")
	e.identify("stays", "email")
	e.usher("backup", file)
	other := connectForErasure(t, serveForTest(t, "--partitions", "3"))
	other.forget("gone")
	list, err := other.conn.ExportErasures(t.Context())
	if err != nil {
		t.Fatal(err)
	}

	url := natsForTest(t, 2)
	killed := connectForErasure(t, &installation{url: url}).conn.Restoration()
	if err := killed.Begin(t.Context(), "", 1); err != nil {
		t.Fatal(err)
	}
	if err := killed.KeepErasures(t.Context(), list); err != nil {
		t.Fatal(err)
	}
	mustRun(t, "restore", file, "--nats", url, "--replace")
	e = serveOnServer(t, url)
	e.send("traits.gone", `{"userId": "gone", "traits": {"plan": "pro"}}`)
	e.wantTraits("gone")
	e.wantTraits("stays", "email")
}

// TestErasureAsOperator uses the accounts of deploy/nats, which name each permitted subject.
func TestErasureAsOperator(t *testing.T) {
	t.Parallel()
	e := &erasureTest{T: t, installation: serveForTest(t, "--token", "secret", "--subscriber-password", "s")}
	e.url = strings.Replace(e.url, "//", "//secret@", 1)
	e.usher("publish", "u1", `{"type": "identify", "anonymousId": "a1"}`)
	if got, want := e.forget("u1", "u2", "--linked"), map[string]bool{"u1": true, "u2": false, "a1": true}; !maps.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
	path := filepath.Join(t.TempDir(), "erasures.json")
	if _, said := mustRun(t, "erasures", "lift", "u2", "--nats", e.url); !strings.Contains(said, "usher sync --full") {
		t.Errorf("got %q, want the command that resends the row", said)
	}
	e.usher("erasures", "export", path)
	list, err := readErasures(path)
	if err != nil {
		t.Fatal(err)
	}
	open := 0
	for _, x := range list.Erased {
		if x.Open {
			open++
		}
	}
	if len(list.Erased) != 3 || open != 1 {
		t.Errorf("got %+v, want three erasures, one of them lifted", list.Erased)
	}
	if info, err := os.Stat(path); err != nil || info.Mode().Perm() != 0o600 {
		t.Errorf("got %v, %v, want a file that only its owner reads", info, err)
	}
}
