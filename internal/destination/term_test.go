package destination

import (
	"fmt"
	"maps"
	"slices"
	"testing"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/usher-audiences/usher/internal/broker/gap"
)

// Rule 34a.
func TestOnlyTheHolderOfThePinReceives(t *testing.T) {
	withTermSite(t, func(t *testing.T, s *termSite) {
		s.apply(`"audience": "cart"`)
		s.start("a", time.Hour)
		s.toggle("cart", "ann")
		s.wantAfter(time.Second, "a: ann entered")
		s.start("b", 0)
		pin := pinOf(s.consumer())
		for _, key := range []string{"bob", "cy", "di"} {
			s.toggle("cart", "ann", key)
			s.wantAfter(2*pinTimeout, "a: "+key+" entered")
		}
		if got := pinOf(s.consumer()); got != pin {
			t.Errorf("pin: got %q, want %q as before", got, pin)
		}
	})
}

// Rule 34a.
func TestSuccessorDoesNotWaitForTheAckWait(t *testing.T) {
	withTermSite(t, func(_ *testing.T, s *termSite) {
		s.apply(`"audience": "cart"`)
		a := s.start("a", time.Hour)
		s.toggle("cart", "ann")
		s.wantAfter(time.Second, "a: ann entered")
		s.start("b", 0)
		a.kill()
		s.wantAfter(pinTimeout - 2*pullEvery)
		s.wantAfter(pinTimeout, "b: ann entered")
	})
}

// Rule 34b.
func TestTermCollectsUnacknowledgedMessagesFirst(t *testing.T) {
	withTermSite(t, func(_ *testing.T, s *termSite) {
		s.apply(`"audience": "cart"`)
		a := s.start("a", time.Hour)
		s.toggle("cart", "ann")
		s.wantAfter(time.Second, "a: ann entered")
		a.kill()
		s.wantAfter(2 * pinTimeout)
		s.toggle("cart", "ann") // the successor receives this exit before the entry
		s.start("b", 0)
		s.wantAfter(3*time.Second, "b: ann entered", "b: ann exited")
	})
}

// Rule 34b.
func TestAnotherPinOrAMissedMessageBeginsATerm(t *testing.T) {
	t.Parallel()
	message := func(pin string, seq int) *nats.Msg {
		reply := fmt.Sprintf("$JS.ACK.TRANSITIONS.crm.1.%d.%d.0.0", seq, seq)
		return &nats.Msg{Sub: new(nats.Subscription), Reply: reply, Header: nats.Header{pinHeader: {pin}}}
	}
	for name, c := range map[string]struct {
		next *nats.Msg
		want []uint64
	}{
		"the next message": {message("first", 2), []uint64{1, 2}},
		"another pin":      {message("second", 2), []uint64{2}},
		"a missed message": {message("first", 3), []uint64{3}},
	} {
		s := &subscription{Engine: new(Engine), gaps: gap.New(0, 0)}
		s.receive(message("first", 1))
		s.receive(c.next)
		if got := slices.Sorted(maps.Keys(s.term.held)); !slices.Equal(got, c.want) {
			t.Errorf("%s: the term holds %v, want %v", name, got, c.want)
		}
	}
}

// Rule 34c.
func TestNoAttemptStartsWithoutALease(t *testing.T) {
	withTermSite(t, func(_ *testing.T, s *termSite) {
		s.apply(`"audience": "cart"`)
		a := s.start("a", 0)
		s.toggle("cart", "ann")
		s.wantAfter(time.Second, "a: ann entered")
		a.lost.Store(new("$JS.API.CONSUMER.INFO"))
		s.wantAfter(pinTimeout - pullEvery/2)
		s.toggle("cart", "bob")
		s.wantAfter(2 * pinTimeout)
		a.lost.Store(nil)
		s.wantAfter(pinTimeout, "a: bob entered")
	})
}

