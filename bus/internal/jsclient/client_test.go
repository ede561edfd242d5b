package jsclient

import (
	"context"
	"errors"
	"sync/atomic"
	"testing"
	"time"

	"github.com/nats-io/nats-server/v2/server"
	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/usher-audiences/usher/internal/testutil"
)

// newServerClient starts a server and returns a client of it.
func newServerClient(t *testing.T) (*server.Server, *Client) {
	t.Helper()
	srv, err := server.NewServer(&server.Options{DontListen: true, NoSigs: true, JetStream: true, StoreDir: t.TempDir()})
	testutil.Must(t, err)
	srv.Start()
	t.Cleanup(func() { srv.Shutdown(); srv.WaitForShutdown() })
	nc, err := nats.Connect("", nats.InProcessServer(srv))
	testutil.Must(t, err)
	t.Cleanup(nc.Close)
	c, err := New(nc, 5*time.Second)
	testutil.Must(t, err)
	t.Cleanup(c.Close)
	return srv, c
}

// createStream creates a stream whose only subject is its name, and stores messages in it.
func createStream(t *testing.T, c *Client, name string, messages ...string) {
	t.Helper()
	js, err := jetstream.New(c.nc)
	testutil.Must(t, err)
	_, err = js.CreateStream(t.Context(), jetstream.StreamConfig{Name: name})
	testutil.Must(t, err)
	for _, data := range messages {
		_, err := js.Publish(t.Context(), name, []byte(data))
		testutil.Must(t, err)
	}
}

func TestBrokenConnectionFailsRequestsAndPulls(t *testing.T) {
	t.Parallel()
	_, c := newServerClient(t)
	createStream(t, c, "S")
	p, err := c.NewPull(t.Context(), "S", ConsumerConfig{}, new(atomic.Bool), nil)
	testutil.Must(t, err)
	defer p.Stop()
	_, err = c.nc.SubscribeSync("silent")
	testutil.Must(t, err)
	var failure error
	c.long.Send(&nats.Msg{Subject: "silent"}, func(_ *nats.Msg, err error) { failure = err })

	c.Disconnected()
	if !errors.Is(failure, nats.ErrDisconnected) {
		t.Errorf("the request: got %v, want %v", failure, nats.ErrDisconnected)
	}
	c.Reconnected()
	if got := context.Cause(p.lost); !errors.Is(got, nats.ErrDisconnected) {
		t.Errorf("the pull: got %v, want %v", got, nats.ErrDisconnected)
	}
}
