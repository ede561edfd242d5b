package main

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/usher-audiences/usher/rules/membership"
)

const returningText = `audience: returning
when: {event: Product Viewed, count: {gte: 2}, within: 7d}
backfill: {replay: 24h}
`

// TestBackfillLive applies an audience that is backfilled from events recorded before any audience existed,
// and then explains its past.
func TestBackfillLive(t *testing.T) {
	t.Parallel()
	i := serveForTest(t)
	then := time.Now().UTC().Format(time.RFC3339Nano)
	for range 2 {
		mustRun(t, "publish", "u.1", `{"event": "Product Viewed"}`, "--nats", i.url)
	}
	mustRun(t, "publish", "u 2", `{"event": "Product Viewed"}`, "--nats", i.url)
	_, said := mustRun(t, "apply", write(t, "returning.yaml", returningText), "--nats", i.url)
	if strings.Contains(said, "backfill") {
		t.Errorf("apply warns of a log that lost nothing:\n%s", said)
	}
	for user, member := range map[string]bool{"u.1": true, "u 2": false} {
		for _, at := range [][]string{nil, {"--at", time.Now().UTC().Format(time.RFC3339Nano)}} {
			var x membership.Explanation
			out, _ := mustRun(t, append([]string{"explain", "returning", user, "--json", "--nats", i.url}, at...)...)
			if err := json.Unmarshal([]byte(out), &x); err != nil || x.Member != member {
				t.Errorf("explain %s %v: %v\n%s", user, at, err, out)
			}
		}
	}
	if early := runWith(t, "", "explain", "returning", "u.1", "--at", then, "--nats", i.url); early.code != exitUsage {
		t.Errorf("explain from before there was the audience: code %d\n%s%s", early.code, early.out, early.err)
	}
	same := runWith(t, "", "simulate", "--from", "1h", "--diff", "--nats", i.url)
	if same.code != exitOK || same.out != "" || !strings.Contains(same.err, "1 transition on both sides, 0 only live, 0 only simulated") {
		t.Errorf("--diff over a backfill: code %d\n%s%s", same.code, same.out, same.err)
	}
	purgeOne(t, i.url)
	_, said = mustRun(t, "apply", write(t, "returning.yaml", strings.Replace(returningText, "gte: 2", "gte: 3", 1)), "--yes", "--nats", i.url)
	if !strings.Contains(said, "returning.yaml:3:1: backfill requests 1d, but the log only holds ") {
		t.Errorf("apply does not warn of a log that was purged:\n%s", said)
	}
}

// purgeOne removes the first message of every log, as retention does.
func purgeOne(t *testing.T, url string) {
	t.Helper()
	nc, err := nats.Connect(url)
	if err != nil {
		t.Fatal(err)
	}
	defer nc.Close()
	js, err := jetstream.New(nc)
	if err != nil {
		t.Fatal(err)
	}
	logs := js.StreamNames(t.Context(), jetstream.WithStreamListSubject("usher.log.>"))
	purged := 0
	for name := range logs.Name() {
		stream, err := js.Stream(t.Context(), name)
		if err == nil {
			err = stream.Purge(t.Context(), jetstream.WithPurgeSequence(2))
		}
		if err != nil {
			t.Fatal(err)
		}
		purged++
	}
	if logs.Err() != nil || purged == 0 {
		t.Fatalf("%d logs purged: %v", purged, logs.Err())
	}
}

// TestEditKeepsMembers changes an event filter to one that no condition has state for, and the window.
// Members that still qualify stay, and apply previews the exits.
func TestEditKeepsMembers(t *testing.T) {
	t.Parallel()
	i := serveForTest(t)
	const cart = "audience: big-cart\nwhen: {event: Product Added, where: {price: {gte: %d}}, within: %s}\n"
	edit := func(price int, within string, flags ...string) ended {
		t.Helper()
		args := append([]string{"apply", write(t, "cart.yaml", fmt.Sprintf(cart, price, within)), "--nats", i.url}, flags...)
		return runWith(t, "", args...)
	}
	edit(100, "1h")
	for user, price := range map[string]int{"u.1": 120, "u 2": 60, "u3": 20} {
		mustRun(t, "publish", user, fmt.Sprintf(`{"event": "Product Added", "properties": {"price": %d}}`, price), "--nats", i.url)
	}
	since := int64(0)
	for _, e := range []struct {
		price   int
		within  string
		told    string
		members map[string]bool
	}{
		{50, "1h", "big-cart: 1 member; 1 enter, 0 leave\n", map[string]bool{"u.1": true, "u 2": true, "u3": false}},
		{50, "2h", "big-cart: 2 members; 0 enter, 0 leave\n", map[string]bool{"u.1": true, "u 2": true, "u3": false}},
		{110, "2h", "big-cart: 2 members; 0 enter, 1 leave\n", map[string]bool{"u.1": true, "u 2": false, "u3": false}},
	} {
		before := edit(e.price, e.within, "--dry-run")
		if before.code != exitOK || !strings.Contains(before.err, e.told) {
			t.Errorf("from %d within %s: code %d, want %q\n%s", e.price, e.within, before.code, e.told, before.err)
		}
		done := edit(e.price, e.within)
		if asked := strings.Contains(done.err, "Continue?"); asked != (done.code == exitUsage) || asked != (e.price == 110) {
			t.Errorf("from %d within %s: code %d\n%s", e.price, e.within, done.code, done.err)
		}
		if e.price == 110 { // the prompt got no answer
			if done = edit(e.price, e.within, "--yes", "--verbose"); !strings.Contains(done.err, e.told+"as of ") || !strings.Contains(done.err, " of the logs of partitions 0 to 1\n") {
				t.Errorf("--yes does not tell whom it puts out, and as of when: %s", done.err)
			}
		}
		for user, member := range e.members {
			var x membership.Explanation
			out, _ := mustRun(t, "explain", "big-cart", user, "--json", "--nats", i.url)
			if err := json.Unmarshal([]byte(out), &x); err != nil || x.Member != member {
				t.Errorf("from %d within %s: %s: %v, want member %t\n%s", e.price, e.within, user, err, member, out)
			}
			if user != "u.1" || x.Since == nil {
				continue
			}
			if since == 0 {
				since = *x.Since
			}
			if *x.Since != since {
				t.Errorf("from %d within %s: %s left and came back", e.price, e.within, user)
			}
		}
	}
}

// TestPauseReadsNoLog checks that a pause skips the warnings for which apply reads the recent events.
func TestPauseReadsNoLog(t *testing.T) {
	t.Parallel()
	i := serveForTest(t)
	mustRun(t, "publish", "ann", `{"event": "Product Viewed"}`, "--nats", i.url)
	for _, status := range []string{"active", "paused"} {
		_, said := mustRun(t, "apply", write(t, "a.yaml", "audience: a\nwhen: {event: Unsent}\nstatus: "+status), "--nats", i.url)
		if strings.Contains(said, "checked against") != (status == "active") {
			t.Errorf("status %s:\n%s", status, said)
		}
	}
}
