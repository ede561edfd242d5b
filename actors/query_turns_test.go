package actors

import (
	"fmt"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/usher-audiences/usher/actors/partition"
	"github.com/usher-audiences/usher/actors/session"
	"github.com/usher-audiences/usher/rules/membership"
)

// burstBus is so busy that only the first turn ever comes. A user has one request at a time.
type burstBus struct {
	*testBus
	waiting sync.Map // a function that sends it, by key
}

func (b *burstBus) Publish(p partition.Publish, done func(partition.Published)) {
	if p.Turn > partition.FirstTurn {
		b.waiting.Store(p.Register.Key, func() { b.testBus.Publish(p, done) })
		return
	}
	b.testBus.Publish(p, done)
}

func (b *burstBus) Expedite(e partition.Expedite) {
	if e.Turn > partition.FirstTurn {
		return
	}
	if send, ok := b.waiting.LoadAndDelete(e.Key); ok {
		send.(func())()
	}
}

const burstBuyers = 20

// duringBurst runs a test while the exits of all buyers from the audience cart wait, and a checkpoint waits for them.
func duringBurst(t *testing.T, test func(*testing.T, *burstBus, *Node)) {
	t.Helper()
	const cart = `{audience: cart, when: {all: [{event: Added, within: 1d}, {none: [{event: Bought, within: 1d}]}]}}`
	synctest.Test(t, func(t *testing.T) {
		b := &burstBus{testBus: newTestBus(t, 1, cart)}
		n := begin(t, config(b, 1))
		for _, event := range []string{"Added", "Bought"} {
			for i := range burstBuyers {
				b.event(t, membership.UserKey(fmt.Sprint("buyer-", i)), event)
			}
			synctest.Wait()
		}
		<-time.After(time.Minute)
		b.expectExits(t, 0)
		test(t, b, n)
		drain(t, n)
		b.expectExits(t, burstBuyers)
	})
}

func (b *burstBus) expectExits(t *testing.T, want int) {
	t.Helper()
	synctest.Wait()
	if got := len(b.transitions()) - burstBuyers; got != want {
		t.Errorf("got %d stored exits, want %d", got, want)
	}
}

// Rule 44b: the membership record still says "entered", so only the barrier stops the reminder.
func TestBuyerWhoseExitWaitsPassesNoBarrier(t *testing.T) {
	t.Parallel()
	duringBurst(t, func(t *testing.T, b *burstBus, n *Node) {
		expect := func(want Progress) {
			got, err := n.Contact(t.Context(), "buyer-7", 2*burstBuyers, b.now().UnixMilli(), session.ContactQuery{})
			if err != nil || got.Progress != want {
				t.Errorf("got the progress %v and %v, want %v", got.Progress, err, want)
			}
		}
		expect(UserBehind)
		b.expectExits(t, 0)
		b.Expedite(partition.Expedite{Key: "buyer-7"}) // the turn has come
		b.expectExits(t, 1)
		expect(CaughtUp)
	})
}

func TestLookupsPassABurst(t *testing.T) {
	t.Parallel()
	duringBurst(t, func(t *testing.T, b *burstBus, n *Node) {
		for _, want := range []Progress{UserBehind, CaughtUp} {
			got, err := n.Hasten(t.Context(), "buyer-7", 2*burstBuyers, b.now().UnixMilli())
			if err != nil || got.Progress != want {
				t.Errorf("a consistent look-up: got the progress %v and %v, want %v", got.Progress, err, want)
			}
			b.expectExits(t, 1)
		}
		if since, err := n.LoadMember(t.Context(), "cart", "buyer-8"); err != nil || since != 0 {
			t.Errorf("a plain look-up: got an entry at %d and %v, want no member", since, err)
		}
		b.expectExits(t, 2)
	})
}
