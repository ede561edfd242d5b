package bus

import (
	"testing"

	"github.com/nats-io/nats-server/v2/server"
	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/usher-audiences/usher/bus/internal/jsclient"
	"github.com/usher-audiences/usher/internal/testutil"
)

// TestLocalCopyReplacesSilentConsumer leaves the first consumer's requests unanswered, as a broken link does.
func TestLocalCopyReplacesSilentConsumer(t *testing.T) {
	t.Parallel()
	s, c := newServerConn(t)
	_, err := c.js.CreateStream(t.Context(), jetstream.StreamConfig{Name: "S"})
	testutil.Must(t, err)
	_, err = c.js.Publish(t.Context(), "S", []byte("one"))
	testutil.Must(t, err)
	const pulls = "$JS.API.CONSUMER.MSG.NEXT.S.*"
	account := s.InProcess().(*server.Server).GlobalAccount()
	testutil.Must(t, account.AddMapping(pulls, "nobody"))
	_, err = c.nc.SubscribeSync("nobody")
	testutil.Must(t, err)
	_, err = c.nc.Subscribe(jsclient.APIConsumerDelete+"S.*", func(*nats.Msg) { account.RemoveMapping(pulls) })
	testutil.Must(t, err)

	shard := &localShard{localCopy: &localCopy{bus: &Bus{Conn: c}}, stream: "S"}
	complete, err := shard.readRange(t.Context(), nil, 0, 1)
	if err != nil || !complete {
		t.Errorf("complete is %t, %v; want true", complete, err)
	}
}
