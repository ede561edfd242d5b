package delivery

import (
	"flag"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"
)

var inboxOperation = flag.String("operation", "", "the only operation that TestInboxesGetWhatTheirOwnersExpect performs")

const (
	inboxLimit = 2
	// inboxDefinitions take the receiver's URL and the limit.
	inboxDefinitions = `
- {consent: newsletter}
- {entity: order, id: order_id, events: ["Order *"], owned: true, created_by: Order Placed}
- {channel: email, url: '%s', address: {trait: email}, consent: newsletter, exclude: do-not-contact, limit: {count: %d, within: 7d}}
- {audience: checkout, when: {event: Checked Out, within: 1d}}
- {destination: checkout, audience: checkout, channel: email}
- {audience: thanks, scope: order, when: {event: Order Placed, within: 1d}}
- {destination: thanks, audience: thanks, channel: email}
`
	// offerDefinitions take the receiver's URL.
	offerDefinitions = `
- {consent: unsubscribed, withdrawn: true, granted: [false, null], resubscribe: explicit}
- {channel: offers, url: '%s', address: {trait: email}, consent: unsubscribed}
- {audience: offer, when: {event: Browsed, within: 1d}}
- {destination: offer, audience: offer, channel: offers}
`
)

// inbox is an e-mail address as its owners see it. They know nothing of ids.
type inbox struct {
	address  string
	barred   string // why nothing may ever arrive
	optedOut int    // the step of the latest opt-out, or 0
	due      int    // messages that have yet to arrive
	got      int
}

// login is one of the ids under which a site knows an inbox.
type login struct {
	id      string
	inbox   *inbox
	granted int // the step of its consent, or 0 after its withdrawal
}

// refusal says, in the owner's words, why a message under this id would be unwelcome. It is empty if one is due.
func (l *login) refusal() string {
	switch in := l.inbox; {
	case in.barred != "":
		return in.barred
	case l.granted == 0 || l.granted < in.optedOut:
		return "I have unsubscribed"
	case in.got+in.due >= inboxLimit:
		return "I have had this week's messages"
	}
	return ""
}

// town extends the shop with inboxes that several ids share.
type town struct {
	*shop
	step     int
	list     []string          // the rows of the do-not-contact list
	inboxes  map[string]*inbox // by address
	refusals map[string]string // by id
}

// TestInboxesGetWhatTheirOwnersExpect checks, for each inbox: nothing after I have refused, under whichever id; no
// more than the limit; nothing twice; and what was due arrives.
func TestInboxesGetWhatTheirOwnersExpect(t *testing.T) {
	t.Parallel()
	w := &town{shop: &shop{model: newModel(t)}, inboxes: map[string]*inbox{}, refusals: map[string]string{}}
	w.mail.set(w.read)
	w.run("find", "--index", "email")
	w.run("upload", "do-not-contact", w.write("ids.txt", "c0\n"))
	w.run("apply", "--yes", w.write("town.yaml", fmt.Sprintf(inboxDefinitions, w.mail.URL, inboxLimit)))
	operations := map[string]func(){
		"listed guest": w.listedGuest, "second device": w.secondDevice, "family": w.family, "notices": w.vendorNotices,
		"listed ids": w.listedIDs, "late address": w.lateAddress, "unsubscribed": w.unsubscribedTrait, "crowd": w.crowd,
	}
	order := slices.Repeat(slices.Sorted(maps.Keys(operations)), *modelRounds)
	w.random.Shuffle(len(order), func(i, j int) { order[i], order[j] = order[j], order[i] })
	if *inboxOperation != "" {
		order = []string{*inboxOperation}
	}
	for _, name := range order {
		w.locked(func() { w.doing = name })
		operations[name]()
		w.awaitInboxes()
	}
	w.stop()
}

// read is the vendor, who passes each message to its inbox.
func (w *town) read(c *call) int {
	w.locked(func() {
		in := w.inboxes[strings.ToLower(c.To)]
		switch {
		case w.sent[c.ID]:
			w.Errorf("%s: %s got the same message twice", w.doing, c.To)
		case in == nil:
			w.Errorf("%s: a message went to %q, which nobody gave", w.doing, c.To)
		case in.due == 0:
			w.Errorf("%s: %s got %q under the id %s, want nothing: %s", w.doing, c.To, c.Audience, c.Key, w.refusals[c.Key])
		default:
			in.due--
			in.got++
		}
		w.sent[c.ID] = true
	})
	return http.StatusOK
}

