package delivery

import (
	"encoding/json"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/usher-audiences/usher/internal/destination"
	"github.com/usher-audiences/usher/internal/ops/aged"
	"github.com/usher-audiences/usher/rules"
)

const shopDefinitions = `---
- {consent: newsletter}
- {entity: order, id: order_id, events: ["Order *"], owned: true, created_by: Order Placed}
- {attribute: email, value: {trait: email}}
- {audience: reachable, when: {all: [{trait: newsletter, eq: true}, {audience: suppressed, is: not_member}]}}
- {audience: coupon, when: {event: Asked, since: Redeemed, within: 1d}, max_entries: {count: 1, per: lifetime}}
- audience: review
  scope: order
  when: {all: [{event: Order Delivered, within: lifetime}, {event: Order Refunded, within: lifetime, count: 0}]}
  carry: {street: {last: street, of: Order Delivered, within: lifetime, on_change: true}}
`

const shopTriggers = `- destination: coupon
  audience: coupon
  mode: trigger
  require: reachable
  url: %s
  map: {key: {formula: user.email}, type: coupon}
- destination: review
  audience: review
  mode: trigger
  users: known
  url: %[1]s
  map: {key: {formula: userId}, type: {formula: 'key + " at " + data.street'}}
`

// letter is a message as its recipient sees it.
type letter struct{ to, about string }

// shop extends the model with what recipients expect. A customer's address is their id.
type shop struct {
	*model
	files string
	ids   int
	due   map[letter]bool
	got   map[letter]string // its message id
}

// TestRecipientsGetWhatTheyExpect checks, for each customer: nothing after my opt-out, nothing about another person's
// order, nothing twice, and what was due arrives.
func TestRecipientsGetWhatTheyExpect(t *testing.T) {
	t.Parallel()
	s := &shop{model: newModel(t), due: map[letter]bool{}, got: map[letter]string{}}
	s.mail.set(s.read)
	s.run("upload", "suppressed", s.write("ids.txt", "c0\n"))
	s.files = s.write("shop.yaml", s.run("get", "suppressed", "-o", "yaml")+shopDefinitions+fmt.Sprintf(shopTriggers, s.mail.URL))
	s.run("apply", "--yes", s.files)
	operations := map[string]func(){
		"upload and deploy": s.uploadAndDeploy, "opt-out": s.optOut, "forged consent": s.forgeConsent, "clerk": s.clerk, "refunds": s.refundAll,
		"stranger": s.stranger, "guest": s.guestSignsIn, "shared device": s.shareDevice, "redirected": s.redirect, "quiet months": s.quietMonths,
		"late server": s.lateServer,
	}
	order := slices.Repeat(slices.Sorted(maps.Keys(operations)), *modelRounds)
	s.random.Shuffle(len(order), func(i, j int) { order[i], order[j] = order[j], order[i] })
	for _, name := range order {
		s.locked(func() { s.doing = name })
		operations[name]()
		s.awaitMail()
	}
	s.stop()
}

func (s *shop) read(c *call) int {
	s.locked(func() {
		l := letter{c.Key, c.Type}
		if id, again := s.got[l]; !s.due[l] && id != c.ID {
			s.Errorf("%s: %s got %q, want nothing (a repetition: %t)", s.doing, l.to, l.about, again)
		}
		delete(s.due, l)
		s.got[l] = c.ID
	})
	return http.StatusOK
}

func (s *shop) expect(to, about string) { s.locked(func() { s.due[letter{to, about}] = true }) }

func (s *shop) evaluated() {
	s.until("the logs are evaluated", func() bool { return aged.Evaluated(s.Context(), s.client.Conn()) == nil })
}

func (s *shop) awaitMail() {
	s.evaluated()
	s.until("what was due has arrived after "+s.doing, func() (done bool) {
		s.locked(func() { done = len(s.due) == 0 })
		return done
	})
	for _, name := range []string{"coupon", "review"} {
		s.await(name, func(d *destination.Status) bool { return d.State == destination.StateRunning && d.Pending == 0 })
	}
}

func (s *shop) id(prefix string) string {
	s.ids++
	return fmt.Sprint(prefix, s.ids)
}

const byPage = `"origin": "public"`

// send stores an event. The ids of guests begin with "guest".
func (s *shop) send(id string, members ...string) {
	field := "userId"
	if strings.HasPrefix(id, "guest") {
		field = "anonymousId"
	}
	s.site.send(id, `{%q: %q, %s}`, field, id, strings.Join(members, ","))
}

func traits(format string, args ...any) string {
	return `"type": "identify", "traits": {` + fmt.Sprintf(format, args...) + "}"
}

func ofOrder(event, id, street string) string {
	return fmt.Sprintf(`"event": "Order %s", "properties": {"order_id": %q, "street": %q}`, event, id, street)
}

func (s *shop) subscriber() string {
	id := s.id("customer")
	s.send(id, traits(`"email": %q, "newsletter": true`, id))
	return id
}

func (s *shop) signIn(guest, user string) {
	s.send(user, byPage, `"type": "identify", "anonymousId": "`+guest+`"`)
	s.evaluated()
}

func (s *shop) ask(ids ...string) {
	for _, id := range ids {
		s.send(id, byPage, `"event": "Asked"`)
	}
}

func (s *shop) inOutage(do func()) {
	s.stop()
	do()
	s.serve()
}

func (s *shop) uploadAndDeploy() {
	listed, other := s.subscriber(), s.subscriber()
	s.run("upload", "suppressed", s.write("ids.txt", listed+"\n"))
	s.run("apply", "--yes", s.files)
	s.expect(other, "coupon")
	s.ask(listed, other)
}

