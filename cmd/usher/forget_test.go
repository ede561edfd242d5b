package main

import (
	"encoding/base64"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/usher-audiences/usher/internal/testutil"
	"github.com/usher-audiences/usher/internal/testutil/disksearch"
)

// TestForgetIsNoLoss erases the message at which a node would resume, and restarts the node. It must treat
// the missing message as erased, not lost.
func TestForgetIsNoLoss(t *testing.T) {
	t.Parallel()
	data := t.TempDir()
	first := serveOn(t, data, "--audiences", filepath.Dir(write(t, "buyers.yaml", buyersText)))
	for range 3 {
		mustRun(t, "publish", "u_1", `{"event": "Order Completed"}`, "--nats", first.url)
	}
	begin(t, "", nil, "watch", "--members", "--nats", first.url).out.await(t, "entered buyers +u_1 ")
	mustRun(t, "forget", "u_1", "--nats", first.url)
	if code := interrupt(t, first.call); code != exitInterrupted {
		t.Fatalf("serve, interrupted: exit code %d\n%s", code, first.err)
	}

	again := serveOn(t, data)
	mustRun(t, "publish", "u_1", `{"event": "Order Completed"}`, "--nats", again.url)
	begin(t, "", nil, "watch", "--members", "--nats", again.url).out.await(t, "entered buyers +u_1 ")
	out, _ := mustRun(t, "status", "--nats", again.url)
	if strings.Contains(out, "ALARM") {
		t.Errorf("erased is not lost:\n%s", out)
	}
	out, _ = mustRun(t, "inspect", "u_1", "--nats", again.url)
	if !strings.Contains(out, "1 event") || strings.Contains(out, "4 events") {
		t.Errorf("the key did not restart empty:\n%s", out)
	}
}

// TestForgetLinked: merged ids are found even after their user was erased without them.
func TestForgetLinked(t *testing.T) {
	t.Parallel()
	url := serveOn(t, t.TempDir()).url
	mustRun(t, "publish", "anon_9", `{"event": "Secret Viewed", "anonymousId": "anon_9"}`, "--nats", url)
	mustRun(t, "publish", "u_9", `{"type": "identify", "anonymousId": "anon_9"}`, "--nats", url)
	until(t, "anon_9 is merged", func() bool { // the merged history arrives through another log
		known, _ := mustRun(t, "inspect", "u_9", "--nats", url)
		return strings.Contains(known, "anon_9")
	})
	for _, step := range [][2]string{
		{"u_9", "the merged ids anon_9 keep their events"},
		{"u_9 --linked", "memberships of anon_9"},
		{"anon_9", "anon_9 is unknown"},
	} {
		args := append([]string{"forget", "--nats", url}, strings.Fields(step[0])...)
		if _, out := mustRun(t, args...); !strings.Contains(out, step[1]) {
			t.Errorf("%v says:\n%s\nwant %q in it", args, out, step[1])
		}
	}
	if out, _ := mustRun(t, "timeline", "anon_9", "--nats", url); strings.Contains(out, "Secret") {
		t.Errorf("what was to be erased is still there:\n%s", out)
	}
}

