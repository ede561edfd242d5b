package feed

import (
	"errors"
	"net"
	"testing"

	"github.com/nats-io/nats.go"
)

type stoppedServer struct{}

func (stoppedServer) InProcessConn() (net.Conn, error) { return nil, net.ErrClosed }

func TestHubUnsubscribesAfterTimeout(t *testing.T) {
	t.Parallel()
	nc, err := nats.Connect("", nats.InProcessServer(stoppedServer{}), nats.RetryOnFailedConnect(true), nats.MaxReconnects(-1))
	if err != nil {
		t.Fatal(err)
	}
	defer nc.Close()
	if _, err := newHub(nc); !errors.Is(err, nats.ErrTimeout) {
		t.Fatalf("got %v, want a timeout", err)
	}
	if n := nc.NumSubscriptions(); n != 0 {
		t.Errorf("%d subscriptions remain, want none", n)
	}
}