// Rule 34c.
func TestNextTermWaitsForTheEnginesRequests(t *testing.T) {
	withTermSite(t, func(t *testing.T, s *termSite) {
		s.apply(`"audience": "cart"`)
		a := s.start("a", time.Hour)
		s.toggle("cart", "ann")
		s.wantAfter(time.Second, "a: ann entered")
		engine := &Engine{nc: a.conn.NATS(), durable: s.destination().durable()}
		(&subscription{Engine: engine}).unpin(t.Context())
		s.wantAfter(stopGrace - time.Second)
		s.wantAfter(pinTimeout, "a: ann entered")
	})
}

// Rule 34d.
func TestStoppingNodeKeepsThePinUntilItsRequestsEnd(t *testing.T) {
	withTermSite(t, func(t *testing.T, s *termSite) {
		s.apply(`"audience": "cart"`)
		a := s.start("a", stopGrace)
		s.toggle("cart", "ann")
		s.wantAfter(time.Second, "a: ann entered")
		s.start("b", time.Hour)
		a.stop()
		s.toggle("cart", "ann")
		a.running.Wait()
		s.wantAfter(pinTimeout/2, "b: ann exited")
		if got := readReport(&s.consumer().Config).Delivered; got != 1 {
			t.Errorf("stored count of deliveries: got %d, want 1", got)
		}
	})
}

// Rule 34d.
func TestStoppingNodeAbandonsASlowRequest(t *testing.T) {
	withTermSite(t, func(t *testing.T, s *termSite) {
		s.apply(`"audience": "cart"`)
		a := s.start("a", time.Minute)
		s.toggle("cart", "ann")
		s.wantAfter(time.Second, "a: ann entered")
		stopped := time.Now()
		a.stop()
		a.running.Wait()
		if got := time.Since(stopped).Round(time.Second); got != stopGrace {
			t.Errorf("time to stop: got %v, want %v", got, stopGrace)
		}
		s.start("b", 0)
		s.wantAfter(pinTimeout/2, "b: ann entered")
	})
}

// Rule 34e.
func TestIdleNodeReleasesThePinUnlessItHasLearnedARate(t *testing.T) {
	withTermSite(t, func(t *testing.T, s *termSite) {
		s.apply(`"audience": "cart"`)
		a := s.start("a", 0)
		s.toggle("cart", "ann")
		s.wantAfter(time.Second, "a: ann entered")
		s.wantAfter(idleAfter + pollEvery)
		if info := s.consumer(); pinOf(info) != "" || info.NumWaiting == 0 {
			t.Fatalf("idle: got the pin %q and %d pulls, want a pull without a pin", pinOf(info), info.NumWaiting)
		}
		a.throttled.Store(true)
		s.toggle("cart", "ann")
		s.wantAfter(2*time.Second, "a: ann exited", "a: ann exited")
		s.wantAfter(3 * idleAfter)
		if pinOf(s.consumer()) == "" {
			t.Error("after a 429: got no pin, want the node to keep it")
		}
	})
}

// Rule 35b.
func TestLaneWaitsForTheConfirmedAcknowledgement(t *testing.T) {
	withTermSite(t, func(_ *testing.T, s *termSite) {
		s.apply(`"audience": "cart"`)
		a := s.start("a", 0)
		a.lost.Store(new("$JS.ACK"))
		s.toggle("cart", "ann", "ann")
		s.wantAfter(3*callTimeout, "a: ann entered")
		a.lost.Store(nil)
		s.wantAfter(2*callTimeout, "a: ann exited")
	})
}

// Rules 37a and 37b.
func TestLoadSendsTheMembersOfTheStoredHistory(t *testing.T) {
	withTermSite(t, func(t *testing.T, s *termSite) {
		s.toggle("cart", "ann", "left", "back", "left", "back", "back")
		s.apply(`"audience": "cart", "from": "members", "concurrency": 1`)
		s.start("a", 0)
		s.wantAfter(time.Second, "a: ann entered", "a: back entered")
		s.toggle("cart", "ann")
		s.wantAfter(time.Second, "a: ann exited")
		cfg := s.consumer().Config
		if cfg.DeliverPolicy != jetstream.DeliverAllPolicy || cfg.Metadata[beganKey] != "6" {
			t.Errorf("got the policy %v up to sequence %q, want all up to 6", cfg.DeliverPolicy, cfg.Metadata[beganKey])
		}
	})
}
