package main

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/usher-audiences/usher"
	"github.com/usher-audiences/usher/bus"
	"github.com/usher-audiences/usher/bus/journal"
	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/cluster/node"
	"github.com/usher-audiences/usher/cluster/past"
	"github.com/usher-audiences/usher/cluster/recorded"
	"github.com/usher-audiences/usher/internal/ops/aged"
	"github.com/usher-audiences/usher/internal/ops/aged/agedtest"
	"github.com/usher-audiences/usher/internal/ops/workload"
	"github.com/usher-audiences/usher/internal/testutil"
	"github.com/usher-audiences/usher/internal/testutil/testnode"
	"github.com/usher-audiences/usher/rules/membership"
)

const proPricing = `{audience: pro-pricing, when: {all: [{trait: plan, eq: pro}, {event: Pricing Viewed, within: 1h}]}}`

// erasedReader is the last customer to sign in, who would be in each audience of users.
func erasedReader() string { return workload.CustomerID(100 + 20*workload.ProEvery) }

// agedTools puts questions to the tools of an aged installation.
type agedTools struct {
	*agedtest.Installation
	t *testing.T
}

func TestToolsAgreeWithAnAgedInstallation(t *testing.T) {
	t.Parallel()
	in := agedtest.Start(t, agedtest.Config{Seed: 1, Definitions: "- " + proPricing})
	a := agedTools{in, t}
	for n := range 21 {
		visitor, customer := fmt.Sprintf("visitor-%d", n), workload.CustomerID(100+n*workload.ProEvery)
		a.publish(usher.Event{AnonymousID: visitor, Event: "Docs Viewed"})
		a.publish(usher.Event{AnonymousID: visitor, Event: "Docs Viewed"})
		a.publish(usher.Event{Type: usher.Identify, UserID: customer, AnonymousID: visitor})
		a.publish(usher.Event{UserID: customer, Event: "Docs Viewed"})
		a.publish(usher.Event{UserID: customer, Event: "Pricing Viewed"})
		a.publish(usher.Event{UserID: workload.CustomerID(101 + n*workload.ProEvery), Event: "Pricing Viewed"})
		if n == 10 { // so that some visitors have a snapshot
			in.AwaitEvaluated()
			in.Restart()
		}
	}
	in.AwaitEvaluated()
	in.Forget(membership.UserKey(erasedReader()))
	for _, c := range []struct {
		name, draft string
		members     int
	}{
		{"pro-pricing", proPricing, 20},
		{"readers", `{audience: readers, when: {event: Docs Viewed, count: 3, within: 1h}}`, 20},
		{"pro-readers", `{audience: pro-readers, when: {all: [{trait: plan, eq: pro}, {event: "Docs *", count: 3, within: 2h}]}}`, 20},
		{"paid", `{audience: paid, scope: order, when: {event: Order Completed, where: {revenue: {gte: 1}}, within: 7d}}`, len(liveMembers(t, in.Client, "ordered"))},
	} {
		t.Run(c.name, func(t *testing.T) { agedTools{in, t}.agree(c.name, c.draft, c.members) })
	}
	t.Run("members without events", func(t *testing.T) { agedTools{in, t}.startsWithMembers() })
	t.Run("inactive users", func(t *testing.T) { agedTools{in, t}.skippedUsersChangeNothing() })
	t.Run("window before the log", func(t *testing.T) { agedTools{in, t}.longWindowIsUnknown() })
	t.Run("replaced trait", func(t *testing.T) { agedTools{in, t}.replacedTraitIsUnknown() })
	t.Run("erased user", func(t *testing.T) { agedTools{in, t}.droppedUpdateIsHidden() })
	t.Run("events", func(t *testing.T) { agedTools{in, t}.eventsOverHTTP() })
}

func (a agedTools) publish(e usher.Event) {
	a.t.Helper()
	testutil.Must(a.t, a.Client.Publish(a.t.Context(), e))
}

