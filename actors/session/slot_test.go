package session_test

import (
	"testing"

	"github.com/usher-audiences/usher/actors/session"
	"github.com/usher-audiences/usher/rules"
	"github.com/usher-audiences/usher/rules/membership"
)

// reserve asks for a slot for some days. With 0 it releases it.
func (r *entityRun) reserve(key membership.UserKey, channel, message string, limit int, days int64) {
	r.Helper()
	slots := []rules.Slot{{Channel: channel, Message: message, Until: r.at + days*oneDay}}
	r.deliver(r.rs.AppendTransfer(nil, &rules.Transfer{Kind: rules.SlotTransfer, To: key, Slots: slots, Limit: limit}))
}

func (r *entityRun) wantSlots(key membership.UserKey, used int, message string, held bool) {
	r.Helper()
	c, _ := r.load(key).Contact(r.ev, r.at, session.ContactQuery{Channel: "email", Message: message})
	if c.Slots != used || c.HasSlot != held {
		r.Errorf("slots of %s, and whether %s has one: got %d, %t; want %d, %t", key, message, c.Slots, c.HasSlot, used, held)
	}
}

func TestSlotsAreGrantedRenewedReleasedAndExpire(t *testing.T) {
	t.Parallel()
	r := newEntityRun(t)
	r.send(`"userId":"ann","event":"A"`)
	heard := r.load("ann").LastRenewal()
	r.reserve("ann", "sms", "other", 2, 7)
	for _, message := range []string{"a", "a", "b", "c"} {
		r.reserve("ann", "email", message, 2, 7)
	}
	r.wantSlots("ann", 2, "b", true)
	r.wantSlots("ann", 2, "c", false)
	r.reserve("ann", "email", "b", 2, 0)
	r.reserve("ann", "email", "c", 2, 7)
	r.wantSlots("ann", 2, "c", true)
	r.pass(6)
	r.reserve("ann", "email", "a", 1, 7) // a retry, after the limit was lowered
	r.wantSlots("ann", 2, "a", true)
	r.pass(1)
	r.wantSlots("ann", 1, "a", true)
	if got := r.load("ann").LastRenewal(); got != heard {
		t.Errorf("the last activity: got %d, want %d", got, heard)
	}
	r.want()
}

func TestSlotsFollowTheirPerson(t *testing.T) {
	t.Parallel()
	r := newEntityRun(t)
	r.send(`"userId":"ann","event":"A"`)
	r.reserve("ann", "email", "own", 1, 7)
	r.send(`"anonymousId":"tablet","event":"A"`)
	r.reserve("tablet", "email", "guest", 1, 7)
	r.send(`"type":"identify","userId":"ann","anonymousId":"tablet"`)
	r.wantSlots("ann", 2, "guest", true)

	r.send(`"anonymousId":"tablet","event":"A"`)
	r.send(`"type":"identify","userId":"bob","anonymousId":"tablet"`)
	r.wantSlots("bob", 0, "guest", false)

	r.send(`"type":"alias","userId":"anna","previousId":"ann"`)
	r.wantSlots("anna", 2, "own", true)
	r.send(`"anonymousId":"phone","event":"A"`)
	r.reserve("phone", "email", "late", 1, 7)
	r.send(`"type":"identify","userId":"ann","anonymousId":"phone"`)
	r.wantSlots("anna", 3, "late", true)
}
