package delivery

import (
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"github.com/usher-audiences/usher"
	"github.com/usher-audiences/usher/actors/partition"
	"github.com/usher-audiences/usher/bus"
	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/cluster/node"
	"github.com/usher-audiences/usher/internal/control"
	"github.com/usher-audiences/usher/internal/destination"
	"github.com/usher-audiences/usher/internal/destination/outbound"
	"github.com/usher-audiences/usher/internal/destination/preset"
	"github.com/usher-audiences/usher/internal/report/funnel"
	"github.com/usher-audiences/usher/internal/testutil"
	"github.com/usher-audiences/usher/internal/testutil/testnode"
	"github.com/usher-audiences/usher/rules"
)

const (
	// channelRules take the receiver's URL, and further fields of the channel.
	channelRules = `
- {consent: newsletter}
- {audience: blocked, when: {trait: blocked, eq: true}}
- {channel: email, url: '%s', address: {trait: email}, consent: newsletter, exclude: blocked, %s}
`
	oneADay = "limit: {count: 1, within: 1d}"
)

// campaigns returns an audience and a destination for each event, all with its name.
func campaigns(events ...string) (text string) {
	for _, event := range events {
		text += fmt.Sprintf("- {audience: %s, when: {event: %[1]s, within: 7d}}\n- {destination: %[1]s, audience: %[1]s, channel: email}\n", event)
	}
	return text
}

func connect(t *testing.T, n *testnode.Node) *site {
	t.Helper()
	client, err := usher.FromConn(n.Conn().NATS())
	testutil.Must(t, err)
	t.Cleanup(client.Close)
	return siteOf(t, n.Node, client)
}

func (s *site) applyActive(format string, args ...any) {
	s.Helper()
	s.apply(format, args...)
	revision, err := s.control.Conn().Definitions().Newest(s.Context())
	testutil.Must(s, err)
	_, err = node.AwaitApplied(s.Context(), s.client.Conn(), revision)
	testutil.Must(s, err)
}

func (s *site) send(key, format string, args ...any) {
	s.Helper()
	testutil.Must(s, s.client.PublishRaw(s.Context(), usher.UserKey(key), fmt.Appendf(nil, format, args...)))
}

// subscribe gives users an address, which is their name and "@", and the consent.
func (s *site) subscribe(users ...string) {
	s.Helper()
	for _, user := range users {
		s.send(user, `{"type":"identify","userId":%q,"traits":{"email":"%[1]s@","newsletter":true}}`, user)
	}
}

// signIn merges a device into a user, with a public key.
func (s *site) signIn(device, user string) {
	s.Helper()
	s.send(user, `{"type":"identify","userId":%q,"anonymousId":%q,"origin":"public"}`, user, device)
}

// awaitOutcome waits until a key's page shows how a campaign's latest message ended.
func (s *site) awaitOutcome(campaign, key string) (last destination.Delivery) {
	s.Helper()
	s.until(campaign+" has ended for "+key, func() bool {
		all, _ := s.service.Deliveries(s.Context(), []usher.UserKey{usher.UserKey(key)})
		i := slices.IndexFunc(all, func(d destination.Delivery) bool { return d.Destination == campaign })
		if i >= 0 {
			last = all[i]
		}
		return i >= 0 && last.Outcome != destination.OutcomePending
	})
	return last
}

// ends compares the skip reason or the outcome of a campaign's latest message.
func (s *site) ends(campaign, key, want string) {
	s.Helper()
	if last := s.awaitOutcome(campaign, key); last.Reason != want && string(last.Outcome) != want {
		s.Fatalf("%s for %s: got %s %s, want %s", campaign, key, last.Outcome, last.Reason, want)
	}
}

func (s *site) enter(campaign, user, want string) {
	s.Helper()
	s.track(campaign, user)
	s.ends(campaign, user, want)
}

// wantMail compares the accepted messages, each as "AUDIENCE ADDRESS", in any order.
func (s *site) wantMail(r *receiver, want ...string) {
	s.Helper()
	var got []string
	for _, c := range r.calls() {
		got = append(got, c.Audience+" "+c.To)
	}
	slices.Sort(got)
	if !slices.Equal(got, slices.Sorted(slices.Values(want))) {
		s.Errorf("messages: got %q, want %q", got, want)
	}
}

