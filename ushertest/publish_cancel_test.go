package ushertest_test

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/nats-io/nats-server/v2/server"
	"github.com/nats-io/nats.go"

	"github.com/usher-audiences/usher"
)

// TestCanceledPublish cancels a Publish that awaits its acknowledgement, with a custom cause.
func TestCanceledPublish(t *testing.T) {
	t.Parallel()
	srv, err := server.NewServer(&server.Options{DontListen: true, NoSigs: true})
	if err != nil {
		t.Fatal(err)
	}
	srv.Start()
	defer srv.Shutdown()
	if !srv.ReadyForConnections(time.Minute) {
		t.Fatal("the server did not start")
	}
	client, err := usher.Connect("", usher.WithNATS(nats.InProcessServer(srv), nats.Timeout(time.Minute)))
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	ctx, cancel := context.WithCancelCause(t.Context())
	defer cancel(nil)
	if _, err := client.Conn().Subscribe("events.u", func(*nats.Msg) { cancel(errors.New("shutting down")) }); err != nil {
		t.Fatal(err)
	}
	err = client.Publish(ctx, usher.Event{UserID: "u", Event: "E"})
	if !errors.Is(err, usher.ErrNotStored) || !errors.Is(err, context.Canceled) {
		t.Errorf("got %v, want %v and %v", err, usher.ErrNotStored, context.Canceled)
	}
}
