package usher

import (
	"bufio"
	"errors"
	"io"
	"net"
	"sync"
	"testing"

	"github.com/nats-io/nats.go"

	"github.com/usher-audiences/usher/internal/testutil"
)

// dropAtPing is a server that accepts each client, and closes the connection at its next ping.
func dropAtPing(listener net.Listener) {
	for {
		conn, err := listener.Accept()
		if err != nil {
			return
		}
		_, _ = io.WriteString(conn, "INFO {\"max_payload\": 1024}\r\nPONG\r\n") // the client notices a failure
		for lines, pings := bufio.NewScanner(conn), 0; pings < 2 && lines.Scan(); {
			if lines.Text() == "PING" {
				pings++
			}
		}
		conn.Close()
	}
}

func TestReconnectDuringARoundTripIsNotPermanent(t *testing.T) {
	t.Parallel()
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	testutil.Must(t, err)
	var serving sync.WaitGroup
	serving.Go(func() { dropAtPing(listener) })
	defer serving.Wait()
	defer listener.Close()
	nc, err := nats.Connect(listener.Addr().String(), nats.MaxReconnects(-1))
	testutil.Must(t, err)
	defer nc.Close()

	w := &worker{client: &Client{nc: nc}, group: "mailer"}
	err = w.checkConnection(true)
	if err == nil || w.permanent(nil, err) != nil {
		t.Errorf("while reconnecting: got %v, want a transient error", err)
	}
	nc.Close()
	if err := w.permanent(nil, w.checkConnection(true)); !errors.Is(err, ErrClosed) {
		t.Errorf("after Close: got %v, want %v", err, ErrClosed)
	}
}
