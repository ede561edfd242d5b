package forward

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"github.com/usher-audiences/usher/bus"
	"github.com/usher-audiences/usher/bus/embedded"
	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/internal/source"
	"github.com/usher-audiences/usher/internal/testutil"
	"github.com/usher-audiences/usher/internal/testutil/testserver"
)

// shop is a server with one log and a user's stream, whose messages are numbered.
type shop struct {
	t      *testing.T
	conn   *bus.Conn
	js     jetstream.JetStream
	stream jetstream.Stream
}

func newShop(t *testing.T) *shop {
	t.Helper()
	t.Parallel()
	s := &shop{t: t, conn: testserver.Start(t, embedded.Config{Partitions: 1}).Connect()}
	_, err := s.conn.Install(t.Context(), bus.Installation{Partitions: 1})
	testutil.Must(t, err)
	s.js, err = jetstream.New(s.conn.NATS())
	testutil.Must(t, err)
	s.stream, err = s.js.CreateStream(t.Context(), jetstream.StreamConfig{Name: "SHOP", Subjects: []string{"shop.>"}})
	testutil.Must(t, err)
	return s
}

func (s *shop) forwarder() *Forwarder {
	cfg := Config{Stream: "SHOP", Subjects: []string{"shop.*"}, Columns: source.EventColumns{UserID: "token.2", Name: "Paid"}}
	f, err := New(s.t.Context(), s.conn.NATS(), s.conn.NATS(), cfg)
	testutil.Must(s.t, err)
	return f
}

func (s *shop) run(f *Forwarder) (stop func()) {
	ctx, cancel := context.WithCancel(s.t.Context())
	var running sync.WaitGroup
	running.Go(func() {
		if err := f.Run(ctx); !errors.Is(err, context.Canceled) {
			s.t.Errorf("the forwarder ended with %v", err)
		}
	})
	s.t.Cleanup(running.Wait)
	return func() {
		cancel()
		running.Wait()
	}
}

func (s *shop) publishRaw(subj, body string) {
	_, err := s.js.Publish(s.t.Context(), subj, []byte(body))
	testutil.Must(s.t, err)
}

func (s *shop) publish(numbers ...int) {
	for _, n := range numbers {
		s.publishRaw("shop.ann", fmt.Sprintf(`{"n":%d}`, n))
	}
}

// take receives deliveries as a forwarder that then stores none of them.
func (s *shop) take(f *Forwarder, n int) (all []delivery) {
	testutil.Eventually(s.t, func() error {
		some, err := f.consumer.fetch(s.t.Context())
		all = append(all, some...)
		if len(all) < n {
			return errors.Join(err, fmt.Errorf("got %d deliveries, want %d", len(all), n))
		}
		return nil
	})
	return all
}

// wantLog waits until all is acknowledged, and checks the numbers of the log's events without their retries.
func (s *shop) wantLog(f *Forwarder, want ...int) {
	s.t.Helper()
	testutil.Eventually(s.t, func() error {
		if pending, _, err := f.consumer.backlog(s.t.Context()); err != nil || pending > 0 {
			return errors.Join(err, fmt.Errorf("got %d pending messages, want 0", pending))
		}
		var got []int
		seen := map[string]bool{}
		err := s.conn.Scan(s.t.Context(), subject.LogStream(0), bus.Range{}, func(m *jetstream.RawStreamMsg) error {
			var event struct {
				MessageID  string
				Properties struct{ N int }
			}
			err := json.Unmarshal(m.Data, &event)
			if !seen[event.MessageID] {
				got = append(got, event.Properties.N)
			}
			seen[event.MessageID] = true
			return err
		})
		if err == nil && !slices.Equal(got, want) {
			return fmt.Errorf("got the events %v, want %v", got, want)
		}
		return err
	})
}

