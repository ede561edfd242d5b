package main

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/micro"

	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/internal/testutil"
	"github.com/usher-audiences/usher/rules/membership"
)

// TestLiveTools runs explain and simulate on the logs of one running installation.
func TestLiveTools(t *testing.T) {
	t.Parallel()
	i := serveForTest(t)
	mustRun(t, "apply", write(t, "all.yaml", buyersText+"---\n"+viewers(3)), "--nats", i.url)
	for _, user := range []string{"u.1", "u 2"} {
		for range 2 {
			mustRun(t, "publish", user, `{"event": "Product Viewed"}`, "--nats", i.url)
		}
	}
	mustRun(t, "publish", "u.1", `{"event": "Order Completed"}`, "--nats", i.url)
	publishMisrouted(t, i)
	t.Run("explain", func(t *testing.T) { testExplainLive(t, i) })
	t.Run("simulate", func(t *testing.T) { testSimulateLive(t, i) })
	t.Run("validate", func(t *testing.T) { testValidateLive(t, i) })
	t.Run("history", func(t *testing.T) { testHistory(t, i) })
	t.Run("signing in", func(t *testing.T) { testSignedIn(t, i) })
}

// publishMisrouted publishes an order to the wrong partition's log. Nodes do not count it, so no reader of
// the log may.
func publishMisrouted(t *testing.T, i *installation) {
	nc, err := nats.Connect(i.url)
	if err != nil {
		t.Fatal(err)
	}
	defer nc.Close()
	other := subject.Token("")
	for n := 0; subject.Partition(other, 2) == subject.Partition("u%2E1", 2); n++ {
		other = subject.Token(fmt.Sprintf("misrouted-%d", n))
	}
	if _, err := nc.Request("events.u%2E1", fmt.Appendf(nil, `{"event": "Order Completed", "userId": %q}`, other), testutil.Timeout); err != nil {
		t.Fatal(err)
	}
}

func testExplainLive(t *testing.T, i *installation) {
	out, _ := mustRun(t, "explain", "viewers", "u.1", "--nats", i.url)
	if !strings.Contains(out, "u.1 is not a member of viewers") || !strings.Contains(out, "[ ] event Product Viewed: 2, needs >= 3 (1 more") {
		t.Errorf("explain:\n%s", out)
	}
	now := time.Now().UTC().Format(time.RFC3339Nano)
	var past membership.Explanation
	out, _ = mustRun(t, "explain", "buyers", "u.1", "--at", now, "--json", "--nats", i.url)
	if err := json.Unmarshal([]byte(out), &past); err != nil || !past.Member || past.When.Observed != 1.0 {
		t.Errorf("explain --at now: %v\n%s", err, out)
	}
	before := runWith(t, "", "explain", "buyers", "u.1", "--at", "2026-01-01T00:00:00Z", "--nats", i.url)
	if before.code != exitUsage || !strings.Contains(before.err, `"buyers" was not defined at 2026-01-01T00:00:00Z`) || !strings.Contains(before.err, "starts at") {
		t.Errorf("explain --at the beginning of the year: code %d\n%s", before.code, before.err)
	}
	nc, err := nats.Connect(i.url)
	if err != nil {
		t.Fatal(err)
	}
	defer nc.Close()
	for body, code := range map[string]string{"nonsense": "400", `{"key":"","audience":"buyers"}`: "400", `{"key":"u.1","audience":"none"}`: "404"} {
		m, err := nc.Request("usher.explain", []byte(body), testutil.Timeout)
		if err != nil || m.Header.Get(micro.ErrorCodeHeader) != code {
			t.Errorf("usher.explain %s: %v, %v, want error %s", body, m, err, code)
		}
	}
}

