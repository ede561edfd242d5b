package main

import (
	"strings"
	"testing"

	"github.com/usher-audiences/usher/cluster/node"
	"github.com/usher-audiences/usher/rules/membership"
)

// The guests' addresses are only in an order and in traits that are set aside, because a page has signed both in as a
// user with his own address.
func TestSearchAndErasureByAddressCoverOrdersAndTraitsSetAside(t *testing.T) {
	t.Parallel()
	data := t.TempDir()
	i := serveOn(t, data)
	e := connectForErasure(t, i)
	e.usher("apply", write(t, "a.yaml", ordersText+"- {channel: email, url: 'https://mail.example/', address: {trait: email}, consent: none}"))
	e.usher("find", "--index", "email")
	e.send("traits.bob", `{"userId": "bob", "traits": {"email": "bob@example.com"}}`)
	for order, guest := range []string{"ann", "cy"} {
		device := guest + "-phone"
		e.send("events."+device, `{"type": "identify", "anonymousId": %q, "traits": {"email": "%s@example.com"}}`, device, guest)
		e.order("anonymousId", device, "Order Placed", order)
		e.inspect(device)
		e.send("events.bob", `{"type": "identify", "userId": "bob", "anonymousId": %q, "origin": "public"}`, device)
	}
	e.until("bob has set both aside", func() bool {
		bob, err := node.Inspect(t.Context(), e.nc, "bob")
		return err == nil && len(bob.SetAside) == 2
	})
	e.awaitMember("order:0", "placed")
	wantFound := func() {
		t.Helper()
		want := "bob\temail\tuntrusted\tann@example.com\norder:0\temail\ttrusted\tann@example.com\n"
		if got := e.usher("find", "ann@example.com"); got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
	wantFound()
	interrupt(t, i.call)
	e = connectForErasure(t, serveOn(t, data))
	wantFound()
	for _, key := range []string{"bob", "order:0"} {
		if got := e.usher("inspect", key); !strings.Contains(got, "ann@example.com") {
			t.Errorf("inspect %s: got %q, want the guest's address", key, got)
		}
	}

	code, _, said := usherRun(t, "forget", "--by-address", "ann@example.com", "--nats", e.url)
	if code == exitOK || !strings.Contains(said, "memberships of order:0") || !strings.Contains(said, `["bob"] were not erased`) {
		t.Errorf("got %d and %q, want the order erased and its holder named", code, said)
	}
	for key, want := range map[membership.UserKey]bool{"order:0": false, "order:1": true, "bob": true} {
		if v, err := node.Inspect(t.Context(), e.nc, key); err != nil || (v.Seq > 0) != want {
			t.Errorf("%s is stored: got %+v, %v; want %v", key, v, err, want)
		}
	}
	if _, _, said := usherRun(t, "forget", "bob", "--linked", "--nats", e.url); !strings.Contains(said, "erased order:1, which belonged to bob") {
		t.Errorf("got %q, want the erased order's name", said)
	}
	if n := e.stored("ann@example.com") + e.stored("cy@example.com"); n > 0 {
		t.Errorf("messages that hold a guest's address: got %d, want 0", n)
	}
}
