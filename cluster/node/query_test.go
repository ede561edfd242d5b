package node

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats.go/micro"

	"github.com/usher-audiences/usher"
	"github.com/usher-audiences/usher/actors"
	"github.com/usher-audiences/usher/bus"
	"github.com/usher-audiences/usher/bus/embedded"
	"github.com/usher-audiences/usher/bus/journal"
	"github.com/usher-audiences/usher/cluster/past"
	"github.com/usher-audiences/usher/cluster/recorded"
	"github.com/usher-audiences/usher/internal/testutil"
)

const carts = "audience: carts\nwhen: {event: Product Added, within: 1h}\n"

// TestQuestions: each query is served over NATS and HTTP with the same fields, and is in the NATS API
// reference.
func TestQuestions(t *testing.T) {
	t.Parallel()
	n := startForTest(t, func(c *Config) { c.Audiences = definitions(t, buyersText) })
	nc := connect(t, n)
	if _, err := nc.Request("events.ann", []byte(`{"userId": "ann", "event": "Order Completed"}`), testutil.Timeout); err != nil {
		t.Fatal(err)
	}
	page, err := os.ReadFile("../../docs/reference/nats-api.md")
	if err != nil {
		t.Fatal(err)
	}
	bodies := map[string]string{
		"members": `{"audience": "buyers"}`, "sizes": `{}`, "status": `{}`, "doctor": `{}`, "session": `{"key": "ann"}`,
		"explain": `{"key": "ann", "audience": "buyers"}`, "timeline": `{"key": "ann"}`, "events": `{"event": "Order *"}`, "catalog": `{"over": 60}`,
		"versions": `{"audience": "buyers"}`, "preview": `{"definitions": "audience: carts\nwhen: {event: Product Added}", "partition": 1}`, "cost": `{"audience": "buyers"}`,
	}
	for _, q := range n.services.firstQueries() {
		if !strings.Contains(string(page), "`"+q.Subject+"`") {
			t.Errorf("docs/reference/nats-api.md does not name %s", q.Subject)
		}
		m, err := firstResponse(t.Context(), nc, q.Subject, []byte(bodies[q.Name()]), testutil.Timeout)
		if err != nil || m.Header.Get(micro.ErrorCodeHeader) != "" {
			t.Errorf("%s: %v, %v", q.Subject, err, m)
			continue
		}
		if got, want := overHTTPForTest(t, n, q.Name(), bodies[q.Name()], http.StatusOK), fields(t, m.Data); !slices.Equal(got, want) {
			t.Errorf("%s has %v over HTTP, and %v over NATS", q.Name(), got, want)
		}
		if q.Name() == "status" || q.Name() == "sizes" || q.Name() == "doctor" || q.Name() == "catalog" || q.Name() == "events" {
			continue // only malformed JSON is invalid for these
		}
		if m, err := nc.Request(q.Subject, []byte(`[]`), testutil.Timeout); err != nil || m.Header.Get(micro.ErrorCodeHeader) != "400" {
			t.Errorf("%s of nonsense: %v, %v", q.Subject, err, m)
		}
	}
	overHTTPForTest(t, n, "explain", `{"key": "ann", "audience": "nosuch"}`, http.StatusNotFound)
	overHTTPForTest(t, n, "preview", `{"definitions": "audience: carts\nwhen: {evnt: Product Added}"}`, http.StatusBadRequest)
	overHTTPForTest(t, n, "forget", `{"key": "ann"}`, http.StatusNotFound)
}

func overHTTPForTest(t *testing.T, n *Node, name, body string, status int) []string {
	t.Helper()
	w := httptest.NewRecorder()
	r := httptest.NewRequestWithContext(t.Context(), http.MethodPost, "/v1/"+name, strings.NewReader(body))
	r.Header.Set("Content-Type", "application/json")
	if n.Operators().ServeHTTP(w, r); w.Code != status {
		t.Errorf("POST /v1/%s: %d %s, want %d", name, w.Code, w.Body, status)
		return nil
	}
	if status != http.StatusOK {
		return nil
	}
	return fields(t, w.Body.Bytes())
}