func TestForwardsNewReadableMessagesAndResumes(t *testing.T) {
	s := newShop(t)
	s.publish(99)
	f := s.forwarder()
	stop := s.run(f)
	s.publish(1)
	s.publishRaw("shop.ann", "not JSON")
	s.publishRaw("shop.ann", `{"n":97,"text":"`+strings.Repeat("x", 40_000)+`"}`)
	s.publishRaw("shop.ann.filtered", `{"n":96}`)
	s.publishRaw("shop.ann", "\x81\xa1n\x02")
	s.publishRaw("shop.ann", "")
	s.wantLog(f, 1, 2, 0)
	stop()
	if forwarded, skipped := f.Totals(); forwarded != 3 || skipped != 2 {
		t.Errorf("got %d forwarded and %d skipped, want 3 and 2", forwarded, skipped)
	}
	s.publish(3)
	testutil.Eventually(t, func() error {
		if pending, lag, err := f.consumer.backlog(t.Context()); pending != 1 || lag <= 0 {
			return errors.Join(err, fmt.Errorf("got %d pending and a lag of %v, want 1 and some", pending, lag))
		}
		return nil
	})
	s.run(s.forwarder())
	s.wantLog(f, 1, 2, 0, 3)
}

func TestSuccessorStartsAtTheFirstUnacknowledged(t *testing.T) {
	s := newShop(t)
	first := s.forwarder()
	s.publish(1, 2, 3)
	event, err := first.convert(s.take(first, 3)[0])
	testutil.Must(t, err)
	s.publishRaw(event.Subject(), string(event.Payload))
	first.consumer.close()
	s.publish(4, 5)
	s.run(s.forwarder())
	s.run(s.forwarder())
	s.wantLog(first, 1, 2, 3, 4, 5)
}

func TestMissedDeliveryIsNotOvertaken(t *testing.T) {
	s := newShop(t)
	f := s.forwarder()
	s.publish(1)
	s.take(f, 1)
	f.consumer.next = 1 // as if the network had lost it
	s.publish(2)
	s.run(f)
	s.wantLog(f, 1, 2)
}

func TestFrozenForwarderDropsItsBatch(t *testing.T) {
	s := newShop(t)
	f := s.forwarder()
	s.publish(1)
	b := f.nextBatch(s.take(f, 1))
	f.consumer.renewed = time.Now().Add(-pinTimeout)
	if err := f.store(t.Context(), b); !errors.Is(err, errExpired) {
		t.Errorf("store: got %v, want %v", err, errExpired)
	}
	if err := f.consumer.acknowledge(t.Context(), b.deliveries[0]); !errors.Is(err, errExpired) {
		t.Errorf("acknowledge: got %v, want %v", err, errExpired)
	}
}

func TestBatchFitsInAUsersMessageIDs(t *testing.T) {
	s := newShop(t)
	f := s.forwarder()
	s.publish(1)
	if b := f.nextBatch(slices.Repeat(s.take(f, 1), batchMax)); len(b.deliveries) != keyEventsMax {
		t.Errorf("got a batch with %d messages of one user, want %d", len(b.deliveries), keyEventsMax)
	}
}

func TestRefusesWhatWouldLoseMessages(t *testing.T) {
	s := newShop(t)
	s.forwarder()
	_, err := s.stream.CreateConsumer(t.Context(), jetstream.ConsumerConfig{Durable: "billing"})
	testutil.Must(t, err)
	_, err = s.js.CreateStream(t.Context(), jetstream.StreamConfig{Name: "JOBS", Retention: jetstream.WorkQueuePolicy})
	testutil.Must(t, err)
	for want, cfg := range map[string]Config{
		"stream not found":    {Stream: "TYPO"},
		"in a loop":           {Stream: subject.LogStream(0)},
		"work queue":          {Stream: "JOBS"},
		"not a forwarder's":   {Stream: "SHOP", Consumer: "billing"},
		"subject filters":     {Stream: "SHOP"},
		"started at sequence": {Stream: "SHOP", Subjects: []string{"shop.*"}, StartSequence: 5},
		"ends at sequence":    {Stream: "SHOP", Consumer: "other", StartSequence: 5},
	} {
		if _, err := New(t.Context(), s.conn.NATS(), s.conn.NATS(), cfg); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%+v: got %v, want an error with %q", cfg, err, want)
		}
	}
}
