package forward

import (
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/usher-audiences/usher/internal/testutil"
)

func TestLostConsumerIsReportedAndTakenBack(t *testing.T) {
	s := newShop(t)
	production, drill := s.installation, newInstallation(t, "drill")
	s.publish(99)
	f := s.forwarder()
	s.publish(1)
	s.forwardOnce(f, 1)
	_, err := s.open(drill.conn.NATS())
	taker, err := s.open(drill.conn.NATS(), takingOver(s.wantRefusal(err)))
	testutil.Must(t, err)
	s.publish(2, 3)
	s.installation = drill
	s.forwardOnce(taker, 2, 3)
	drill.wantReports() // its refusal was no loss

	s.installation = production
	_, err = s.open(s.conn.NATS())
	code := s.wantRefusal(err, "--start-time")
	s.wantReports("consumer_lost []")
	_, text, _ := strings.Cut(err.Error(), "--start-time ")
	from, err := time.Parse(time.RFC3339, text)
	testutil.Must(t, err)
	s.forwardOnce(s.forwarder(takingOver(code), startingAt(from)), 1, 2, 3)
}

func TestRunningForwarderReportsAReplacedConsumer(t *testing.T) {
	s := newShop(t)
	f := s.forwarder()
	testutil.Must(t, s.stream.DeleteConsumer(t.Context(), DefaultConsumer))
	_, err := s.open(newInstallation(t, "staging").conn.NATS())
	testutil.Must(t, err)
	s.runUntilRefused(f)("--start-time")
	s.wantReports("consumer_lost []")
}

func TestForwarderWithoutANodeMovesNoConsumer(t *testing.T) {
	t.Parallel()
	for name, flags := range map[string]func(s *shop) func(*Config){
		"--start-time": func(s *shop) func(*Config) { return startingAt(s.stream.CachedInfo().Created) },
		"--take-over": func(s *shop) func(*Config) {
			_, err := s.open(s.conn.NATS(), unfiltered)
			code := s.wantRefusal(err)
			return func(cfg *Config) { cfg.Subjects, cfg.TakeOver = nil, code }
		},
	} {
		t.Run(name, func(t *testing.T) {
			s := newShop(t)
			f := s.forwarder()
			s.publish(1)
			s.forwardOnce(f, 1)
			before, staging, edit := s.record(), newServer(t), flags(s)
			opened := make(chan error, 1)
			go func() {
				_, err := s.open(staging.conn.NATS(), edit)
				opened <- err
			}()
			s.wantSaid("waiting for a node")
			if got := s.record(); got.Instance != before.Instance || got.TakeOvers > 0 {
				t.Errorf("got the consumer %+v, want %+v", got, before)
			}
			staging.startNode("staging")
			if err := <-opened; name == "--start-time" {
				s.wantRefusal(err, `"production"`, `"staging"`)
			} else {
				testutil.Must(t, err) // the code is the consent to move it
			}
		})
	}
}

func TestStandbyWithoutANodeWaitsForOne(t *testing.T) {
	s := newShop(t)
	s.run(s.forwarder())
	testutil.Eventually(t, func() error {
		consumer, err := s.stream.Consumer(t.Context(), DefaultConsumer)
		if err == nil && consumer.CachedInfo().NumWaiting == 0 {
			return errors.New("got no pull request, want the running forwarder's")
		}
		return err
	})
	staging := newServer(t)
	opened := make(chan error, 1)
	go func() {
		_, err := s.open(staging.conn.NATS())
		opened <- err
	}()
	s.wantSaid("waiting for a node")
	staging.startNode("staging")
	s.wantRefusal(<-opened, `"production"`, `"staging"`)
}

func TestRestartNeedsNoNode(t *testing.T) {
	s := newShop(t)
	applied := startingAt(s.now())
	s.forwarder(applied)
	withoutNodes := newServer(t)
	for _, flags := range [][]func(*Config){nil, {applied}} {
		_, err := s.open(withoutNodes.conn.NATS(), flags...)
		testutil.Must(t, err)
	}
	s.wantSaid("forwarding without that check")
}

func TestGoingBackSaysWhatItRepeats(t *testing.T) {
	s := newShop(t)
	began := s.now()
	f := s.forwarder()
	s.publish(1)
	s.publishRaw("shop.ann.other", "{}")
	s.publish(2, 3)
	s.forwardOnce(f, 1, 2, 3)
	s.publish(4, 5)
	s.forwarder(startingAt(began))
	s.wantSaid("messages=3 effect=")
	s.wantSaid("1,024")
}
