package main

import (
	"io"
	"net/http"
	"strings"
	"testing"
)

// TestConsole: a node serves its pages and look-ups only under loopback names. Health checks and metrics work
// under any name.
func TestConsole(t *testing.T) {
	t.Parallel()
	i := serveForTest(t)
	for _, tt := range []struct {
		path, host string
		want       int
	}{
		{"POST /v1/status", "", http.StatusOK},
		{"POST /v1/status", "shop.example.com", http.StatusUnauthorized},
		{"/", "", http.StatusOK},
		{"/", "shop.example.com", http.StatusForbidden},
		{"/console/installation", "shop.example.com", http.StatusForbidden},
		{"/v1/audiences", "", http.StatusOK},
		{"/v1/audiences", "shop.example.com", http.StatusForbidden},
		{"/healthz", "shop.example.com", http.StatusOK},
		{"/nothing", "", http.StatusNotFound},
	} {
		method, body := http.MethodGet, io.Reader(nil)
		path, posted := strings.CutPrefix(tt.path, "POST ")
		if posted {
			method, body = http.MethodPost, strings.NewReader("{}")
		}
		r, err := http.NewRequestWithContext(t.Context(), method, i.http+path, body)
		if err != nil {
			t.Fatal(err)
		}
		r.Host = tt.host // empty: that of the address
		response, err := http.DefaultClient.Do(r)
		if err != nil {
			t.Fatal(err)
		}
		if _ = response.Body.Close(); response.StatusCode != tt.want {
			t.Errorf("%s at %q: got %d, want %d", tt.path, tt.host, response.StatusCode, tt.want)
		}
	}
}

// TestLocalGateway: a node without --gateway accepts events on its console's address, but only with a write key,
// directly from this machine, and where NATS is as open.
func TestLocalGateway(t *testing.T) {
	t.Parallel()
	track := func(i *installation, key string, change func(*http.Request)) int {
		r, err := http.NewRequestWithContext(t.Context(), http.MethodPost, i.http+"/gateway/v1/track", strings.NewReader(`{"event": "Seen", "anonymousId": "a"}`))
		if err != nil {
			t.Fatal(err)
		}
		r.SetBasicAuth(key, "")
		change(r)
		response, err := http.DefaultClient.Do(r)
		if err != nil {
			t.Fatal(err)
		}
		_ = response.Body.Close()
		return response.StatusCode
	}
	direct := func(*http.Request) {}
	i := serveForTest(t)
	out, _ := mustRun(t, "keys", "create", "shop", "--public", "--nats", i.url)
	key := strings.TrimSpace(out)
	for name, tt := range map[string]struct {
		key    string
		change func(*http.Request)
		want   int
	}{
		"direct":       {key, direct, http.StatusOK},
		"unknown key":  {"public_other", direct, http.StatusUnauthorized},
		"proxied":      {key, func(r *http.Request) { r.Header.Set("X-Forwarded-For", "192.0.2.1") }, http.StatusForbidden},
		"another name": {key, func(r *http.Request) { r.Host = "shop.example.com" }, http.StatusForbidden},
	} {
		if got := track(i, tt.key, tt.change); got != tt.want {
			t.Errorf("%s: got %d, want %d", name, got, tt.want)
		}
	}
	for _, flags := range [][]string{{"--require-auth"}, {"--token", "a-long-enough-token"}, {"--gateway", "127.0.0.1:0"}} {
		if got := track(serveForTest(t, flags...), key, direct); got == http.StatusOK || got == http.StatusUnauthorized {
			t.Errorf("%v: got %d, want no gateway", flags, got)
		}
	}
}
