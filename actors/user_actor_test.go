package actors

import (
	"fmt"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/usher-audiences/usher/actors/partition"
	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/rules/membership"
)

// TestUserStateRetainsNoMessage checks that a user's state does not keep an event's body alive.
func TestUserStateRetainsNoMessage(t *testing.T) {
	const users, size = 1000, 30_000
	h := &manualBus{testBus: newTestBus(t, 1, benchAudiences)}
	n, err := Start(t.Context(), config(h, 1))
	if err != nil {
		t.Fatal(err)
	}
	defer crashed(t, n)
	await(t, n, func(s PartitionStatus) bool { return s.Revision == 1 })
	before := heap()
	for i := range users {
		h.send(partition.EventMessage, fmt.Appendf(nil, `{"type":"identify","userId":"user-%d","messageId":"m-%d","traits":{"name":"n-%d"},"context":{"note":%q}}`,
			i, i, i, strings.Repeat("x", size)))
	}
	await(t, n, func(s PartitionStatus) bool { return s.Sessions == users && s.Seq == h.End() && s.Unacknowledged == 0 })
	if kept := (heap() - before) / users; kept > size/3 {
		t.Errorf("%d bytes are kept of each user, whose events had %d", kept, size)
	}
}

// TestBulkWorkEvictsNoVisitor fills the cache with visitors, and then updates the traits of many other users.
func TestBulkWorkEvictsNoVisitor(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const visitors = 16
		b := newTestBus(t, 1, toggle)
		c := config(b, 1)
		c.SessionsMax = visitors
		n := begin(t, c)
		keys := userKeys(20 * visitors)
		visit := func(keys ...membership.UserKey) (loads uint64) {
			before := n.Status().Total.Activations
			for _, key := range keys {
				b.event(t, key, "Seen")
			}
			synctest.Wait()
			return n.Status().Total.Activations - before
		}
		hasActor := func(key membership.UserKey) bool {
			token, err := subject.Encode(string(key))
			if err != nil {
				t.Fatal(err)
			}
			_, alive := c.Cluster.System().ProcessRegistry.GetLocal("partitions/0-1/" + string(token))
			return alive
		}
		visit(keys[:visitors]...)
		for _, key := range keys {
			b.setTrait(t, key, true)
		}
		synctest.Wait()
		b.checkToggled(t, keys, 1)
		if loads := visit(keys[:visitors]...); loads > 0 {
			t.Errorf("%d visitors were evicted", loads)
		}
		last := keys[len(keys)-1]
		if hasActor(last) {
			t.Error("a trait update started an actor")
		}
		if loads := visit(last); loads > 0 || !hasActor(last) {
			t.Errorf("an event after a trait update cost %d loads; actor: %v", loads, hasActor(last))
		}
		for _, key := range keys { // so the new actor must have the state
			b.setTrait(t, key, false)
		}
		synctest.Wait()
		b.checkToggled(t, keys, 2)
		drain(t, n)
	})
}
