package ofrep

import (
	"context"
	"errors"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/usher-audiences/usher/rules/membership"
)

func post(path, body, etag string) *httptest.ResponseRecorder {
	source := func(_ context.Context, target Target) (*Flags, error) {
		if target.Key == "down" {
			return nil, errors.New("internal detail")
		}
		f := &Flags{Names: Names{Audiences: []membership.AudienceKey{"vip", "intent"}, Attributes: []string{"intent", "missing", "huge", "name"}}}
		f.Profile.Memberships = []membership.AudienceKey{"vip"}
		if target.Consistent {
			f.Profile.Memberships = append(f.Profile.Memberships, "intent")
		}
		f.Profile.Values = membership.Values{"intent": 0.0, "name": string(target.Key)}
		f.Profile.Inexact, f.Profile.Omitted = []string{"intent"}, []string{"huge"}
		return f, nil
	}
	mux := http.NewServeMux()
	for _, route := range []string{BulkRoute, SingleRoute} {
		mux.HandleFunc(route, func(w http.ResponseWriter, r *http.Request) { Serve(w, r, source) })
	}
	r, w := httptest.NewRequest(http.MethodPost, "/ofrep/v1/evaluate/flags"+path, strings.NewReader(body)), httptest.NewRecorder()
	r.Header.Set("If-None-Match", etag)
	mux.ServeHTTP(w, r)
	return w
}

const ann = `{"context": {"targetingKey": "ann"}}`

func TestServe(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		path, body string
		status     int
		want       string
	}{
		{"/vip", ann, 200, `"key":"vip","value":true`},
		{"/intent", ann, 200, `"key":"intent","value":false`},
		{"/intent", `{"context": {"targetingKey": "ann", "consistent": true}}`, 200, `"value":true`},
		{"/intent", `{"context": {"targetingKey": "ann", "consistent": "mostly"}}`, 200, `"value":false`},
		{"/attribute:intent", ann, 200, `"value":0,"reason":"TARGETING_MATCH","variant":"value","metadata":{"inexact":true}`},
		{"/missing", ann, 404, `"key":"missing","errorCode":"FLAG_NOT_FOUND"`},
		{"/unknown", ann, 404, codeNotFound},
		{"/huge", ann, 400, codeGeneral},
		{"", ann, 200, `{"key":"missing","reason":"DEFAULT"}`},
		{"", ann, 200, `{"key":"attribute:intent","value":0,`},
		{"/vip", `{`, 400, `"key":"vip","errorCode":"PARSE_ERROR"`},
		{"", `{"context": {"a": "` + strings.Repeat("a", bodyMax) + `"}}`, 400, codeParse},
		{"", ``, 400, codeKeyMissing},
		{"", `{"context": {"targetingKey": null}}`, 400, codeKeyMissing},
		{"", `{"context": {"targetingKey": 42}}`, 400, codeContext},
		{"", `{"context": {"targetingKey": "` + strings.Repeat("a", 5000) + `"}}`, 400, codeContext},
		{"", `{"context": {"targetingKey": "down"}}`, 503, codeGeneral},
	} {
		w := post(c.path, c.body, "")
		if got := w.Body.String(); w.Code != c.status || !strings.Contains(got, c.want) || strings.Contains(got, "internal detail") {
			t.Errorf("%s %.60s: got %d %.300s, want %d %s", c.path, c.body, w.Code, got, c.status, c.want)
		}
	}
}

func TestETag(t *testing.T) {
	t.Parallel()
	etag := post("", ann, "").Header().Get("ETag")
	for _, sent := range []string{etag, `"other", W/` + etag} {
		if w := post("", ann, sent); w.Code != http.StatusNotModified || w.Body.Len() > 0 {
			t.Errorf("If-None-Match %s: got %d %s, want 304", sent, w.Code, w.Body)
		}
	}
	if w := post("", `{"context": {"targetingKey": "ben"}}`, etag); w.Code != http.StatusOK {
		t.Errorf("other values: got %d, want 200", w.Code)
	}
}
