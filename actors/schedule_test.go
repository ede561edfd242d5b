package actors

import (
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/usher-audiences/usher/actors/partition"
	"github.com/usher-audiences/usher/actors/session"
	"github.com/usher-audiences/usher/internal/testutil"
	"github.com/usher-audiences/usher/rules/membership"
)

// A deadline without an output gets no tick once the user is saved, and does not make the user seem behind.
func TestOmittedDeadlineGetsNoTick(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newTestBus(t, 1, "{audience: pro-viewer, when: {all: [{event: View, within: 10m}, {trait: plan, eq: pro}]}}")
		n := begin(t, config(b, 1))
		b.event(t, "user", "View")
		pass(20 * time.Minute)
		for _, m := range b.log(0) {
			if m.Kind == partition.TickMessage {
				t.Errorf("got the tick %s, want none", m.Payload)
			}
		}
		if got, err := n.UserProgress(t.Context(), "user", n.Status().Partitions[0].Seq, b.now().UnixMilli()); err != nil || got != CaughtUp {
			t.Errorf("progress: got %v, %v; want %v", got, err, CaughtUp)
		}
		drain(t, n)
	})
}

// slowTickBus takes a while to store a tick.
type slowTickBus struct {
	*testBus
	delay time.Duration
}

func (b *slowTickBus) AppendTick(p int, tick partition.AppendTick, done func(partition.TickAppended)) {
	time.AfterFunc(b.delay, func() { b.testBus.AppendTick(p, tick, done) })
}

// startAtCrowd returns a node at the instant at which stored users leave seen-lately, and the keys in the order of their turns.
func startAtCrowd(t *testing.T, users int, tickDelay time.Duration) (*Node, []membership.UserKey) {
	t.Helper()
	b := newTestBus(t, 1, soon+"public: true\n")
	n := begin(t, config(b, 1))
	keys := userKeys(users)
	slices.Sort(keys)
	due := time.Now().Add(25 * time.Second)
	for _, key := range keys {
		b.event(t, key, "Seen")
	}
	synctest.Wait()
	drain(t, n)
	n = begin(t, config(&slowTickBus{testBus: b, delay: tickDelay}, 1))
	pass(time.Until(due))
	return n, keys
}

func TestOnlyPagesAndConsistentLookupsPassACrowd(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		n, keys := startAtCrowd(t, 1500, 50*time.Millisecond)
		defer drain(t, n)
		slices.Reverse(keys)
		plain, trigger, consistent, stream, flags := keys[0], keys[1], keys[2], keys[3], keys[4]
		ctx, now := t.Context(), time.Now().UnixMilli()
		_, err := n.Profile(ctx, plain, false)
		testutil.Must(t, err)
		if got, err := n.Contact(ctx, trigger, 0, now, session.ContactQuery{}); err != nil || got.Progress != UserBehind {
			t.Errorf("a trigger's check: got %+v, %v, want the user behind", got, err)
		}
		if got, err := n.Hasten(ctx, consistent, 0, now); err != nil || got.Progress != UserBehind {
			t.Errorf("before the tick: got %+v, %v, want the user behind", got, err)
		}
		if got, err := n.Profile(ctx, flags, true); err != nil || len(got.Memberships) > 0 {
			t.Errorf("a page's profile: got %+v, %v, want no membership", got, err)
		}
		page, err := n.PageRecords(ctx, stream)
		if err != nil { // the exit is in flight
			synctest.Wait()
			page, err = n.PageRecords(ctx, stream)
		}
		if err != nil || len(page.Records) != 1 || page.Records[0].Member {
			t.Errorf("a page's records: got %+v, %v, want the exit", page, err)
		}
		for key, want := range map[membership.UserKey]Progress{plain: UserBehind, trigger: UserBehind, consistent: CaughtUp} {
			if got, err := n.UserProgress(ctx, key, 0, now); err != nil || got != want {
				t.Errorf("%s: got %v, %v, want %v", key, got, err, want)
			}
		}
		pass(time.Second)
		if got, err := n.UserProgress(ctx, trigger, 0, now); err != nil || got != CaughtUp {
			t.Errorf("a trigger's check after the user's turn: got %v, %v, want %v", got, err, CaughtUp)
		}
	})
}

func TestPagesGetTheEarlierStateIfTheTickIsLate(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		n, keys := startAtCrowd(t, 2*waitingPagesMax, 5*pageWaitMax)
		defer drain(t, n)
		var pages sync.WaitGroup
		var served atomic.Int64
		for _, key := range keys {
			pages.Go(func() {
				if got, err := n.PageRecords(t.Context(), key); err != nil || len(got.Records) != 1 || !got.Records[0].Member {
					t.Errorf("%s: got %+v, %v, want the entry", key, got, err)
				}
				served.Add(1)
			})
		}
		synctest.Wait()
		if waiting := len(keys) - int(served.Load()); waiting != waitingPagesMax {
			t.Errorf("got %d waiting pages, want %d", waiting, waitingPagesMax)
		}
		pages.Wait()
	})
}
