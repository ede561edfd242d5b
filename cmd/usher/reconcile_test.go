package main

import (
	"fmt"
	"os"
	"path/filepath"
	"syscall"
	"testing"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/usher-audiences/usher"
)

// TestPowerCut drops the last writes of one stream but not of another, as a power cut does. No later event
// repairs the difference.
func TestPowerCut(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		lost func(stream string) bool
		want int // memberships of u_2
	}{
		"the log lost an event":       {func(stream string) bool { return stream != "TRANSITIONS" }, 0},
		"the registers lost an entry": {func(stream string) bool { return stream == "TRANSITIONS" }, 1},
	} {
		t.Run(name, func(t *testing.T) {
			data := t.TempDir()
			streams := filepath.Join(data, "jetstream", "$G", "streams")
			first := serveOn(t, data, "--audiences", filepath.Dir(write(t, "buyers.yaml", buyersText)))
			buy(t, first, "u_1")
			before := filepath.Join(t.TempDir(), "streams")
			if err := os.CopyFS(before, os.DirFS(streams)); err != nil {
				t.Fatal(err)
			}

			second := serveOn(t, data)
			buy(t, second, "u_2")
			names, err := os.ReadDir(before)
			if err != nil {
				t.Fatal(err)
			}
			for _, stream := range names {
				if !c.lost(stream.Name()) {
					continue
				}
				path := filepath.Join(streams, stream.Name())
				if err := os.RemoveAll(path); err != nil {
					t.Fatal(err)
				}
				if err := os.CopyFS(path, os.DirFS(filepath.Join(before, stream.Name()))); err != nil {
					t.Fatal(err)
				}
			}

			third := serveOn(t, data)
			third.err.await(t, `alarm=register_differed key=u_2`)
			if out, _ := mustRun(t, "reconcile", "--nats", third.url); out != "all memberships match the user state\n" {
				t.Errorf("after it was mended: %s", out)
			}
			client, err := usher.Connect(third.url)
			if err != nil {
				t.Fatal(err)
			}
			defer client.Close()
			if got, err := client.Memberships(t.Context(), "u_2"); err != nil || len(got) != c.want {
				t.Errorf("u_2 is in %v, %v; want %d memberships", got, err, c.want)
			}
		})
	}
}

// TestPurgedWhileServed purges the transitions stream under a node that has saved nothing yet, and gets no
// more events.
func TestPurgedWhileServed(t *testing.T) {
	t.Parallel()
	on := serveOn(t, t.TempDir(), "--audiences", filepath.Dir(write(t, "buyers.yaml", buyersText)))
	const people = 20 // in several partitions
	for i := range people {
		mustRun(t, "publish", fmt.Sprintf("u_%d", i), `{"event": "Order Completed"}`, "--nats", on.url)
	}
	members := begin(t, "", nil, "watch", "--members", "--nats", on.url)
	for i := range people {
		members.out.await(t, fmt.Sprintf(`entered +buyers +u_%d `, i))
	}
	nc, err := nats.Connect(on.url)
	if err != nil {
		t.Fatal(err)
	}
	defer nc.Close()
	js, err := jetstream.New(nc)
	if err != nil {
		t.Fatal(err)
	}
	transitions, err := js.Stream(t.Context(), "TRANSITIONS")
	if err != nil {
		t.Fatal(err)
	}
	if err := transitions.Purge(t.Context()); err != nil {
		t.Fatal(err)
	}
	on.err.await(t, fmt.Sprintf(`all memberships were reconciled" mended=%d`, people))
}

// buy has a user enter the audience, and ends the node.
func buy(t *testing.T, on *installation, key string) {
	t.Helper()
	mustRun(t, "publish", key, `{"event": "Order Completed"}`, "--nats", on.url)
	begin(t, "", nil, "watch", "--members", "--nats", on.url).out.await(t, `entered +buyers +`+key+` `)
	on.cancel(&interruption{syscall.SIGTERM})
	if code := on.end(t); code != exitOK {
		t.Fatalf("serve: exit code %d\n%s", code, on.err)
	}
}
