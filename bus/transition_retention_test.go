package bus_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"github.com/usher-audiences/usher/bus/subject"
)

// storeRecords stores one transition for each of n keys in each round, so that a record's
// messages lie far apart.
func (s *site) storeRecords(audience string, n int, rounds ...string) {
	s.t.Helper()
	for _, kind := range rounds {
		for i := range n {
			body := fmt.Appendf(nil, `{"type":%q,"key":"k%d","padding":"%0500d"}`, kind, i, 0)
			if _, err := s.js.PublishAsync(fmt.Sprintf("transitions.%s.k%d", audience, i), body, jetstream.WithStallWait(time.Minute)); err != nil {
				s.t.Fatal(err)
			}
		}
	}
	<-s.js.PublishAsyncComplete()
}

func TestForgetExitsDeletesWholeRecords(t *testing.T) {
	t.Parallel()
	const n = 50
	s := newSite(t, 1)
	s.storeRecords("gone", n, "entered", "exited", "entered", "exited")
	s.storeRecords("back", n, "entered", "exited", "entered")
	if got, err := s.bus.ForgetExits(t.Context(), time.Now().Add(time.Hour)); got != n || err != nil {
		t.Fatalf("deleted %d records, %v; want %d", got, err, n)
	}
	stream, err := s.js.Stream(t.Context(), subject.StreamTransitions)
	if err != nil {
		t.Fatal(err)
	}
	if state := stream.CachedInfo().State; state.NumSubjects != n || state.Msgs != 3*n {
		t.Errorf("%d messages on %d subjects are left, want all of the %d members' and no others", state.Msgs, state.NumSubjects, n)
	}
}

// BenchmarkForgetExits deletes b.N records of an entry and an exit, beside as many members.
// Use -benchtime 100000x.
func BenchmarkForgetExits(b *testing.B) {
	s := newSite(b, 1)
	s.storeRecords("gone", b.N, "entered")
	s.storeRecords("members", b.N, "entered")
	s.storeRecords("gone", b.N, "exited")
	b.ResetTimer()
	if got, err := s.bus.ForgetExits(b.Context(), time.Now().Add(time.Hour)); got != b.N || err != nil {
		b.Fatalf("deleted %d records, %v; want %d", got, err, b.N)
	}
}
