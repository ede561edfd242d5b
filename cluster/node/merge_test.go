package node

import (
	"fmt"
	"testing"

	"github.com/usher-audiences/usher"
)

// TestMergeEntersOnce has guests order and sign up without a pause, and renames some of them before they pay.
// No user enters the audience of non-buyers, and events sent under an old id reach the new one.
func TestMergeEntersOnce(t *testing.T) {
	t.Parallel()
	const guests = 20
	n := startForTest(t, func(c *Config) {
		c.Audiences = definitions(t, `
audience: coupon
when: {all: [{trait: plan, eq: free}, {none: [{event: Ordered, within: lifetime}]}]}
---
audience: paid
when: {all: [{trait: plan, eq: free}, {event: Ordered, within: lifetime}, {event: Paid, within: lifetime}]}
`)
	})
	client, err := usher.FromConn(connect(t, n))
	if err != nil {
		t.Fatal(err)
	}
	if _, err := AwaitRevision(t.Context(), connect(t, n), 1); err != nil {
		t.Fatal(err)
	}
	watcher, err := client.Watch(t.Context(), usher.AllAudiences)
	if err != nil {
		t.Fatal(err)
	}
	missing := make(map[usher.UserKey]bool)
	for i := range guests {
		device, user := fmt.Sprint("device-", i), fmt.Sprint("user-", i)
		events := []usher.Event{
			{Event: "Ordered", AnonymousID: device},
			{Type: usher.Identify, UserID: user, AnonymousID: device, Traits: map[string]any{"plan": "free"}},
		}
		current := user
		if i%2 == 0 {
			current = fmt.Sprint("renamed-", i)
			events = append(events, usher.Event{Type: usher.Alias, UserID: current, PreviousID: user})
		}
		missing[usher.UserKey(current)] = true
		for _, e := range append(events, usher.Event{Event: "Paid", UserID: user}) {
			if err := client.Publish(t.Context(), e); err != nil {
				t.Fatal(err)
			}
		}
	}
	for len(missing) > 0 {
		got, err := watcher.Next(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		if got.Audience == "coupon" {
			t.Fatalf("got %+v, want no transition of coupon", got)
		}
		delete(missing, got.Key)
	}
}