// says runs a command, checks that its output has a text, and returns the output.
func (a agedTools) says(want string, args ...string) string {
	a.t.Helper()
	out, said := mustRun(a.t, append(args, "--nats", a.URL)...)
	if !strings.Contains(out+said, want) {
		a.t.Errorf("%v: got\n%s%swant %q", args, out, said, want)
	}
	return out + said
}

// differs runs a command that must find a difference, and matches its output with a pattern.
func (a agedTools) differs(pattern string, args ...string) {
	a.t.Helper()
	got := runWith(a.t, "", append(args, "--nats", a.URL)...)
	if got.code != exitDifference || !regexp.MustCompile(pattern).MatchString(got.out+got.err) {
		a.t.Errorf("%v: got exit code %d and\n%s%swant %d and %q", args, got.code, got.out, got.err, exitDifference, pattern)
	}
}

// preview counts all users, as the console does.
func (a agedTools) preview(draft string) (all *recorded.Forecast) {
	a.t.Helper()
	testutil.Must(a.t, node.Preview(a.t.Context(), a.Node.Conn().NATS(), node.Draft{Definitions: draft}, func(f *recorded.Forecast) { all = f }))
	return all
}

// backtest returns the final size in the console's backtest of the last hour, and its unknown conditions.
func (a agedTools) backtest(draft string) (size int, unknown []recorded.Unknown) {
	a.t.Helper()
	now := time.Now()
	for p := range a.Node.Installation().Partitions {
		request := fmt.Appendf(nil, `{"definitions":%q,"partition":%d,"since":%d,"until":%d}`, draft, p, now.Add(-time.Hour).UnixMilli(), now.UnixMilli())
		m, err := a.Node.Conn().NATS().Request(subject.RequestPreview, request, testutil.Timeout)
		testutil.Must(a.t, err)
		var f recorded.Forecast
		if err := json.Unmarshal(m.Data, &f); err != nil || f.Past == nil {
			a.t.Fatalf("got %s %v, want a backtest", m.Data, m.Header)
		}
		size += f.Past.With[len(f.Past.With)-1]
		unknown = append(unknown, f.Past.Unknown...)
	}
	return size, unknown
}

// agree compares each tool's answer for a draft with the live audience that it then becomes.
func (a agedTools) agree(name, draft string, want int) {
	t, path := a.t, write(a.t, "draft.yaml", draft)
	if f := a.preview(draft).Moves(membership.AudienceKey(name)); f.Members+f.Enter != want || f.Leave > 0 {
		t.Errorf("the console's preview: got %+v, want %d members afterwards", f, want)
	}
	if size, unknown := a.backtest(draft); size != want || len(unknown) > 0 {
		t.Errorf("backtest: got %d members and unknown %v, want %d", size, unknown, want)
	}
	transitions, _ := mustRun(t, "simulate", "--audiences", path, "--from", "1h", "--nats", a.URL)
	simulated := simulatedMembers(t, transitions, name)
	if len(simulated) != want || want == 0 {
		t.Fatalf("simulate: got %d members, want %d and more than 0", len(simulated), want)
	}
	x, err := node.ExplainMore(t.Context(), a.Node.Conn().NATS(), past.Question{Key: membership.UserKey(simulated[0]), Draft: draft, At: time.Now().UnixMilli()})
	if err != nil || !x.Member || len(x.Unknown) > 0 {
		t.Errorf("explanation of the draft: got %+v, %v; want a member", x, err)
	}
	advice := a.says(fmt.Sprintf("; %d transitions", want), "validate", path, "--from", "1h")
	preview := fmt.Sprintf("%s: 0 members; %d enter, 0 leave", name, want)
	if draft == proPricing {
		preview = "unchanged"
		a.says("20 members; 0 enter, 0 leave", "simulate", "--audiences", path, "--from", "1h", "--diff")
	} else {
		a.differs(preview, "diff", path)
	}
	advice += a.says(preview, "apply", path)
	if strings.Contains(advice, "the trait plan") || strings.Contains(advice, "is incomplete:") {
		t.Errorf("validate and apply: got\n%swant no warning about the stored trait or an unknown condition", advice)
	}
	a.AwaitEvaluated()
	if live := slices.Sorted(maps.Keys(liveMembers(t, a.Client, name))); !slices.Equal(simulated, live) {
		t.Errorf("simulate: got %q, want the live members %q", simulated, live)
	}
	a.says("is a member of "+name, "explain", name, simulated[0], "--at", time.Now().Format(time.RFC3339Nano))
	erased := erasedReader()
	if strings.Contains(draft, "scope: order") {
		erased = aged.ErasedOrder
	}
	a.says("is not a member of "+name, "explain", name, erased, "--at", time.Now().Format(time.RFC3339Nano))
	if draft != proPricing {
		compared := fmt.Sprintf("(?s)%d members; 0 enter, 0 leave.*%s was added or changed at", want, name)
		a.differs(compared, "simulate", "--audiences", path, "--from", "1h", "--diff")
	}
}

