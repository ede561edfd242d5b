package bus_test

import (
	"testing"
	"time"

	"github.com/nats-io/nats.go"
)

// TestCloseAnswers closes a connection with queued requests. All must be answered, since no other node
// received them.
func TestCloseAnswers(t *testing.T) {
	t.Parallel()
	s := newSite(t, 1)
	asker := s.connect()
	defer asker.Close()
	closing := s.connect()
	first, release := make(chan struct{}, 1), make(chan struct{})
	if _, err := closing.NATS().Subscribe("question", func(m *nats.Msg) {
		select {
		case first <- struct{}{}:
			<-release
		default:
		}
		if err := m.Respond(m.Data); err != nil {
			t.Error(err)
		}
	}); err != nil {
		t.Fatal(err)
	}
	if err := closing.NATS().Flush(); err != nil {
		t.Fatal(err)
	}
	answers, err := asker.NATS().SubscribeSync("answer")
	if err != nil {
		t.Fatal(err)
	}
	const questions = 20
	for range questions {
		if err := asker.NATS().PublishRequest("question", "answer", []byte("?")); err != nil {
			t.Fatal(err)
		}
	}
	if err := asker.NATS().Flush(); err != nil { // all of them are at the server
		t.Fatal(err)
	}
	<-first
	if err := closing.NATS().Flush(); err != nil { // all of them have come in
		t.Fatal(err)
	}
	closed := make(chan struct{})
	draining := closing.NATS().StatusChanged(nats.DRAINING_SUBS)
	go func() {
		defer close(closed)
		closing.Close()
	}()
	<-draining
	close(release)
	for i := range questions {
		if _, err := answers.NextMsg(time.Minute); err != nil {
			t.Fatalf("answer %d: %v", i, err)
		}
	}
	<-closed
}
