package destination

import (
	"fmt"
	"testing"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/internal/testutil"
)

// abandonEntries leaves the destination as a crash does: with unacknowledged entries, and a pin that will expire.
func (s *termSite) abandonEntries(entries int) {
	s.t.Helper()
	s.createIdleConsumer()
	pass(2 * idlePullEvery) // for its pull to expire
	for i := range entries {
		s.toggle("cart", fmt.Sprint("user-", i))
	}
	cfg := s.consumer().Config
	cfg.MaxAckPending = entries
	_, err := s.admin.js.UpdateConsumer(s.t.Context(), subject.StreamTransitions, cfg)
	testutil.Must(s.t, err)
	pull := fmt.Appendf(nil, `{"batch": %d, "group": %q}`, entries, pinGroup)
	to := "$JS.API.CONSUMER.MSG.NEXT." + subject.StreamTransitions + "." + cfg.Durable
	_, err = s.admin.conn.NATS().Request(to, pull, time.Second)
	testutil.Must(s.t, err)
	pass(time.Second)
	if got := s.consumer().NumAckPending; got != entries {
		s.t.Fatalf("unacknowledged entries: got %d, want %d", got, entries)
	}
}

// Rule 34b.
func TestSlowNodeEndsItsRecovery(t *testing.T) {
	withTermSite(t, func(t *testing.T, s *termSite) {
		const entries = 500
		s.abandonEntries(entries)
		b := s.start("b", 0)
		b.perByte.Store(int64(20 * time.Microsecond)) // about 140 entries a second
		defer b.perByte.Store(0)
		pass(time.Minute)
		info := s.consumer()
		s.mu.Lock()
		defer s.mu.Unlock()
		if len(s.requests) != entries || hasPending(info) {
			t.Errorf("after %d deliveries: got %d requests and %d unacknowledged entries, want %d and 0",
				info.Delivered.Consumer, len(s.requests), info.NumAckPending, entries)
		}
	})
}

// Rule 34b.
func TestFastNodeRecoversAtOnce(t *testing.T) {
	withTermSite(t, func(_ *testing.T, s *termSite) {
		s.abandonEntries(pullMax + 500)
		pass(pinTimeout)
		s.apply(`"audience": "cart", "concurrency": 1`)
		s.start("b", time.Hour)
		s.wantAfter(recallWait, "b: user-0 entered")
	})
}

func TestRequestsForRedeliveriesGrowWhileTheyComplete(t *testing.T) {
	t.Parallel()
	p := &puller{redelivering: true, batch: pullMax}
	for _, want := range []int{16, 32, 64, 128, 256, 512, 1024, pullMax, pullMax} {
		p.batch = p.nextBatch()
		if p.batch != want {
			t.Fatalf("got a request for %d, want %d", p.batch, want)
		}
		p.status(&nats.Msg{Header: nats.Header{"Description": {"Batch Completed"}}})
	}
}

// Rule 34b.
func TestLongRecoveryRecallsLessOften(t *testing.T) {
	t.Parallel()
	began := time.Now()
	s := &subscription{Engine: &Engine{cfg: Config{Created: began}, filter: new(filter)}, term: &term{began: began}}
	for lasted, want := range map[time.Duration]time.Duration{
		0:               recallWait,
		time.Second - 1: recallWait,
		7 * time.Second: 4 * time.Second,
		time.Hour:       ackWait,
	} {
		got := s.review(t.Context(), &jetstream.ConsumerInfo{NumAckPending: 1}, began.Add(lasted))
		if got.ackWait != want {
			t.Errorf("after %v: got the ack wait %v, want %v", lasted, got.ackWait, want)
		}
	}
}

// Rule 34b.
func TestTermOutlastsLateMessagesButNotLostOnes(t *testing.T) {
	withTermSite(t, func(t *testing.T, s *termSite) {
		s.apply(`"audience": "cart"`)
		a := s.start("a", 0)
		s.toggle("cart", "ann")
		s.wantAfter(time.Second, "a: ann entered")
		asked := time.Now()
		s.toggle("cart", "bob")
		s.wantAfter(time.Second, "a: bob entered")
		info := s.consumer()
		info.Delivered.Consumer++ // one more has not arrived

		found, _ := a.host.subscriptions.Load(info.Name)
		sub := found.(*subscription)
		sub.mu.Lock()
		defer sub.mu.Unlock()
		sub.settled[1] = asked.Add(-2 * settledFor)
		sub.review(t.Context(), info, asked)
		if _, remembered := sub.settled[1]; !sub.term.active() || !remembered {
			t.Errorf("while messages arrive: the term is active: %t, and remembers Ann's entry: %t; want both",
				sub.term.active(), remembered)
		}
		sub.review(t.Context(), info, time.Now())
		if !sub.term.recovering() {
			t.Error("after a poll without a message: the term continues, want a recovery")
		}
	})
}
