package bus

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/internal/testutil"
	"github.com/usher-audiences/usher/rules"
)

// addRecord stores an anonymous visitor's entry and exit, or a known user's, and returns their subject and the entry's sequence.
func (s *cleaningSite) addRecord(audienceKey, key string, known bool) (subj string, entry uint64) {
	subj = "transitions." + audienceKey + "." + key
	idField := "anonymousId"
	if known {
		idField = "userId"
	}
	for _, kind := range []string{"entered", "exited"} {
		reply, err := s.conn.client.Appends.Store(s.tb.Context(), &nats.Msg{Subject: subj, Data: fmt.Appendf(nil, `{"type":%q,"key":%q,%q:%[2]q}`, kind, key, idField)})
		check(s.tb, err)
		if entry == 0 {
			entry = reply.Seq
		}
	}
	return subj, entry
}

func (s *cleaningSite) recordSubjects() []string {
	subjects, err := s.conn.client.Subjects(s.tb.Context(), subject.StreamTransitions, ">")
	check(s.tb, err)
	return subjects
}

// consume adds a durable consumer that acknowledges so many transitions, and dead-letters the one at a sequence.
func (s *cleaningSite) consume(name, filter string, n int, parked uint64) {
	ctx := s.tb.Context()
	consumer, err := s.conn.js.CreateConsumer(ctx, subject.StreamTransitions, jetstream.ConsumerConfig{Durable: name, FilterSubjects: []string{filter}})
	check(s.tb, err)
	for range n {
		m, err := consumer.Next(jetstream.FetchMaxWait(testutil.Timeout))
		check(s.tb, err)
		meta, err := m.Metadata()
		check(s.tb, err)
		if meta.Sequence.Stream == parked {
			check(s.tb, m.Term())
		} else {
			check(s.tb, m.DoubleAck(ctx))
		}
	}
	testutil.Eventually(s.tb, func() error {
		state, err := s.conn.client.StreamState(ctx, subject.StreamParked)
		if err == nil && parked > 0 && state.Messages == 0 {
			return fmt.Errorf("dead letters: got none, want that of %d", parked)
		}
		return err
	})
}

func TestAnonymousExitsExpireEarlyUnlessNeeded(t *testing.T) {
	t.Parallel()
	s := newCleaningSite(t, 2, true)
	definitions, err := rules.Parse("a.yaml", []byte("{audience: measured, when: {event: Viewed, within: 1d}, goal: {event: Ordered, within: 1d}}"))
	check(t, err)
	_, err = s.conn.Definitions().Apply(t.Context(), definitions, ApplyOptions{})
	check(t, err)
	s.addRecord("plain", "visitor", false)
	known, _ := s.addRecord("plain", "user", true)
	measured, _ := s.addRecord("measured", "visitor", false)
	delivered, _ := s.addRecord("delivered", "visitor", false)
	s.consume(StoredDestinationPrefix+"crm", "transitions.delivered.*", 2, 0)
	s.addRecord("consumed", "handled", false)
	parked, entry := s.addRecord("consumed", "parked", false)
	pending, _ := s.addRecord("consumed", "pending", false)
	s.consume("app", "transitions.consumed.>", 5, entry)
	all := s.recordSubjects()

	r := Retention{Keep: 1, OwnerPause: 1, ForgetExits: time.Hour}
	purgeLeaves := func(when string, anonymous time.Duration, want ...string) {
		t.Helper()
		_, err := s.conn.Definitions().SetVisitorRetentions(t.Context(), millis(anonymous), 1)
		check(t, err)
		testutil.Eventually(t, func() error { // the last exit must be a millisecond old
			_, err := s.bus.forgetExpiredExits(t.Context(), &r)
			if got := s.recordSubjects(); err == nil && !slices.Equal(got, slices.Sorted(slices.Values(want))) {
				return fmt.Errorf("%s: got %v, want %v", when, got, want)
			}
			return err
		})
	}
	cleanShard := func(shard int) {
		c, err := s.bus.newFullCleaning(t.Context(), shard)
		check(t, err)
		check(t, s.bus.clean(t.Context(), []*cleaning{c}))
	}
	cleanShard(0)
	purgeLeaves("with an uncleaned shard", time.Millisecond, all...)
	cleanShard(1)
	late, _ := s.addRecord("plain", "late", false)
	purgeLeaves("after the short retention", time.Hour, known, measured, delivered, parked, pending, late)
	purgeLeaves("after the anonymous retention", time.Millisecond, known, late)
}

func TestMatchesFilter(t *testing.T) {
	t.Parallel()
	for filter, want := range map[string]bool{
		">": true, "transitions.>": true, "transitions.vip.*": true, "*.*.ann": true, "transitions.vip.ann": true,
		"transitions.*": false, "transitions.vip.ann.>": false, "transitions.vips.*": false, "shadow.>": false,
	} {
		if got := matchesFilter(filter, "transitions.vip.ann"); got != want {
			t.Errorf("%s: got %t, want %t", filter, got, want)
		}
	}
}
