package workload

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
)

func TestBrowserFailsUnlessAnEventIsAccepted(t *testing.T) {
	t.Parallel()
	const dropped = `{"success":true,"dropped":[{"event":0}]}`
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if key, _, _ := r.BasicAuth(); key != "site" {
			t.Errorf("got the write key %q, want site", key)
		}
		fmt.Fprint(w, dropped)
	}))
	defer server.Close()
	browser := NewBrowser(t.Context(), server.Listener.Addr().String(), "site")
	defer browser.Close()
	err := Publish(t.Context(), browser, []Event{NewShortVisits(1).Next()})
	if err == nil || !strings.Contains(err.Error(), dropped) {
		t.Errorf("got %v, want an error with the response", err)
	}
}
