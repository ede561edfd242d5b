//go:build unix

package e2e_test

import (
	"io"
	"net"
	"os/exec"
	"strconv"
	"strings"
	"testing"

	"github.com/nats-io/nats.go"

	"github.com/usher-audiences/usher"
	"github.com/usher-audiences/usher/e2e/program"
)

// TestClientsLeaveFilesToTheServer checks that client connections cannot use up the file descriptors that the
// server needs to store events. It refuses the last clients.
func TestClientsLeaveFilesToTheServer(t *testing.T) {
	t.Parallel()
	path, err := build()
	if err != nil {
		t.Fatal(err)
	}
	const files = "300"
	p := program.Start(t, exec.Command("bash", "-c", `ulimit -n `+files+`; exec "$0" "$@"`,
		path, "serve", "--data", t.TempDir(), "--listen", "127.0.0.1:0", "--http", ""))
	url := p.AwaitReady(t).NATS
	ctx, c := limited(t), connect(t, url)
	for i := 0; ; i++ {
		idle, err := nats.Connect(url, nats.NoReconnect())
		if err != nil { // too many connections, or closed during the handshake
			if i < 100 {
				t.Errorf("client %d of a server with %s files: %v", i, files, err)
			}
			break
		}
		t.Cleanup(idle.Close)
	}
	for i := range 200 { // in every partition
		if err := c.Publish(ctx, usher.Event{Event: "Product Viewed", UserID: "user-" + strconv.Itoa(i)}); err != nil {
			t.Fatalf("event %d: %v", i, err)
		}
	}
}

// TestVisitorsLeaveFilesToTheServer checks the same for gateway connections with unfinished requests.
func TestVisitorsLeaveFilesToTheServer(t *testing.T) {
	t.Parallel()
	path, err := build()
	if err != nil {
		t.Fatal(err)
	}
	p := program.Start(t, exec.Command("bash", "-c", `ulimit -n 300; exec "$0" "$@"`,
		path, "serve", "--data", t.TempDir(), "--listen", "127.0.0.1:0", "--http", "", "--gateway", "127.0.0.1:0", "--gateway-any-key"))
	addresses := p.AwaitReady(t)
	ctx, c := limited(t), connect(t, addresses.NATS)
	for range 400 {
		idle, err := net.Dial("tcp", strings.TrimPrefix(addresses.Gateway, "http://"))
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = idle.Close() })
		if _, err := io.WriteString(idle, "POST /v1/track HTTP/1.1\r\nHost: "); err != nil {
			t.Fatal(err)
		}
	}
	for i := range 200 { // in every partition
		if err := c.Publish(ctx, usher.Event{Event: "Product Viewed", UserID: "user-" + strconv.Itoa(i)}); err != nil {
			t.Fatalf("event %d: %v", i, err)
		}
	}
}