func fields(t *testing.T, answer []byte) []string {
	t.Helper()
	var all map[string]json.RawMessage
	if err := json.Unmarshal(answer, &all); err != nil {
		t.Fatalf("%s: %v", answer, err)
	}
	var names []string
	for name := range all {
		names = append(names, name)
	}
	slices.Sort(names)
	return names
}

// TestHindsight: a backtest of a stricter rule has fewer members.
func TestHindsight(t *testing.T) {
	t.Parallel()
	n := startForTest(t, func(c *Config) { c.Audiences = definitions(t, carts) })
	nc := connect(t, n)
	client, err := usher.FromConn(connect(t, n))
	if err != nil {
		t.Fatal(err)
	}
	began := time.Now().UnixMilli() - 1000
	for _, who := range []string{"ann", "ann", "ben", "cid", "cid"} {
		if err := client.Publish(t.Context(), usher.Event{Event: "Product Added", UserID: who}); err != nil {
			t.Fatal(err)
		}
	}
	if err := client.Publish(t.Context(), usher.Event{Event: "Product Viewed", UserID: "dan"}); err != nil {
		t.Fatal(err)
	}
	until := time.Now().UnixMilli() + 1
	look := func(draft string) (sum recorded.Hindsight) {
		t.Helper()
		for p := range n.Installation().Partitions {
			f, err := Ask[recorded.Forecast](t.Context(), nc, "usher.preview",
				previewRequest{Draft: Draft{Definitions: draft}, Partition: p, Since: began, Until: until}, testutil.Timeout)
			if err != nil {
				t.Fatal(err)
			}
			h := f.Past
			last := len(h.At) - 1
			if h.At[0] != began || h.At[last] != until || h.With[0] != 0 || len(h.With) != len(h.At) || len(h.Without) != len(h.At) {
				t.Fatalf("partition %d: %+v", p, h)
			}
			sum.Entered, sum.LeftOut = sum.Entered+h.Entered, sum.LeftOut+h.LeftOut
			sum.People.With, sum.People.Without = sum.People.With+h.With[last], sum.People.Without+h.Without[last]
			sum.Changes.With, sum.Changes.Without = sum.Changes.With+h.Changes.With, sum.Changes.Without+h.Changes.Without
			sum.New = append(sum.New, h.New...)
		}
		return sum
	}
	if h := look(strings.Replace(carts, "within", "count: 2, within", 1)); h.Entered != 0 || h.LeftOut != 1 || h.People != (recorded.Pair{Without: 3, With: 2}) || h.Changes != h.People {
		t.Errorf("at two products: %+v", h)
	}
	if h := look(strings.Replace(carts, "Added", "*", 1)); h.Entered != 1 || h.LeftOut != 0 || h.People != (recorded.Pair{Without: 3, With: 4}) || h.New[0].Key != "dan" {
		t.Errorf("with whoever looks at products: %+v", h)
	}
	if h := look("audience: viewers\nwhen: {event: Product Viewed}\n"); h.Entered != 1 || h.People != (recorded.Pair{With: 1}) {
		t.Errorf("a new one: %+v", h)
	}
	for schedule, want := range map[string]int{"{start: 2999-01-01}": 3, "{end: 2020-01-01}": 0} {
		if got := look(carts + "schedule: " + schedule).People.With; got != want {
			t.Errorf("with the schedule %s: got %d members, want %d", schedule, got, want)
		}
	}
}

func TestYoungBacktestBeginsWithTheOldestLog(t *testing.T) {
	t.Parallel()
	nc := connect(t, startForTest(t, nil))
	client, err := usher.FromConn(nc)
	if err != nil {
		t.Fatal(err)
	}
	if err := client.Publish(t.Context(), usher.Event{Event: "Product Added", UserID: "ann"}); err != nil {
		t.Fatal(err)
	}
	now := time.Now().UnixMilli()
	var begins [2]int64
	for p := range begins {
		request := previewRequest{Draft: Draft{Definitions: carts}, Partition: p, Since: now - 60_000, Until: now}
		f, err := Ask[recorded.Forecast](t.Context(), nc, "usher.preview", request, testutil.Timeout)
		if err != nil {
			t.Fatal(err)
		}
		begins[p] = f.Past.Begins
	}
	if begins[0] != begins[1] {
		t.Errorf("starts of the logs: got %v, want the same", begins)
	}
}

