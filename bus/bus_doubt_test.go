package bus_test

import (
	"testing"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"github.com/usher-audiences/usher/actors/partition"
	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/rules/membership"
)

// attemptsWithin retries each write in doubt at once, as a partition does, and returns the number of attempts
// within a period.
func attemptsWithin(t *testing.T, while time.Duration, ask func(done func(partition.Outcome))) int {
	t.Helper()
	outcomes := make(chan partition.Outcome, 1)
	attempts := 0
	for begun := time.Now(); time.Since(begun) < while; attempts++ {
		ask(func(o partition.Outcome) { outcomes <- o })
		if o := <-outcomes; o != partition.Doubt {
			t.Fatalf("outcome %d, want doubt", o)
		}
	}
	return attempts
}

// TestRefusalIsNoSpin checks that retries do not spin on a full server, which refuses every write at once.
func TestRefusalIsNoSpin(t *testing.T) {
	t.Parallel()
	s := newSite(t, 1)
	for _, name := range []string{subject.StreamTransitions, subject.LogStream(0)} {
		stream, err := s.js.Stream(t.Context(), name)
		if err != nil {
			t.Fatal(err)
		}
		full := stream.CachedInfo().Config
		full.Discard, full.MaxBytes = jetstream.DiscardNew, 1
		if _, err := s.js.UpdateStream(t.Context(), full); err != nil {
			t.Fatal(err)
		}
	}
	revision := s.define(definition(t, "vip", "X"))
	register := partition.RegisterKey{Audience: "vip", Key: "u"}
	entered := &membership.Transition{Kind: membership.Entered, Audience: "vip", Key: "u", ExpiresAt: membership.Never}
	for _, tt := range []struct {
		name string
		ask  func(done func(partition.Outcome))
	}{
		{"a transition", func(done func(partition.Outcome)) {
			s.bus.Publish(partition.Publish{Register: register, N: 1, Transition: entered}, func(p partition.Published) { done(p.Outcome) })
		}},
		{"a revision", func(done func(partition.Outcome)) {
			s.bus.AppendRules(0, partition.AppendRules{Revision: revision}, func(r partition.RulesAppended) { done(r.Outcome) })
		}},
		{"a revision that cannot be read", func(done func(partition.Outcome)) {
			s.bus.AppendRules(0, partition.AppendRules{Revision: revision + 1}, func(r partition.RulesAppended) { done(r.Outcome) })
		}},
	} {
		if got := attemptsWithin(t, 200*time.Millisecond, tt.ask); got > 10 {
			t.Errorf("%s: refused %d times in 200 ms, want at most 10", tt.name, got)
		}
	}
}
