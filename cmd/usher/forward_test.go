package main

import (
	"fmt"
	"strings"
	"testing"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/usher-audiences/usher/internal/testutil"
)

func TestForwardReplacesARepublish(t *testing.T) {
	t.Parallel()
	in := serveForTest(t)
	nc, err := nats.Connect(in.url)
	testutil.Must(t, err)
	defer nc.Close()
	js, err := jetstream.New(nc)
	testutil.Must(t, err)
	_, err = js.CreateStream(t.Context(), jetstream.StreamConfig{
		Name: "ORDERS", Subjects: []string{"orders.*"},
		RePublish: &jetstream.RePublish{Source: "orders.*", Destination: "events.{{wildcard(1)}}"},
	})
	testutil.Must(t, err)
	if _, out, _ := usherRun(t, "doctor", "--nats", in.url); !strings.Contains(out, "usher forward ORDERS") {
		t.Errorf("doctor does not name the republish:\n%s", out)
	}
	forwarder := begin(t, "", nil, "forward", "ORDERS", "--key", "token.2", "--event", "Paid", "--nats", in.url)
	forwarder.err.await(t, "forwarding ORDERS")
	_, err = js.Publish(t.Context(), "orders.ann", []byte(`{"total": 5}`))
	testutil.Must(t, err)
	testutil.Eventually(t, func() error {
		if _, out, _ := usherRun(t, "timeline", "ann", "--nats", in.url); !strings.Contains(out, "Paid") {
			return fmt.Errorf("got the timeline %q, want the event Paid", out)
		}
		return nil
	})
}

func TestForwardKeepsCredentialsApart(t *testing.T) {
	t.Parallel()
	producer := connFlags{url: "usher", user: "producer", password: "p", tlsCA: "ca"}
	for given, want := range map[connFlags]connFlags{
		{}:              producer,
		{creds: "shop"}: {url: "usher", creds: "shop", tlsCA: "ca"},
		{url: "other"}:  {url: "other"},
	} {
		flags := forwardFlags{connFlags: producer, source: given}
		if got := *flags.sourceFlags(); got != want {
			t.Errorf("source flags %+v: got %+v, want %+v", given, got, want)
		}
	}
}