// TestBacktestAppliesCaps: an audience of higher priority takes the only slot of one of two users.
func TestBacktestAppliesCaps(t *testing.T) {
	t.Parallel()
	const browse = "audience: browse\nwhen: {event: [A, B]}\n"
	n := startForTest(t, func(c *Config) {
		c.Audiences = definitions(t, browse+"---\naudience: cart\nwhen: {event: A}\n---\ncap: m\naudiences: [cart, browse]\nmax_entries: {count: 1, within: 1d}\n")
	})
	nc := connect(t, n)
	client, err := usher.FromConn(nc)
	if err != nil {
		t.Fatal(err)
	}
	request := previewRequest{Draft: Draft{Definitions: browse}, Since: time.Now().UnixMilli() - 1000}
	for _, e := range []usher.Event{{Event: "A", UserID: "ann"}, {Event: "B", UserID: "ben"}} {
		if err := client.Publish(t.Context(), e); err != nil {
			t.Fatal(err)
		}
	}
	request.Until = time.Now().UnixMilli() + 1
	entries := 0
	for request.Partition = range n.Installation().Partitions {
		f, err := Ask[recorded.Forecast](t.Context(), nc, "usher.preview", request, testutil.Timeout)
		if err != nil {
			t.Fatal(err)
		}
		entries += f.Past.Changes.With
	}
	if entries != 1 {
		t.Errorf("got %d entries, want only ben's", entries)
	}
}

// TestTrailSurvives: the positions of a user's events survive a restart, so that explaining the past reads
// only those events.
func TestTrailSurvives(t *testing.T) {
	t.Parallel()
	config := Config{
		Server: embedded.Config{Data: t.TempDir(), Listen: "127.0.0.1:0"}, Installation: bus.Installation{Partitions: 1},
		Audiences: definitions(t, "audience: thrice\nwhen: {event: Order Completed, count: {eq: 3}, within: lifetime}\n"),
	}
	n, err := Start(t.Context(), config)
	if err == nil {
		err = n.AwaitReady(t.Context())
	}
	testutil.Must(t, err)
	publish := func(who string, times int) {
		t.Helper()
		for range times {
			if _, err := connect(t, n).Request("events."+who, []byte(`{"userId": "`+who+`", "event": "Order Completed"}`), testutil.Timeout); err != nil {
				t.Fatal(err)
			}
		}
	}
	publish("ann", 1)
	publish("ben", 20)
	publish("ann", 2)
	then := time.Now().UnixMilli()
	if _, err := Inspect(t.Context(), connect(t, n), "ann"); err != nil {
		t.Fatal(err)
	}
	if err := n.Stop(t.Context()); err != nil {
		t.Fatal(err)
	}
	if n, err = Start(t.Context(), config); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := n.Stop(context.Background()); err != nil { // the test's own has ended
			t.Error(err)
		}
	})
	if err := n.AwaitReady(t.Context()); err != nil {
		t.Fatal(err)
	}
	publish("ann", 1)
	var known *actors.Inspection
	testutil.Eventually(t, func() error { // it is read a moment after it is stored
		if known, err = Inspect(t.Context(), connect(t, n), "ann"); err != nil {
			t.Fatal(err)
		}
		if len(known.Recent) < 4 {
			return fmt.Errorf("got %d recent messages, want 4", len(known.Recent))
		}
		return nil
	})
	own, err := n.services.logs.NewOwn("ann", 0, 0)
	testutil.Must(t, err)
	if err := n.services.logs.Follow(t.Context(), own, journal.Trail{Since: known.RecentSince, At: known.Recent, Read: known.Read}); err != nil {
		t.Fatal(err)
	}
	named := 0
	for _, m := range own.Messages {
		if m.Name != "" {
			named++
		}
	}
	if named != 4 || len(own.Messages) > 6 {
		t.Errorf("the trail leads to %d events and %d other messages, want 4 and the changes of rules", named, len(own.Messages)-named)
	}
	x, err := ExplainMore(t.Context(), connect(t, n), past.Question{Key: "ann", Audience: "thrice", At: then})
	if err != nil || !x.Member {
		t.Errorf("then: %+v, %v; want three orders", x, err)
	}
}
