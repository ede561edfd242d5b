package delivery

import (
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/usher-audiences/usher"
	"github.com/usher-audiences/usher/actors"
	"github.com/usher-audiences/usher/actors/session"
	"github.com/usher-audiences/usher/cluster/node"
	"github.com/usher-audiences/usher/internal/bulk/erasure"
	"github.com/usher-audiences/usher/internal/bulk/suppress"
	"github.com/usher-audiences/usher/internal/control"
	"github.com/usher-audiences/usher/internal/testutil"
	"github.com/usher-audiences/usher/internal/testutil/testnode"
)

const reviewRules = `
- {attribute: name, value: {trait: name}}
- {entity: order, id: id, events: [Ordered, Delivered], owned: true, created_by: Ordered}
- {audience: review, scope: order, when: {event: Delivered, within: 1d}}
- destination: review
  audience: review
  channel: email
  map: {key: {formula: key}, userId: {formula: userId}, anonymousId: {formula: anonymousId}, properties: {name: {formula: "user.?name"}}}
`

// guestOrders subscribes the guest of a device, and has a server create the order with the device's id.
func (s *site) guestOrders(device, address string) {
	s.Helper()
	s.send(device, `{"type":"identify","anonymousId":%q,"traits":{"email":%q,"newsletter":true}}`, device, address)
	s.send(device, `{"event":"Ordered","anonymousId":%q,"properties":{"id":%[1]q}}`, device)
	s.awaitState("order:"+device, func(v *actors.Inspection) bool { return v.AnonymousID == device })
}

// logsIn is a server's sign-in, with the members of the user's traits.
func (s *site) logsIn(device, user, traits string) {
	s.Helper()
	s.send(user, `{"type":"identify","userId":%q,"anonymousId":%q,"traits":{%s}}`, user, device, traits)
	s.awaitMerged(device, user)
}

func (s *site) awaitMerged(device, user string) {
	s.Helper()
	s.awaitState(user, func(v *actors.Inspection) bool { return slices.Contains(v.Linked, usher.UserKey(device)) })
}

// awaitState waits until a key's state meets a condition, and the next message would be dated after it.
func (s *site) awaitState(key string, holds func(*actors.Inspection) bool) {
	s.Helper()
	s.until("the state of "+key+" is as expected", func() bool {
		v, err := node.Inspect(s.Context(), s.client.Conn(), usher.UserKey(key))
		return err == nil && holds(v) && time.Now().UnixMilli() > v.At
	})
}

func (s *site) deliverOrder(id string) {
	s.Helper()
	s.send("courier", `{"event":"Delivered","userId":"courier","properties":{"id":%q}}`, id)
}

// wantReviews compares the accepted messages by order, each as "ADDRESS USER NAME".
func (s *site) wantReviews(r *receiver, want map[string]string) {
	s.Helper()
	got := map[string]string{}
	for _, c := range r.calls() {
		got[c.Key] += fmt.Sprint(c.To, " ", c.UserID, " ", c.Properties["name"])
	}
	if !maps.Equal(got, want) {
		s.Errorf("messages: got %q, want %q", got, want)
	}
}

func TestGuestsKeepTheirConsentWhenThePageSignsThemInFirst(t *testing.T) {
	t.Parallel()
	s, r, users := start(t), receive(t, always(http.StatusOK)), names("u", 10)
	s.applyActive(channelRules+campaigns("a"), r.URL, "")
	var want []string
	for i, user := range users {
		device := "device-" + user
		s.send(device, `{"type":"identify","anonymousId":%q,"traits":{"email":"%s@example.com","newsletter":true}}`, device, user)
		s.awaitState(device, func(v *actors.Inspection) bool { return v.Seq > 0 })
		s.signIn(device, user)
		if i%2 == 0 { // otherwise the server's call may overtake the history
			s.awaitMerged(device, user)
		}
		s.logsIn(device, user, "")
		want = append(want, "a "+user+"@example.com")
	}
	s.track("a", users...)
	for _, user := range users {
		s.ends("a", user, "delivered")
	}
	s.wantMail(r, want...)
}