// optOut withdraws while the message waits, and after a grant that a sync has yet to send.
func (s *shop) optOut() {
	leaves, calls, returns := s.subscriber(), s.subscriber(), s.subscriber()
	sync := func(granted bool) {
		rows := fmt.Sprintf("id,newsletter\n%s,%[4]t\n%[2]s,%[4]t\n%[3]s,%[4]t\n", leaves, calls, returns, granted)
		s.run("sync", s.write("consents.csv", rows), "--key", "id", "--state", s.dir, "--state-name", "consents")
	}
	s.send(returns, byPage, traits(`"newsletter": false`))
	sync(false)
	s.expect(returns, "coupon")
	s.inOutage(func() {
		s.ask(leaves, calls, returns)
		s.send(leaves, byPage, traits(`"newsletter": false`))
		s.send(calls, traits(`"newsletter": false`))
		sync(true)
	})
}

func (s *shop) forgeConsent() {
	silent, customer, guest := s.id("customer"), s.subscriber(), s.id("guest")
	s.send(silent, traits(`"email": %q`, silent))
	s.send(silent, byPage, traits(`"newsletter": true`))
	s.send(guest, traits(`"email": %q`, guest))
	s.signIn(guest, customer)
	s.expect(customer, "coupon")
	s.ask(silent, customer)
}

// clerk delivers orders during an outage, after which the copies arrive in any order.
func (s *shop) clerk() {
	s.stop()
	for range 20 {
		buyer, order := s.id("customer"), s.id("o")
		s.expect(buyer, "order:"+order+" at home")
		s.send(buyer, ofOrder("Placed", order, ""))
		s.send(s.id("clerk"), ofOrder("Delivered", order, "home"))
	}
	s.serve()
}

func (s *shop) refundAll() {
	clerk := s.id("clerk")
	s.inOutage(func() {
		for range rules.OwnedMax + 10 {
			buyer, order := s.id("customer"), s.id("o")
			s.send(buyer, ofOrder("Placed", order, ""))
			s.send(buyer, ofOrder("Delivered", order, "home"))
			s.send(clerk, ofOrder("Refunded", order, ""))
		}
	})
}

func (s *shop) stranger() {
	buyer, guest, stranger, order := s.id("customer"), s.id("guest"), s.id("stranger"), s.id("o")
	s.send(guest, byPage, ofOrder("Placed", order, ""))
	s.signIn(guest, buyer)
	for _, event := range []string{"Placed", "Delivered", "Refunded"} {
		s.send(stranger, byPage, ofOrder(event, order, "elsewhere"))
		s.awaitMail()
	}
	s.expect(buyer, "order:"+order+" at home")
	s.send("clerk", ofOrder("Delivered", order, "home"))
}

// guestSignsIn asks for the coupon while signed out, on three devices.
func (s *shop) guestSignsIn() {
	customer := s.subscriber()
	for visit := range 3 {
		guest := s.id("guest")
		s.ask(guest)
		s.awaitMail()
		if visit == 0 {
			s.expect(customer, "coupon")
		}
		s.signIn(guest, customer)
		s.awaitMail()
		s.send(customer, `"event": "Redeemed"`)
		s.evaluated()
	}
}

func (s *shop) shareDevice() {
	kiosk := s.id("guest")
	buyers := map[string]string{s.id("o"): s.id("customer"), s.id("o"): s.id("customer")}
	for order, buyer := range buyers {
		s.send(kiosk, byPage, ofOrder("Placed", order, ""))
		s.signIn(kiosk, buyer)
		s.outlastHold() // so that the next order is not of the sign-in's millisecond
	}
	for order, buyer := range buyers {
		s.send("next", byPage, `"anonymousId": "`+kiosk+`"`, ofOrder("Refunded", order, ""))
		s.expect(buyer, "order:"+order+" at home")
		s.send("clerk", ofOrder("Delivered", order, "home"))
	}
}

// lateServer sends a new customer's consent after their sign-up, and an order's creation after its delivery.
func (s *shop) lateServer() {
	customer, guest, order := s.id("customer"), s.id("guest"), s.id("o")
	s.ask(guest)
	s.awaitMail()
	s.expect(customer, "coupon")
	s.expect(customer, "order:"+order+" at home")
	s.send("clerk", ofOrder("Delivered", order, "home"))
	s.signIn(guest, customer)
	s.outlastHold()
	s.send(customer, traits(`"email": %q, "newsletter": true`, customer))
	s.send(customer, ofOrder("Placed", order, ""))
}

func (s *shop) redirect() {
	buyer, order := s.id("customer"), s.id("o")
	s.expect(buyer, "order:"+order+" at work")
	s.inOutage(func() {
		s.send(buyer, ofOrder("Placed", order, ""))
		for _, street := range append(names("depot", 10), "work") {
			s.send("clerk", ofOrder("Delivered", order, street))
		}
	})
}

// quietMonths simulates a delivery every other month, since the nodes' clocks cannot skip.
func (s *shop) quietMonths() {
	var log strings.Builder
	for i, event := range []string{"Placed", "Delivered", "Delivered"} {
		at := time.Date(2026, time.Month(1+2*i), 1, 0, 0, 0, 0, time.UTC).Format(time.RFC3339)
		fmt.Fprintf(&log, `{"userId": "ann", "timestamp": %q, %s}`+"\n", at, ofOrder(event, "1", "home"))
	}
	out := s.output("simulate", "--audiences", s.files, "--log", s.write("log.jsonl", log.String()), "--forget-anonymous", "30d")
	var only call
	if err := json.Unmarshal([]byte(out), &only); err != nil || only.UserID != "ann" {
		s.Errorf("quiet months: got %s, want one entry for ann", out)
	}
}
