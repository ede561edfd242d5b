package forward

import (
	"errors"
	"testing"

	"github.com/usher-audiences/usher/internal/broker/intake"
	"github.com/usher-audiences/usher/internal/testutil"
)

func TestAnnouncesWhileNoMessageIsStuck(t *testing.T) {
	s := newShop(t)
	announcements, err := s.conn.NATS().SubscribeSync(intake.SubjectForwarding)
	testutil.Must(t, err)
	f, standby := s.forwarder(), s.forwarder()
	var handled int64
	if !standby.works(t.Context(), &handled) {
		t.Error("a quiet stream counts as a gap")
	}

	stop := s.run(f)
	s.publish(1)
	s.wantLog(f, 1)
	m, err := announcements.NextMsg(testutil.Timeout)
	testutil.Must(t, err)
	if got, want := string(m.Data), "SHOP/"+DefaultConsumer; got != want {
		t.Errorf("announced %q, want %q", got, want)
	}
	stop()

	s.publish(2)
	testutil.Eventually(t, func() error { // the consumer counts a message only after the stream has confirmed it
		if standby.works(t.Context(), &handled) {
			return errors.New("a standby hides that a message is not forwarded")
		}
		return nil
	})
	if !f.works(t.Context(), &handled) {
		t.Error("a backlog counts as a gap, although the forwarder has made progress")
	}
	if f.works(t.Context(), &handled) {
		t.Error("earlier progress hides that a message is not forwarded")
	}
}