func TestGuestsOrderReachesTheGuestWhoeverSignsIn(t *testing.T) {
	t.Parallel()
	n, r := testnode.Start(t, node.Config{OpenDestination: open}), receive(t, always(http.StatusOK))
	s := connect(t, n)
	s.applyActive(channelRules+reviewRules+campaigns("a"), r.URL, oneADay)
	ends := map[string]string{
		"stranger": "delivered", "page": "delivered", "same": "delivered", "next": "delivered", "refuser": "delivered",
		"withdraws": "no_consent", "blocked": "excluded", "moves": "delivered",
	}
	s.send("dan", `{"type":"identify","userId":"dan","traits":{"email":"dan@example.com","newsletter":false}}`)
	s.awaitState("dan", func(v *actors.Inspection) bool { return v.Seq > 0 })
	for device := range ends {
		s.guestOrders(device, device+"@example.com")
	}
	s.logsIn("stranger", "bob", `"email":"bob@example.com","newsletter":true,"name":"Bob"`)
	s.logsIn("same", "sam", `"email":"Same@Example.com","name":"Sam"`)
	s.logsIn("moves", "mia", `"email":"moves@example.com","name":"Mia"`)
	s.send("mia", `{"type":"identify","userId":"mia","traits":{"email":"moved@example.com"}}`)
	s.logsIn("blocked", "eve", `"email":"eve@example.com","blocked":true`)
	for device, user := range map[string]string{"page": "pat", "refuser": "dan", "withdraws": "wes"} {
		s.signIn(device, user)
		s.awaitMerged(device, user)
	}
	s.send("wes", `{"type":"identify","userId":"wes","origin":"public","traits":{"newsletter":false}}`)
	s.send("next", `{"type":"identify","anonymousId":"next","traits":{"email":"another@example.com","name":"Another"}}`)
	s.send("unnamed", `{"event":"Ordered","anonymousId":"unnamed","properties":{"id":"unnamed"}}`)
	s.logsIn("unnamed", "uma", `"email":"uma@example.com","newsletter":true,"name":"Uma"`)
	ends["unnamed"] = "delivered"

	n.Age()
	s = connect(t, n)
	for id, want := range ends {
		s.deliverOrder(id)
		s.ends("review", "order:"+id, want)
	}
	s.wantReviews(r, map[string]string{
		"order:stranger": "stranger@example.com  <nil>", "order:page": "page@example.com  <nil>", "order:next": "next@example.com  <nil>",
		"order:refuser": "refuser@example.com  <nil>", "order:same": "Same@Example.com sam Sam", "order:unnamed": "uma@example.com uma Uma",
		"order:moves": "moved@example.com mia Mia",
	})
	for _, c := range r.calls() {
		if c.UserID == "" && c.AnonymousID != c.Key {
			t.Errorf("the anonymous id of %s: got %q, want its key, which no other person has", c.Key, c.AnonymousID)
		}
	}
	s.enter("a", "bob", "delivered") // the guest's message has not used his slot
}

func TestGuestsOrderReachesNoOtherPersonOnAnotherChannel(t *testing.T) {
	t.Parallel()
	const sms = "- {channel: sms, url: '%s', address: {trait: phone}, consent: none}\n"
	s, r := start(t), receive(t, always(http.StatusOK))
	s.applyActive(channelRules+sms+strings.Replace(reviewRules, "channel: email", "channel: sms", 1), r.URL, "", r.URL)
	s.guestOrders("shared", "ann@example.com")
	s.logsIn("shared", "bob", `"email":"bob@example.com","phone":"+14155550101","name":"Bob"`)
	s.guestOrders("own", "sam@example.com")
	s.logsIn("own", "sam", `"email":"Sam@Example.com","phone":"+14155550102","name":"Sam"`)
	for id, want := range map[string]string{"shared": "no_address", "own": "delivered"} {
		s.deliverOrder(id)
		s.ends("review", "order:"+id, want)
	}
	s.wantReviews(r, map[string]string{"order:own": "+14155550102 sam Sam"})
}

func TestAddressRecordAppliesToAnOrdersOwnAddress(t *testing.T) {
	t.Parallel()
	s, r := start(t), receive(t, always(http.StatusOK))
	s.applyActive(channelRules+reviewRules, r.URL, oneADay)
	ends := []struct{ device, address, want string }{
		{"bounced", "bounced@example.com", "suppressed"},
		{"unsubscribed", "unsubscribed@example.com", "no_consent"},
		{"phone", "ann@example.com", "delivered"},
		{"laptop", "ann@example.com", "limit_reached"},
	}
	for _, c := range ends {
		s.guestOrders(c.device, c.address)
		s.logsIn(c.device, "user-"+c.device, fmt.Sprintf(`"email":"user-%s@example.com","newsletter":true`, c.device))
	}
	for address, consent := range map[string]string{"bounced@example.com": "", "unsubscribed@example.com": "newsletter"} {
		_, err := suppress.Apply(t.Context(), s.control, control.Actor{Name: "test"}, &suppress.Request{Addresses: []string{address}, Consent: consent})
		testutil.Must(t, err)
	}
	for _, c := range ends {
		s.deliverOrder(c.device)
		s.ends("review", "order:"+c.device, c.want)
	}
	s.wantReviews(r, map[string]string{"order:phone": "ann@example.com  <nil>"})
}

