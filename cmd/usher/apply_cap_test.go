package main

import (
	"encoding/json"
	"slices"
	"strings"
	"testing"

	"github.com/usher-audiences/usher"
	"github.com/usher-audiences/usher/rules/membership"
)

// TestCap follows a user whom a cap blocks through explain, simulate, the preview and the cap's deletion.
func TestCap(t *testing.T) {
	t.Parallel()
	i := serveForTest(t)
	client, err := usher.Connect(i.url)
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	audiences := write(t, "audiences.yaml", "- {audience: browse, when: {event: A, within: 30d}}\n- {audience: cart, when: {event: A, within: 30d}}\n")
	capOf := func(list string) string {
		return write(t, "cap.yaml", "cap: marketing\naudiences: "+list+"\nmax_entries: {count: 1, within: 7d}\n")
	}
	mustRun(t, "apply", audiences, "--nats", i.url)
	mustRun(t, "apply", capOf("[cart, browse]"), "--nats", i.url)
	if err := client.Publish(t.Context(), usher.Event{Event: "A", UserID: "ann"}); err != nil {
		t.Fatal(err)
	}
	awaitSame(t, i)

	var x membership.Explanation
	out, _ := mustRun(t, "explain", "browse", "ann", "--json", "--nats", i.url)
	if err := json.Unmarshal([]byte(out), &x); err != nil || x.Member || len(x.Gates) != 1 || x.Gates[0].Cap != "marketing" || *x.Gates[0].Until != *x.Changes {
		t.Errorf("got %s, %v; want a wait for the cap", out, err)
	}
	out, _ = mustRun(t, "simulate", "--audiences", capOf("[browse, cart]"), "--from", "1h", "--nats", i.url)
	if !slices.Equal(simulatedMembers(t, out, "browse"), []string{"ann"}) || len(simulatedMembers(t, out, "cart")) > 0 {
		t.Errorf("with the opposite priority, got %s", out)
	}
	if refused := runWith(t, "", "delete", "browse", "--yes", "--nats", i.url); refused.code != exitUsage {
		t.Errorf("got %+v for deleting an audience that the cap lists", refused)
	}
	if out, said := mustRun(t, "apply", audiences, "--prune", "--dry-run", "--nats", i.url); !strings.Contains(out+said, "browse: 0 members; 1 enter") {
		t.Errorf("the preview misses the user who waits: %s%s", out, said)
	}
	mustRun(t, "delete", "cap:marketing", "--nats", i.url)
	awaitSame(t, i)
	if members := liveMembers(t, client, "browse"); len(members) != 1 {
		t.Errorf("got %v after the cap's deletion, want ann", members)
	}
}