func (w *town) awaitInboxes() {
	w.Helper()
	w.evaluated()
	w.until("what was due has arrived after "+w.doing, func() (done bool) {
		w.locked(func() {
			done = !slices.ContainsFunc(slices.Collect(maps.Values(w.inboxes)), func(in *inbox) bool { return in.due > 0 })
		})
		return done
	})
}

func (w *town) newInbox() *inbox {
	in := &inbox{address: w.id("person") + "@example.com"}
	w.locked(func() { w.inboxes[in.address] = in })
	return in
}

// next begins a step. Each step is later than the one before by the servers' clock, too.
func (w *town) next() int {
	w.evaluated()
	w.step++
	ended := time.Now().UnixMilli()
	w.until("the millisecond has ended", func() bool { return time.Now().UnixMilli() > ended })
	return w.step
}

// subscribe records an inbox and its consent under a new id. People do not always type their address in the same case.
func (w *town) subscribe(kind string, in *inbox) *login {
	l := &login{id: w.id(kind), inbox: in, granted: w.next()}
	address := in.address
	if w.random.IntN(3) == 0 {
		address = strings.ToUpper(address)
	}
	w.send(l.id, traits(`"email": %q, "newsletter": true`, address))
	return l
}

func (w *town) unsubscribe(l *login) {
	if step := w.next(); l.granted != 0 {
		l.granted, l.inbox.optedOut = 0, step
	}
	w.send(l.id, byPage, traits(`"newsletter": false`))
}

func (w *town) reportOptOut(in *inbox) {
	in.optedOut = w.next()
	w.run("suppress", in.address, "--consent", "newsletter")
}

func (w *town) reportBounce(in *inbox) {
	in.barred = "my address bounces"
	w.run("suppress", in.address)
}

func (w *town) listAddress(in *inbox) {
	in.barred = "I am on the do-not-contact list"
	w.list = append(w.list, in.address)
	w.run("upload", "do-not-contact", w.write("list.txt", strings.Join(w.list, "\n")+"\n"), "--by-address", "--yes")
}

// predict notes whether an id's next entry is due a message.
func (w *town) predict(l *login) {
	w.locked(func() {
		if w.refusals[l.id] = l.refusal(); w.refusals[l.id] == "" {
			l.inbox.due++
		}
	})
}

// checkOut enters each id into the campaign, and waits until its message is sent or skipped.
func (w *town) checkOut(logins ...*login) {
	w.Helper()
	for _, l := range logins {
		w.evaluated()
		w.predict(l)
		w.send(l.id, byPage, `"event": "Checked Out"`)
		w.awaitOutcome("checkout", l.id)
		w.awaitInboxes()
	}
}

func (w *town) listedGuest() {
	known, unknown := w.newInbox(), w.newInbox()
	customer := w.subscribe("customer", known)
	w.listAddress(known)
	w.listAddress(unknown)
	w.inOutage(func() {})
	w.checkOut(customer, w.subscribe("guest", known), w.subscribe("guest", unknown), w.subscribe("guest", w.newInbox()))
}

// secondDevice exceeds the limit on three devices. Another person unsubscribes on one device, and later subscribes anew.
func (w *town) secondDevice() {
	eager, leaving := w.newInbox(), w.newInbox()
	w.checkOut(w.subscribe("guest", eager), w.subscribe("guest", eager), w.subscribe("guest", eager))
	phone, laptop, tablet := w.subscribe("guest", leaving), w.subscribe("guest", leaving), w.subscribe("guest", leaving)
	w.unsubscribe(phone)
	w.checkOut(laptop)
	w.checkOut(w.subscribe("guest", leaving), tablet)
}

// family shares an inbox. The opt-out outlasts the erasure of the customer who made it.
func (w *town) family() {
	in := w.newInbox()
	mother, father, child := w.subscribe("customer", in), w.subscribe("customer", in), w.subscribe("customer", in)
	w.checkOut(mother)
	w.unsubscribe(father)
	w.evaluated()
	w.run("forget", father.id)
	w.checkOut(child)
}