func TestSkippedMessagesHaveAReasonAndUseNoSlot(t *testing.T) {
	t.Parallel()
	s, r := start(t), receive(t, always(http.StatusOK))
	s.applyActive(channelRules+campaigns("browse", "checkout"), r.URL, oneADay)
	s.subscribe("fine", "withdrew", "blocked")
	s.send("page", `{"type":"identify","userId":"page","origin":"public","traits":{"email":"stranger@"}}`)
	s.send("device", `{"type":"identify","anonymousId":"device","traits":{"email":"stranger@","newsletter":true}}`)
	s.signIn("device", "merged")
	s.send("silent", `{"type":"identify","userId":"silent","traits":{"email":"silent@"}}`)
	s.send("silent", `{"type":"identify","userId":"silent","origin":"public","traits":{"newsletter":true}}`)
	s.send("withdrew", `{"type":"identify","userId":"withdrew","origin":"public","traits":{"newsletter":false}}`)
	testutil.Must(s, s.client.UpdateTraits(t.Context(), "blocked", map[string]any{"blocked": true}))
	ends := map[string]string{"fine": "delivered", "page": "no_address", "merged": "no_address", "silent": "no_consent", "withdrew": "no_consent", "blocked": "excluded"}
	users := slices.Sorted(maps.Keys(ends))
	s.track("browse", users...)
	for user, want := range ends {
		s.ends("browse", user, want)
	}
	report, err := funnel.Read(t.Context(), s.node.Conn(), s.service, "browse")
	testutil.Must(s, err)
	want := map[destination.Skip]int{destination.SkipNoConsent: 2, destination.SkipExcluded: 1}
	if got := report.Overall; got.Delivered != 1 || got.NoAddress != 2 || !maps.Equal(got.Skipped, want) {
		t.Errorf("the funnel: got %+v, want 1 delivered, 2 without an address and %v", got, want)
	}

	s.subscribe(users...)
	testutil.Must(s, s.client.UpdateTraits(t.Context(), "blocked", map[string]any{"blocked": false}))
	s.track("checkout", users...)
	s.ends("checkout", "fine", "limit_reached")
	s.until("the others have their message", func() bool { return r.count() >= len(users) })
	s.wantMail(r, "browse fine@", "checkout page@", "checkout merged@", "checkout silent@", "checkout withdrew@", "checkout blocked@")
}

func TestHeldOutUsersUseNoSlot(t *testing.T) {
	t.Parallel()
	s, r, users := start(t), receive(t, always(http.StatusOK)), names("u", 40)
	s.applyActive(channelRules+campaigns("b")+`- {audience: a, when: {event: a, within: 1d}, holdout: {percent: 50}}
- {destination: a, audience: a, channel: email}`, r.URL, oneADay)
	s.subscribe(users...)
	s.track("a", users...)
	s.until("a treated user has a message", func() bool { return r.count() > 0 })
	s.track("b", users...)
	s.await("b", func(s *destination.Status) bool { return s.Delivered > 0 && s.Pending == 0 && r.count() >= len(users) })
	s.wantEach(r, users, 1)
}

// wantEach checks how many distinct messages each user has got.
func (s *site) wantEach(r *receiver, users []string, want int) {
	s.Helper()
	got, seen := map[string]int{}, map[string]bool{}
	for _, c := range r.calls() {
		if !seen[c.ID] {
			got[c.To]++
		}
		seen[c.ID] = true
	}
	for _, user := range users {
		if got[user+"@"] != want {
			s.Errorf("messages to %s: got %d, want %d", user, got[user+"@"], want)
		}
	}
}

func TestOnlySurelyUndeliveredMessagesReleaseTheirSlot(t *testing.T) {
	t.Parallel()
	responses := map[string][]int{"rejected": {400}, "retried": {503, 200}, "unsure": {500, 503, 400}, "unavailable": {503, 400}}
	s, r := start(t), receive(t, func(c *call) int {
		if len(responses[c.Key]) == 0 {
			return http.StatusOK
		}
		status := responses[c.Key][0]
		responses[c.Key] = responses[c.Key][1:]
		return status
	})
	s.applyActive(channelRules+campaigns("a", "b")+`- {audience: broken, when: {event: broken, within: 1d}}
- {destination: broken, audience: broken, channel: email, map: {x: {formula: data.missing}}}`, r.URL, oneADay)
	s.subscribe("rejected", "retried", "unsure", "unavailable")
	s.enter("broken", "rejected", "failed")
	s.track("a", "rejected", "retried", "unsure", "unavailable")
	for user, want := range map[string][2]string{
		"rejected": {"failed", "delivered"}, "retried": {"delivered", "limit_reached"},
		"unsure": {"failed", "limit_reached"}, "unavailable": {"failed", "delivered"},
	} {
		s.ends("a", user, want[0])
		s.enter("b", user, want[1])
	}
	redriven, err := s.service.Redrive(t.Context(), "a")
	if err != nil || redriven.Sent != 1 || redriven.Skipped[destination.SkipLimitReached] != 2 {
		t.Errorf("the redrive: got %+v, %v; want one sent and two over the limit", redriven, err)
	}
	s.wantMail(r, "b rejected@", "a retried@", "a unsure@", "b unavailable@")
}

