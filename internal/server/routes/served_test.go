package routes

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/danielgtaylor/huma/v2"

	"github.com/usher-audiences/usher"
	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/cluster/node"
	"github.com/usher-audiences/usher/internal/api"
	"github.com/usher-audiences/usher/internal/bulk/export"
	"github.com/usher-audiences/usher/internal/testutil"
	"github.com/usher-audiences/usher/ushertest"
)

// startWithBuyer starts a node on which ann is in the audience "buyers".
func startWithBuyer(t *testing.T) (*ushertest.Installation, *api.API) {
	t.Helper()
	in := ushertest.Start(t)
	in.Apply("audience: buyers\nwhen: {all: [{event: Bought, within: 1h}, {not: {trait: plan, eq: free}}]}\n")
	for _, e := range []usher.Event{
		{Type: "identify", UserID: "ann", Traits: map[string]any{"email": "=ann@example.com"}},
		{UserID: "ann", Event: "Bought", Properties: map[string]any{"price": 5}},
	} {
		if err := in.Client.Publish(t.Context(), e); err != nil {
			t.Fatal(err)
		}
	}
	in.Await(usher.Entered, "buyers", "ann")
	testutil.Eventually(t, func() error { // look-ups trail transitions
		if got := in.Node.Status().Total.Unacknowledged; got > 0 {
			return fmt.Errorf("got %d unacknowledged transitions, want 0", got)
		}
		return nil
	})
	return in, New(Config{Node: in.Node})
}

func postQuery(t *testing.T, a *api.API, name, body string) *httptest.ResponseRecorder {
	t.Helper()
	w := httptest.NewRecorder()
	a.ServeHTTP(w, httptest.NewRequestWithContext(t.Context(), http.MethodPost, "/v1/"+name, strings.NewReader(body)))
	return w
}

// TestResponsesMatchSchemas covers the queries whose handlers the compiler does not check.
func TestResponsesMatchSchemas(t *testing.T) {
	t.Parallel()
	in, a := startWithBuyer(t)
	const draft = `"definitions": "audience: buyers\nwhen: {event: Bought}"`
	for name, bodies := range map[string][]string{
		"members": {`{}`, `{"audience": "buyers"}`, `{"audience": "buyers", "key": "ann"}`, `{"audience": "buyers", "userId": "ann"}`},
		"sizes":   {`{}`, `{"audience": "buyers"}`}, "status": {`{}`}, "doctor": {`{}`}, "catalog": {`{}`}, "events": {`{}`},
		"session": {`{"key": "ann"}`, `{"key": "nobody"}`}, "timeline": {`{"key": "ann"}`, `{"key": "nobody"}`},
		"explain":  {`{"key": "ann", "audience": "buyers", "ahead": true, "would": true}`, `{"key": "nobody", "audience": "buyers", "then": {"event": "Bought"}}`},
		"versions": {`{"audience": "buyers"}`, `{"audience": "none"}`}, "cost": {`{"audience": "buyers"}`},
		"preview": {`{` + draft + `, "partition": 1}`, `{` + draft + `, "count": "job"}`, `{` + draft + `, "since": 1, "until": 2}`},
	} {
		schema := a.OpenAPI().Paths["/v1/"+name].Post.Responses["200"].Content["application/json"].Schema
		for _, body := range bodies {
			w := postQuery(t, a, name, body)
			var response any
			var result huma.ValidateResult
			err := json.Unmarshal(w.Body.Bytes(), &response)
			huma.Validate(a.OpenAPI().Components.Schemas, schema, huma.NewPathBuffer(nil, 0), huma.ModeReadFromServer, response, &result)
			if err != nil || w.Code != http.StatusOK || len(result.Errors) > 0 {
				t.Errorf("%s %s: %d %v %v", name, body, w.Code, err, result.Errors)
			}
		}
	}

	const mistaken = `{"audience": "buyers", "userId": "ann"}`
	m, err := in.Node.Conn().NATS().Request(subject.RequestMembers, []byte(mistaken), time.Minute)
	if err != nil {
		t.Fatal(err)
	}
	for transport, data := range map[string][]byte{"NATS": m.Data, "HTTP": postQuery(t, a, "members", mistaken).Body.Bytes()} {
		var response struct {
			Audience string
			Warnings []api.Warning
		}
		if err := json.Unmarshal(data, &response); err != nil || response.Audience != "buyers" || len(response.Warnings) != 1 || response.Warnings[0].Field != "userId" {
			t.Errorf("%s does not warn of userId: %s", transport, data)
		}
	}
}