func (w *town) vendorNotices() {
	complains, bounces := w.newInbox(), w.newInbox()
	logins := []*login{w.subscribe("customer", complains), w.subscribe("guest", complains), w.subscribe("customer", bounces)}
	w.reportOptOut(complains)
	w.reportBounce(bounces)
	w.send(logins[0].id, traits(`"email": %q, "newsletter": true`, complains.address)) // a login resends the profile
	w.checkOut(append(logins, w.subscribe("guest", bounces))...)
}

// listedIDs lists a guest, who then signs in, and a customer whose id is the listed address.
func (w *town) listedIDs() {
	guest, named, other := w.subscribe("guest", w.newInbox()), w.newInbox(), w.newInbox()
	w.send(named.address, traits(`"email": %q, "newsletter": true`, other.address))
	w.evaluated()
	w.listAddress(guest.inbox)
	w.listAddress(named)
	other.barred = named.barred
	w.checkOut(&login{id: named.address, inbox: other})

	// The checkout reaches the customer only if the sign-in is accepted.
	customer := w.id("customer")
	w.checkOut(guest)
	w.send(customer, `"type": "identify", "anonymousId": "`+guest.id+`"`)
	w.evaluated()
	if members := w.run("members", "checkout"); !strings.Contains(members, "\n"+customer+",") {
		w.Errorf("%s: the members lack %s, who has signed in as a listed guest:\n%s", w.doing, customer, members)
	}
}

// lateAddress sends the page's event first, and the server's address once the entry has been skipped.
func (w *town) lateAddress() {
	barred := w.newInbox()
	w.reportOptOut(barred)
	w.listAddress(barred)
	logins := []*login{
		{id: w.id("guest"), inbox: w.newInbox()}, {id: w.id("customer"), inbox: w.newInbox()}, {id: w.id("customer"), inbox: barred},
	}
	buyer, order := &login{id: w.id("customer"), inbox: w.newInbox()}, w.id("o")
	w.send(buyer.id, ofOrder("Placed", order, ""))
	w.awaitOutcome("thanks", "order:"+order)
	for _, l := range logins {
		w.send(l.id, byPage, `"event": "Checked Out"`)
		w.awaitOutcome("checkout", l.id)
	}
	if w.random.IntN(2) == 0 {
		w.inOutage(func() {})
	}
	for _, l := range append(logins, buyer) {
		l.granted = w.next()
		w.predict(l)
		w.send(l.id, traits(`"email": %q, "newsletter": true`, l.inbox.address))
	}
}

// unsubscribedTrait uses a consent that `true` withdraws. A stranger's page cannot undo that.
func (w *town) unsubscribedTrait() {
	w.run("apply", "--yes", w.write("offers.yaml", fmt.Sprintf(offerDefinitions, w.mail.URL)))
	stays, leaves := w.newInbox(), w.newInbox()
	ids := map[string]*inbox{w.id("customer"): stays, w.id("guest"): leaves}
	leaver := w.id("customer")
	ids[leaver] = leaves
	for id, in := range ids {
		w.send(id, traits(`"email": %q`, in.address))
		w.locked(func() { w.refusals[id] = "I have unsubscribed" })
	}
	w.next()
	w.send(leaver, byPage, traits(`"unsubscribed": true`))
	w.send(leaver, byPage, traits(`"unsubscribed": false`))
	w.evaluated()
	w.locked(func() { stays.due++ })
	for id := range ids {
		w.send(id, byPage, `"event": "Browsed"`)
		w.awaitOutcome("offer", id)
	}
}

// crowd lets the ids of a few inboxes subscribe, refuse and check out in a random order.
func (w *town) crowd() {
	inboxes := []*inbox{w.newInbox(), w.newInbox(), w.newInbox(), w.newInbox(), w.newInbox(), w.newInbox()}
	var waiting []*login // have not checked out
	for range 60 {
		in, roll := inboxes[w.random.IntN(len(inboxes))], w.random.IntN(40)
		switch {
		case roll < 18 || len(waiting) == 0:
			waiting = append(waiting, w.subscribe([]string{"guest", "customer"}[roll%2], in))
		case roll < 32:
			i := w.random.IntN(len(waiting))
			w.checkOut(waiting[i])
			waiting = slices.Delete(waiting, i, i+1)
		case roll < 36:
			w.unsubscribe(waiting[w.random.IntN(len(waiting))])
		case roll < 38:
			w.reportOptOut(in)
		case roll < 39:
			w.reportBounce(in)
		default:
			w.listAddress(in)
		}
	}
	w.checkOut(waiting...)
}
