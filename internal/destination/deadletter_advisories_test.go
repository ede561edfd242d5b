package destination

import (
	"context"
	"fmt"
	"sync"
	"testing"

	"github.com/nats-io/nats.go/jetstream"

	"github.com/usher-audiences/usher/bus/embedded"
	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/internal/testutil"
	"github.com/usher-audiences/usher/internal/testutil/testserver"
)

func TestFalseDeadLettersAreDeletedWithoutASweep(t *testing.T) {
	t.Parallel()
	conn := testserver.Start(t, embedded.Config{}).Connect()
	s := NewService(conn, ServiceConfig{})
	parked, err := s.js.CreateStream(t.Context(), jetstream.StreamConfig{Name: subject.StreamParked, Subjects: subject.ParkedAll()})
	testutil.Must(t, err)
	transitions, err := s.js.CreateStream(t.Context(), jetstream.StreamConfig{Name: subject.StreamTransitions, Subjects: []string{"t"}})
	testutil.Must(t, err)
	consumer, err := transitions.CreateConsumer(t.Context(), jetstream.ConsumerConfig{Durable: "group"})
	testutil.Must(t, err)
	for range 2 {
		_, err := s.js.Publish(t.Context(), "t", nil)
		testutil.Must(t, err)
	}
	refused, err := consumer.Next()
	testutil.Must(t, err)
	_, err = consumer.Next()
	testutil.Must(t, err)

	ctx, cancel := context.WithCancel(t.Context())
	var watching sync.WaitGroup
	defer watching.Wait()
	defer cancel()
	s.host.resize(0, 2, pendingMax) // as a term does
	watching.Go(func() { s.pollAdvisories(ctx, parked) })
	testutil.Must(t, refused.TermWithReason("refused"))
	testutil.Must(t, transitions.DeleteMsg(t.Context(), 2))
	testutil.Eventually(t, func() error {
		info, err := parked.Info(t.Context())
		if err == nil && (info.State.LastSeq != 2 || info.State.Msgs != 1) {
			return fmt.Errorf("got %+v, want one of two advisories left", info.State)
		}
		return err
	})
}
