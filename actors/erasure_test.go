package actors

import (
	"errors"
	"fmt"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/usher-audiences/usher/actors/partition"
	"github.com/usher-audiences/usher/bus/memory"
	"github.com/usher-audiences/usher/rules/membership"
)

// searchTime is how long a [longLog] takes to find erased messages.
const searchTime = time.Hour

// longLog is a bus with an erasure list and a slow search.
type longLog struct {
	*testBus
	searches atomic.Int32
}

func (b *longLog) ReadErasures(p int, done func(partition.ErasuresRead)) {
	b.Do(func(m *memory.Bus) { m.ReadErasures(p, done) })
}

func (b *longLog) StoreTombstones(p int, s partition.StoreTombstones, done func(partition.TombstonesStored)) {
	b.Do(func(m *memory.Bus) { m.StoreTombstones(p, s, done) })
}

func (b *longLog) DeleteDropped(p int, d partition.DeleteDropped, done func(partition.DroppedDeleted)) {
	b.Do(func(m *memory.Bus) { m.DeleteDropped(p, d, done) })
}

func (b *longLog) EraseState(p int, e partition.EraseState, done func(partition.Erased)) {
	time.AfterFunc(time.Second, func() { b.Do(func(m *memory.Bus) { m.EraseState(p, e, done) }) })
}

func (b *longLog) EraseLog(p int, e partition.EraseLog, done func(partition.LogErased)) {
	b.searches.Add(1)
	time.AfterFunc(searchTime, func() { b.Do(func(m *memory.Bus) { m.EraseLog(p, e, done) }) })
}

// startErasures requests some erasures, and returns their results.
func startErasures(t *testing.T, n *Node, keys ...membership.UserKey) <-chan error {
	results := make(chan error, len(keys))
	for _, key := range keys {
		go func() { results <- n.Forget(t.Context(), key) }()
		synctest.Wait()
	}
	return results
}

// lastTransition describes the last transition of a user who has one membership record, such as "entered 1".
func lastTransition(t *testing.T, n *Node, key membership.UserKey) string {
	t.Helper()
	in, err := n.Inspect(t.Context(), key)
	if err != nil || len(in.Registers) != 1 {
		t.Fatalf("inspecting %s: got %+v, %v; want one membership record", key, in, err)
	}
	return fmt.Sprint(in.Registers[0].Type, " ", in.Registers[0].N)
}

func TestEventsDoNotWaitForSearchOfErasure(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := &longLog{testBus: newTestBus(t, 1, soon)}
		n := begin(t, config(b, 1))
		b.event(t, "ann", "Seen")
		pass(time.Minute)
		results := startErasures(t, n, "ann")
		b.event(t, "ann", "Seen")
		b.event(t, "bob", "Seen")
		pass(2 * time.Second)
		for _, key := range []membership.UserKey{"bob", "ann"} {
			if got := lastTransition(t, n, key); got != "entered 1" {
				t.Errorf("%s during the search: got %q, want the first entry", key, got)
			}
		}
		if in, err := n.Inspect(t.Context(), "ann"); err != nil || !in.Erasing || len(results) > 0 {
			t.Errorf("got %+v, %v and %d results; want an unfinished erasure", in, err, len(results))
		}
		if err := <-results; err != nil {
			t.Error(err)
		}
		drain(t, n)
	})
}

func TestListOfErasuresSharesOneSearch(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := &longLog{testBus: newTestBus(t, 1, soon)}
		n := begin(t, config(b, 1))
		results := startErasures(t, n, "ann", "bob", "cy")
		if err := errors.Join(<-results, <-results, <-results); err != nil || b.searches.Load() != 1 {
			t.Errorf("got %d searches and error %v, want 1 and none", b.searches.Load(), err)
		}
		drain(t, n)
	})
}

func TestNextOwnerRepeatsSearchAndKeepsLaterDeadline(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := &longLog{testBus: newTestBus(t, 1, soon)}
		n := begin(t, config(b, 1))
		results := startErasures(t, n, "ann")
		pass(2 * time.Second)
		b.event(t, "ann", "Seen")
		synctest.Wait()
		drain(t, n)
		if err := <-results; !errors.Is(err, ErrUnavailable) {
			t.Errorf("the interrupted erasure: got %v, want %v", err, ErrUnavailable)
		}
		n = begin(t, config(b, 1))
		pass(time.Minute)
		if exits, searches := n.Status().Total.Transitions, b.searches.Load(); exits != 1 || searches != 2 {
			t.Errorf("got %d exits and %d searches, want 1 and 2", exits, searches)
		}
		pass(searchTime)
		drain(t, n)
	})
}
