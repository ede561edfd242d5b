package console_test

import (
	"io"
	"net/http"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/usher-audiences/usher"
	"github.com/usher-audiences/usher/internal/control/auth"
	"github.com/usher-audiences/usher/internal/server/console"
	"github.com/usher-audiences/usher/internal/testutil"
)

// BenchmarkAuthenticatedLookup looks up a member at 1,000 requests/s, whether or not earlier
// requests have finished. One iteration is one request.
func BenchmarkAuthenticatedLookup(b *testing.B) {
	const path = "/v1/audiences/buyers/members/ann"
	n := startInstallation(b)
	c := serveConsole(b, console.Config{Node: n, RequireAuth: true}).withToken(b, auth.Lookup)
	addBuyer(b, c)
	transport := &http.Transport{MaxIdleConnsPerHost: 256}
	defer transport.CloseIdleConnections()
	var (
		mu        sync.Mutex
		latencies []time.Duration
		running   sync.WaitGroup
	)
	began := time.Now()
	for i := 0; b.Loop(); i++ {
		<-time.After(time.Until(began.Add(time.Duration(i) * time.Millisecond)))
		r, err := http.NewRequestWithContext(b.Context(), http.MethodGet, c.url+path, nil)
		if err != nil {
			b.Fatal(err)
		}
		r.Header = c.header
		sent := time.Now()
		running.Go(func() {
			response, err := transport.RoundTrip(r)
			if err != nil {
				b.Error(err)
				return
			}
			defer response.Body.Close()
			if _, err := io.Copy(io.Discard, response.Body); err != nil || response.StatusCode != http.StatusOK {
				b.Errorf("got %s, %v", response.Status, err)
			}
			mu.Lock()
			defer mu.Unlock()
			latencies = append(latencies, time.Since(sent))
		})
	}
	running.Wait()
	if slices.Sort(latencies); len(latencies) > 0 {
		b.ReportMetric(latencies[len(latencies)/2].Seconds()*1000, "p50-ms")
		b.ReportMetric(latencies[len(latencies)*99/100].Seconds()*1000, "p99-ms")
	}
}

// addBuyer makes ann a member of buyers.
func addBuyer(b *testing.B, c client) {
	b.Helper()
	producer, err := usher.Connect(c.console.Node.URL())
	if err != nil {
		b.Fatal(err)
	}
	defer producer.Close()
	if err := producer.Publish(b.Context(), usher.Event{Event: "Order Completed", UserID: "ann"}); err != nil {
		b.Fatal(err)
	}
	deadline := time.After(testutil.Timeout)
	for !strings.Contains(c.send(b, "GET /v1/audiences/buyers/members", "").text(b), `"ann"`) {
		select {
		case <-deadline:
			b.Fatal("ann did not enter buyers")
		case <-time.After(10 * time.Millisecond):
		}
	}
}