// The npm package relies on identified to refuse an anonymous ID that names a user.
func TestPublicProfileMarksUsers(t *testing.T) {
	t.Parallel()
	_, a := startWithBuyer(t)
	for key, want := range map[string]bool{"ann": true, "nobody": false} {
		w := httptest.NewRecorder()
		a.ServeHTTP(w, httptest.NewRequestWithContext(t.Context(), http.MethodGet, "/v1/profiles/"+key+"/public", http.NoBody))
		if w.Code != http.StatusOK || strings.Contains(w.Body.String(), `"identified":true`) != want {
			t.Errorf("%s: %d %s", key, w.Code, w.Body)
		}
	}
}

func TestCountsArePaginated(t *testing.T) {
	t.Parallel()
	in := ushertest.Start(t)
	in.Apply("audience: c\nwhen: {event: C}\n---\naudience: a\nwhen: {event: A}\n---\naudience: b\nwhen: {event: B}\n")
	server := httptest.NewServer(New(Config{Node: in.Node}))
	defer server.Close()
	for query, want := range map[string]string{"": "[a b c] ", "limit=2": "[a b] b", "limit=2&after=b": "[c] ", "limit=3": "[a b c] "} {
		var page node.AllCounts
		_, body, _, err := fetch(t, server.URL+"/v1/audiences?"+query)
		err = errors.Join(err, json.Unmarshal([]byte(body), &page))
		if got := fmt.Sprintf("%v %s", slices.Sorted(maps.Keys(page.Audiences)), page.Next); err != nil || got != want {
			t.Errorf("%s: got %s, %v; want %s", query, body, err, want)
		}
	}
}

func TestExportOverHTTP(t *testing.T) {
	t.Parallel()
	_, a := startWithBuyer(t)
	server := httptest.NewServer(a)
	defer server.Close()
	for path, tt := range map[string]struct {
		status     int
		body, rows string
	}{
		"buyers/export?traits=email,plan":                     {200, "Z,'=ann@example.com,\n", "1"},
		"buyers/export?traits=plan&traits=email&format=jsonl": {200, `"traits":{"email":"=ann@example.com"}}`, "1"},
		"none/export":               {404, `"audience_not_found"`, ""},
		"buyers/export?traits=a,a":  {400, `"invalid_request"`, ""},
		"buyers/export?format=xlsx": {422, `"invalid_request"`, ""},
		"buyers/export?trait=email": {422, `"unknown_field"`, ""},
	} {
		status, body, trailer, err := fetch(t, server.URL+"/v1/audiences/"+path)
		if err != nil || status != tt.status || !strings.Contains(body, tt.body) || trailer.Get(rowsTrailer) != tt.rows {
			t.Errorf("%s: got %d %q %v, %v", path, status, body, trailer, err)
		}
	}
}

func TestFailedExportAbortsResponse(t *testing.T) {
	t.Parallel()
	in, _ := startWithBuyer(t)
	r := export.Request{Audience: "buyers", Traits: []string{"email"}, Format: export.CSV}
	e, err := export.Prepare(t.Context(), in.Node.Conn(), r)
	if err != nil {
		t.Fatal(err)
	}
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, request *http.Request) {
		ctx, cancel := context.WithCancel(request.Context())
		cancel() // as when the token is revoked
		streamExport(w, request.WithContext(ctx), e, &r)
	}))
	defer server.Close()
	if _, body, trailer, err := fetch(t, server.URL); !errors.Is(err, io.ErrUnexpectedEOF) || trailer.Get(rowsTrailer) != "" || !strings.Contains(body, `"ERROR`) {
		t.Errorf("got %q %v, %v", body, trailer, err)
	}
}

func fetch(t *testing.T, url string) (status int, body string, trailer http.Header, err error) {
	t.Helper()
	request, err := http.NewRequestWithContext(t.Context(), http.MethodGet, url, nil)
	if err != nil {
		t.Fatal(err)
	}
	response, err := http.DefaultClient.Do(request)
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = response.Body.Close() }()
	data, err := io.ReadAll(response.Body)
	return response.StatusCode, string(data), response.Trailer, err
}
