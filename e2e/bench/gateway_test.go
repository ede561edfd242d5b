package bench_test

import (
	"bytes"
	"fmt"
	"io"
	"net"
	"net/http"
	"sync"
	"testing"
	"time"

	"github.com/usher-audiences/usher/bus/gateway"
	"github.com/usher-audiences/usher/internal/ops/workload"
)

// senders is how many requests are in flight at a time.
const senders = 16

// fetch sends a request and expects status 200.
func fetch(b *testing.B, client *http.Client, method, url string, body []byte) {
	r, err := http.NewRequestWithContext(b.Context(), method, url, bytes.NewReader(body))
	if err != nil {
		b.Error(err)
		return
	}
	answer, err := client.Do(r)
	if err != nil {
		b.Error(err)
		return
	}
	defer func() { _ = answer.Body.Close() }()
	if said, err := io.ReadAll(answer.Body); err != nil || answer.StatusCode != http.StatusOK {
		b.Errorf("%s: got %d %s: %v", url, answer.StatusCode, said, err)
	}
}

// lookupRate is BenchmarkLookup's requests per second.
const lookupRate = 1000

// BenchmarkLookup checks b.N memberships over HTTP at a steady rate, among 20,000 users and 100 audiences.
func BenchmarkLookup(b *testing.B) {
	n := start(b, benchmarkSet(b), 0, 0)
	known := min(5*users, 10*b.N) // so that a single iteration is quick
	publishAll(b, n.client, workload.NewLoad(1, users).Draw(known))
	n.await(b, func() bool { return n.done(known) })
	l, err := net.Listen("tcp", "127.0.0.1:0")
	check(b, err)
	server := gateway.Serve(l, n.Operators(), n.Alive, nil)
	defer func() { check(b, server.Stop(b.Context(), 0, func() error { return nil })) }()
	client := &http.Client{Transport: &http.Transport{MaxIdleConnsPerHost: senders}}
	took := make([]time.Duration, b.N)
	pace := time.NewTicker(time.Second / lookupRate)
	defer pace.Stop()
	defs := benchmarkSet(b)
	var asking sync.WaitGroup
	b.ResetTimer()
	for i := range b.N {
		<-pace.C
		due := time.Now()
		asking.Go(func() {
			fetch(b, client, http.MethodGet, "http://"+l.Addr().String()+"/v1/audiences/"+string(defs[i%len(defs)].Audience)+"/members/visitor-"+fmt.Sprintf("%06d", i%users), nil)
			took[i] = time.Since(due)
		})
	}
	asking.Wait()
	b.StopTimer()
	report(b, took, "lookup")
	b.ReportMetric(float64(b.N)/b.Elapsed().Seconds(), "lookups/s")
}
