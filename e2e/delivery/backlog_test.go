package delivery

import (
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"

	"github.com/usher-audiences/usher"
	"github.com/usher-audiences/usher/bus"
	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/cluster/node"
	"github.com/usher-audiences/usher/internal/destination"
	"github.com/usher-audiences/usher/internal/destination/preset"
	"github.com/usher-audiences/usher/internal/testutil"
)

// inPartition returns n keys of one of two partitions.
func inPartition(prefix string, partition, n int) (keys []string) {
	for i := 0; len(keys) < n; i++ {
		key := fmt.Sprint(prefix, i)
		if token, err := subject.Encode(key); err == nil && subject.Partition(token, 2) == partition {
			keys = append(keys, key)
		}
	}
	return keys
}

// joinNode starts a node on an external server.
func joinNode(t *testing.T, url, name string, open func(preset.Config) (preset.Sender, error)) *node.Node {
	t.Helper()
	n, err := node.Start(t.Context(), node.Config{
		Name: name, NATS: &bus.Config{URL: url, User: "usher", Password: "usher"}, Installation: bus.Installation{Partitions: 2}, OpenDestination: open,
	})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = n.Stop(t.Context()) }) // it need not drain
	return n
}

// TestTriggersWaitForTheLog has exits behind a backlog when the nodes start: purchases, one
// of them by a dead letter's user, and logins of guests, which are in another partition.
func TestTriggersWaitForTheLog(t *testing.T) {
	t.Parallel()
	url, _ := startServers(&site{TB: t})
	first := joinNode(t, url, "first", open)
	client, err := usher.Connect(url, usher.WithUser("operator", "operator"))
	s := siteOf(t, first, client)
	testutil.Must(s, err)
	t.Cleanup(client.Close)
	s.applyCart()
	stored, hook := receive(t, always(http.StatusBadRequest)), receive(t, always(http.StatusOK))
	s.apply("{destination: push, audience: cart, mode: trigger, url: '%s'}", stored.URL)
	buyers, guests := inPartition("buyer", 0, 11), inPartition("guest", 1, 10)
	s.add(buyers[10])
	s.await("push", func(s *destination.Status) bool { return s.DeadLetters == 1 })
	stored.set(always(http.StatusOK))
	s.background(s.webhook(client, preset.Config{URL: hook.URL, Mode: preset.Trigger}).Run)
	testutil.Must(s, first.Stop(t.Context()))

	abandons := inPartition("abandons", 0, 1)[0]
	s.add(append(buyers[:10:10], abandons)...)
	for _, guest := range guests {
		testutil.Must(s, client.Publish(t.Context(), usher.Event{Event: "Product Added", AnonymousID: guest}))
	}
	s.track("Page Viewed", inPartition("other", 0, 10_000)...)
	s.pay(buyers...)
	for _, guest := range guests {
		testutil.Must(s, client.Publish(t.Context(), usher.Event{Type: "identify", UserID: abandons, AnonymousID: guest}))
	}

	s = siteOf(t, joinNode(t, url, "second", open), client)
	if result, err := s.service.Redrive(t.Context(), "push"); err != nil || result.Sent != 0 || result.Skipped[destination.SkipLeft] != 1 {
		t.Errorf("the redrive returned %+v, %v", result, err)
	}
	joinNode(t, url, "third", open)
	for name, r := range map[string]*receiver{"push": stored, "crm": hook} {
		s.await(name, func(s *destination.Status) bool { return s.Pending == 0 && s.Delivered+s.SkippedTotal() >= 21 })
		if got := r.got(); !slices.Equal(got, []string{abandons + " entered"}) {
			t.Errorf("%s got %v", name, got)
		}
	}
}

// TestOrderTriggerWaitsForRefund retries the entries of two orders while the refund of one is behind a
// backlog in an agent's partition. The partition of the orders and their owner is idle.
func TestOrderTriggerWaitsForRefund(t *testing.T) {
	t.Parallel()
	url, _ := startServers(&site{TB: t})
	first := joinNode(t, url, "first", open)
	client, err := usher.Connect(url, usher.WithUser("operator", "operator"))
	testutil.Must(t, err)
	t.Cleanup(client.Close)
	s := siteOf(t, first, client)
	s.applyFirst(`{entity: order, id: order_id, events: [Ordered, Refunded], owned: true}
---
{audience: review, scope: order, when: {all: [{event: Ordered, within: 1d}, {not: {event: Refunded, within: 1d}}]}}`)
	mail := receive(t, always(http.StatusBadRequest))
	s.apply("{destination: mail, audience: review, mode: trigger, url: '%s'}", mail.URL)
	agent, owner := inPartition("agent", 0, 1)[0], inPartition("owner", 1, 1)[0]
	orders := inPartition("order:", 1, 2)
	refunded, kept := orders[0], orders[1]
	publish := func(user, event, order string) {
		properties := map[string]any{"order_id": strings.TrimPrefix(order, "order:")}
		testutil.Must(t, client.Publish(t.Context(), usher.Event{Event: event, UserID: user, Properties: properties}))
	}
	publish(owner, "Ordered", refunded)
	publish(owner, "Ordered", kept)
	s.await("mail", func(s *destination.Status) bool { return s.DeadLetters == 2 })
	mail.set(always(http.StatusOK))
	testutil.Must(t, first.Stop(t.Context()))

	s.track("Page Viewed", inPartition("other", 0, 30_000)...)
	publish(agent, "Refunded", refunded)

	s = siteOf(t, joinNode(t, url, "second", open), client)
	result, err := s.service.Redrive(t.Context(), "mail")
	if err != nil || result.Sent != 1 || result.Skipped[destination.SkipLeft] != 1 {
		t.Errorf("redrive: got %+v, %v; want 1 sent and 1 skipped because it left", result, err)
	}
	if got, want := mail.got(), []string{kept + " entered"}; !slices.Equal(got, want) {
		t.Errorf("deliveries: got %v, want %v", got, want)
	}
}
