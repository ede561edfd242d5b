//go:build compat

package compat

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/usher-audiences/usher/internal/testutil"
)

// inbox is an endpoint that accepts and records every delivery.
type inbox struct {
	*httptest.Server

	mu       sync.Mutex
	received []string // as "AUDIENCE KEY DETAIL": the address of a campaign's message, or the cause of a transition
}

func newInbox(t *testing.T) *inbox {
	t.Helper()
	in := &inbox{}
	in.Server = httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		var body struct{ Audience, Key, To, Cause string }
		if err := json.NewDecoder(r.Body).Decode(&body); err != nil {
			t.Errorf("decode a delivery: %v", err)
		}
		in.mu.Lock()
		defer in.mu.Unlock()
		in.received = append(in.received, body.Audience+" "+body.Key+" "+body.To+body.Cause)
	}))
	t.Cleanup(in.Close)
	return in
}

// serve starts a node that may deliver to the inbox.
func (in *inbox) serve(t *testing.T, binary artifact, data string, args ...string) *node {
	t.Helper()
	return serveData(t, binary, data, append(args, "--destination-allow-private", in.Listener.Addr().String())...)
}

// take waits until the inbox holds exactly these deliveries, which are sorted, and empties it.
func (in *inbox) take(t *testing.T, want ...string) {
	t.Helper()
	testutil.Eventually(t, func() error {
		in.mu.Lock()
		defer in.mu.Unlock()
		if got := slices.Sorted(slices.Values(in.received)); !slices.Equal(got, want) {
			return fmt.Errorf("deliveries: got %q, want %q", got, want)
		}
		in.received = nil
		return nil
	})
}

// apply applies definitions in which RECEIVER stands for the inbox.
func (in *inbox) apply(t *testing.T, n *node, definitions string) {
	t.Helper()
	n.apply(t, strings.ReplaceAll(definitions, "RECEIVER", in.URL))
}
