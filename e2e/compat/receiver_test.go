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

	"github.com/usher-audiences/usher"
	"github.com/usher-audiences/usher/internal/testutil"
)

// destinations are those of testdata/features.yaml.
var destinations = []string{"mirror", "trigger"}

// receiver is their endpoint. At first it refuses one user and fails for another.
type receiver struct {
	*httptest.Server

	mu       sync.Mutex
	failures map[string]int      // status by user
	ids      map[string]string   // by path and user
	accepted map[string][]string // users by path
}

func newReceiver(t *testing.T) *receiver {
	t.Helper()
	r := &receiver{
		failures: map[string]int{"refused": http.StatusBadRequest, "stuck": http.StatusServiceUnavailable},
		ids:      make(map[string]string), accepted: make(map[string][]string),
	}
	r.Server = httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, req *http.Request) {
		var body struct {
			Key, Email string
			Data       struct{ Email string }
		}
		if err := json.NewDecoder(req.Body).Decode(&body); err != nil {
			return // the node has stopped
		}
		if got := body.Email + body.Data.Email; got != body.Key+"@x" {
			t.Errorf("%s: the address of %s is %q", req.URL.Path, body.Key, got)
		}
		r.mu.Lock()
		defer r.mu.Unlock()
		if status := r.failures[body.Key]; status != 0 {
			r.ids[req.URL.Path+body.Key] = req.Header.Get("webhook-id")
			w.WriteHeader(status)
			return
		}
		if id, failed := r.ids[req.URL.Path+body.Key]; failed && id != req.Header.Get("webhook-id") {
			t.Errorf("%s: the retry for %s has the id %s, want %s", req.URL.Path, body.Key, req.Header.Get("webhook-id"), id)
		}
		r.accepted[req.URL.Path] = append(r.accepted[req.URL.Path], body.Key)
	}))
	t.Cleanup(r.Close)
	return r
}

// acceptAll ends the failures, and clears the accepted deliveries.
func (r *receiver) acceptAll() {
	r.mu.Lock()
	defer r.mu.Unlock()
	clear(r.failures)
	clear(r.accepted)
}

// await waits until each destination has delivered exactly these users, each once.
func (r *receiver) await(t *testing.T, want string) {
	t.Helper()
	testutil.Eventually(t, func() error {
		r.mu.Lock()
		defer r.mu.Unlock()
		for _, name := range destinations {
			if got := strings.Join(slices.Sorted(slices.Values(r.accepted["/"+name])), " "); got != want {
				return fmt.Errorf("%s has delivered %q, want %q", name, got, want)
			}
		}
		return nil
	})
}

// awaitStatus waits until the status of each destination has some fields.
func awaitStatus(t *testing.T, n *node, fields string) {
	t.Helper()
	wantStatus(t, n, fmt.Sprintf("[{name: %s, %s}, {name: %s, %[2]s}]", destinations[0], fields, destinations[1]))
}

// wantStatus waits until the list of destinations contains the fields given in YAML.
func wantStatus(t *testing.T, n *node, fields string) {
	t.Helper()
	want := decode(t, fields)
	testutil.Eventually(t, func() error {
		got := n.run(t, "destinations", "list", "--json")
		if missing("", want, decode(t, strings.ReplaceAll(strings.TrimSpace(got), "\n", "\n---\n"))) != nil {
			return fmt.Errorf("want %s in:\n%s", fields, got)
		}
		return nil
	})
}

// populate leaves each destination with a delivery, a dead letter and a pending retry.
func (r *receiver) populate(t *testing.T, n *node) {
	t.Helper()
	c := connect(t, n)
	for _, step := range [][2]string{{"served", "delivered: 1"}, {"refused", "deadLetters: 1"}, {"stuck", "delivered: 1, deadLetters: 1, pending: 1"}} {
		if err := c.UpdateTraits(t.Context(), usher.UserKey(step[0]), map[string]any{"plan": "pro", "email": step[0] + "@x"}); err != nil {
			t.Fatal(err)
		}
		awaitStatus(t, n, step[1])
	}
}

// verify checks that the retry and the dead letter are sent, and nothing else.
func (r *receiver) verify(t *testing.T, n *node, restored bool) {
	t.Helper()
	if restored { // a restore pauses destinations, also those of an earlier release
		awaitStatus(t, n, "state: paused, pending: 1, deadLetters: 1")
		for _, name := range destinations {
			n.run(t, "destinations", "resume", name)
		}
	}
	r.await(t, "stuck")
	awaitStatus(t, n, "delivered: 2, deadLetters: 1, pending: 0")
	for _, name := range destinations {
		n.run(t, "destinations", "redrive", name)
	}
	r.await(t, "refused stuck")
}
