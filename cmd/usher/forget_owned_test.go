package main

import (
	"fmt"
	"slices"
	"testing"

	"github.com/usher-audiences/usher/actors"
	"github.com/usher-audiences/usher/cluster/node"
	"github.com/usher-audiences/usher/rules/membership"
)

const ordersText = `
- {entity: account, id: context.groupId, events: [Order Placed]}
- {entity: order, id: order_id, events: ["Order *"], owned: true}
- {audience: placed, scope: order, when: {event: Order Placed, within: lifetime}}
`

func (e *erasureTest) order(idName, id, event string, order int) {
	e.Helper()
	e.send("events."+id, `{%q: %q, "event": %q, "properties": {"order_id": %d}, "context": {"groupId": "acme"}}`, idName, id, event, order)
}

func (e *erasureTest) awaitMember(key string, audience membership.AudienceKey) {
	e.Helper()
	e.until(key+" enters "+string(audience), func() bool {
		in, err := node.Inspect(e.Context(), e.nc, membership.UserKey(key))
		return err == nil && slices.ContainsFunc(in.Registers, func(r actors.RegisterView) bool { return r.Audience == audience && r.Type == "entered" })
	})
}

// TestForgetErasesOwnedEntities erases an owner whose orders are stored, merged and in flight, and a second
// user who wrote to another's order.
func TestForgetErasesOwnedEntities(t *testing.T) {
	t.Parallel()
	data := t.TempDir()
	i := serveOn(t, data)
	e := connectForErasure(t, i)
	e.usher("apply", write(t, "a.yaml", ordersText))
	e.order("anonymousId", "ann-phone", "Order Placed", 1)
	e.send("events.ann-id", `{"type": "identify", "userId": "ann-id", "anonymousId": "ann-phone"}`)
	e.order("userId", "ann-id", "Order Placed", 2)
	e.order("userId", "bob-id", "Order Placed", 3)
	e.awaitMember("order:3", "placed")
	e.order("userId", "agent", "Order Refunded", 3)
	e.usher("apply", write(t, "b.yaml", "{audience: three, scope: account, when: {event: Order Placed, within: 1d, count: {gte: 3}}}"))
	e.awaitMember("account:acme", "three")
	interrupt(t, i.call)

	e = connectForErasure(t, serveOn(t, data))
	for order := 4; order < 8; order++ {
		e.order("userId", "ann-id", "Order Placed", order)
	}
	e.forget("ann-id", "agent", "--linked")
	for _, text := range []string{"ann-id", "ann-phone", "order:1", "order:2", "order:7"} {
		if n := e.stored(text); n > 0 {
			t.Errorf("%d messages hold %s", n, text)
		}
	}
	e.awaitMember("order:3", "placed")
	in, err := node.Inspect(t.Context(), e.nc, "account:acme")
	if err != nil || fmt.Sprint(in.Conditions[0].Observed) == "0" {
		t.Errorf("the shared entity lost its counts: %+v, %v", in, err)
	}
}
