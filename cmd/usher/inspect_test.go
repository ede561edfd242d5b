package main

import (
	"context"
	"encoding/json"
	"fmt"
	"strings"
	"testing"

	"github.com/usher-audiences/usher/actors"
	"github.com/usher-audiences/usher/bus"
	"github.com/usher-audiences/usher/cluster/node"
	"github.com/usher-audiences/usher/internal/testutil"
)

func inspectJSON(t *testing.T, url, key string) (in actors.Inspection) {
	t.Helper()
	out, _ := mustRun(t, "inspect", key, "--json", "--nats", url)
	if err := json.Unmarshal([]byte(out), &in); err != nil {
		t.Fatalf("inspect --json: %v\n%s", err, out)
	}
	return in
}

// awaitBuyer publishes a purchase and waits for the resulting entry.
func awaitBuyer(t *testing.T, url, key string) {
	t.Helper()
	mustRun(t, "publish", key, `{"event": "Order Completed"}`, "--nats", url)
	begin(t, "", nil, "watch", "--members", "--nats", url).out.await(t, "entered buyers +"+key+" ")
}

// TestInspectNamesOwner checks that the response names the owner, whichever node receives the request.
func TestInspectNamesOwner(t *testing.T) {
	t.Parallel()
	i := serveForTest(t, "--name", "a", "--audiences", write(t, "buyers.yaml", buyersText))
	ctx, cancel := context.WithTimeout(context.Background(), testutil.Timeout)
	defer cancel()
	b, err := node.Start(ctx, node.Config{Name: "b", NATS: &bus.Config{URL: i.url}})
	if err != nil {
		t.Fatal(err)
	}
	defer func() {
		if err := b.Stop(ctx); err != nil {
			t.Errorf("stop: %v", err)
		}
	}()
	var owners []node.OwnedPartition
	for balanced := false; !balanced; {
		s, err := node.AwaitRevision(ctx, b.Conn().NATS(), 1)
		if err != nil {
			t.Fatal(err)
		}
		owners = s.Partitions
		balanced = s.Ready && owners[0].Owner != owners[1].Owner
	}
	for n, seen := 0, map[int]bool{}; len(seen) < len(owners); n++ {
		key := fmt.Sprint("u_", n)
		awaitBuyer(t, i.url, key)
		for range 8 { // the server picks a node at random
			in := inspectJSON(t, i.url, key)
			seen[in.Partition] = true
			if want := owners[in.Partition].Owner; in.Node != want || !in.Active {
				t.Fatalf("%s: got node %q and active %t, want %q and true", key, in.Node, in.Active, want)
			}
		}
	}
}

func TestInspectDoesNotActivate(t *testing.T) {
	t.Parallel()
	first := serveForTest(t, "--name", "a", "--audiences", write(t, "buyers.yaml", buyersText))
	awaitBuyer(t, first.url, "u_1")
	if out, _ := mustRun(t, "inspect", "u_1", "--nats", first.url); !strings.Contains(out, "owned by node a; actor active\n") {
		t.Errorf("after an event:\n%s", out)
	}
	if code := interrupt(t, first.call); code != exitInterrupted {
		t.Fatalf("serve, interrupted: exit code %d\n%s", code, first.err)
	}

	again := serveOn(t, first.data, "--name", "b")
	for range 3 {
		for key, memberships := range map[string]int{"u_1": 1, "unknown": 0} {
			if in := inspectJSON(t, again.url, key); in.Node != "b" || in.Active || len(in.Memberships) != memberships {
				t.Errorf("%s after a restart: got %+v, want an inactive user on b with %d memberships", key, in, memberships)
			}
			if out, _ := mustRun(t, "inspect", key, "--nats", again.url); !strings.Contains(out, "owned by node b; actor not active\n") {
				t.Errorf("%s after a restart:\n%s", key, out)
			}
		}
	}
}
