package main

import (
	"fmt"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"testing"
	"time"

	natsserver "github.com/nats-io/nats-server/v2/server"
	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/usher-audiences/usher/bus/subject"
)

// managedNATS starts a server whose only account has the limits of a managed service.
func managedNATS(t *testing.T) string {
	t.Helper()
	options, err := natsserver.ProcessConfigFile(write(t, "nats.conf", fmt.Sprintf(`
listen: "127.0.0.1:-1"
jetstream {store_dir: %q, max_file_store: 10GB}
no_auth_user: shop
accounts {SHOP {
  users: [{user: shop, password: unused}]
  jetstream {max_bytes_required: true, max_file: 500MB, disk_max_stream_bytes: 200MB, max_streams: 15, max_ack_pending: 1000}
  mappings {"events.*": "usher.log.{{partition(1,1)}}.events", "traits.*": "usher.log.{{partition(1,1)}}.traits"}
}}`, t.TempDir())))
	if err != nil {
		t.Fatal(err)
	}
	options.NoSigs = true
	s, err := natsserver.NewServer(options)
	if err != nil {
		t.Fatal(err)
	}
	s.Start()
	t.Cleanup(func() { s.Shutdown(); s.WaitForShutdown() })
	if !s.ReadyForConnections(time.Minute) {
		t.Fatal("the server did not start")
	}
	return s.ClientURL()
}

// fillTransitions lowers the stream's limit to its size.
func fillTransitions(t *testing.T, url string) {
	t.Helper()
	nc, err := nats.Connect(url)
	if err != nil {
		t.Fatal(err)
	}
	defer nc.Close()
	js, _ := jetstream.New(nc) // it fails only for an invalid option
	stream, err := js.Stream(t.Context(), subject.StreamTransitions)
	if err != nil {
		t.Fatal(err)
	}
	info := stream.CachedInfo()
	info.Config.MaxBytes = int64(info.State.Bytes) + 1
	if _, err := js.UpdateStream(t.Context(), info.Config); err != nil {
		t.Fatal(err)
	}
}

func TestAccountThatRequiresMaxBytes(t *testing.T) {
	t.Parallel()
	url, exports := managedNATS(t), filepath.Dir(write(t, "people.csv", "id,plan\nu1,pro\n"))
	serve := "serve --http 127.0.0.1:0 --partitions 1 --sync-directory exports=" + exports
	expect := func(command string, wantCode int, want string) {
		t.Helper()
		if code, out, said := usherRun(t, strings.Fields(command+" --nats "+url)...); code != wantCode || !regexp.MustCompile(want).MatchString(out+said) {
			t.Fatalf("usher %s: exit code %d, want %d and %s\n%s%s", command, code, wantCode, want, out, said)
		}
	}
	start := func(flags string) (stop func()) {
		node := begin(t, "", nil, strings.Fields(serve+" --nats "+url+" "+flags)...)
		node.err.await(t, "Ctrl-C")
		return func() { node.cancel(&interruption{syscall.SIGTERM}); node.end(t) }
	}
	expect(serve+" --partitions 4", exitFailed, "such as --max-storage") // it fixes no setting
	expect(serve+" --max-storage 1GB", exitFailed, "lower --max-storage")
	stop := start("--max-storage 256MB")
	watching := begin(t, "", nil, "watch", "--nats", url)
	watching.err.await(t, "watching")
	expect("apply "+write(t, "shop.yaml", "audience: pro\nwhen: {trait: plan, eq: pro}\n---\nsync: crm\ndirectory: exports\npath: people.csv\nkey: id\n"), exitOK, "")
	expect("syncs run crm", exitOK, "1 updated")
	watching.out.await(t, `entered pro +u1 `)

	// A full stream drops no membership, and a transition waits until there is room.
	fillTransitions(t, url)
	expect("sync --key id --state "+t.TempDir()+" "+write(t, "more.csv", "id,plan\nu2,pro\n"), exitOK, "")
	expect("doctor", exitFailed, `(?s)TRANSITIONS.*raise --max-storage`)
	second := start("--max-storage 300MB")
	watching.out.await(t, `entered pro +u2 `)
	second()
	stop()

	backup := filepath.Join(t.TempDir(), "backup.zip")
	expect("backup "+backup, exitOK, "")
	expect("restore --replace "+backup, exitOK, "")
	start("")
	expect("members pro", exitOK, `(?s)u1.*u2`)
	expect("doctor", exitOK, "")
}
