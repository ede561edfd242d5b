package destination

import (
	"context"
	"testing"

	"github.com/nats-io/nats.go/jetstream"

	"github.com/usher-audiences/usher/bus/embedded"
	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/internal/testutil"
	"github.com/usher-audiences/usher/internal/testutil/testserver"
)

func TestIncompleteListProvesNoConsumerAbsent(t *testing.T) {
	t.Parallel()
	js, err := jetstream.New(testserver.Start(t, embedded.Config{}).Connect().NATS())
	testutil.Must(t, err)
	stream, err := js.CreateStream(t.Context(), jetstream.StreamConfig{Name: subject.StreamTransitions})
	testutil.Must(t, err)
	_, err = stream.CreateConsumer(t.Context(), jetstream.ConsumerConfig{Durable: "unlisted"})
	testutil.Must(t, err)

	in := &inspector{js: js, count: 1}
	for durable, want := range map[string]bool{"unlisted": true, "absent": false} {
		if info, err := in.consumer(t.Context(), durable); err != nil || (info != nil) != want {
			t.Errorf("%s: got %v and error %v, want found: %t", durable, info, err, want)
		}
	}
	unanswered, cancel := context.WithCancel(t.Context())
	cancel()
	if _, err := in.consumer(unanswered, "unlisted"); err == nil {
		t.Error("without a response: got no error, want one")
	}
}