// testValidateLive checks drafts against the log. They may refer to active definitions, and may be applied
// alone.
func testValidateLive(t *testing.T, i *installation) {
	path := write(t, "more.yaml", `audience: more
when: {all: [{audience: viewers}, {event: Product Viewd}, {event: Order Completed, where: {sku: a}}]}
`)
	got := runWith(t, "", "validate", path, "--from", "1h", "--nats", i.url, "--json")
	if got.code != exitOK || strings.Count(got.out, "\n") != 2 || !strings.Contains(got.out, `"nearest":"Product Viewed"`) || !strings.Contains(got.out, "no recorded event Order Completed has sku") {
		t.Errorf("validate --from: code %d\n%s%s", got.code, got.out, got.err)
	}
	if got := runWith(t, "", "validate", path); got.code != exitUsage || !strings.Contains(got.err, `there is no audience "viewers"`) {
		t.Errorf("validate of a reference to nobody: code %d\n%s%s", got.code, got.out, got.err)
	}
	twice := write(t, "twice.yaml", "audience: a\nwhen: {event: A}\n---\naudience: a\nwhen: {event: B}\n")
	if got := runWith(t, "", "validate", twice, "--from", "1h", "--nats", i.url); got.code != exitUsage || !strings.Contains(got.err, "twice.yaml:4:1") {
		t.Errorf("validate of one audience twice: code %d\n%s%s", got.code, got.out, got.err)
	}
	out, said := mustRun(t, "apply", path, "--nats", i.url, "--dry-run")
	if !strings.Contains(out, "+ more") {
		t.Errorf("apply of one that refers to another in force:\n%s", out)
	}
	if !strings.Contains(said, `did you mean "Product Viewed"?`) || !strings.Contains(said, "checked against 5 events of the log") {
		t.Errorf("apply says of the log:\n%s", said)
	}
}

// testSignedIn has users buy before an identity merge, under an id of the other partition. A backtest
// reproduces the live transitions, and other audiences get the merged history too.
func testSignedIn(t *testing.T, i *installation) {
	watching := begin(t, "", nil, "watch", "buyers", "--members", "--nats", i.url)
	const people = 4
	for n := range people {
		mustRun(t, "publish", fmt.Sprintf("visitor-%d", n), fmt.Sprintf(`{"event": "Order Completed", "anonymousId": "visitor-%d", "properties": {"total": 7}}`, n), "--nats", i.url)
		mustRun(t, "publish", fmt.Sprintf("known-%d", n), fmt.Sprintf(`{"type": "identify", "userId": "known-%d", "anonymousId": "visitor-%d"}`, n, n), "--nats", i.url)
		watching.out.await(t, fmt.Sprintf("known-%d", n))
	}
	now := time.Now().UTC().Format(time.RFC3339Nano)
	same := runWith(t, "", "simulate", "--from", "1h", "--diff", "--nats", i.url)
	if same.code != exitOK || same.out != "" {
		t.Errorf("--diff after signing in: code %d\n%s%s", same.code, same.out, same.err)
	}
	other := write(t, "other.yaml", "audience: other\nwhen: {event: Order Completed, where: {total: {gte: 5}}, within: lifetime}\n")
	out, _ := mustRun(t, "simulate", "--audiences", other, "--from", "1h", "--nats", i.url)
	for n := range people {
		if !strings.Contains(out, fmt.Sprintf(`{"key":"known-%d","audience":"other","n":1,"type":"entered"`, n)) {
			t.Errorf("known-%d does not enter an audience that was not in force:\n%s", n, out)
		}
		past, _ := mustRun(t, "explain", "buyers", fmt.Sprintf("known-%d", n), "--at", now, "--nats", i.url)
		if !strings.Contains(past, "is a member of buyers") || !strings.Contains(past, "counted: Order Completed") {
			t.Errorf("explain --at after signing in:\n%s", past)
		}
	}
}

