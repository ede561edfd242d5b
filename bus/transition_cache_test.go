package bus_test

import (
	"context"
	"fmt"
	"testing"

	"github.com/usher-audiences/usher/actors/partition"
	"github.com/usher-audiences/usher/bus"
	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/rules/membership"
)

// TestTail checks that a new owner knows the transitions since its checkpoint without reading each membership
// record, and that the server prevails where they differ.
func TestTail(t *testing.T) {
	t.Parallel()
	s := newSite(t, 1)
	registers := make([]partition.RegisterKey, 1100)
	done := make(chan partition.Published, len(registers))
	for i := range registers {
		registers[i] = partition.RegisterKey{Audience: "vip", Key: membership.UserKey(fmt.Sprintf("u_%d", i))}
		s.produce(0, subject.KindEvents, membership.JSON, []byte(`{}`)) // a replay of the same length
		s.bus.Publish(entering(registers[i], 0, 1), func(in partition.Published) { done <- in })
	}
	for range registers {
		if in := <-done; in.Outcome != partition.Stored {
			t.Fatalf("%+v", in)
		}
	}

	next, err := s.conn.Open(context.Background())
	if err != nil {
		t.Fatal(err)
	}
	defer next.Close()
	opened := make(chan partition.LogOpened, 1)
	defer next.Read(0, partition.Read{Reading: 1}, func(in partition.Input) {
		if in, ok := in.(partition.LogOpened); ok {
			opened <- in
		}
	}).Stop()
	<-opened
	stream, err := s.js.Stream(t.Context(), subject.StreamTransitions)
	if err != nil {
		t.Fatal(err)
	}
	if err := stream.Purge(t.Context()); err != nil { // so that the server would refuse none
		t.Fatal(err)
	}
	for _, r := range []partition.RegisterKey{registers[0], registers[len(registers)-1]} {
		if in := publish(next, entering(r, 0, 1)); in.Outcome != partition.Refused {
			t.Errorf("%s was published a second time, with outcome %d", r.Key, in.Outcome)
		}
		last := read(next, r)
		if last.Sequence == 0 || last.N != 1 || last.Kind != membership.Entered || last.Audience != "vip" {
			t.Errorf("the register of %s holds %+v, want its first transition", r.Key, last)
		}
		if in := publish(next, entering(r, last.Sequence, 2)); in.Outcome != partition.Refused {
			t.Errorf("after a transition of %s that is gone another was stored, with outcome %d", r.Key, in.Outcome)
		}
		if last := read(next, r); last.Sequence != 0 {
			t.Errorf("the register of %s holds %+v, and the server nothing", r.Key, last)
		}
		if in := publish(next, entering(r, 0, 2)); in.Outcome != partition.Stored {
			t.Errorf("another transition of %s ended with outcome %d, want stored", r.Key, in.Outcome)
		}
	}

	erased := make(chan partition.Erased, 1)
	next.Erase(0, partition.Erase{Key: registers[1].Key, Before: membership.Position{At: 200}}, func(e partition.Erased) { erased <- e })
	<-erased
	if in := publish(next, entering(registers[1], 0, 1)); in.Outcome != partition.Stored {
		t.Errorf("a user who was forgotten enters with outcome %d, want stored", in.Outcome)
	}
}

func entering(r partition.RegisterKey, expected, n uint64) partition.Publish {
	return partition.Publish{Register: r, Attempt: n, Expected: expected, N: n, Transition: &membership.Transition{
		Kind: membership.Entered, Audience: r.Audience, Key: r.Key, UserID: string(r.Key), Version: 1,
		Position: membership.Position{At: 100, Seq: n}, Cause: membership.CauseEvent, ExpiresAt: membership.Never,
	}}
}

func publish(b *bus.Bus, p partition.Publish) partition.Published {
	done := make(chan partition.Published, 1)
	b.Publish(p, func(in partition.Published) { done <- in })
	return <-done
}

func read(b *bus.Bus, r partition.RegisterKey) partition.Register {
	done := make(chan partition.RegisterRead, 1)
	b.ReadRegister(partition.ReadRegister{Register: r, Attempt: 1}, func(in partition.RegisterRead) { done <- in })
	return (<-done).Last
}
