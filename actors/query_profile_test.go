package actors

import (
	"fmt"
	"reflect"
	"testing"
	"testing/synctest"
	"time"

	"github.com/usher-audiences/usher/rules/membership"
)

func TestLookupsOfIdleAndUnknownKeysEvictAndSaveNobody(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const idle, asked = 24, 16 // more are asked for than a generation of the cache holds
		b := newTestBus(t, 1, toggle)
		c := config(b, 1)
		c.SessionsMax = 2 * idle
		n := begin(t, c)
		defer drain(t, n)
		keys := userKeys(idle)
		for _, key := range keys {
			b.event(t, key, "Seen")
			b.setTrait(t, key, true)
		}
		pass(2 * time.Hour)
		before, stored := n.Status().Total, b.snapshot(0, keys[0])
		if before.Sessions != idle || before.Activations != before.Passivations {
			t.Fatalf("got %+v, want %d packed users", before, idle)
		}
		lookUp := func(key membership.UserKey, memberships int) {
			t.Helper()
			if p, err := n.Profile(t.Context(), key, false); err != nil || len(p.Memberships) != memberships {
				t.Fatalf("%s: got %+v, %v, want %d memberships", key, p, err, memberships)
			}
			synctest.Wait()
		}
		for i := range 100 {
			lookUp(keys[i%asked], 1)
			lookUp(membership.UserKey(fmt.Sprint("unknown-", i)), 0)
		}
		pass(time.Minute)
		if after := n.Status().Total; after.Sessions != idle || after.Activations != after.Passivations {
			t.Errorf("got %d users in memory, %d of them active, want %d and 0", after.Sessions, after.Activations-after.Passivations, idle)
		}
		if got := b.snapshot(0, keys[0]); !reflect.DeepEqual(got, stored) || b.snapshots(0) != idle {
			t.Errorf("got %d snapshots and %+v, want %d and %+v", b.snapshots(0), got, idle, stored)
		}

		// What a later input changes is packed, and not the record that the look-up has read.
		b.setTrait(t, keys[0], false)
		pass(2 * time.Hour)
		lookUp(keys[0], 0)
	})
}

func TestLookupsOfStoredUsersTakeOnlySpareRoom(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const room = 32
		b := newTestBus(t, 1, toggle)
		c := config(b, 1)
		c.SessionsMax = room
		n := begin(t, c)
		defer drain(t, n)
		keys := userKeys(5 * room)
		visitors, later, stored := keys[:room/2], keys[room/2:room/2+2], keys[room:]
		for _, key := range keys {
			b.setTrait(t, key, true)
		}
		visit := func(keys []membership.UserKey) {
			for _, key := range keys {
				b.event(t, key, "Seen")
			}
			pass(2 * time.Hour)
		}
		lookUp := func(who string, keys []membership.UserKey, wantReads int) {
			t.Helper()
			before := n.Status().Total.Loads
			for _, key := range keys {
				if p, err := n.Profile(t.Context(), key, false); err != nil || len(p.Memberships) != 1 {
					t.Fatalf("%s: got %+v, %v, want one membership", key, p, err)
				}
				synctest.Wait()
			}
			pass(time.Minute)
			after := n.Status().Total
			if reads := int(after.Loads - before); reads != wantReads || after.Sessions > room {
				t.Errorf("%s: got %d reads and %d users in memory, want %d and at most %d", who, reads, after.Sessions, wantReads, room)
			}
		}

		visit(visitors)
		few, many := stored[:room/2], stored[room/2:]
		lookUp("a few stored users", few, len(few))
		lookUp("the same again", few, 0)
		visit(later) // the cache is full
		lookUp("more than the cache holds", many, len(many))
		lookUp("the first visitors", visitors, 0)
		lookUp("the later visitors", later, 0)
	})
}
