package main

import (
	"net/http"
	"testing"
)

// TestProfiles: profiles are served only with --pprof.
func TestProfiles(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct {
		name string
		args []string
		want int
	}{
		{"by default", nil, http.StatusNotFound},
		{"with --pprof", []string{"--pprof"}, http.StatusOK},
	} {
		t.Run(tt.name, func(t *testing.T) { // one node at a time
			i := serveForTest(t, tt.args...)
			for _, path := range []string{"/debug/pprof/", "/debug/pprof/heap", "/debug/pprof/symbol", "/debug/pprof/profile?seconds=1"} {
				response, err := http.Get(i.http + path)
				if err != nil {
					t.Fatal(err)
				}
				if err := response.Body.Close(); err != nil {
					t.Error(err)
				}
				if response.StatusCode != tt.want {
					t.Errorf("GET %s: %s, want %d", path, response.Status, tt.want)
				}
			}
		})
	}
}