func (a agedTools) startsWithMembers() {
	const draft = `{audience: customers, when: {trait: plan, in: [free, pro]}}`
	want := a.Shop.Customers() - 2 // two are erased
	if size, unknown := a.backtest(draft); size != want || len(unknown) > 0 {
		a.t.Errorf("backtest: got %d members and unknown %v, want %d", size, unknown, want)
	}
	a.says(fmt.Sprintf("customers starts with %d members", want), "simulate", "--audiences", write(a.t, "draft.yaml", draft), "--from", "1h")
	a.says("0 only live, 0 only simulated", "simulate", "--from", "24h", "--diff")
	a.says(`did you mean "plan"`, "validate", write(a.t, "typo.yaml", `{audience: typo, when: {trait: plann, eq: pro}}`), "--from", "1h")
}

// skippedUsersChangeNothing compares a replay of the recently active users with one of all, which a condition that
// needs no event forces.
func (a agedTools) skippedUsersChangeNothing() {
	const recent = `{at_least: {n: 2, of: [{event: Product Viewed, within: 10m}, {event: "Product *", within: 3h}, {trait: plan, eq: pro}]}}`
	var sizes [2]int
	for i, when := range []string{recent, `{any: [` + recent + `, {trait: absent, eq: 1}]}`} {
		sizes[i], _ = a.backtest(`{audience: recent, linger: 6h, when: ` + when + `}`)
	}
	if sizes[0] != sizes[1] || sizes[0] == 0 {
		a.t.Errorf("got %d members, want %d and more than 0", sizes[0], sizes[1])
	}
}

func (a agedTools) longWindowIsUnknown() {
	const draft = `{audience: monthly, when: {event: Pricing Viewed, within: 30d}}`
	if _, unknown := a.backtest(draft); len(unknown) == 0 || !strings.Contains(unknown[0].Condition, "Pricing Viewed") {
		a.t.Errorf("backtest: got unknown %v, want the event's condition", unknown)
	}
	a.says("monthly is incomplete: event", "validate", write(a.t, "draft.yaml", draft), "--from", "1h")
	// An event in the log decides the condition, and a visitor is younger than the log.
	for key, want := range map[string]int{workload.CustomerID(100): 0, "visitor-0": 0, workload.CustomerID(400): 1} {
		x, err := node.ExplainMore(a.t.Context(), a.Node.Conn().NATS(), past.Question{Key: membership.UserKey(key), Draft: draft, At: time.Now().UnixMilli()})
		if err != nil || len(x.Unknown) != want {
			a.t.Errorf("%s: got %+v, %v; want %d unknown conditions", key, x, err, want)
		}
	}
}

