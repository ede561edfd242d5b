package gateway_test

import (
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"net/url"
	"slices"
	"strings"
	"testing"

	"github.com/usher-audiences/usher/bus/gateway"
	"github.com/usher-audiences/usher/rules"
	"github.com/usher-audiences/usher/rules/audience"
)

// FuzzRequest sends arbitrary requests. Every response must be one that SDKs understand, and every stored
// event must be valid or be listed as rejected.
func FuzzRequest(f *testing.F) {
	for _, r := range recordings(f) {
		path, query, _ := strings.Cut(r.Path, "?")
		f.Add(r.Method, path, query, r.Headers["Authorization"], r.Headers["X-Write-Key"], []byte(r.Body))
	}
	for _, body := range []string{
		``, `{}`, `[]`, `{"batch": {}}`, `{"batch": []}`, `{"batch": [null, [], "x", {"batch": []}]}`, `{"a": NaN, "b": -Infinity}`, `{"userId": "\ud800"}`,
		`[{"event": "E", "userId": "null"}, {"type": "alias", "userId": "null", "anonymousId": "a", "timestamp": "2026-01-02T3.04.05 PMZ"}]`,
		`{"\u0074ype": "track", "event": "E", "userId": "u"}`, "{\"userId\": \"\xff\"}", "\x1f\x8b", zipped(`{"event": "E", "userId": "u"}`) + "rest",
	} {
		f.Add(http.MethodPost, "/v1/batch", "writeKey=k", "Bearer k", "k:s", []byte(body))
	}
	judge, err := rules.Compile(0, nil)
	if err != nil {
		f.Fatal(err)
	}
	log := &store{}
	g := newGateway(f, gateway.Config{Log: log})
	f.Fuzz(func(t *testing.T, method, path, query, authorization, key string, body []byte) {
		log.events = nil
		r := httptest.NewRequestWithContext(t.Context(), http.MethodPost, "/", strings.NewReader(string(body)))
		r.Method, r.URL = method, &url.URL{Path: "/" + path, RawQuery: query}
		r.Header.Set("Authorization", authorization)
		r.Header.Set("X-Write-Key", key)
		w := httptest.NewRecorder()
		g.ServeHTTP(w, r)
		var said struct {
			Code, Message string
			Rejected      []struct{ Event int }
		}
		expected := []int{http.StatusOK, http.StatusNoContent, http.StatusBadRequest, http.StatusNotFound, http.StatusMethodNotAllowed, http.StatusRequestEntityTooLarge, http.StatusTemporaryRedirect}
		if !slices.Contains(expected, w.Code) {
			t.Fatalf("got %d %s", w.Code, w.Body)
		}
		if w.Code >= http.StatusBadRequest {
			if err := json.Unmarshal(w.Body.Bytes(), &said); err != nil || said.Code == "" || said.Message == "" || len(log.events) != 0 {
				t.Errorf("got %d %s, and %d events are stored", w.Code, w.Body, len(log.events))
			}
			return
		}
		if len(log.events) == 0 {
			return
		}
		if err := json.Unmarshal(w.Body.Bytes(), &said); err != nil {
			t.Fatalf("%s: %v", w.Body, err)
		}
		for i, e := range log.events {
			var ev rules.Event
			refused := judge.DecodeEventText(&ev, string(e.Payload)) != nil || judge.Placeholders().Has(string(ev.Key))
			told := slices.ContainsFunc(said.Rejected, func(r struct{ Event int }) bool { return r.Event == i })
			_, strange := ev.Others()
			merges := ev.Call == audience.Identify || ev.Call == audience.Alias || (ev.PreviousID != "" && ev.PreviousID == ev.AnonymousID)
			wrong := refused || (strange != nil && merges)
			if wrong != told && len(said.Rejected) < 10 {
				t.Errorf("%s is refused: %t, and the answer says so: %t", e.Payload, wrong, told)
			}
			if !refused && !json.Valid(e.Payload) {
				t.Errorf("what is stored is no JSON: %s", e.Payload)
			}
			if !refused && strings.Contains(string(e.Payload), `"ip"`) {
				checkAddress(t, e.Payload)
			}
		}
	})
}

// checkAddress checks that an event has no visitor's address.
func checkAddress(t *testing.T, payload []byte) {
	t.Helper()
	var stored struct{ Context map[string]any }
	if err := json.Unmarshal(payload, &stored); err == nil && stored.Context["ip"] != nil {
		t.Errorf("the address of a visitor is stored: %s", payload)
	}
}
