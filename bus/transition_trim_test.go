package bus_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/usher-audiences/usher/actors/partition"
	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/internal/testutil"
	"github.com/usher-audiences/usher/rules/membership"
)

// regular returns a function that stores a user's next transition.
func (s *site) regular(key membership.UserKey) func() {
	p := partition.Publish{Register: partition.RegisterKey{Audience: "vip", Key: key}}
	return func() {
		p.Transition = &membership.Transition{Kind: membership.Entered + membership.TransitionKind(p.N%2), Audience: "vip", Key: key, ExpiresAt: membership.Never}
		p.N++
		p.Expected = call(func(done func(partition.Published)) { s.bus.Publish(p, done) }).Seq
	}
}

func TestRecordsAreTrimmedBeforeTheStreamsLimit(t *testing.T) {
	t.Parallel()
	s := newSite(t, 1)
	next := s.regular("ann")
	for round := range uint64(4) {
		for range 64 {
			next()
		}
		testutil.Eventually(t, func() error {
			state, err := s.conn.StreamState(t.Context(), subject.StreamTransitions)
			if err == nil && (state.Messages != 64 || state.Last-state.First != 63) {
				return fmt.Errorf("round %d: got %d transitions from %d to %d, want the last 64", round, state.Messages, state.First, state.Last)
			}
			return err
		})
	}
}

// BenchmarkRegularVisitor reports the slowest of a user's 300 transitions, whose first two have b.N others between them.
// Use -benchtime 1000000x.
func BenchmarkRegularVisitor(b *testing.B) {
	s := newSite(b, 1)
	next := s.regular("ann")
	next()
	s.storeRecords("others", b.N, "entered")
	next()
	s.restart(func() error { return nil }) // the server also drops a file's index after two idle minutes
	next()
	var slowest time.Duration
	for n := 4; n <= 300; n++ {
		began := time.Now()
		next()
		slowest = max(slowest, time.Since(began))
		if n%64 == 32 { // visits leave time for a trim
			testutil.Eventually(b, func() error {
				state, err := s.conn.StreamState(b.Context(), subject.StreamTransitions)
				if own := int(state.Messages) - b.N; err == nil && own > 96 {
					return fmt.Errorf("got %d transitions, want at most 96", own)
				}
				return err
			})
		}
	}
	b.ReportMetric(slowest.Seconds()*1000, "slowest-ms")
}