// TestForgetLeavesNoCopy: the server's files keep a user's overwritten snapshots. An erasure removes those
// too, and leaves other users' alone.
func TestForgetLeavesNoCopy(t *testing.T) {
	t.Parallel()
	const address, other = "ann@example.com", "bob@example.com"
	data := t.TempDir()
	for range 2 { // a stopping node saves all users
		i := serveOn(t, data)
		for key, email := range map[string]string{"u_1": address, "u_2": other} {
			mustRun(t, "publish", key, `{"type": "identify", "traits": {"email": "`+email+`"}}`, "--nats", i.url)
			until(t, "the user has the address", func() bool {
				known, _ := mustRun(t, "inspect", key, "--nats", i.url)
				return strings.Contains(known, email)
			})
		}
		i.cancel(&interruption{syscall.SIGTERM})
		if code := i.end(t); code != exitOK {
			t.Fatalf("serve: exit code %d\n%s", code, i.err)
		}
	}
	if n := onDisk(t, data, address); n < 4 { // two events and two sessions
		t.Fatalf("the address stands %d times on disk: was it not saved?", n)
	}
	i := serveOn(t, data)
	nc, err := nats.Connect(i.url)
	if err != nil {
		t.Fatal(err)
	}
	defer nc.Close()
	if _, err := nc.Request("events.u_1", []byte(`{"broken `+address), testutil.Timeout); err != nil {
		t.Fatal(err)
	}
	mustRun(t, "forget", "u_1", "--nats", i.url)
	for end := time.Now().Add(testutil.Timeout); onDisk(t, data, address) > 0; {
		if time.Now().After(end) {
			t.Fatalf("the address still stands %d times on disk\n%s", onDisk(t, data, address), i.err)
		}
	}
	if known, _ := mustRun(t, "inspect", "u_2", "--nats", i.url); !strings.Contains(known, other) {
		t.Errorf("another person was forgotten, too:\n%s", known)
	}
}

// TestForgetLeavesNoKey: the server's index of subjects holds keys. An erasure must remove the key from that
// file too.
func TestForgetLeavesNoKey(t *testing.T) {
	t.Parallel()
	const key, other = "ann@example.com", "bob@example.com"
	data := t.TempDir()
	first := serveOn(t, data, "--audiences", filepath.Dir(write(t, "buyers.yaml", buyersText)))
	watching := begin(t, "", nil, "watch", "--members", "--nats", first.url)
	for _, key := range []string{other, key} {
		mustRun(t, "publish", key, `{"event": "Order Completed"}`, "--nats", first.url)
		watching.out.await(t, "entered buyers +"+key)
	}
	first.cancel(&interruption{syscall.SIGTERM}) // it writes the index
	if code := first.end(t); code != exitOK {
		t.Fatalf("serve: exit code %d\n%s", code, first.err)
	}
	forms := []string{key, strings.ReplaceAll(key, ".", "%2E"), base64.RawURLEncoding.EncodeToString([]byte(key))}
	for _, form := range forms {
		if onDisk(t, data, form) == 0 {
			t.Fatalf("%s is not on disk", form)
		}
	}
	i := serveOn(t, data)
	mustRun(t, "forget", key, "--nats", i.url)
	i.err.await(t, "checkpoints and syncs; events and transitions .* stay readable")
	for _, form := range forms {
		if n := onDisk(t, data, form); n > 0 {
			t.Errorf("%s still stands %d times on disk", form, n)
		}
	}
	if out, _ := mustRun(t, "inspect", other, "--nats", i.url); !strings.Contains(out, "buyers") {
		t.Errorf("another person is no member any more:\n%s", out)
	}
}

// onDisk counts how often a text stands in the files of a directory, compressed or not.
func onDisk(t *testing.T, dir, text string) int {
	t.Helper()
	n, _, err := disksearch.Count(dir, text)
	if err != nil {
		t.Fatal(err)
	}
	return n
}

// TestDisabledLocalCopyIsDeleted: no erasure would reach the files that an earlier run left.
func TestDisabledLocalCopyIsDeleted(t *testing.T) {
	t.Parallel()
	const key = "ann@example.com"
	data := t.TempDir()
	dir := filepath.Join(data, "local-copy")
	i := serveOn(t, data)
	mustRun(t, "publish", key, `{"event": "Order Completed"}`, "--nats", i.url)
	for end := time.Now().Add(testutil.Timeout); onDisk(t, dir, key) == 0 && time.Now().Before(end); {
		mustRun(t, "reconcile", "--nats", i.url) // saves the user, and commits the copy
	}
	i.cancel(&interruption{syscall.SIGTERM})
	i.end(t)
	if onDisk(t, dir, key) == 0 {
		t.Fatal("the user was not copied")
	}
	serveOn(t, data, "--local-copy", "off")
	if n := onDisk(t, dir, key); n > 0 {
		t.Errorf("the id still stands %d times in the copy", n)
	}
}
