package console_test

import (
	"bufio"
	"context"
	"encoding/json"
	"io"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/usher-audiences/usher"
	"github.com/usher-audiences/usher/bus"
	"github.com/usher-audiences/usher/bus/embedded"
	"github.com/usher-audiences/usher/cluster/node"
	"github.com/usher-audiences/usher/internal/server/console"
	"github.com/usher-audiences/usher/rules"
)

const buyersText = `audience: buyers
when: {event: Order Completed, within: lifetime}
`

// start runs a node with one audience and its console.
func start(t *testing.T) (*node.Node, *httptest.Server) {
	t.Helper()
	audiences, err := rules.Parse("buyers.yaml", []byte(buyersText))
	if err != nil {
		t.Fatal(err)
	}
	n, err := node.Start(t.Context(), node.Config{
		Server: embedded.Config{Data: t.TempDir(), Listen: "127.0.0.1:0"}, Installation: bus.Installation{Partitions: 2}, Audiences: audiences,
	})
	if err != nil {
		t.Fatal(err)
	}
	d := console.New(console.Config{Node: n, Log: slog.New(slog.DiscardHandler), Open: true})
	server := httptest.NewServer(d)
	t.Cleanup(func() {
		d.Close()
		server.Close()
		if err := n.Stop(context.Background()); err != nil { // the test's own has ended
			t.Error(err)
		}
	})
	if err := n.AwaitReady(t.Context()); err != nil {
		t.Fatal(err)
	}
	return n, server
}

// await reads server-sent events until one of a sort satisfies is.
func await(t *testing.T, lines *bufio.Scanner, event string, is func(data string) bool) {
	t.Helper()
	heard := ""
	for lines.Scan() {
		if name, ok := strings.CutPrefix(lines.Text(), "event: "); ok {
			heard = name
		}
		if data, ok := strings.CutPrefix(lines.Text(), "data: "); ok && heard == event && is(data) {
			return
		}
	}
	t.Fatalf("the stream ended without %s: %v", event, lines.Err())
}

// TestLive: an open page gets an entry and the new size, and a later page gets the same size.
func TestLive(t *testing.T) {
	t.Parallel()
	n, server := start(t)
	watch := func() *bufio.Scanner {
		response, err := http.Get(server.URL + "/console/live")
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = response.Body.Close() })
		return bufio.NewScanner(response.Body)
	}
	contains := func(part string) func(string) bool {
		return func(data string) bool { return strings.Contains(data, part) }
	}
	first := watch()
	await(t, first, "audiences", contains(`"about":"Users who performed Order Completed at any time"`))
	await(t, first, "sizes", contains(`"buyers":[0,0,0]`))
	client, err := usher.Connect(n.URL())
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	if err := client.Publish(t.Context(), usher.Event{Event: "Order Completed", UserID: "<b>u</b>"}); err != nil {
		t.Fatal(err)
	}
	await(t, first, "sizes", contains(`"buyers":[1,`))
	await(t, watch(), "sizes", contains(`"buyers":[1,`))
}

// TestAnswers checks the pages' requests, and their errors.
func TestAnswers(t *testing.T) {
	t.Parallel()
	_, server := start(t)
	for path, want := range map[string]struct {
		status int
		field  string
	}{
		"/console/definition?key=buyers":  {http.StatusOK, "yaml"},
		"/console/definition?key=nothing": {http.StatusNotFound, "message"},
		"/console/v1/audiences":           {http.StatusOK, "audiences"},
		"/console/traits":                 {http.StatusOK, "traits"},
		"/console/audiences?find=BUY":     {http.StatusOK, "sizes"},
	} {
		response, err := http.Get(server.URL + path)
		if err != nil {
			t.Fatal(err)
		}
		var body map[string]any
		err = json.NewDecoder(response.Body).Decode(&body)
		_ = response.Body.Close()
		if err != nil || response.StatusCode != want.status || body[want.field] == nil {
			t.Errorf("%s: got %d, %v, %v; want %d with %s", path, response.StatusCode, body, err, want.status, want.field)
		}
	}
	r, err := http.NewRequestWithContext(t.Context(), http.MethodGet, server.URL+"/console/definition?key=buyers", nil)
	if err != nil {
		t.Fatal(err)
	}
	r.Header.Set("Sec-Fetch-Site", "cross-site")
	response, err := http.DefaultClient.Do(r)
	if err != nil {
		t.Fatal(err)
	}
	if _ = response.Body.Close(); response.StatusCode != http.StatusForbidden {
		t.Errorf("the page of another site is answered: %d", response.StatusCode)
	}
}

// TestCheck: a draft is checked against the existing audiences, and nothing is stored.
func TestCheck(t *testing.T) {
	t.Parallel()
	_, server := start(t)
	token := openPage(t, server.URL).token
	for draft, want := range map[string]string{
		"audience: a\nwhen: {evnt: x}\n":                   `"severity":"error","line":2,"column":8`,
		"audience: a\nwhen: {audience: nobody}\n":          `"severity":"error"`,
		"audience: a\nwhen: {audience: buyers}\n":          `"changes":"added"`,
		"audience: buyers\nwhen: {event: Order Started}\n": `"changes":"changed"`,
		buyersText: `"changes":"unchanged"`,
		"":         `nothing is defined here`,

		"{audience: a, when: {event: A}, tests: [{timeline: [{at: 0s, track: A}], expect: []}]}": `"failingTest":true`,
	} {
		r, err := http.NewRequestWithContext(t.Context(), http.MethodPost, server.URL+"/console/check", strings.NewReader(draft))
		if err != nil {
			t.Fatal(err)
		}
		r.Header.Set("Usher-Token", token)
		response, err := http.DefaultClient.Do(r)
		if err != nil {
			t.Fatal(err)
		}
		body, err := io.ReadAll(response.Body)
		if _ = response.Body.Close(); err != nil || !strings.Contains(string(body), want) {
			t.Errorf("%q: got %s, %v; want %s", draft, body, err, want)
		}
	}
}
