package forward

import (
	"slices"
	"testing"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"github.com/usher-audiences/usher/internal/source"
	"github.com/usher-audiences/usher/internal/testutil"
)

func (s *shop) openHistory(to *installation, consumer string) (*History, error) {
	cfg := Config{Stream: "SHOP", Consumer: consumer, Columns: source.EventColumns{UserID: "token.2", Name: "Paid"}}
	return OpenHistory(s.t.Context(), s.from, to.conn.NATS(), cfg)
}

// readHistory returns the places of the events that an import gets.
func (s *shop) readHistory() (places []string) {
	h, err := s.openHistory(s.installation, DefaultConsumer)
	testutil.Must(s.t, err)
	testutil.Must(s.t, h.Read(s.t.Context(), func(place string, _ []byte, bad error) error {
		places = append(places, place)
		return bad
	}))
	return places
}

func TestHistoryObeysTheStreamsConsumerLimits(t *testing.T) {
	s := newShop(t, func(c *jetstream.StreamConfig) {
		c.ConsumerLimits = jetstream.StreamConsumerLimits{InactiveThreshold: time.Minute, MaxAckPending: 10}
	})
	s.publish(1, 2)
	if got, want := s.readHistory(), []string{"SHOP, message 1", "SHOP, message 2"}; !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestHistoryRefusesAnotherInstallationsConsumer(t *testing.T) {
	s := newShop(t)
	s.forwarder()
	s.publish(1, 2)
	staging := newInstallation(t, "staging")
	_, err := s.openHistory(staging, DefaultConsumer)
	s.wantRefusal(err, `"production"`, `"staging"`, "--consumer")

	h, err := s.openHistory(staging, "staging")
	testutil.Must(t, err)
	if h.Next != 3 {
		t.Errorf("with its own consumer: got the next sequence %d, want 3", h.Next)
	}
}

func TestHistoryLeavesTheBacklogToTheForwarder(t *testing.T) {
	s := newShop(t)
	s.publish(1)
	f := s.forwarder()
	s.publish(2)
	s.forwardOnce(f, 2)
	s.publish(3)
	s.publishRaw("shop.ann.other", `{"n":4}`)

	h, err := s.openHistory(s.installation, DefaultConsumer)
	testutil.Must(t, err)
	var got []string
	testutil.Must(t, h.Read(t.Context(), func(place string, _ []byte, bad error) error {
		got = append(got, place)
		return bad
	}))
	want := []string{"SHOP, message 1", "SHOP, message 2", "SHOP, message 4"}
	if !slices.Equal(got, want) || h.Waiting != 1 {
		t.Errorf("got %q and %d waiting, want %q and 1", got, h.Waiting, want)
	}
}
