package main

import (
	"io"
	"net/http"
	"strings"
	"syscall"
	"testing"
)

// TestGatewayHealth: a balancer is told of a gateway that cannot store events, and
// when it can again.
func TestGatewayHealth(t *testing.T) {
	t.Parallel()
	data := t.TempDir()
	i := serveOn(t, data)
	g := begin(t, "", nil, "gateway", "--nats", i.url, "--listen", "127.0.0.1:0", "--any-key", "--notice", "0")
	address := g.err.await(t, `events +(http\S+)`)[1]
	check := func(status int, says string) {
		t.Helper()
		for _, path := range []string{"/healthz", "/readyz"} {
			answer, err := http.Get(address + path)
			if err != nil {
				t.Fatal(err)
			}
			body, err := io.ReadAll(answer.Body)
			_ = answer.Body.Close()
			if err != nil || answer.StatusCode != status || string(body) != says+"\n" {
				t.Errorf("%s: got %s %q, %v, want %d %q", path, answer.Status, body, err, status, says)
			}
		}
	}
	check(http.StatusOK, "ok")
	i.cancel(&interruption{syscall.SIGTERM})
	i.end(t)
	g.err.await(t, "connection to NATS lost")
	check(http.StatusServiceUnavailable, "no connection to NATS")
	serveOn(t, data, "--listen", strings.TrimPrefix(i.url, "nats://"))
	g.err.await(t, "reconnected to NATS")
	check(http.StatusOK, "ok")
	g.cancel(&interruption{syscall.SIGTERM}) // stop it while its server still runs
	g.end(t)
}
