package delivery

import (
	"crypto/rand"
	"crypto/rsa"
	"crypto/x509"
	"encoding/json"
	"encoding/pem"
	"fmt"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/usher-audiences/usher"
	"github.com/usher-audiences/usher/bus"
	"github.com/usher-audiences/usher/cluster/node"
	"github.com/usher-audiences/usher/cluster/recorded"
	"github.com/usher-audiences/usher/internal/bulk/lists"
	"github.com/usher-audiences/usher/internal/bulk/suppress"
	"github.com/usher-audiences/usher/internal/control"
	"github.com/usher-audiences/usher/internal/destination"
	"github.com/usher-audiences/usher/internal/destination/catalog"
	"github.com/usher-audiences/usher/internal/destination/outbound"
	"github.com/usher-audiences/usher/internal/destination/preset"
	"github.com/usher-audiences/usher/internal/testutil"
	"github.com/usher-audiences/usher/internal/testutil/testnode"
)

// asGuest lets a server give an anonymous ID an address and the consent, and enters it into a campaign's audience.
func (s *site) asGuest(campaign, id, address string) {
	s.Helper()
	s.send(id, `{"type":"identify","anonymousId":%q,"traits":{"email":%q,"newsletter":true}}`, id, address)
	s.send(id, `{"event":%q,"anonymousId":%q}`, campaign, id)
}

func (s *site) guestEnds(campaign, id, address, want string) {
	s.Helper()
	s.asGuest(campaign, id, address)
	s.ends(campaign, id, want)
}

func (s *site) uploadList(list usher.AudienceKey, r lists.Request) {
	s.Helper()
	_, err := lists.Upload(s.Context(), s.control, control.Actor{}, list, &r)
	testutil.Must(s, err)
}

func (s *site) applySuppression(r suppress.Request, addresses ...string) {
	s.Helper()
	r.Addresses = addresses
	_, err := suppress.Apply(s.Context(), s.control, control.Actor{}, &r)
	testutil.Must(s, err)
}

// awaitSkips waits until the pages of some IDs show a reason, also one after which the entry is tried again.
func (s *site) awaitSkips(campaign string, reason destination.Skip, ids ...usher.UserKey) {
	s.Helper()
	for _, id := range ids {
		s.until(fmt.Sprintf("%s is skipped as %s", id, reason), func() bool {
			all, _ := s.service.Deliveries(s.Context(), []usher.UserKey{id})
			return slices.ContainsFunc(all, func(d destination.Delivery) bool { return d.Destination == campaign && d.Reason == string(reason) })
		})
	}
}

func TestListedAddressIsExcludedUnderEveryID(t *testing.T) {
	t.Parallel()
	s, r := start(t), receive(t, always(http.StatusOK))
	_, err := s.control.SetAddressIndex(t.Context(), control.Actor{}, []string{"email"})
	testutil.Must(s, err)
	s.uploadList("complaints", lists.Request{Text: "Ann@Example.com\nbob@example.com", ByAddress: true})
	s.uploadList("vip", lists.Request{Text: "cy@example.com", ByAddress: true})
	s.applyActive(strings.Replace(channelRules, "{trait: blocked, eq: true}",
		"{any: [{audience: complaints}, {all: [{audience: vip}, {event: Never}]}]}", 1)+campaigns("a"), r.URL, "")
	s.guestEnds("a", "g1", "ann@example.com", "excluded")
	s.guestEnds("a", "g2", "cy@example.com", "delivered")

	s.uploadList("complaints", lists.Request{Text: "some-id"})
	s.guestEnds("a", "g3", "ann@example.com", "excluded")
	s.uploadList("complaints", lists.Request{Text: "eve@example.com\nann.example.com", ByAddress: true})
	s.guestEnds("a", "mistyped", "ann@example.com", "excluded")
	s.guestEnds("a", "added", "eve@example.com", "excluded")
	s.uploadList("complaints", lists.Request{Text: "bob@example.com\ndee@example.com", ByAddress: true})
	s.guestEnds("a", "g4", "ann@example.com", "delivered")
	s.guestEnds("a", "g5", "bob@example.com", "excluded")
	s.guestEnds("a", "g6", "dee@example.com", "excluded")
	s.wantMail(r, "a cy@example.com", "a ann@example.com")
}

