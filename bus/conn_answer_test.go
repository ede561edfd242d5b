package bus_test

import (
	"errors"
	"testing"

	"github.com/nats-io/nats.go"

	"github.com/usher-audiences/usher/bus"
)

// TestAnswersGoToInboxes checks that responses go to inboxes, and never to subjects that a stream stores.
func TestAnswersGoToInboxes(t *testing.T) {
	t.Parallel()
	s := newSite(t, 1)
	conn := s.connect()
	defer conn.Close()
	nc := conn.NATS()
	ends := make(chan error, 1)
	if _, err := nc.Subscribe("question", func(m *nats.Msg) { ends <- bus.Answer(m, &nats.Msg{Data: []byte("junk")}) }); err != nil {
		t.Fatal(err)
	}
	for reply, want := range map[string]error{
		"$KV.usher_installation.installation": bus.ErrNoInbox, "usher.log.0.events": bus.ErrNoInbox, "_INBOX": bus.ErrNoInbox,
		"_INBOX.x": nil, "_USHER.x.y": nil,
	} {
		if err := nc.PublishRequest("question", reply, nil); err != nil {
			t.Fatal(err)
		}
		if err := <-ends; !errors.Is(err, want) {
			t.Errorf("answered on %q: %v, want %v", reply, err, want)
		}
	}
}
