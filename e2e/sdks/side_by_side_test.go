//go:build sdks

package sdks

import (
	"bytes"
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/usher-audiences/usher"
	"github.com/usher-audiences/usher/bus"
	"github.com/usher-audiences/usher/bus/gateway"
	"github.com/usher-audiences/usher/e2e/program"
	"github.com/usher-audiences/usher/ushertest"
)

// vendor stands in for Segment's or RudderStack's collector.
type vendor struct {
	mu     sync.Mutex
	events []map[string]any
}

func (v *vendor) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	w.Header().Set("Access-Control-Allow-Origin", "*")
	w.Header().Set("Access-Control-Allow-Headers", r.Header.Get("Access-Control-Request-Headers"))
	switch {
	case r.Method == http.MethodPost:
		var e map[string]any
		if err := json.NewDecoder(r.Body).Decode(&e); err != nil {
			http.Error(w, err.Error(), http.StatusBadRequest)
			return
		}
		e["receivedAt"] = time.Now()
		v.mu.Lock()
		defer v.mu.Unlock()
		v.events = append(v.events, e)
	case r.URL.Path == "/sourceConfig/":
		fmt.Fprint(w, `{"source": {"id": "site", "enabled": true, "config": {}, "destinations": [{"id": "usher-destination", "name": "Usher",
			"enabled": true, "config": {"connectionMode": "device"}, "destinationDefinition": {"name": "CUSTOM_DEVICE_MODE", "displayName": "Custom Device Mode"}}]}}`)
	default:
		fmt.Fprintf(w, `{"integrations": {"Segment.io": {"apiKey": "vendor-key", "apiHost": "%s/v1", "protocol": "http"}}, "metrics": {"sampleRate": 0}}`, r.Host)
	}
}

// TestSideBySide: with the plugin, the vendor still receives every event and Usher
// receives a copy. The vendor's webhook then delivers them again, and each counts once.
func TestSideBySide(t *testing.T) {
	t.Parallel()
	i := ushertest.Start(t)
	i.Apply(`
audience: exactly
when: {all: [{event: Tick, count: {eq: 3}}, {page: /, count: {eq: 1}}, {trait: plan, eq: pro}]}
---
audience: ended
when: {event: End}
`)
	keys, err := gateway.NewStoredKeys(i.Node.Conn())
	if err != nil {
		t.Fatal(err)
	}
	defer keys.Close()
	key, err := i.Node.Conn().WriteKeys().Create(t.Context(), &bus.WriteKey{Name: "site", Public: true})
	if err != nil {
		t.Fatal(err)
	}
	g, err := gateway.New(gateway.Config{Log: i.Node.Conn(), Keys: keys})
	if err != nil {
		t.Fatal(err)
	}
	for _, sdk := range []string{"segment", "rudderstack"} {
		user := usher.UserKey(sdk)
		events := browse(t, sdk, g, key)
		i.Await(usher.Entered, "exactly", user) // through the plugin alone
		// The last event is new to Usher. The anonymous visitor's copies come first.
		for _, e := range append(events, map[string]any{"event": "End", "userId": sdk}) {
			body, _ := json.Marshal(e)
			r := httptest.NewRequestWithContext(t.Context(), http.MethodPost, "/v1/webhook", bytes.NewReader(body))
			r.Header.Set("X-Write-Key", key)
			w := httptest.NewRecorder()
			if g.ServeHTTP(w, r); w.Body.String() != "{\"success\":true}\n" {
				t.Fatalf("%s: got %d %s", body, w.Code, w.Body)
			}
		}
		i.Await(usher.Entered, "ended", user)
		if exactly, err := i.Client.IsMember(t.Context(), "exactly", user); err != nil || !exactly {
			t.Errorf("%s: an event counted twice: %t, %v", sdk, exactly, err)
		}
	}
}

// browse runs the site in a browser and returns the events that its vendor received. The plugin's first
// request fails.
func browse(t *testing.T, sdk string, g http.Handler, key string) []map[string]any {
	t.Helper()
	const calls = 5
	var failed atomic.Bool
	front := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Method == http.MethodPost && !failed.Swap(true) {
			w.WriteHeader(http.StatusBadGateway)
			return
		}
		g.ServeHTTP(w, r)
	}))
	defer front.Close()
	v := &vendor{}
	collector := httptest.NewServer(v)
	cmd := exec.Command("node", "testdata/side-by-side.cjs", sdk, collector.URL, front.URL, key, strconv.Itoa(calls))
	cmd.Env = []string{"NODE_PATH=../../bin/events/node_modules"}
	browser := program.Start(t, cmd)
	code := browser.End(t)
	collector.Close()
	if code != 0 || len(v.events) != calls {
		t.Fatalf("%s: exit code %d, and the vendor has %d of %d events:\n%s", sdk, code, len(v.events), calls, browser.Err)
	}
	return v.events
}

// TestPluginFlushesOnLeave checks that the plugin sends its queued events when the page closes.
func TestPluginFlushesOnLeave(t *testing.T) {
	t.Parallel()
	stored := make(payloads, 10)
	g, err := gateway.New(gateway.Config{Log: stored})
	if err != nil {
		t.Fatal(err)
	}
	var refused atomic.Bool
	front := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Method != http.MethodPost || refused.Swap(true) {
			g.ServeHTTP(w, r)
			return
		}
		w.Header().Set("Access-Control-Allow-Origin", "*")
		w.Header().Set("Access-Control-Expose-Headers", "Retry-After")
		w.Header().Set("Retry-After", "3600")
		w.WriteHeader(http.StatusTooManyRequests)
	}))
	defer front.Close()
	cmd := exec.Command("node", "testdata/leave.cjs", front.URL)
	cmd.Env = []string{"NODE_PATH=../../bin/events/node_modules"}
	browser := program.Start(t, cmd)
	select {
	case payload := <-stored:
		if !bytes.Contains(payload, []byte(`"Left"`)) {
			t.Errorf("stored %s", payload)
		}
	case <-time.After(time.Minute):
		t.Errorf("no event arrived:\n%s", browser.Err)
	}
	browser.Signal(t, os.Interrupt) // Playwright then closes the browser
	browser.End(t)
}
