package delivery

import (
	"bytes"
	"context"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/usher-audiences/usher"
	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/cluster/node"
	"github.com/usher-audiences/usher/e2e/servers"
	"github.com/usher-audiences/usher/internal/destination"
	"github.com/usher-audiences/usher/internal/destination/preset"
	"github.com/usher-audiences/usher/internal/testutil"
)

const (
	couponRules = `
- {entity: order, id: order_id, events: [Sample Requested], owned: true}
- {audience: coupon, when: {all: [{trait: plan, eq: free}, {not: {event: Order Completed, within: lifetime}}]}}
- {audience: sample, scope: order, when: {event: Sample Requested, within: 1d}}
`
	// couponTriggers take the URLs of four receivers. A single attempt shows that waiting uses none.
	couponTriggers = `
- {destination: push, audience: coupon, mode: trigger, url: '%s', attempts: 1, concurrency: 1}
- {channel: email, url: '%s', address: {trait: email}, consent: none, limit: {count: 1, within: 1d}, attempts: 1}
- {destination: campaign, audience: coupon, channel: email}
- {destination: samples, audience: sample, mode: trigger, require: coupon, url: '%s', map: {key: {formula: userId}}}
- {destination: redriven, audience: coupon, mode: trigger, url: '%s'}
`
)

// outage is an installation in which the users' partition 0 works, while the guests' partition 1 can be stalled.
type outage struct {
	*site
	link *servers.Link // of all nodes
}

func startOutage(t *testing.T) *outage {
	t.Helper()
	cluster := servers.Start(t, servers.Config{Partitions: 2})
	client, err := usher.Connect(cluster.URL(), usher.WithUser("operator", "operator"))
	testutil.Must(t, err)
	t.Cleanup(client.Close)
	link := cluster.NewLink(t)
	o := &outage{siteOf(t, joinNode(t, link.URL(), "first", open), client), link}
	o.applyFirst(couponRules)
	return o
}

// stall keeps the messages of partition 1 from every node.
func (o *outage) stall() {
	prefix := subject.Log(1, "")
	o.link.Set(servers.Downstream, servers.Fault{Lose: func(m *servers.Message) bool {
		isProbe := bytes.Contains(m.Payload, []byte("Usher-Probe")) // of the subject mapping, by a node that starts
		return strings.HasPrefix(m.Subject, prefix) && !isProbe
	}})
}

func userID(name string) string  { return inPartition(name, 0, 1)[0] }
func guestID(name string) string { return inPartition(name+"-device", 1, 1)[0] }

func (o *outage) asGuest(name, event string) {
	testutil.Must(o, o.client.Publish(o.Context(), usher.Event{Event: event, AnonymousID: guestID(name)}))
}

// signUp makes a user a member of "coupon", unless one of the devices has ordered.
func (o *outage) signUp(name string, devices ...string) {
	for _, device := range devices {
		o.send(userID(name), `{"type": "identify", "userId": %q, "anonymousId": %q}`, userID(name), device)
	}
	o.send(userID(name), `{"type": "identify", "userId": %q, "traits": {"plan": "free", "email": "%[1]s@"}}`, userID(name))
}

func (o *outage) rename(from, to string) {
	o.send(userID(to), `{"type": "alias", "userId": %q, "previousId": %q}`, userID(to), userID(from))
	o.awaitEntry(to)
}

func (o *outage) requestSample(name string) {
	id := strings.TrimPrefix(userID("order:"+name), "order:")
	testutil.Must(o, o.client.Publish(o.Context(), usher.Event{Event: "Sample Requested", UserID: userID(name), Properties: map[string]any{"order_id": id}}))
}

func (o *outage) awaitEntry(name string) {
	o.Helper()
	o.until(name+" has entered", func() bool {
		members, err := o.client.Members(o.Context(), "coupon")
		return err == nil && slices.ContainsFunc(members, func(m usher.Transition) bool { return string(m.Key) == userID(name) })
	})
}

// expect waits until each receiver has the messages of some users, and checks that it has no others.
func (o *outage) expect(when string, receivers map[string]*receiver, names ...string) {
	o.Helper()
	var want []string
	for _, name := range names {
		want = append(want, userID(name))
	}
	slices.Sort(want)
	for name, r := range receivers {
		var got []string
		o.until(fmt.Sprintf("%s has reached %v %s", name, want, when), func() bool {
			got = nil
			for _, c := range r.calls() {
				got = append(got, c.Key)
			}
			return !slices.ContainsFunc(want, func(key string) bool { return !slices.Contains(got, key) })
		})
		slices.Sort(got)
		if !slices.Equal(got, want) {
			o.Errorf("%s %s: got %v, want %v", name, when, got, want)
		}
	}
}