func TestBlocksAndOptOutsHoldForEveryIDAfterErasureAndRestore(t *testing.T) {
	t.Parallel()
	n, r := testnode.Start(t, node.Config{OpenDestination: open}), receive(t, always(http.StatusOK))
	s := connect(t, n)
	s.applyActive(channelRules+campaigns("a")+`- {channel: service, url: '%[1]s', address: {trait: email}, consent: none}
- {entity: order, id: id, events: [Ordered], owned: true, created_by: Ordered}
- {audience: receipt, scope: order, when: {event: Ordered, within: 1d}}
- {destination: receipt, audience: receipt, channel: service}`, r.URL, "")
	for _, user := range []string{"ann", "bob"} {
		s.send(user, `{"type":"identify","userId":%q,"traits":{"email":"%[1]s@example.com","newsletter":true}}`, user)
		s.enter("a", user, "delivered")
	}
	s.send("bob2", `{"type":"identify","userId":"bob2","traits":{"email":"bob@example.com","newsletter":true}}`)
	s.applySuppression(suppress.Request{}, "ANN@example.com")
	s.applySuppression(suppress.Request{Consent: "newsletter"}, "bob@example.com")
	for user, want := range map[string]string{"ann": "suppressed", "bob": "delivered"} {
		s.send(user, `{"event":"Ordered","userId":%q,"properties":{"id":%[1]q}}`, user)
		s.ends("receipt", "order:"+user, want)
	}
	s.erase("ann")
	n.Age()
	s = connect(t, n)

	s = startSite(t, restore(s, s.backup())).site
	testutil.Must(s, s.service.Resume(t.Context(), "a"))
	s.guestEnds("a", "g1", "ann@example.com", "suppressed")
	s.guestEnds("a", "later-grant", "bob@example.com", "delivered")
	s.enter("a", "bob2", "no_consent")
	s.applySuppression(suppress.Request{Clear: true}, "ann@example.com")
	s.guestEnds("a", "g2", "ann@example.com", "delivered")
}

func TestIDsShareTheLimitOfTheirAddress(t *testing.T) {
	t.Parallel()
	const people, devices = 10, 3
	s, r := start(t), receive(t, always(http.StatusOK))
	s.applyActive(channelRules+campaigns("a", "b"), r.URL, oneADay)
	testutil.Must(s, s.service.Pause(t.Context(), "a")) // so that the attempts are concurrent
	ids := names("device", people*devices)
	var want []string
	for i, id := range ids {
		s.asGuest("a", id, fmt.Sprintf("p%d@example.com", i/devices))
		if i%devices == 0 {
			want = append(want, fmt.Sprintf("a p%d@example.com", i/devices))
		}
	}
	testutil.Must(s, s.service.Resume(t.Context(), "a"))
	s.await("a", func(s *destination.Status) bool {
		return s.Delivered+s.Skipped[destination.SkipLimitReached] >= people*devices
	})
	s.wantMail(r, want...)

	// Only the ID that got the message has used its own slot.
	for _, id := range ids {
		s.asGuest("b", id, id+"@example.org")
	}
	got := s.await("b", func(s *destination.Status) bool {
		return s.Delivered+s.Skipped[destination.SkipLimitReached] >= people*devices
	})
	if got.Delivered != people*(devices-1) {
		t.Errorf("messages to new addresses: got %d, want %d", got.Delivered, people*(devices-1))
	}
}

func TestRejectedMessageReleasesItsAddress(t *testing.T) {
	t.Parallel()
	s, r := start(t), receive(t, always(http.StatusBadRequest))
	s.applyActive(channelRules+campaigns("a"), r.URL, oneADay)
	s.guestEnds("a", "g1", "ann@example.com", "failed")
	r.set(always(http.StatusOK))
	s.guestEnds("a", "g2", "ann@example.com", "delivered")
	s.guestEnds("a", "g3", "ann@example.com", "limit_reached")
}

