//go:build soak

package soak

import (
	"crypto/sha256"
	"encoding/binary"
	"fmt"
	"net/http"
	"slices"
	"strings"
)

const (
	customers    = 400
	rotation     = 10  // a customer shops once in so many days
	visitors     = 300 // new ones a day
	reviewDays   = 5   // from an order to the request for its review
	returnDays   = 33  // after which an expired visitor returns
	loyalPoints  = 90
	erasureEvery = 5 // days
)

func customer(i int) string { return fmt.Sprint("customer", i) }

func address(i int) string { return customer(i) + "@example.com" }

func order(day, i int) string { return fmt.Sprintf("%d-%d", day, i) }

// shoppers returns the customers who start a checkout on a day.
func shoppers(day int) (list []int) {
	for i := day % rotation; day > 0 && i < customers; i += rotation {
		list = append(list, i)
	}
	return list
}

// What a shopper does after the checkout. It changes with each of their visits.
const (
	buys = iota
	buysAndReturns
	buysNextDay
	abandons
	choices
)

func choice(day, i int) int { return (day/rotation + i/rotation) % choices }

// points changes on the days on which a customer shops.
func points(day, i int) int { return (i + 37*((day+rotation-i%rotation)/rotation)) % 100 }

// track returns an event of a user, or of an anonymous id.
func track(field, id, event, orderID string) string {
	return fmt.Sprintf(`{"type": "track", %q: %q, "event": %q, "properties": {"order_id": %q, "total": 40}}`, field, id, event, orderID)
}

func (s *soak) send(writeKey string, events []string) {
	for batch := range slices.Chunk(events, 100) {
		s.fetch(http.MethodPost, s.gateway+"/v1/batch", fmt.Sprintf(`{"writeKey": %q, "batch": [%s]}`, writeKey, strings.Join(batch, ",")))
	}
	s.awaitEvaluated()
}

// export writes the table of the stored sync. It never learns of an opt-out.
func (s *soak) export() {
	var rows strings.Builder
	for i := range customers {
		fmt.Fprintf(&rows, `{"id": %q, "email": %q, "newsletter": true, "points": %d}`+"\n", customer(i), address(i), points(s.day, i))
	}
	s.write("exports/customers.jsonl", rows.String())
}

// browse sends a view of each of today's visitors.
func (s *soak) browse() {
	var events []string
	for i := range visitors {
		events = append(events, track("anonymousId", fmt.Sprintf("visitor%d-%d", s.day, i), "Product Viewed", ""))
	}
	s.send(s.publicKey, events)
}

// shop sends today's checkouts, sign-ins and orders, and what follows from yesterday's.
func (s *soak) shop() {
	// A fan is still a member when they expire.
	page := []string{track("anonymousId", fmt.Sprint("fan", s.day%returnDays), "Product Wished", "")}
	var server []string
	for _, i := range shoppers(s.day) {
		device := fmt.Sprintf("device%d-%d", s.day, i)
		viewed := "Cart Viewed"
		if i < customers/10 { // few, because the auditor is not certain of a user whose merged history is backfilled
			viewed = "Product Viewed"
		}
		page = append(page,
			track("anonymousId", device, viewed, ""),
			fmt.Sprintf(`{"type": "identify", "userId": %q, "anonymousId": %q}`, customer(i), device),
			track("userId", customer(i), viewed, ""),
			track("userId", customer(i), "Checkout Started", ""))
		if choice(s.day, i) <= buysAndReturns {
			server = append(server, track("userId", customer(i), "Order Completed", order(s.day, i)))
		}
	}
	for _, i := range shoppers(s.day - 1) {
		id := order(s.day-1, i)
		switch choice(s.day-1, i) {
		case buys:
			server = append(server, track("userId", "clerk", "Order Delivered", id))
		case buysAndReturns:
			server = append(server, track("userId", "clerk", "Order Delivered", id), track("userId", "clerk", "Order Refunded", id))
		case buysNextDay:
			server = append(server, track("userId", customer(i), "Order Completed", id))
		}
	}
	leaves := shoppers(s.day)[s.day%(customers/rotation)]
	s.optedOut[leaves] = true
	page = append(page, fmt.Sprintf(`{"type": "identify", "userId": %q, "traits": {"newsletter": false}}`, customer(leaves)))
	s.send(s.publicKey, page)
	s.send(s.serverKey, server)
}

// expectLetters tells the recipients what falls due in the hour after today's shopping.
func (s *soak) expectLetters() {
	for _, i := range shoppers(s.day) {
		if choice(s.day, i) >= buysNextDay && !s.optedOut[i] && !s.heldOut(customer(i)) {
			s.recipients.expect(letter{address(i), "checkout"})
		}
	}
	ordered := s.day - reviewDays
	for _, i := range shoppers(ordered) {
		if choice(ordered, i) == buys && !s.optedOut[i] {
			s.recipients.expect(letter{address(i), "order:" + order(ordered, i)})
		}
	}
}

// heldOut reports whether a user is in the reminder's control group, by the draw of SPEC.md.
func (s *soak) heldOut(key string) bool {
	hash := sha256.Sum256([]byte(s.measurement + "/" + key))
	return binary.BigEndian.Uint64(hash[:])%10_000 < 1000
}

// loyal returns the sorted members of that audience.
func (s *soak) loyal() (keys []string) {
	for i := range customers {
		if points(s.day, i) >= loyalPoints {
			keys = append(keys, customer(i))
		}
	}
	if s.leaver != "" {
		keys = append(keys, s.leaver)
	}
	slices.Sort(keys)
	return keys
}

// leaverPrefix begins the ids of the users who ask for their erasure.
const leaverPrefix = "leaver"

// addLeaver creates a mirrored user with more transitions than a membership record keeps.
func (s *soak) addLeaver() {
	s.leaver = fmt.Sprint(leaverPrefix, s.leavers)
	s.leavers++
	events := slices.Repeat([]string{track("userId", s.leaver, "Comparison Opened", ""), track("userId", s.leaver, "Comparison Closed", "")}, 65)
	s.send(s.serverKey, append(events, fmt.Sprintf(`{"type": "identify", "userId": %q, "traits": {"points": 100}}`, s.leaver)))
}

func (s *soak) defineLoyal(threshold int) string {
	return s.write("shop/loyal.yaml", fmt.Sprintf("{audience: loyal, when: {trait: points, gte: %d}}", threshold))
}

// defineBrowsing has a new condition each day, which needs a backfill.
func (s *soak) defineBrowsing() string {
	return s.write("shop/browsing.yaml", fmt.Sprintf(
		"{audience: browsing, when: {event: Product Viewed, where: {total: {lt: %d}}, within: 12h, count: {gte: 2}}}", 100+s.day))
}
