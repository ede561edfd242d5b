package e2e_test

import (
	"bufio"
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/usher-audiences/usher/e2e/program"
	"github.com/usher-audiences/usher/internal/testutil"
)

// idlers is how many clients connect to a gateway and send no complete request.
const idlers = 10_000

// TestGatewayIsKeptWaiting checks that clients that send nothing, stop within their headers or trickle their
// body are disconnected, and delay no other client.
func TestGatewayIsKeptWaiting(t *testing.T) {
	t.Parallel()
	node := serve(t, "--gateway", program.AnyPort, "--gateway-any-key")
	address := strings.TrimPrefix(node.Gateway, "http://")
	connect := func(says string) net.Conn {
		t.Helper()
		c, err := net.Dial("tcp", address)
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = c.Close() })
		if _, err := io.WriteString(c, says); err != nil {
			t.Fatal(err)
		}
		return c
	}
	const head = "POST /v1/track HTTP/1.1\r\nHost: usher\r\n"
	trickling := connect(head + "Content-Length: 1000\r\n\r\n{")
	begun := time.Now()
	var idle [idlers]net.Conn
	for i := range idle {
		idle[i] = connect([]string{"", head}[i%2])
	}
	send := func() {
		t.Helper()
		answer, err := http.Post("http://"+address+"/v1/track", "", strings.NewReader(`{"event": "Seen", "userId": "ann"}`))
		if err != nil {
			t.Fatal(err)
		}
		if _ = answer.Body.Close(); answer.StatusCode != http.StatusOK {
			t.Errorf("got %d while others keep the gateway waiting", answer.StatusCode)
		}
	}
	send()
	var trickle sync.WaitGroup
	answered := make(chan struct{})
	trickle.Go(func() {
		for {
			select {
			case <-answered:
				return
			case <-time.After(10 * time.Millisecond):
				_, _ = fmt.Fprint(trickling, " ") // until the gateway closes it
			}
		}
	})
	answer, err := http.ReadResponse(bufio.NewReader(trickling), nil)
	close(answered)
	trickle.Wait()
	if err != nil {
		t.Fatalf("whoever trickles has no answer: %v", err)
	}
	if _ = answer.Body.Close(); answer.StatusCode != http.StatusServiceUnavailable {
		t.Errorf("whoever trickles got %d after %v", answer.StatusCode, time.Since(begun))
	}
	for i, c := range idle {
		if err := c.SetReadDeadline(time.Now().Add(testutil.Timeout)); err != nil {
			t.Fatal(err)
		}
		if _, err := io.Copy(io.Discard, c); err != nil && !strings.Contains(err.Error(), "reset") {
			t.Fatalf("client %d is not ended: %v", i, err)
		}
	}
	send()
}
