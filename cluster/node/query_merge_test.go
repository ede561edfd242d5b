package node

import (
	"context"
	"errors"
	"fmt"
	"testing"

	"github.com/nats-io/nats.go/jetstream"

	"github.com/usher-audiences/usher"
	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/internal/testutil"
)

// TestMergeMessages merges an anonymous id that has events. That takes three messages: the call, the link to
// the anonymous id, and its history. The transition names the id.
func TestMergeMessages(t *testing.T) {
	t.Parallel()
	n := startForTest(t, func(c *Config) {
		c.Audiences = definitions(t, "audience: cart\nwhen: {event: Product Added, within: lifetime}\n")
	})
	client, err := usher.FromConn(connect(t, n))
	if err != nil {
		t.Fatal(err)
	}
	if _, err := AwaitRevision(t.Context(), connect(t, n), 1); err != nil {
		t.Fatal(err)
	}
	js, err := jetstream.New(connect(t, n))
	if err != nil {
		t.Fatal(err)
	}
	watcher, err := client.Watch(t.Context(), "cart")
	if err != nil {
		t.Fatal(err)
	}
	await := func(key usher.UserKey) usher.Transition {
		t.Helper()
		ctx, cancel := context.WithTimeout(t.Context(), testutil.Timeout)
		defer cancel()
		for {
			got, err := watcher.Next(ctx)
			if err != nil {
				t.Fatal(err)
			}
			if got.Key == key && got.Type == usher.Entered {
				return got
			}
		}
	}
	do := func(e usher.Event) {
		t.Helper()
		if err := client.Publish(t.Context(), e); err != nil {
			t.Fatal(err)
		}
	}
	do(usher.Event{Event: "Product Added", AnonymousID: "browser"})
	await("browser")
	before := logged(t, js)
	do(usher.Event{Type: usher.Identify, UserID: "ann", AnonymousID: "browser"})
	if got := await("ann"); got.MergedWith != "browser" || got.Cause != usher.CauseMerge {
		t.Errorf("got %+v, want it merged with browser", got)
	}
	after := logged(t, js)
	for kind, n := range before {
		after[kind] -= n
	}
	if after[subject.KindEvents] != 1 || after[subject.KindTransfers] != 2 || total(after) != 3 {
		t.Errorf("got the messages %v, want the call and two transfers", after)
	}
	var m usher.Membership
	testutil.Eventually(t, func() error { // the owner gets the exit's acknowledgement a little later
		m, err = client.Membership(t.Context(), "cart", "browser")
		if err == nil && m.Member {
			return errors.New("browser is still a member")
		}
		return nil
	})
	if err != nil || m.SignedInAs != "ann" {
		t.Errorf("got %+v, %v, want that browser signed in as ann", m, err)
	}
}

// logged counts the messages in all logs by kind, except ticks, which depend on timing.
func logged(t *testing.T, js jetstream.JetStream) map[subject.Kind]uint64 {
	t.Helper()
	out := make(map[subject.Kind]uint64)
	for p := range 2 {
		stream, err := js.Stream(t.Context(), subject.LogStream(p))
		if err != nil {
			t.Fatal(err)
		}
		info, err := stream.Info(t.Context(), jetstream.WithSubjectFilter(">"))
		if err != nil {
			t.Fatal(err)
		}
		for subj, n := range info.State.Subjects {
			_, kind, _ := subject.ParseLog(subj)
			if kind != subject.KindTick {
				out[kind] += n
			}
		}
	}
	return out
}

func total(counts map[subject.Kind]uint64) (n uint64) {
	for _, count := range counts {
		n += count
	}
	return n
}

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
	ctx, cancel := context.WithTimeout(t.Context(), testutil.Timeout)
	defer cancel()
	for len(missing) > 0 {
		got, err := watcher.Next(ctx)
		if err != nil {
			t.Fatal(err)
		}
		if got.Audience == "coupon" {
			t.Fatalf("got %+v, want no transition of coupon", got)
		}
		delete(missing, got.Key)
	}
}
