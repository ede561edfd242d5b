package jsclient

import (
	"testing"

	"github.com/nats-io/nats.go"

	"github.com/usher-audiences/usher/internal/testutil"
)

// TestReadReplacesUnreachableConsumer refuses the first consumer's requests, as a server of a cluster does until it
// has learned of the consumer.
func TestReadReplacesUnreachableConsumer(t *testing.T) {
	t.Parallel()
	srv, c := newServerClient(t)
	createStream(t, c, "S", "one")
	testutil.Must(t, srv.GlobalAccount().AddMapping(apiConsumerNext+"S.*", "nobody"))
	_, err := c.nc.Subscribe(APIConsumerDelete+"S.*", func(*nats.Msg) { srv.GlobalAccount().RemoveMapping(apiConsumerNext + "S.*") })
	testutil.Must(t, err)
	found, err := c.FindAll(t.Context(), "S", nil, func(*nats.Msg, Metadata) bool { return true })
	if err != nil || len(found) != 1 {
		t.Errorf("found %v, %v; want one message", found, err)
	}
}