func (a agedTools) replacedTraitIsUnknown() {
	member, other := workload.CustomerID(100), workload.CustomerID(400)
	before := time.Now().Add(-time.Millisecond).Format(time.RFC3339Nano)
	for _, key := range []string{member, other} {
		a.publish(usher.Event{Type: usher.Identify, UserID: key, Traits: map[string]any{"plan": "free"}})
	}
	a.AwaitEvaluated()
	a.Restart()
	a.says("may or may not be a member of pro-pricing\nunknown: trait plan", "explain", "pro-pricing", member, "--at", before)
	a.says("is not a member", "explain", "pro-pricing", other, "--at", before) // it has no view
	a.says("is not a member", "explain", "pro-pricing", member, "--at", time.Now().Format(time.RFC3339Nano))
	a.says("is unknown for 2 users", "simulate", "--audiences", write(a.t, "draft.yaml", proPricing), "--from", "1h", "--diff")
	if size, unknown := a.backtest(proPricing); size != 19 || len(unknown) == 0 {
		a.t.Errorf("backtest: got %d members and unknown %v, want 19 and the trait", size, unknown)
	}
}

func (a agedTools) droppedUpdateIsHidden() {
	nc := a.Node.Conn().NATS()
	for _, key := range []string{"other", aged.Erased} {
		_, err := nc.Request("traits."+key, fmt.Appendf(nil, `{"userId":%q,"traits":{"city":"Atlantis"}}`, key), testutil.Timeout)
		testutil.Must(a.t, err)
	}
	latest, err := node.Events(a.t.Context(), nc, journal.Wanted{Text: "Atlantis"})
	testutil.Must(a.t, err)
	if len(latest.Events) != 1 || latest.Events[0].Key != "other" {
		a.t.Errorf("got %d events, want only the other user's", len(latest.Events))
	}
}

// eventsOverHTTP replaces the node with one of `usher serve`.
func (a agedTools) eventsOverHTTP() {
	a.Stop()
	url := strings.TrimSuffix(serveOn(a.t, a.Data).http, "/") + "/v1/events"
	for _, c := range []struct {
		query  journal.Wanted
		events int
	}{
		{journal.Wanted{Text: "Atlantis"}, 1},
		{journal.Wanted{Event: "Docs Viewed", Text: "customer-"}, 20},
		{journal.Wanted{Key: "visitor-0"}, 2},
		{journal.Wanted{Key: "order:o-4"}, 1},
		{journal.Wanted{Key: aged.Erased}, 0},
		{journal.Wanted{Key: aged.ErasedOrder}, 0},
	} {
		body, err := json.Marshal(c.query)
		testutil.Must(a.t, err)
		response, err := http.Post(url, "application/json", bytes.NewReader(body))
		testutil.Must(a.t, err)
		var latest journal.Latest
		testutil.Must(a.t, errors.Join(json.NewDecoder(response.Body).Decode(&latest), response.Body.Close()))
		if response.StatusCode != http.StatusOK || len(latest.Events) != c.events {
			a.t.Errorf("%s: got %s with %d events, want %d", body, response.Status, len(latest.Events), c.events)
		}
	}
}

func TestSimulationOmitsAnOwnerFromBeforeTheLog(t *testing.T) {
	t.Parallel()
	n := testnode.Start(t, node.Config{Installation: bus.Installation{Partitions: 1}})
	n.Apply(aged.Definitions)
	order := func(user, id string) {
		event := fmt.Appendf(nil, `{"userId":%q,"event":"Order Completed","properties":{"order_id":%q}}`, user, id)
		_, err := n.Conn().NATS().Request("events."+user, event, testutil.Timeout)
		testutil.Must(t, err)
		testutil.Eventually(t, func() error { return aged.Evaluated(t.Context(), n.Conn().NATS()) })
	}
	order("ann", "1")
	order("ann", "2") // the log keeps its last message
	n.Age()
	order("ben", "1")
	out, said := mustRun(t, "simulate", "--from", "1h", "--nats", n.URL())
	if !strings.Contains(out, "order:1") || strings.Contains(out, `"ben"`) || !strings.Contains(said, "the owner is unknown") {
		t.Errorf("got\n%s%swant an entry of order:1 with an unknown owner", out, said)
	}
}
