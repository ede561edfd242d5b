package main

import (
	"strings"
	"testing"
)

const cartText = "audience: cart\nwhen: {event: Product Added, within: lifetime}\n"

// TestSignedIn queries an anonymous id that was merged into a user who was then renamed. Each command names
// the current user, and the data that an erasure covers.
func TestSignedIn(t *testing.T) {
	t.Parallel()
	i := serveForTest(t)
	mustRun(t, "apply", write(t, "cart.yaml", cartText), "--nats", i.url)
	watched := begin(t, "", nil, "watch", "cart", "--members", "--nats", i.url).out
	for _, call := range []struct{ key, body, until string }{
		{"anon", `{"event": "Product Added", "anonymousId": "anon"}`, "entered cart +anon "},
		{"old", `{"type": "identify", "anonymousId": "anon"}`, `entered cart +old +merge +\| with anon: `},
		{"new", `{"type": "alias", "userId": "new", "previousId": "old"}`, `entered cart +new +merge +\| with old: `},
	} {
		mustRun(t, "publish", call.key, call.body, "--nats", i.url)
		watched.await(t, call.until)
	}
	for _, c := range []struct {
		want string
		args []string
	}{
		{"merged into new, which now has", []string{"inspect", "anon"}},
		{`"signedInAs":"new"`, []string{"inspect", "anon", "--json"}},
		{"includes the merged history of old", []string{"inspect", "new"}},
		{"query new instead", []string{"explain", "cart", "anon"}},
		{"counted: Product Added", []string{"explain", "cart", "new"}},
		{"cart: identity merge, with old", []string{"timeline", "anon"}},
		{"(as anon)", []string{"timeline", "new"}},
		{"(as old)", []string{"timeline", "new"}},
		{"merged into new", []string{"timeline", "anon"}},
		{"the history of anon that was merged into new belongs to that user", []string{"forget", "anon"}},
		{"the merged ids old keep their events", []string{"forget", "new"}},
	} {
		out, said := mustRun(t, append(c.args, "--nats", i.url)...)
		if !strings.Contains(out+said, c.want) {
			t.Errorf("%q: no %q in\n%s%s", c.args, c.want, out, said)
		}
	}
}

// TestRenamedBack renames a user and back, and erases another after a merge. Commands name only an id that
// has the history.
func TestRenamedBack(t *testing.T) {
	t.Parallel()
	i := serveForTest(t)
	mustRun(t, "apply", write(t, "cart.yaml", cartText), "--nats", i.url)
	watched := begin(t, "", nil, "watch", "cart", "--members", "--nats", i.url).out
	for _, call := range []struct{ key, body, until string }{
		{"r1", `{"event": "Product Added", "userId": "r1"}`, "entered cart +r1 "},
		{"r2", `{"type": "alias", "userId": "r2", "previousId": "r1"}`, `entered cart +r2 +merge +\| with r1: `},
		{"r1", `{"type": "alias", "userId": "r1", "previousId": "r2"}`, `entered cart +r1 +merge +\| with r2: `},
		{"f1", `{"event": "Product Added", "anonymousId": "f1"}`, "entered cart +f1 "},
		{"f2", `{"type": "identify", "userId": "f2", "anonymousId": "f1"}`, `entered cart +f2 +merge +\| with f1: `},
	} {
		mustRun(t, "publish", call.key, call.body, "--nats", i.url)
		watched.await(t, call.until)
	}
	mustRun(t, "forget", "f2", "--nats", i.url)
	mustRun(t, "publish", "f2", `{"event": "Product Added", "userId": "f2"}`, "--nats", i.url) // a new user with the same id
	watched.await(t, "entered cart +f2 +session_start ")
	for key, holder := range map[string]string{"r1": "", "r2": "r1", "f1": ""} {
		for _, args := range [][]string{{"inspect", key}, {"explain", "cart", key}} {
			out, _ := mustRun(t, append(args, "--nats", i.url)...)
			if got := strings.Contains(out, "merged into"); got != (holder != "") || !strings.Contains(out, holder) {
				t.Errorf("%q: want that %q has the past, got\n%s", args, holder, out)
			}
		}
	}
}

// TestLateForTheErased sends a late event of an erased user. A backtest of the log must not credit it to any
// user either.
func TestLateForTheErased(t *testing.T) {
	t.Parallel()
	i := serveForTest(t)
	mustRun(t, "apply", write(t, "cart.yaml", cartText), "--nats", i.url)
	watched := begin(t, "", nil, "watch", "cart", "--members", "--nats", i.url).out
	publish := func(key, body, until string) {
		mustRun(t, "publish", key, body, "--nats", i.url)
		if until != "" {
			watched.await(t, until)
		}
	}
	publish("f1", `{"event": "Product Added", "anonymousId": "f1"}`, "entered cart +f1 ")
	publish("f2", `{"type": "identify", "userId": "f2", "anonymousId": "f1"}`, "entered cart +f2 +merge ")
	mustRun(t, "forget", "f2", "--nats", i.url)
	publish("f1", `{"event": "Product Added", "anonymousId": "f1", "timestamp": "2026-01-01T00:00:00Z"}`, "")
	publish("f1", `{"event": "Product Added", "anonymousId": "f1"}`, "entered cart +f1 ")
	publish("f2", `{"type": "identify", "userId": "f2", "anonymousId": "f1"}`, "entered cart +f2 +merge ") // after the late event
	if got := runWith(t, "", "simulate", "--from", "1h", "--diff", "--nats", i.url); got.code != exitOK {
		t.Errorf("got code %d\n%s%s", got.code, got.out, got.err)
	}
}

// TestExplainSignedInOffline explains from an event log with an identity merge.
func TestExplainSignedInOffline(t *testing.T) {
	t.Parallel()
	log := `{"type":"track","event":"Product Added","anonymousId":"anon","timestamp":"2026-01-01T10:00:00Z"}
{"type":"track","event":"Product Added","userId":"other","timestamp":"2026-01-01T10:00:30Z"}
{"type":"identify","userId":"u","anonymousId":"anon","timestamp":"2026-01-01T10:01:00Z"}
{"type":"alias","userId":"v","previousId":"u","timestamp":"2026-01-01T10:02:00Z"}
{"type":"alias","userId":"u","previousId":"v","timestamp":"2026-01-01T10:03:00Z"}
`
	for _, c := range []struct{ key, at, want string }{
		{"anon", "2026-01-01T10:00:40Z", "anon is a member of cart"},
		{"anon", "2026-01-01T10:01:00Z", "merged into u,"},
		{"u", "2026-01-01T10:01:00Z", "u is a member of cart"},
		{"u", "2026-01-01T10:01:00Z", "counted: Product Added"},
		{"u", "2026-01-01T10:00:40Z", "u is not a member of cart"},
		{"anon", "2026-01-01T10:02:00Z", "merged into v,"},
		{"anon", "2026-01-01T10:03:00Z", "merged into u,"},
		{"v", "2026-01-01T10:03:00Z", "merged into u,"},
		{"u", "2026-01-01T10:03:00Z", "without activity\n\n"}, // and no word of v
	} {
		got := runWith(t, log, "explain", "cart", c.key, "--at", c.at, "--audiences", write(t, "cart.yaml", cartText), "--log", "-")
		if got.code != 0 || !strings.Contains(got.out, c.want) {
			t.Errorf("%s at %s: no %q in\n%s%s", c.key, c.at, c.want, got.out, got.err)
		}
	}
}