func TestLimitCountsAPersonAcrossSignInsOrdersAndRestarts(t *testing.T) {
	t.Parallel()
	n, r := testnode.Start(t, node.Config{OpenDestination: open}), receive(t, always(http.StatusOK))
	s := connect(t, n)
	s.subscribe("ann", "bob")
	s.applyActive(channelRules+campaigns("a", "b")+`- {entity: order, id: id, events: [Ordered], owned: true, created_by: Ordered}
- {audience: review, scope: order, when: {event: Ordered, within: 1d}}
- {destination: review, audience: review, channel: email}`, r.URL, "limit: {count: 2, within: 7d}")
	s.send("phone", `{"type":"identify","anonymousId":"phone","traits":{"email":"guest@","newsletter":true}}`)
	s.send("phone", `{"event":"a","anonymousId":"phone"}`)
	s.send("laptop", `{"event":"a","anonymousId":"laptop","origin":"public"}`)
	s.ends("a", "phone", "delivered")
	s.ends("a", "laptop", "no_address")
	s.signIn("phone", "ann")
	s.signIn("laptop", "bob")
	s.ends("a", "ann", "merged")
	s.ends("a", "bob", "delivered")

	n.Age()
	s = connect(t, n)
	for i, want := range []string{"delivered", "limit_reached"} {
		s.send("ann", `{"event":"Ordered","userId":"ann","properties":{"id":%d}}`, i+1)
		s.ends("review", fmt.Sprint("order:", i+1), want)
	}
	restored := startSite(t, restore(s, s.backup()))
	testutil.Must(restored, restored.service.Resume(t.Context(), "b"))
	restored.enter("b", "ann", "limit_reached")
	restored.enter("b", "bob", "delivered")
	s.wantMail(r, "a guest@", "a bob@", "review ann@", "b bob@")
}

func TestErasureRemovesSlotsAndDropsLateReservations(t *testing.T) {
	t.Parallel()
	s, r := start(t), receive(t, always(http.StatusOK))
	s.applyActive(channelRules+campaigns("a", "b"), r.URL, oneADay)
	s.subscribe("ann")
	s.enter("a", "ann", "delivered")
	s.erase("ann")
	p := rules.KeyGroup("ann", s.node.Installation().Partitions)
	slot := rules.Slot{Channel: "email", Message: "late", Until: time.Now().Add(time.Hour).UnixMilli()}
	s.until("the log has no reservation", func() bool {
		left := 0
		err := s.node.Conn().Transfers(t.Context(), p, func(uint64, *partition.Transfer) { left++ })
		return err == nil && left == 0
	})
	seen := time.Now().Add(-time.Hour).UnixMilli()
	js, err := jetstream.New(s.node.Conn().NATS())
	testutil.Must(s, err)
	stored, err := js.Publish(t.Context(), subject.Log(p, subject.KindTransfers), partition.EncodeReservation("ann", seen, slot, 1))
	testutil.Must(s, err)
	s.until("the reservation is read", func() bool {
		user, err := node.Inspect(t.Context(), s.client.Conn(), "ann")
		if err == nil && user.Seq != 0 {
			t.Fatalf("the erased user's last message: got %d, want none", user.Seq)
		}
		return err == nil && user.Read >= stored.Sequence
	})
	s.track("Returned", "ann")
	s.subscribe("ann")
	s.enter("b", "ann", "delivered")
}

