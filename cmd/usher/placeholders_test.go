package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/usher-audiences/usher"
	"github.com/usher-audiences/usher/bus"
)

// until polls a condition that no output announces.
func until(t *testing.T, what string, holds func() bool) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	tick := time.NewTicker(20 * time.Millisecond)
	defer tick.Stop()
	for !holds() {
		select {
		case <-tick.C:
		case <-ctx.Done():
			t.Fatalf("timed out waiting until %s", what)
		}
	}
}

// identityWarnings returns doctor's warnings about identities, by what they are about.
func identityWarnings(t *testing.T, i *installation) map[string]string {
	t.Helper()
	out, _ := mustRun(t, "doctor", "--json", "--nats", i.url)
	var answer doctorReport
	if err := json.Unmarshal([]byte(out), &answer); err != nil {
		t.Fatal(err)
	}
	found := make(map[string]string)
	for _, f := range answer.Findings {
		if f.Check == "identity" && f.Severity != bus.Fine {
			found[f.About] = f.Found
		}
	}
	return found
}

// TestPlaceholderRevision makes a placeholder of an id that already has data.
func TestPlaceholderRevision(t *testing.T) {
	t.Parallel()
	i := serveForTest(t)
	on := func(args ...string) string {
		out, _ := mustRun(t, append(args, "--nats", i.url)...)
		return out
	}
	gateway := begin(t, "", nil, "gateway", "--nats", i.url, "--listen", "127.0.0.1:0", "--notice", "0", "--any-key").err.await(t, `events +(http\S+)`)[1] + "/v1/track"
	on("apply", write(t, "cart.yaml", cartText))
	watched := begin(t, "", nil, "watch", "cart", "--members", "--nats", i.url).out
	exchange(t, gateway, `{"event": "Product Added", "userId": "guest", "anonymousId": "a1"}`)
	exchange(t, gateway, `{"event": "Product Added", "userId": "undefined", "anonymousId": "a2"}`)
	watched.await(t, "entered cart +guest ")
	watched.await(t, "entered cart +a2 ")

	on("placeholders", "--add", "Guest", "--remove", "anonymous")
	on("apply", write(t, "viewers.yaml", viewers(1))) // a later revision keeps the list
	var list struct{ IDs []string }
	if err := json.Unmarshal([]byte(on("placeholders", "--json")), &list); err != nil || !slices.Contains(list.IDs, "guest") || slices.Contains(list.IDs, "anonymous") {
		t.Fatalf("got %q, %v; want guest and not anonymous", list.IDs, err)
	}
	until(t, "the gateway has the list", func() bool {
		return strings.Contains(exchange(t, gateway, `{"event": "Probe", "userId": "guest"}`), `"placeholder_id"`)
	})
	on("publish", "guest", `{"type": "identify", "traits": {"plan": "rejected"}}`)
	exchange(t, gateway, `{"event": "Product Added", "userId": "guest", "anonymousId": "a3"}`)
	exchange(t, gateway, `{"event": "Product Added", "userId": "anonymous", "anonymousId": "a4"}`)
	on("publish", "guest", `{"event": "Product Added", "anonymousId": "a5"}`)
	on("replay", write(t, "log.jsonl", `{"event": "Product Added", "userId": "guest", "anonymousId": "a6"}`+"\n"), "--placeholders", "0")
	on("publish", "anonymous", "--traits", `{"plan": "pro"}`)
	for _, key := range []string{"a3", "a5", "a6"} {
		watched.await(t, "entered cart +"+key+" ")
	}
	watched.await(t, "entered cart +anonymous ")
	until(t, "doctor counts the rejections", func() bool { return strings.Contains(on("doctor"), " placeholder_id") })
	if found := identityWarnings(t, i); len(found) != 1 || !strings.Contains(found["placeholders"], `"guest"`) || !strings.Contains(found["placeholders"], `"undefined" (1 `) {
		t.Errorf("doctor: got %q, want both placeholder ids", found)
	}
	if out := on("keys", "list"); out != "" {
		t.Errorf("keys list: got %s, want no key", out)
	}

	if out := on("inspect", "guest", "--json"); !strings.Contains(out, `"cart"`) || strings.Contains(out, "rejected") {
		t.Errorf("inspect: got %s, want the membership and not the rejected trait", out)
	}
	if out := on("timeline", "guest"); !strings.Contains(out, "Product Added") {
		t.Errorf("timeline: got %s, want the stored event", out)
	}
	on("forget", "guest")
	if _, out, _ := usherRun(t, "inspect", "guest", "--json", "--nats", i.url); strings.Contains(out, `"cart"`) {
		t.Errorf("inspect after forget: got %s, want no membership", out)
	}

	on("placeholders", "--reset")
	until(t, "the gateway has the default list", func() bool {
		return strings.Contains(exchange(t, gateway, `{"event": "Probe", "userId": "anonymous"}`), `"placeholder_id"`)
	})
	if code, _, _ := usherRun(t, "placeholders", "--remove", "guest", "--nats", i.url); code != exitUsage {
		t.Errorf("removing an id that is not listed: exit code %d, want %d", code, exitUsage)
	}
}

