package session_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/usher-audiences/usher/actors/session"
	"github.com/usher-audiences/usher/rules"
	"github.com/usher-audiences/usher/rules/membership"
)

const (
	contactRules = `
- {consent: news}
- {entity: order, id: order_id, events: ["Order *"], owned: true%s}
- {audience: shipped, scope: order, when: {event: Order Shipped, within: lifetime}}
`
	createdByPlacing = ", created_by: Order Placed"
	onDevice         = `"anonymousId":"d"`
	guestsTraits     = `"type":"identify","traits":{"email":"ann@example.com","news":true,"name":"Ann","contact":{"phone":"+14155550100","street":"Elm"}}`
	guestsContact    = "map[contact.phone:+14155550100 email:ann@example.com news:true]"
)

func newContactRun(t *testing.T, declaration string) *entityRun {
	t.Helper()
	r := newEntityRun(t)
	channels := []rules.Channel{{Name: "email", Address: "email", Consent: "news"}, {Name: "sms", Address: "contact.phone"}}
	r.rs = compileYAML(t, 1, fmt.Sprintf(contactRules, declaration)).WithChannels(channels, nil)
	return r
}

func TestServerGivesAGuestsOrderTheirAddresses(t *testing.T) {
	t.Parallel()
	const (
		fromPage = `"origin":"public",`
		next     = onDevice + `,"type":"identify","traits":{"email":"next@example.com"}`
		signsIn  = onDevice + `,"type":"identify","userId":"bob"`
		guest    = onDevice + "," + guestsTraits
	)
	placed, shipped := onDevice+","+ofOrder("Placed", 1), onDevice+","+ofOrder("Shipped", 1)
	backdated := `"timestamp":"` + membership.FormatTime(start) + `",`
	for name, c := range map[string]struct {
		declaration string
		calls       []string
		want        string
	}{
		"a server's order":                  {createdByPlacing, []string{guest, placed}, guestsContact},
		"a page's order":                    {createdByPlacing, []string{guest, fromPage + placed}, "map[]"},
		"a page's order, then the server's": {createdByPlacing, []string{guest, fromPage + placed, placed}, guestsContact},
		"a page's address":                  {createdByPlacing, []string{fromPage + guest, placed}, "map[]"},
		"a consent without an address":      {createdByPlacing, []string{onDevice + `,"type":"identify","traits":{"news":true}`, placed}, "map[]"},
		"a user's order":                    {createdByPlacing, []string{`"userId":"ann",` + guestsTraits, `"userId":"ann",` + placed}, "map[]"},
		"no creating event":                 {createdByPlacing, []string{placed, guest, shipped}, "map[]"},
		"another guest's claim":             {createdByPlacing, []string{`"anonymousId":"e",` + ofOrder("Placed", 1), guest, placed}, "map[]"},
		"an id of many guests":              {createdByPlacing, []string{`"anonymousId":"guest",` + guestsTraits, `"anonymousId":"guest",` + ofOrder("Placed", 1)}, "map[]"},
		"a repeated order":                  {createdByPlacing, []string{guest, placed, next, placed}, guestsContact},
		"a sign-in after the order":         {createdByPlacing, []string{guest, placed, signsIn}, guestsContact},
		"an order from before a sign-in":    {createdByPlacing, []string{guest, signsIn, next, backdated + placed}, "map[]"},
		"an order after a sign-in":          {createdByPlacing, []string{next, signsIn, guest, placed}, guestsContact},
		"a later event after a sign-in":     {"", []string{placed, signsIn, next, shipped}, "map[]"},
		"a user replaces the guest":         {"", []string{guest, placed, `"userId":"ann",` + shipped}, "map[]"},
	} {
		r := newContactRun(t, c.declaration)
		for _, call := range c.calls {
			r.send(call)
		}
		if got := r.load("order:1").View(); fmt.Sprint(got.Contact) != c.want || len(got.Traits) > 0 {
			t.Errorf("%s: got the contact %v and the traits %v, want %s and none", name, got.Contact, got.Traits, c.want)
		}
	}
}

func TestOrdersConsentKeepsItsDate(t *testing.T) {
	t.Parallel()
	r := newContactRun(t, createdByPlacing)
	r.send(onDevice, guestsTraits)
	granted := r.at
	r.pass(1)
	r.send(onDevice, ofOrder("Placed", 1))
	got, _ := r.load("order:1").Contact(r.ev, r.at, session.ContactQuery{Channel: "email", Address: "email", Consent: "news"})
	if got.Address != "ann@example.com" || !got.Consents || got.GrantedAt != granted {
		t.Errorf("got %+v, want the guest's address, and the grant of %d", got, granted)
	}
}

func TestHandOverSparesAnOrderFromItsDevicesErasure(t *testing.T) {
	t.Parallel()
	for _, declaration := range []string{"", createdByPlacing} {
		for _, later := range []string{"", `"userId":"ann",` + onDevice} {
			r := newContactRun(t, declaration)
			r.send(onDevice, ofOrder("Placed", 1))
			r.send(onDevice, `"type":"identify","userId":"ann"`)
			if later != "" {
				r.send(later, ofOrder("Placed", 1))
			}
			r.wantErased("d", "order:1")
			r.deliver(rules.EncodeHandOver("order:1", session.WriterHash("stranger"), "stranger", r.at))
			for range 2 {
				r.deliver(rules.EncodeHandOver("order:1", session.WriterHash("d"), "ann", r.at))
			}
			r.wantErased("d")
			r.wantErased("ann", "order:1")
			r.send(`"userId":"ann","origin":"public"`, ofOrder("Shipped", 1))
			r.want("order:1 entered shipped ann/")
			if strings.Contains(string(r.stored["order:1"]), "stranger") {
				t.Error("an id that never owned the order has handed it over")
			}
		}
	}
}