func TestResumedCampaignSkipsStaleEntriesAndFollowsItsChannel(t *testing.T) {
	t.Parallel()
	s, old, r := start(t), receive(t, always(http.StatusOK)), receive(t, always(http.StatusOK))
	s.applyActive(channelRules+campaigns("a"), old.URL, "")
	s.subscribe("ann", "bob")
	testutil.Must(s, s.service.Pause(t.Context(), "a"))
	at := time.Now().Add(-2 * time.Hour)
	_, err := s.node.Conn().NATS().RequestWithContext(t.Context(), "transitions.a.ann", fmt.Appendf(nil,
		`{"type":"entered","audience":"a","version":1,"key":"ann","userId":"ann","n":1,"position":"%d-1-0","at":%q,"cause":"event"}`, at.UnixMilli(), at.Format(time.RFC3339)))
	testutil.Must(s, err)
	s.track("a", "bob")
	testutil.Must(s, s.service.Resume(t.Context(), "a"))
	s.ends("a", "ann", "expired")
	s.ends("a", "bob", "delivered")

	old.set(always(http.StatusUnauthorized))
	s.subscribe("cy")
	s.track("a", "cy")
	s.apply(channelRules, r.URL, "")
	s.ends("a", "cy", "delivered")
	s.wantMail(r, "a cy@")
}

// TestLimitHoldsAcrossTwoSendingNodes lets each node run one campaign, and enters both at once.
func TestLimitHoldsAcrossTwoSendingNodes(t *testing.T) {
	t.Parallel()
	url, _ := startServers(&site{TB: t})
	var s *site
	for _, name := range []string{"a", "b"} {
		n := testnode.Start(t, node.Config{
			Name: name, NATS: &bus.Config{URL: url, User: "usher", Password: "usher"},
			OpenDestination: func(d preset.Config) (preset.Sender, error) {
				if d.Name != name && (d.Name != "" || name != "a") { // a delegated test of a draft has no name
					return nil, outbound.ErrSecret
				}
				return open(d)
			},
		})
		s = connect(t, n)
	}
	r, users := receive(t, always(http.StatusOK)), names("u", 100)
	s.applyActive(channelRules+strings.ReplaceAll(campaigns("a", "b"), "event: b", "event: a"), r.URL, oneADay+", test_addresses: [qa]")
	s.subscribe(users...)
	s.await("a", is(destination.StateRunning))
	s.await("b", is(destination.StateRunning))
	s.track("a", users...)
	for _, name := range []string{"a", "b"} {
		s.await(name, func(s *destination.Status) bool { return s.Delivered+s.Skipped[destination.SkipLimitReached] >= 100 })
	}
	s.wantEach(r, users, 1)

	draft := preset.Config{Name: "draft", Audience: "a", Channel: "email"}
	result, err := s.service.Preview(t.Context(), control.Actor{}, draft, destination.TestOptions{SendTo: "qa"})
	if err != nil || result.Response.Outcome != preset.Delivered {
		t.Errorf("a test on the node without the secret: got %+v, %v; want it delivered", result, err)
	}
}

func TestCampaignsShareTheRateWithoutRestarts(t *testing.T) {
	t.Parallel()
	var opened atomic.Int32
	n := testnode.Start(t, node.Config{OpenDestination: func(d preset.Config) (preset.Sender, error) {
		opened.Add(1)
		return open(d)
	}})
	s, r := connect(t, n), receive(t, always(http.StatusOK))
	s.applyActive(channelRules+campaigns("a"), r.URL, "rate: 1/h")
	s.subscribe("ann", "bob")
	s.enter("a", "nobody", "no_address")
	s.enter("a", "ann", "delivered")
	s.applyActive("%s", campaigns("b"))
	s.track("b", "bob")
	// An old event is skipped on arrival, so its outcome shows that the campaign has read bob's entry.
	s.until("bob's entry is stored", func() bool {
		members, err := s.client.Count(t.Context(), "b")
		return err == nil && members == 1
	})
	s.send("old", `{"event":"b","userId":"old","timestamp":%q}`, time.Now().Add(-48*time.Hour).Format(time.RFC3339))
	s.ends("b", "old", "imported")
	s.wantMail(r, "a ann@")
	if got := opened.Load(); got != 2 {
		t.Errorf("started workers: got %d, want 2", got)
	}
}

func TestUnreachableReceiverUsesNoSlot(t *testing.T) {
	t.Parallel()
	s, down, r := start(t), receive(t, nil), receive(t, always(http.StatusOK))
	down.Close()
	s.applyActive(channelRules+campaigns("a"), down.URL, oneADay+", attempts: 1")
	s.subscribe("ann")
	s.enter("a", "ann", "failed")
	s.applyActive(channelRules+campaigns("b"), r.URL, oneADay)
	s.enter("b", "ann", "delivered")
}