// testHistory changes the rules, and checks that the past is explained by the rules that were active then.
func testHistory(t *testing.T, i *installation) {
	then := time.Now().UTC().Format(time.RFC3339Nano)
	mustRun(t, "apply", write(t, "viewers.yaml", viewers(2)), "--nats", i.url)
	for range 2 { // the new condition inherits the old one's count
		mustRun(t, "publish", "u.1", `{"event": "Product Viewed"}`, "--nats", i.url)
	}
	mustRun(t, "publish", "late", `{"event": "Product Viewed"}`, "--nats", i.url)
	same := runWith(t, "", "simulate", "--from", "1h", "--diff", "--nats", i.url)
	if same.code != exitOK || same.out != "" || !strings.Contains(same.err, " only live, 0 only simulated") || !strings.Contains(same.err, " 2 changes of rules") ||
		!strings.Contains(same.err, "by audience, key, type and time, and by n") {
		t.Errorf("--diff over a change of rules: code %d\n%s%s", same.code, same.out, same.err)
	}
	var x membership.Explanation
	for _, c := range []struct {
		args   []string
		needs  string
		member bool
	}{
		{[]string{"--at", then}, ">= 3", false},
		{nil, ">= 2", true},
	} {
		out, _ := mustRun(t, append([]string{"explain", "viewers", "u.1", "--json", "--nats", i.url}, c.args...)...)
		if err := json.Unmarshal([]byte(out), &x); err != nil || x.When.Needs != c.needs || x.Member != c.member {
			t.Errorf("explain %v: %v, got %s, want member %v and needs %s", c.args, err, out, c.member, c.needs)
		}
		if len(x.When.Events) < 2 || x.When.Events[0].Name != "Product Viewed" {
			t.Errorf("explain %v: the events are not named: %s", c.args, out)
		}
	}
}

func testSimulateLive(t *testing.T, i *installation) {
	// The simulated transitions equal the live ones.
	same := runWith(t, "", "simulate", "--from", "1h", "--diff", "--nats", i.url)
	if same.code != exitOK || same.out != "" || !strings.Contains(same.err, "1 transition on both sides, 0 only live, 0 only simulated") {
		t.Errorf("--diff of the same: code %d\n%s%s", same.code, same.out, same.err)
	}
	// With fewer views both would have entered.
	changed := write(t, "viewers.yaml", viewers(2))
	would := runWith(t, "", "simulate", "--audiences", changed, "--from", "1h", "--nats", i.url)
	if would.code != exitOK || strings.Count(would.out, "\n") != 2 || strings.Count(would.out, `"audience":"viewers","n":1,"type":"entered"`) != 2 {
		t.Errorf("--from: code %d\n%s%s", would.code, would.out, would.err)
	}
	if !strings.Contains(would.err, "2 transitions since") || !strings.Contains(would.err, " 2 entered, 0 exited, 2 members at the end") {
		t.Errorf("--from says\n%s", would.err)
	}
	differs := runWith(t, "", "simulate", "--audiences", changed, "--from", "1h", "--diff", "--nats", i.url)
	if differs.code != exitDifference || strings.Count(differs.out, `{"only":"simulated","key":"u`) != 2 || strings.Count(differs.out, "\n") != 2 {
		t.Errorf("--diff: code %d\n%s%s", differs.code, differs.out, differs.err)
	}
	// A draft that matches nothing lacks the live audience's transitions.
	never := write(t, "buyers.yaml", strings.Replace(buyersText, "Order Completed", "Order Cancelled", 1))
	gone := runWith(t, "", "simulate", "--audiences", never, "--from", "1h", "--diff", "--nats", i.url)
	if gone.code != exitDifference || !strings.HasPrefix(gone.out, `{"only":"live","key":"u.1","audience":"buyers"`) || strings.Count(gone.out, "\n") != 1 {
		t.Errorf("--diff: code %d\n%s%s", gone.code, gone.out, gone.err)
	}
	for _, args := range [][]string{{"--from", "1h", "--log", "x"}, {"--diff", "--log", "x", "--audiences", "y"}, {"--from", "-1h"}} {
		if got := runWith(t, "", append([]string{"simulate"}, args...)...); got.code != exitUsage {
			t.Errorf("%q: got code %d, want %d", args, got.code, exitUsage)
		}
	}
}