// TestTriggersWaitForTimedOutMerges has guests sign up while their partition is down for longer than a merge waits.
// All enter "signed up, never ordered", but only those who never ordered may get its message.
func TestTriggersWaitForTimedOutMerges(t *testing.T) {
	t.Parallel()
	o := startOutage(t)
	ok := always(http.StatusOK)
	coupons := map[string]*receiver{"push": receive(t, ok), "campaign": receive(t, ok), "crm": receive(t, ok)}
	samples, redriven := receive(t, ok), receive(t, always(http.StatusBadRequest))
	o.applyActive(couponTriggers, coupons["push"].URL, coupons["campaign"].URL, samples.URL, redriven.URL)
	o.background(o.webhook(o.client, preset.Config{Audience: "coupon", URL: coupons["crm"].URL, Mode: preset.Trigger}).Run)
	o.signUp("returning")
	o.expect("before the outage", coupons, "returning")
	o.await("redriven", func(s *destination.Status) bool { return s.DeadLetters == 1 })
	o.asGuest("browser", "Page Viewed")
	o.asGuest("old-browser", "Page Viewed")
	for _, name := range []string{"buyer", "two-devices", "returning", "old-buyer"} {
		o.asGuest(name, "Order Completed")
	}

	o.stall()
	for _, name := range []string{"buyer", "browser", "returning", "old-buyer", "old-browser"} {
		o.signUp(name, guestID(name))
	}
	o.signUp("two-devices", guestID("two-devices"), userID("responsive-device"))
	o.requestSample("buyer")
	o.requestSample("browser")
	for _, name := range []string{"buyer", "browser", "two-devices", "old-buyer", "old-browser"} {
		o.awaitEntry(name)
	}
	o.rename("old-buyer", "new-buyer")
	o.rename("old-browser", "new-browser")
	o.signUp("bystander")
	o.expect("during the outage", coupons, "returning", "bystander")

	second := joinNode(t, o.link.URL(), "second", open)
	testutil.Must(t, o.node.Stop(t.Context()))
	o.site = siteOf(t, second, o.client)
	o.signUp("latecomer")
	o.expect("after a takeover", coupons, "returning", "bystander", "latecomer")
	o.await("redriven", func(s *destination.Status) bool { return s.DeadLetters >= 3 }) // of those three
	redriven.set(ok)
	awaitRedrive := o.background(func(context.Context) error { // it must end by itself
		ctx, cancel := context.WithTimeout(t.Context(), testutil.Timeout)
		defer cancel()
		_, err := o.service.Redrive(ctx, "redriven")
		return err
	})
	o.expect("during the outage", map[string]*receiver{"redriven": redriven}, "bystander", "latecomer")

	o.link.Heal()
	awaitRedrive()
	o.expect("after the outage", coupons, "returning", "bystander", "latecomer", "browser", "new-browser")
	for _, name := range []string{"push", "campaign", "crm", "samples", "redriven"} {
		o.await(name, func(s *destination.Status) bool { return s.Pending == 0 && s.DeadLetters == 0 })
	}
	o.expect("in the end", coupons, "returning", "bystander", "latecomer", "browser", "new-browser")
	o.expect("in the end", map[string]*receiver{"redriven": redriven}, "bystander", "latecomer", "browser", "new-browser")
	o.expect("in the end", map[string]*receiver{"samples": samples}, "browser")
}

// TestTriggerOutlastsAnUnansweredMerge signs up with a call from before its guest's erasure, which gets no response.
// The message waits for the stalled partition, and no longer. A later outage does not hold the user again.
func TestTriggerOutlastsAnUnansweredMerge(t *testing.T) {
	t.Parallel()
	o := startOutage(t)
	push := map[string]*receiver{"push": receive(t, always(http.StatusOK))}
	o.applyActive("{destination: push, audience: coupon, mode: trigger, url: '%s'}", push["push"].URL)
	o.asGuest("ann", "Order Completed")
	called := time.Now().Add(-time.Minute).Format(time.RFC3339)
	testutil.Must(t, node.Forget(t.Context(), o.client.Conn(), usher.UserKey(guestID("ann"))))

	o.stall()
	o.send(userID("ann"), `{"type": "identify", "userId": %q, "anonymousId": %q, "timestamp": %q}`, userID("ann"), guestID("ann"), called)
	o.signUp("ann")
	o.awaitEntry("ann")
	o.signUp("bystander")
	o.expect("during the outage", push, "bystander")
	o.link.Heal()
	o.expect("after the outage", push, "bystander", "ann")

	o.stall()
	o.asGuest("passer-by", "Page Viewed") // which leaves the partition behind
	o.send(userID("ann"), `{"type": "identify", "userId": %q, "traits": {"plan": "trial"}}`, userID("ann"))
	o.signUp("ann")
	o.until("her second entry is sent", func() bool { return push["push"].count() == 3 })
	o.link.Heal()
}
