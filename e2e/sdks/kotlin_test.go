//go:build sdks

package sdks

import (
	"compress/gzip"
	"context"
	"encoding/json"
	"io"
	"net/http"
	"net/http/httptest"
	"os/exec"
	"regexp"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/usher-audiences/usher/bus"
	"github.com/usher-audiences/usher/bus/gateway"
	"github.com/usher-audiences/usher/e2e/program"
)

// payloads is a log that passes its messages to the test.
type payloads chan []byte

func (p payloads) Ingest(_ context.Context, events []bus.Event) error {
	for _, e := range events {
		p <- e.Payload
	}
	return nil
}

// TestKotlinOffline: on a device set to Arabic, the SDK fails to upload a batch and
// retries with the same sentAt. The retry, aged by two hours, keeps its time.
func TestKotlinOffline(t *testing.T) {
	t.Parallel()
	stored := make(payloads, 10)
	g, err := gateway.New(gateway.Config{Log: stored})
	if err != nil {
		t.Fatal(err)
	}
	const age = 2 * time.Hour
	times, sentAt := regexp.MustCompile(`\d{4}-\d\d-\d\dT[\d:.]+Z`), regexp.MustCompile(`"sentAt":"[^"]+"`)
	var first atomic.Pointer[string]
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Method == http.MethodPost {
			body := gunzip(t, r.Body)
			sent := sentAt.FindString(body)
			if first.CompareAndSwap(nil, &sent) {
				w.WriteHeader(http.StatusServiceUnavailable)
				return
			}
			if sent == "" || sent != *first.Load() {
				t.Errorf("the retry has %s, the first attempt %s", sent, *first.Load())
			}
			r.Header.Del("X-Retry-Count") // a device without a network has not counted an attempt
			r.Body = io.NopCloser(strings.NewReader(times.ReplaceAllStringFunc(body, func(text string) string {
				at, _ := time.Parse(time.RFC3339, text) // the zero time fails the test below
				return at.Add(-age).Format(time.RFC3339Nano)
			})))
		}
		g.ServeHTTP(w, r)
	}))
	defer server.Close()
	start := time.Now()
	sdk := program.Start(t, exec.Command("java", "-Duser.language=ar", "-Duser.country=EG", "-cp", "../../bin/kotlin/*",
		"testdata/segment-kotlin/Order.java", server.Listener.Addr().String(), "key"))
	defer sdk.Kill(t)
	select {
	case payload := <-stored:
		var e struct {
			Event     string
			Timestamp time.Time
		}
		if err := json.Unmarshal(payload, &e); err != nil || e.Event != "Order Completed" || e.Timestamp.Before(start.Add(-age)) || e.Timestamp.After(time.Now().Add(-age)) {
			t.Errorf("stored %s, %v; want the order of two hours ago", payload, err)
		}
	case <-time.After(2 * time.Minute):
		t.Errorf("the SDK sent nothing:\n%s%s", sdk.Out, sdk.Err)
	}
}

func gunzip(t *testing.T, r io.Reader) string {
	t.Helper()
	z, err := gzip.NewReader(r)
	var body []byte
	if err == nil {
		body, err = io.ReadAll(z)
	}
	if err != nil {
		t.Error(err)
	}
	return string(body)
}
