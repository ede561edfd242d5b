package health

import (
	"net/http"
	"net/http/httptest"
	"net/url"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/usher-audiences/usher/internal/testutil"
)

func TestReadyFollowsTheResponse(t *testing.T) {
	t.Parallel()
	var draining atomic.Bool
	server := httptest.NewTLSServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path != "/readyz" {
			http.NotFound(w, r)
			return
		}
		if draining.Load() {
			http.Error(w, "draining", http.StatusServiceUnavailable)
			return
		}
	}))
	defer server.Close()
	listener, err := url.Parse(strings.Replace(server.URL, "127.0.0.1", "0.0.0.0", 1))
	testutil.Must(t, err)
	testutil.Must(t, Ready(t.Context(), *listener))
	draining.Store(true)
	if err := Ready(t.Context(), *listener); err == nil || !strings.Contains(err.Error(), "draining") {
		t.Errorf("while draining: got %v, want the reason", err)
	}
}