func TestErasingADevicesNextUserSparesTheOrderOfItsFirst(t *testing.T) {
	t.Parallel()
	n, r := testnode.Start(t, node.Config{OpenDestination: open}), receive(t, always(http.StatusOK))
	s := connect(t, n)
	s.applyActive(channelRules+reviewRules, r.URL, "")
	s.guestOrders("kiosk", "ann@example.com")
	s.logsIn("kiosk", "ann", `"name":"Ann"`)
	s.send("kiosk", `{"event":"Ordered","anonymousId":"kiosk","properties":{"id":"bob"}}`)
	s.awaitState("order:bob", func(v *actors.Inspection) bool { return v.Seq > 0 })
	s.logsIn("kiosk", "bob", "")
	s.send("kiosk", `{"event":"Ordered","anonymousId":"kiosk","properties":{"id":"later"}}`)
	s.awaitState("order:later", func(v *actors.Inspection) bool { return v.Seq > 0 })
	n.Age()
	s = connect(t, n)

	forget := func(user usher.UserKey) (lines []string) {
		_, err := erasure.Erase(t.Context(), s.control, control.Actor{Name: "test"}, &erasure.Request{
			Keys: []usher.UserKey{user}, Linked: true,
			Each: func(r erasure.Result) error {
				lines = append(lines, fmt.Sprint(r.Key, " erases ", r.Entities, " spares ", r.Spared))
				return nil
			},
		})
		testutil.Must(t, err)
		return lines
	}
	want := []string{"bob erases [order:bob] spares []", "kiosk erases [order:later] spares [order:kiosk]"}
	if got := forget("bob"); !slices.Equal(got, want) {
		t.Errorf("erasing bob: got %q, want %q", got, want)
	}
	s.deliverOrder("kiosk")
	s.ends("review", "order:kiosk", "delivered")
	s.wantReviews(r, map[string]string{"order:kiosk": "ann@example.com ann Ann"})
	if got, want := forget("ann"), []string{"ann erases [order:kiosk] spares []"}; !slices.Equal(got, want) {
		t.Errorf("erasing ann: got %q, want %q", got, want)
	}
}

// This is the example of docs/campaigns.md. A reminder is pending while its condition has a deadline.
func TestIdentifyLetsAnOrderUnderANewUserIDCancelTheGuestsReminder(t *testing.T) {
	t.Parallel()
	s := start(t)
	s.applyActive(`{audience: abandoned, when: {sequence: [{event: Checkout Started}, {absent: [Order Completed, Checkout Started], for: 15m}], lasts: 1d}}`)
	const (
		identify = `{"type":"identify","userId":%q,"anonymousId":%q}`
		fromPage = `{"type":"identify","userId":%q,"anonymousId":%q,"origin":"public"}`
		order    = `{"event":"Order Completed","userId":%q,"anonymousId":%q}`
	)
	pending := func(v *actors.Inspection) bool {
		return slices.ContainsFunc(v.Conditions, func(c session.ConditionCount) bool {
			return c.Changes != nil && strings.Contains(c.Condition, "Checkout")
		})
	}
	for device, c := range map[string]struct {
		calls    []string
		reminded bool
	}{
		"identify-first":  {[]string{identify, order}, false},
		"order-first":     {[]string{order, identify}, false},
		"page-identifies": {[]string{order, fromPage}, false},
		"order-alone":     {[]string{order}, true},
		"identify-alone":  {[]string{identify}, true},
	} {
		user := "new-" + device
		s.send(device, `{"event":"Checkout Started","anonymousId":%q,"origin":"public"}`, device)
		s.awaitState(device, pending)
		for _, call := range c.calls {
			s.send(user, call, user, device)
		}
		s.awaitState(user, func(v *actors.Inspection) bool {
			merges := len(c.calls) > 1 || c.calls[0] == identify
			return v.Session != nil && (!merges || v.Session.Events == len(c.calls)+1)
		})
		reminded := false
		for _, key := range []string{device, user} {
			v, err := node.Inspect(t.Context(), s.client.Conn(), usher.UserKey(key))
			testutil.Must(t, err)
			reminded = reminded || pending(v)
		}
		if reminded != c.reminded {
			t.Errorf("%s: a reminder is pending: got %v, want %v", device, reminded, c.reminded)
		}
	}
}
