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
