package ushertest_test

import (
	"context"
	"errors"
	"strings"
	"testing"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/usher-audiences/usher"
	"github.com/usher-audiences/usher/bus/embedded"
	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/internal/testutil"
)

func TestReadersDeleteTheirConsumers(t *testing.T) {
	t.Parallel()
	nc, _ := transitionsOnly(t)
	client, err := usher.FromConn(nc)
	testutil.Must(t, err)
	// The server also drops an inactive consumer, so an empty list would prove nothing.
	created, err := nc.SubscribeSync("$JS.API.CONSUMER.CREATE.>")
	testutil.Must(t, err)
	deleted, err := nc.SubscribeSync("$JS.API.CONSUMER.DELETE.>")
	testutil.Must(t, err)
	nextName := func(requests *nats.Subscription) string {
		m, err := requests.NextMsg(testutil.Timeout)
		testutil.Must(t, err)
		return strings.Split(m.Subject, ".")[5]
	}

	_, err = client.Members(t.Context(), "vip")
	testutil.Must(t, err)
	if got, want := nextName(deleted), nextName(created); got != want {
		t.Errorf("consumer deleted after Members: got %s, want %s", got, want)
	}
	w, err := client.Watch(t.Context(), "vip", usher.WithMembers())
	testutil.Must(t, err)
	w.Stop()
	if got, want := nextName(deleted), nextName(created); got != want {
		t.Errorf("consumer deleted after Stop: got %s, want %s", got, want)
	}
}

// A watcher with members obeys its context and Stop while it cannot recreate its consumer.
func TestWatchEndsWhileRecreatingConsumer(t *testing.T) {
	t.Parallel()
	nc, js := transitionsOnly(t)
	client, err := usher.FromConn(nc)
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	w, err := client.Watch(t.Context(), "viewer", usher.WithMembers())
	if err != nil {
		t.Fatal(err)
	}
	defer w.Stop()

	// A cancelled call loses no transition.
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	if _, err := w.Next(ctx); !errors.Is(err, context.Canceled) {
		t.Fatalf("got %v, want %v", err, context.Canceled)
	}
	entry := `{"type": "entered", "audience": "viewer", "key": "ann", "position": "1-1-0", "at": "2026-01-01T00:00:00.000Z"}`
	if _, err := js.Publish(t.Context(), subject.Transition("viewer", "ann"), []byte(entry)); err != nil {
		t.Fatal(err)
	}
	if got, err := w.Next(t.Context()); err != nil || got.Key != "ann" {
		t.Fatalf("got %+v, %v, want the entry of ann", got, err)
	}

	attempts, err := nc.SubscribeSync("$JS.API.STREAM.INFO.>") // each begins with that
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel = context.WithCancel(t.Context())
	defer cancel()
	ended := make(chan error, 1)
	go func() {
		_, err := w.Next(ctx)
		ended <- err
	}()
	if err := js.DeleteStream(t.Context(), subject.StreamTransitions); err != nil {
		t.Fatal(err)
	}
	if _, err := attempts.NextMsgWithContext(t.Context()); err != nil {
		t.Fatal(err)
	}
	cancel()
	if err := <-ended; !errors.Is(err, context.Canceled) {
		t.Errorf("got %v, want %v", err, context.Canceled)
	}
	w.Stop()
	if _, err := w.Next(t.Context()); !errors.Is(err, usher.ErrClosed) {
		t.Errorf("after Stop: got %v, want %v", err, usher.ErrClosed)
	}
}

// transitionsOnly starts a server that has the stream of transitions and no node.
func transitionsOnly(t *testing.T) (*nats.Conn, jetstream.JetStream) {
	t.Helper()
	server, err := embedded.Start(embedded.Config{Data: t.TempDir()})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = server.Shutdown() })
	nc, err := nats.Connect("", nats.InProcessServer(server.InProcess()))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(nc.Close)
	js, err := jetstream.New(nc)
	if err == nil {
		_, err = js.CreateStream(t.Context(), jetstream.StreamConfig{Name: subject.StreamTransitions, Subjects: []string{subject.TransitionsAll}})
	}
	if err != nil {
		t.Fatal(err)
	}
	return nc, js
}
