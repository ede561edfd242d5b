package delivery

import (
	"context"
	"testing"

	"github.com/nats-io/nats.go/jetstream"

	"github.com/usher-audiences/usher"
	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/internal/destination"
	"github.com/usher-audiences/usher/internal/testutil"
)

func TestEveryNodeCountsAGroupsWorkers(t *testing.T) {
	t.Parallel()
	s := start(t)
	other := siteOf(t, joinNode(t, s.node.URL(), "other", open), s.client)
	s.apply("{destination: mailer, audience: cart, to: workers}")
	expect := func(want destination.Workers) {
		t.Helper()
		for _, at := range []*site{s, other} {
			at.await("mailer", func(s *destination.Status) bool { return s.Workers != nil && *s.Workers == want })
		}
	}
	expect(destination.Workers{})
	release := make(chan struct{})
	stop := (&group{site: s, name: "mailer", subscriber: s.client}).work(5, func(ctx context.Context, _ usher.Transition) error {
		select {
		case <-release:
		case <-ctx.Done():
		}
		return nil
	})
	expect(destination.Workers{Waiting: 5})
	s.add("ann", "bob")
	expect(destination.Workers{Waiting: 3, Busy: 2})
	close(release)
	stop()
	expect(destination.Workers{})
}

func TestErasedAndDisplacedTransitionsAreNoDeadLetters(t *testing.T) {
	t.Parallel()
	s := start(t)
	g := &group{site: s, name: "cart", subscriber: s.client}
	s.apply("{destination: cart, audience: cart, to: workers}")
	s.add("refused")
	g.expect(g.take("refused entered"), "+TERM", "")
	s.add("erased")
	for range 63 {
		s.add("busy")
		s.pay("busy")
	}
	g.awaitHeld(127)
	s.add("busy")
	s.pay("busy") // the 128th transition displaces the first 64
	g.erase("erased")

	js, err := jetstream.New(s.node.Conn().NATS())
	testutil.Must(t, err)
	s.until("only the real dead letter is left", func() bool {
		parked, err := js.Stream(t.Context(), subject.StreamParked)
		testutil.Must(t, err)
		state := parked.CachedInfo().State
		return state.LastSeq == 1+64+1 && state.Msgs == 1
	})
	s.await("cart", func(s *destination.Status) bool { return s.DeadLetters == 1 })
}
