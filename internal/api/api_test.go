package api

import (
	"context"
	"encoding/json"
	"errors"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"

	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/internal/control/auth"
)

type echo struct {
	Key   string `json:"key" minLength:"1"`
	Limit int    `json:"limit,omitempty" maximum:"10"`
	Inner *inner `json:"inner,omitempty"`
}

type inner struct {
	Name string `json:"name,omitempty"`
}

func handleEcho(_ context.Context, e *echo) (*echo, error) {
	switch e.Key {
	case "busy":
		return nil, Errorf(http.StatusServiceUnavailable, CodeUnavailable, "retry")
	case "broken":
		return nil, errors.New("broken")
	}
	return e, nil
}

func testAPI() *API {
	a := New()
	a.AddQuery(NewQuery(Spec{Subject: subject.LookupPrefix + "echo", Scope: auth.Lookup}, handleEcho))
	a.AddQuery(NewQuery(Spec{Subject: subject.AdminPrefix + "echo.get", Scope: auth.Admin, Route: "GET /v1/echoes/{key}"}, handleEcho))
	a.AddQuery(NewQuery(Spec{Subject: subject.AdminPrefix + "internal"}, handleEcho))
	a.AddQuery(NewLenientQuery[echo, echo](Spec{Subject: "usher.old", Scope: auth.Read}, func(ctx context.Context, body []byte) (any, error) {
		var e echo
		_ = json.Unmarshal(body, &e) // like the oldest handlers
		return handleEcho(ctx, &e)
	}))
	Register(a, Route{ID: "put", Method: http.MethodPut, Path: "/v1/put", Scope: auth.Edit}, func(ctx context.Context, in *Response[echo]) (*Response[*echo], error) {
		e, err := handleEcho(ctx, &in.Body)
		return &Response[*echo]{e}, err
	})
	Register(a, Route{ID: "get", Method: http.MethodGet, Path: "/v1/get", Scope: auth.Read, Lenient: true}, func(context.Context, *struct{}) (*Response[inner], error) {
		return &Response[inner]{}, nil
	})
	type parameters struct {
		Version int    `query:"version"`
		After   string `query:"after"`
	}
	Register(a, Route{ID: "delete", Method: http.MethodDelete, Path: "/v1/delete", Scope: auth.Edit}, func(context.Context, *parameters) (*struct{}, error) {
		return &struct{}{}, nil
	})
	return a
}

func TestHTTP(t *testing.T) {
	t.Parallel()
	a := testAPI()
	for _, tt := range []struct {
		request, body string
		status        int
		want          string // the error's code, or the response
	}{
		{"POST /v1/echo", `{"key": "a", "limit": 2}`, 200, `{"key":"a","limit":2}`},
		{"POST /v1/echo", `{"key": "a", "userId": "b"}`, 422, CodeUnknownField},
		{"POST /v1/echo", `{"key": "a", "inner": {"nam": "b"}}`, 422, CodeUnknownField},
		{"POST /v1/echo?limit=1", `{"key": "a"}`, 422, CodeUnknownField},
		{"POST /v1/echo", `{"key": "a", "limit": 11}`, 422, CodeInvalidRequest},
		{"POST /v1/echo", `{}`, 422, CodeInvalidRequest},
		{"POST /v1/echo", `null`, 422, CodeInvalidRequest},
		{"POST /v1/echo", `{`, 400, CodeInvalidRequest},
		{"POST /v1/echo", strings.Repeat(" ", bodyMax+1), 413, CodeTooLarge},
		{"POST /v1/echo", `{"key": "busy"}`, 503, CodeUnavailable},
		{"POST /v1/echo", `{"key": "broken"}`, 500, CodeInternal},
		{"GET /v1/echoes/a%2F1?limit=3", ``, 200, `{"key":"a/1","limit":3}`},
		{"GET /v1/echoes/12", ``, 200, `{"key":"12"}`},
		{"GET /v1/echoes/a?limit=x", ``, 422, CodeInvalidRequest},
		{"GET /v1/echoes/a?limit=1&limit=2", ``, 422, CodeInvalidRequest},
		{"GET /v1/echoes/a?key=b", ``, 422, CodeUnknownField},
		{"PUT /v1/put", `{"key": "a"}`, 200, `{"key":"a"}`},
		{"PUT /v1/put", `{"key": "a", "password": "hunter2"}`, 422, CodeUnknownField},
		{"PUT /v1/put?a=1", `{"key": "a"}`, 422, CodeUnknownField},
		{"PUT /v1/put", `{"key": "busy"}`, 503, CodeUnavailable},
		{"PUT /v1/put", `{"key": "a", "limit": null}`, 422, CodeInvalidRequest},
		{"PUT /v1/put", `{"key": "a", "inner": {"name": null}}`, 422, CodeInvalidRequest},
		{"PUT /v1/put", `{"key": "` + strings.Repeat("a", bodyMax) + `"}`, 413, CodeTooLarge},
		{"POST /v1/echo", `{"key": "a", "limit": null}`, 422, CodeInvalidRequest},
		{"DELETE /v1/delete?version=1&after=", ``, 204, ``},
		{"DELETE /v1/delete", "{ }\n", 204, ``},
		{"DELETE /v1/delete", `{"dryRun": true}`, 422, CodeUnknownField},
		{"DELETE /v1/delete", `version=1`, 422, CodeUnknownField},
		{"GET /v1/echoes/a", `{"limit": 1}`, 422, CodeUnknownField},
		{"DELETE /v1/delete?version=", ``, 422, CodeInvalidRequest},
		{"DELETE /v1/delete?version=1&version=2", ``, 422, CodeInvalidRequest},
		{"POST /v1/old", `{"KEY": "a"}`, 200, `{"key":"a"}`},
		{"GET /v1/echo", ``, 405, CodeMethodNotAllowed},
		{"POST /v1/internal", `{"key": "a"}`, 404, CodeNotFound},
	} {
		w := serve(t, a, tt.request, tt.body)
		got := strings.TrimSpace(w.Body.String())
		if strings.Contains(got, "hunter2") || (w.Header().Get("Retry-After") != "") != (w.Code == http.StatusServiceUnavailable) {
			t.Errorf("%s: %v %s", tt.request, w.Header(), got)
		}
		if e := new(Error); w.Header().Get("Content-Type") == problemType && json.Unmarshal(w.Body.Bytes(), e) == nil {
			got = e.Code
		}
		if w.Code != tt.status || got != tt.want {
			t.Errorf("%s %.50s: got %d %s, want %d %s", tt.request, tt.body, w.Code, w.Body, tt.status, tt.want)
		}
	}
}