func TestListOfAddressesLosesOnlyTheRefusedOnes(t *testing.T) {
	t.Parallel()
	s, r := start(t), receive(t, always(http.StatusOK))
	s.applyActive("- {channel: email, url: '%s', address: {trait: phones, field: data.to, region: US}, consent: none}\n"+campaigns("a"), r.URL)
	s.applySuppression(suppress.Request{}, "(415) 555-0101")
	s.send("ann", `{"type":"identify","userId":"ann","traits":{"phones":["+1 415 555 0101","415-555-0102","pager 7"]}}`)
	s.send("bob", `{"type":"identify","userId":"bob","traits":{"phones":["14155550101"]}}`)
	s.enter("a", "ann", "delivered")
	s.enter("a", "bob", "suppressed")
	if got, want := fmt.Sprint(r.calls()[0].Data["to"]), "[+14155550102 pager 7]"; got != want {
		t.Errorf("the addresses: got %s, want %s", got, want)
	}
}

func TestUnusableNumberIsSkippedWithoutASlot(t *testing.T) {
	t.Parallel()
	const channel = `- {channel: email, to: klaviyo, url: '%s', credentials: '${KEY}', consent: none, limit: {count: 1, within: 1d},
  address: {trait: phone, field: profile.phone_number, region: US}, test_addresses: [n/a, 415-555-0199]}
`
	s, r := start(t), receive(t, always(http.StatusOK))
	s.applyActive(channel+campaigns("a"), r.URL)
	for user, phone := range map[string]string{"ann": "(415) 555-0101", "bob": "14155550103", "cy": "n/a", "dee": "dee@example.com"} {
		s.send(user, `{"type":"identify","userId":%q,"traits":{"phone":%q}}`, user, phone)
		s.track("a", user)
	}
	s.ends("a", "ann", "delivered")
	s.ends("a", "bob", "delivered")
	s.awaitSkips("a", destination.SkipBadAddress, "cy", "dee")
	s.until("doctor warns", func() bool {
		return slices.ContainsFunc(s.service.Examine(t.Context()), func(f bus.Finding) bool {
			return f.Severity == bus.Warning && strings.Contains(f.Remedy, "address.region")
		})
	})

	var reach *recorded.Forecast
	draft := node.Draft{Channel: "email", Definitions: "{audience: reach, when: {trait: phone, exists: true}, carry: {address: {trait: phone}}}"}
	testutil.Must(s, node.Preview(t.Context(), s.client.Conn(), draft, func(f *recorded.Forecast) { reach = f }))
	if len(reach.Missing) != 1 || reach.Missing[0].Members != 2 {
		t.Errorf("unreachable users: got %+v, want 2", reach.Missing)
	}

	if _, err := s.service.Test(t.Context(), control.Actor{}, "a", &destination.TestOptions{}); control.CodeOf(err) != control.CodeInvalid {
		t.Errorf("a test to n/a: got %v, want a refusal", err)
	}
	for _, o := range []destination.TestOptions{{DryRun: true}, {SendTo: "415-555-0199"}} {
		_, err := s.service.Test(t.Context(), control.Actor{}, "a", &o)
		testutil.Must(s, err)
	}
	s.send("cy", `{"type":"identify","userId":"cy","traits":{"phone":"+44 20 7946 0958"}}`)
	s.applyActive("%s", campaigns("b"))
	s.track("b", "cy")
	s.until("cy has a message", func() bool { return r.count() >= 4 })
	got := fmt.Sprint(r.calls())
	for _, number := range []string{"+14155550101", "+14155550103", "+14155550199", "+442079460958"} {
		if strings.Count(got, "phone_number:"+number) != 1 || strings.Contains(got, "country") {
			t.Errorf("the requests: got %s, want one to %s, and no country", got, number)
		}
	}
}

// pushService stands for FCM. It does not know the tokens that start with "old".
type pushService struct {
	*httptest.Server
	mu     sync.Mutex
	tokens []string // of all requests
}

