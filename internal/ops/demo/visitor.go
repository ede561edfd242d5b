package demo

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"time"

	"github.com/usher-audiences/usher"
)

// person is a returning customer of the shop.
type person struct {
	key    string
	plan   string // free, trial or pro
	tier   string // empty, gold or platinum
	visits int
}

func firstNames() []string {
	return []string{"ada", "alan", "anita", "barbara", "claude", "dana", "edsger", "frances", "grace", "hedy",
		"ida", "joan", "karen", "leslie", "margaret", "niklaus", "olga", "radia", "sophie", "tony"}
}

func lastNames() []string {
	return []string{"archer", "baker", "carver", "diaz", "evans", "fischer", "gray", "hall", "ito",
		"jansen", "klein", "lopez", "moreau", "novak", "okafor", "patel", "rossi", "silva", "tanaka", "weber"}
}

func title(name string) string { return strings.ToUpper(name[:1]) + name[1:] }

// customersCSV returns the shop's customer list, with the keys of [newPeople].
func customersCSV() []byte {
	rows := []byte("id,name,email,newsletter\n")
	for _, first := range firstNames() {
		for _, last := range lastNames() {
			rows = fmt.Appendf(rows, "%s-%s,%s %s,%[1]s.%[2]s@example.com,true\n", first, last, title(first), title(last))
		}
	}
	return rows
}

// newPeople returns all customers, in random order.
func newPeople(random *rand.Rand) []*person {
	var people []*person
	for _, first := range firstNames() {
		for _, last := range lastNames() {
			p := &person{key: first + "-" + last, plan: "pro"}
			switch n := random.IntN(100); {
			case n < 45:
				p.plan = "free"
			case n < 65:
				p.plan = "trial"
			}
			switch n := random.IntN(100); {
			case n < 6:
				p.tier = "gold"
			case n < 9:
				p.tier = "platinum"
			}
			people = append(people, p)
		}
	}
	random.Shuffle(len(people), func(i, j int) { people[i], people[j] = people[j], people[i] })
	return people
}

// plan generates one visit: an identify call, and then one kind of behaviour.
func (s *Shop) plan(who *person) []act {
	v := &script{shop: s, who: who}
	v.identify()
	v.page("Home")
	switch n := s.random.IntN(100); {
	case n < 35:
		v.browse()
	case n < 50:
		v.compareLaptops()
	case n < 65:
		v.fillCartAndLeave()
	case n < 78:
		v.buy()
	case n < 88:
		v.hesitate()
	default:
		v.readPrices()
	}
	return v.acts
}

// script builds the steps of a visit.
type script struct {
	shop *Shop
	who  *person
	acts []act
}

func (v *script) add(a act) {
	if a.after == 0 {
		a.after = v.shop.between(500*time.Millisecond, 2200*time.Millisecond)
	}
	v.acts = append(v.acts, a)
}

func (v *script) identify() {
	traits := map[string]any{"plan": v.who.plan}
	if v.who.tier != "" {
		traits["tier"] = v.who.tier
	}
	v.add(act{after: time.Millisecond, event: usher.Event{Type: usher.Identify, Traits: traits}})
}

func (v *script) page(name string) { v.add(act{event: usher.Event{Type: usher.Page, Name: name}}) }

func (v *script) view(category string) product {
	p := shelved(category, v.shop.random.IntN(shelf))
	v.add(act{event: usher.Event{Type: usher.Track, Event: "Product Viewed", Properties: p.properties()}})
	return p
}

func (v *script) put(p product) {
	v.add(act{event: usher.Event{Type: usher.Track, Event: "Product Added", Properties: p.properties()}})
}

func (v *script) track(name string) {
	v.add(act{event: usher.Event{Type: usher.Track, Event: name, Properties: map[string]any{"currency": "EUR"}}})
}

func categories() []string { return []string{"laptops", "phones", "headphones", "books", "keyboards"} }

func (v *script) category() string {
	all := categories()
	return all[v.shop.random.IntN(len(all))]
}

// browse looks around for a while.
func (v *script) browse() {
	for range 3 + v.shop.random.IntN(6) {
		v.view(v.category())
	}
}

// compareLaptops looks at one laptop after another, and sometimes takes one.
func (v *script) compareLaptops() {
	var last product
	for range 3 + v.shop.random.IntN(4) {
		last = v.view("laptops")
	}
	if v.shop.random.IntN(4) == 0 {
		v.put(last)
		v.track("Checkout Started")
		v.track("Order Completed")
	}
}

// fillCartAndLeave puts things into the cart and goes away.
func (v *script) fillCartAndLeave() {
	for range 1 + v.shop.random.IntN(3) {
		v.put(v.view(v.category()))
	}
	v.page("Delivery")
}

// buy orders a product without delay.
func (v *script) buy() {
	v.put(v.view(v.category()))
	v.track("Checkout Started")
	v.track("Order Completed")
	v.page("Thank you")
}

// hesitate starts a checkout and reads the returns policy. Half of these visitors order after a long pause.
func (v *script) hesitate() {
	v.put(v.view(v.category()))
	v.track("Checkout Started")
	v.page("Returns")
	if v.shop.random.IntN(2) == 0 {
		v.add(act{after: v.shop.between(10*time.Second, 13*time.Second), event: usher.Event{Type: usher.Track, Event: "Order Completed", Properties: map[string]any{"currency": "EUR"}}})
	}
}

// readPrices views the pricing page repeatedly. Some visitors then upgrade, which the billing system reports
// as a trait update.
func (v *script) readPrices() {
	v.page("Features")
	for range 2 + v.shop.random.IntN(3) {
		v.page("Pricing")
	}
	if v.who.plan != "pro" && v.shop.random.IntN(3) == 0 {
		v.who.plan = "pro"
		v.add(act{update: map[string]any{"plan": "pro"}})
	}
}

// product is something on a shelf.
type product struct {
	id       string
	category string
	price    float64
}

func (p product) properties() map[string]any {
	return map[string]any{"product_id": p.id, "category": p.category, "price": p.price, "currency": "EUR"}
}

// shelf is how many products a category has.
const shelf = 12

// shelved returns the nth product of a category. A product's price never changes.
func shelved(category string, n int) product {
	low, step := prices(category)
	return product{
		id:       fmt.Sprintf("%s-%02d", category, n+1),
		category: category,
		price:    float64(low+n*step) - 0.01,
	}
}

// prices returns the lowest price of a category, and the step to each next product.
func prices(category string) (low, step int) {
	switch category {
	case "laptops":
		return 600, 120
	case "phones":
		return 200, 75
	case "headphones":
		return 30, 22
	case "keyboards":
		return 25, 10
	default:
		return 8, 3
	}
}