func serve(t *testing.T, a *API, request, body string) *httptest.ResponseRecorder {
	t.Helper()
	method, target, _ := strings.Cut(request, " ")
	w := httptest.NewRecorder()
	a.ServeHTTP(w, httptest.NewRequestWithContext(t.Context(), method, target, strings.NewReader(body)))
	return w
}

func TestLenientRoutesWarn(t *testing.T) {
	t.Parallel()
	a := testAPI()
	for request, want := range map[string][]string{"POST /v1/old?limit=1": {"limit", "userId"}, "GET /v1/get?b=1&a=2": {"body", "a", "b"}, "GET /v1/get": {"body"}} {
		w := serve(t, a, request, `{"key": "a", "userId": "b"}`)
		var response struct{ Warnings []Warning }
		err := json.Unmarshal(w.Body.Bytes(), &response)
		if err != nil || !slices.EqualFunc(response.Warnings, want, func(w Warning, field string) bool { return w.Code == CodeUnknownField && w.Field == field }) {
			t.Errorf("%s: got %s, want warnings of %v", request, w.Body, want)
		}
	}
	if w := serve(t, a, "GET /v1/get", ""); strings.Contains(w.Body.String(), "warnings") {
		t.Errorf("got %s, want no warnings", w.Body)
	}
	if w := serve(t, a, "POST /v1/old", `{"key": "busy", "userId": "b"}`); w.Code != http.StatusServiceUnavailable || !strings.Contains(w.Body.String(), "userId") {
		t.Errorf("an error does not name the unknown field: %d %s", w.Code, w.Body)
	}
}

func TestRoutesHaveScopes(t *testing.T) {
	t.Parallel()
	routes := testAPI().Routes()
	for pattern, scope := range map[string]auth.Scope{
		"POST /v1/echo": auth.Lookup, "GET /v1/echoes/{key}": auth.Admin, "PUT /v1/put": auth.Edit, "GET /v1/openapi.json": auth.Lookup,
	} {
		if !slices.Contains(routes, auth.Route{Pattern: pattern, Scope: scope}) {
			t.Errorf("%v lacks %s with the scope %s", routes, pattern, scope)
		}
	}
	defer func() {
		if recover() == nil {
			t.Error("a route without a scope was accepted")
		}
	}()
	Register(New(), Route{ID: "open", Method: http.MethodGet, Path: "/v1/open"}, func(context.Context, *struct{}) (*struct{}, error) { return nil, nil })
}

func TestMarshal(t *testing.T) {
	t.Parallel()
	got, err := Marshal(struct {
		List    []int           `json:"list"`
		Map     map[string]int  `json:"map"`
		Omitted []int           `json:"omitted,omitempty"`
		Zero    int             `json:"zero,omitempty"`
		Raw     json.RawMessage `json:"raw"`
		Any     map[string]any  `json:"any"`
	}{Any: map[string]any{"b": json.Number("9007199254740993"), "a": []any{json.Number("1"), "\xff", nil}}})
	if want := `{"list":[],"map":{},"raw":null,"any":{"a":[1,"\ufffd",null],"b":9007199254740993}}`; err != nil || strings.ReplaceAll(string(got), "\ufffd", `\ufffd`) != want {
		t.Errorf("got %s, %v; want %s", got, err, want)
	}
}