func (p *pushService) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	w.Header().Set("Content-Type", "application/json")
	if r.URL.Path == "/token" {
		fmt.Fprint(w, `{"access_token": "access-token", "token_type": "Bearer", "expires_in": 3600}`)
		return
	}
	var body struct{ Message struct{ Token string } }
	if err := json.NewDecoder(r.Body).Decode(&body); err != nil {
		w.WriteHeader(http.StatusBadRequest)
		return
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.tokens = append(p.tokens, body.Message.Token); strings.HasPrefix(body.Message.Token, "old") {
		w.WriteHeader(http.StatusNotFound)
		fmt.Fprint(w, `{"error": {"code": 404, "details": [{"errorCode": "UNREGISTERED"}]}}`)
	}
}

func (p *pushService) open(t *testing.T) func(preset.Config) (preset.Sender, error) {
	t.Helper()
	key, err := rsa.GenerateKey(rand.Reader, 1024)
	testutil.Must(t, err)
	account, err := json.Marshal(map[string]string{
		"type": "service_account", "project_id": "shop", "client_email": "push@example.com", "token_uri": p.URL + "/token",
		"private_key": string(pem.EncodeToMemory(&pem.Block{Type: "RSA PRIVATE KEY", Bytes: x509.MarshalPKCS1PrivateKey(key)})),
	})
	testutil.Must(t, err)
	env := func(name string) (string, bool) { return string(account), name == "KEY" }
	return func(d preset.Config) (preset.Sender, error) {
		return catalog.Open(d, outbound.Policy{Env: env, Trusted: true, AllowPrivate: true})
	}
}

func TestUnregisteredTokenIsTriedOnce(t *testing.T) {
	t.Parallel()
	push := new(pushService)
	push.Server = httptest.NewServer(push)
	t.Cleanup(push.Close)
	n := testnode.Start(t, node.Config{OpenDestination: push.open(t)})
	s := connect(t, n)
	s.applyActive("- {channel: email, to: fcm, url: '%s', credentials: '${KEY}', address: {trait: tokens}, consent: none, limit: {count: 2, within: 1d}}\n"+
		campaigns("a", "b", "c", "d"), push.URL)
	install := func(tokens string) {
		s.send("ann", `{"type":"identify","userId":"ann","traits":{"tokens":%s}}`, tokens)
	}
	install(`"old-phone"`)
	s.enter("a", "ann", "unregistered")
	n.Age()
	s = connect(t, n)
	install(`"old-phone"`)
	s.enter("b", "ann", "unregistered")
	install(`["old-phone","old-tablet","new"]`)
	s.enter("c", "ann", "delivered")
	s.enter("d", "ann", "delivered")
	push.mu.Lock()
	defer push.mu.Unlock()
	if want := []string{"old-phone", "old-tablet", "new", "new"}; !slices.Equal(push.tokens, want) {
		t.Errorf("requests: got %q, want %q", push.tokens, want)
	}
}

func TestListedGuestStaysAGuest(t *testing.T) {
	t.Parallel()
	s := start(t)
	_, err := s.control.SetAddressIndex(t.Context(), control.Actor{}, []string{"email"})
	testutil.Must(s, err)
	s.track("Product Added", "cy@example.com")
	for _, id := range []string{"by-address", "by-id", "removed"} {
		s.asGuest("Product Added", id, id+"@example.com")
	}
	s.uploadList("addresses", lists.Request{Text: "by-address@example.com\nCy@example.com", ByAddress: true})
	s.uploadList("ids", lists.Request{Text: "by-id\nremoved\nunknown"})
	isMember := func(list usher.AudienceKey, key usher.UserKey) {
		s.until(fmt.Sprintf("%s is in %s", key, list), func() bool {
			member, err := s.client.IsMember(t.Context(), list, key)
			return err == nil && member
		})
	}
	isMember("addresses", "cy@example.com")
	isMember("addresses", "by-address")
	isMember("ids", "removed")
	isMember("ids", "unknown")
	s.uploadList("ids", lists.Request{Text: "by-id\nunknown"})
	for _, id := range []string{"by-address", "by-id", "removed"} {
		s.signIn(id, "user-"+id)
		isMember("cart", usher.UserKey("user-"+id))
	}
	if user, err := node.Inspect(t.Context(), s.client.Conn(), "unknown"); err != nil || user.UserID != "unknown" {
		t.Errorf("an unknown ID: got %+v, %v; want a user", user, err)
	}
}