// TestPlaceholdersInProducers sends placeholder ids with the Go SDK and from files.
func TestPlaceholdersInProducers(t *testing.T) {
	t.Parallel()
	i := serveForTest(t)
	mustRun(t, "apply", write(t, "cart.yaml", cartText), "--nats", i.url)
	watched := begin(t, "", nil, "watch", "cart", "--members", "--nats", i.url).out
	connect := func(options ...usher.Option) *usher.Client {
		c, err := usher.Connect(i.url, options...)
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(c.Close)
		return c
	}
	added := func(user, anonymous string) usher.Event {
		return usher.Event{Event: "Product Added", UserID: user, AnonymousID: anonymous}
	}
	ctx, plain, custom := t.Context(), connect(), connect(usher.WithPlaceholderIDs("0"))
	if err := errors.Join(plain.Publish(ctx, added("null", "a1")), custom.PublishAsync(ctx, added("0", "a2")), custom.Flush(ctx)); err != nil {
		t.Fatal(err)
	}
	for _, err := range []error{plain.Publish(ctx, added("null", " ")), plain.UpdateTraits(ctx, "undefined", nil)} {
		if !errors.Is(err, usher.ErrNoKey) {
			t.Errorf("got %v, want ErrNoKey", err)
		}
	}
	log := write(t, "log.jsonl", `{"event": "Product Added", "userId": "guest", "anonymousId": "a3"}`+"\n")
	mustRun(t, "publish", "a4", `{"event": "Product Added", "userId": "undefined", "anonymousId": "a4"}`, "--nats", i.url)
	for _, key := range []string{"a1", "a2", "a4"} {
		watched.await(t, "entered cart +"+key+" ")
	}
	if out, _ := mustRun(t, "simulate", "--audiences", write(t, "cart.yaml", cartText), "--log", log, "--placeholders", "guest"); !strings.Contains(out, `"key":"a3"`) {
		t.Errorf("simulate: got %s, want a transition of a3", out)
	}
	table := write(t, "people.csv", "id,plan\nu1,pro\nu2,pro\nNULL,pro\nundefined,free\n")
	if _, out, _ := usherRun(t, "sync", table, "--key", "id", "--json", "--state", t.TempDir(), "--nats", i.url); !strings.Contains(out, `"updated":2,`) || !strings.Contains(out, `"bad":2,`) {
		t.Errorf("sync: got %s, want two people and two bad rows", out)
	}

	for n := range 21 {
		identify := usher.Event{Type: usher.Identify, UserID: fmt.Sprint("customer", n), AnonymousID: "everybody"}
		visitor := fmt.Sprint("visitor", n)
		if err := errors.Join(plain.PublishAsync(ctx, identify), plain.PublishAsync(ctx, added("", visitor)), plain.PublishAsync(ctx, added("u-"+visitor, visitor))); err != nil {
			t.Fatal(err)
		}
	}
	if err := plain.Flush(ctx); err != nil {
		t.Fatal(err)
	}
	found := identityWarnings(t, i)
	for about, want := range map[string]string{"placeholders": `"null" (1 `, "links": `"everybody" (21 `, "link-calls": "21 of 21"} {
		if !strings.Contains(found[about], want) {
			t.Errorf("doctor about %s: got %q, want %s", about, found[about], want)
		}
	}
}

// TestPlaceholdersWithoutPermission: a producer cannot read the installation's list.
func TestPlaceholdersWithoutPermission(t *testing.T) {
	t.Parallel()
	i := serveForTest(t, "--token", "operator", "--producer-password", "p")
	mustRun(t, "apply", write(t, "cart.yaml", cartText), "--nats", i.url, "--token", "operator")
	watched := begin(t, "", nil, "watch", "cart", "--members", "--nats", i.url, "--token", "operator").out
	for key, args := range map[string][]string{
		"a1": {"replay", write(t, "log.jsonl", `{"event": "Product Added", "userId": "guest", "anonymousId": "a1"}`+"\n"), "--placeholders", "guest,0"},
		"a2": {"publish", "guest", `{"event": "Product Added", "anonymousId": "a2"}`, "--placeholders", "guest"},
		"a3": {"publish", "null", `{"event": "Product Added", "anonymousId": "a3"}`},
	} {
		if _, said := mustRun(t, append(args, "--nats", i.url, "--user", "producer", "--password", "p")...); strings.Contains(said, "warning") {
			t.Errorf("%s: got %s, want no warning", args[0], said)
		}
		watched.await(t, "entered cart +"+key+" ")
	}
}

// TestPlaceholderAsUserID simulates a site that identifies every visitor as "undefined".
func TestPlaceholderAsUserID(t *testing.T) {
	t.Parallel()
	const dir = "testdata/cases/placeholder-as-user-id/"
	type transition struct {
		Key, Audience, Type, At string
		N                       int
	}
	read := func(lines string) (all []transition) {
		for line := range strings.Lines(lines) {
			var one transition
			if err := json.Unmarshal([]byte(line), &one); err != nil {
				t.Fatal(err)
			}
			all = append(all, one)
		}
		return all
	}
	want, err := os.ReadFile(dir + "want.jsonl")
	if err != nil {
		t.Fatal(err)
	}
	got, _ := mustRun(t, "simulate", "--audiences", dir+"audiences.yaml", "--log", dir+"log.jsonl")
	if !slices.Equal(read(got), read(string(want))) {
		t.Errorf("got\n%swant\n%s", got, want)
	}
}
