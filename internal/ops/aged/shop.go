// Package aged generates an installation that is older than its log, for tests and `usher bench --history`.
//
// A restored stream keeps its timestamps. So an installation of any build is aged in four steps:
//
//  1. Start a new installation, and apply [Definitions] and any others.
//  2. [Shop.WriteBackup] writes it with the shop's history in its logs. Restore that file.
//  3. Start the nodes, wait for [Evaluated], and erase [Erased].
//  4. Restart the nodes, which purge the customers' trait updates from the logs. Wait for [Shop.Purged].
//
// Package agedtest does that for a test.
//
// What nodes write is dated in step 3: the logs have the transfers of identity merges and the copies for orders at
// their end, and no ticks before it. So in a replay, a user's anonymous history arrives long after the sign-in.
package aged

import (
	"fmt"
	"iter"
	"math/rand/v2"
	"slices"
	"sort"
	"time"

	"github.com/usher-audiences/usher/bus"
	"github.com/usher-audiences/usher/internal/ops/workload"
)

// Definitions are the shop's, as a YAML list. None of them reads sessions.
const Definitions = `
- {entity: order, id: order_id, events: [Order Completed], owned: true}
- {audience: ordered, scope: order, when: {event: Order Completed, within: 7d}}
- {audience: pro-plan, when: {trait: plan, eq: pro}}
- {audience: pro-shopper, when: {all: [{trait: plan, eq: pro}, {event: Product Viewed, within: 1d}]}}
- {audience: added-to-cart, when: {event: Product Added, within: 1d}}
`

const (
	// Erased is the customer to erase, who has signed in and owns the order [ErasedOrder].
	Erased = "customer-000000002"
	// ErasedOrder is erased with its owner.
	ErasedOrder = "order:o-2"
	// EventsMin is the size of the smallest shop: 500 customers, and about 1,000 visits with 20 sign-ins and 10 orders.
	EventsMin = 3000
)

const (
	// The installation and its customers are this much older than the shop's end.
	installationAge, customerAge = 11 * 24 * time.Hour, 10 * 24 * time.Hour
	// One visit in returnEvery is by a customer who is signed in already, and one in signInEvery has a sign-in.
	returnEvery, signInEvery = 10, 50
	// A visit has up to visitEventsMax events, eventGap apart.
	visitEventsMax, eventGap = 8, 20 * time.Second
)

// Shop is a history of customers and visits. Equal values give equal messages.
//
// Most visits are anonymous, and they have three events on average. Sign-in k, from 0, is that of customer k, who
// views two products before it and one after it. It has a public key if k is a multiple of 3. If k is even, the
// visit ends with the order o-k.
type Shop struct {
	Seed   uint64
	Events int       // spread evenly over the default retention
	End    time.Time // of the history
}

// Customers returns the number of customers. They have the ids and traits of package workload.
func (s Shop) Customers() int { return s.Events / 6 }

// Event is an event of a visit. Its payload has no timestamp, so it happened when it was logged.
type Event struct {
	At      time.Time
	Key     string // needs no encoding in a subject
	Payload []byte
}

// Visits returns the events of all visits, in order of time.
func (s Shop) Visits() iter.Seq[*Event] {
	return func(yield func(*Event) bool) {
		random := rand.New(rand.NewPCG(s.Seed, 0))
		interval := (bus.KeepDefault - visitEventsMax*eventGap) / time.Duration(max(s.Events, 1))
		var pending []*Event // of the visits that have begun, in order
		for number, left := 0, s.Events; left > 0; number++ {
			start := s.End.Add(-bus.KeepDefault + time.Duration(s.Events-left)*interval)
			events := s.drawVisit(random, number, start)
			for _, e := range events[:min(len(events), left)] {
				later := sort.Search(len(pending), func(i int) bool { return pending[i].At.After(e.At) })
				pending = slices.Insert(pending, later, e)
				left--
			}
			for len(pending) > 0 && (left == 0 || !pending[0].At.After(start)) {
				if !yield(pending[0]) {
					return
				}
				pending = pending[1:]
			}
		}
	}
}

func (s Shop) drawVisit(random *rand.Rand, number int, start time.Time) []*Event {
	v := visit{random: random, next: start, device: fmt.Sprintf("anon-%016x", random.Uint64())}
	if number%signInEvery == signInEvery/2 {
		v.signIn(number / signInEvery)
		return v.events
	}
	if number%returnEvery == 0 {
		v.user = workload.CustomerID(random.IntN(max(s.Customers(), 1)))
	}
	lengths := [...]int{1, 1, 1, 2, 2, 3, 3, 4, 5, visitEventsMax}
	for range lengths[random.IntN(len(lengths))] {
		if random.IntN(25) == 0 {
			v.track("Product Added", workload.Product(random))
		} else {
			v.view()
		}
	}
	return v.events
}

// visit collects the events of one device.
type visit struct {
	random       *rand.Rand
	device, user string // user is empty until a sign-in
	public       bool
	next         time.Time
	events       []*Event
}

func (v *visit) signIn(k int) {
	v.public = k%3 == 0
	v.view()
	v.view()
	v.user = workload.CustomerID(k)
	v.add(`"type":"identify","anonymousId":"` + v.device + `"`)
	v.view()
	if k%2 == 0 {
		v.track("Order Completed", fmt.Sprintf(`{"order_id":"o-%d","revenue":%d}`, k, 10+v.random.IntN(500)))
	}
}

func (v *visit) view() { v.track("Product Viewed", workload.Product(v.random)) }

func (v *visit) track(name, properties string) {
	v.add(`"type":"track","event":"` + name + `","properties":` + properties)
}

// add appends an event with the given JSON fields, and the sender's.
func (v *visit) add(fields string) {
	id, key := "anonymousId", v.device
	if v.user != "" {
		id, key = "userId", v.user
	}
	if v.public {
		fields += `,"origin":"public"`
	}
	payload := fmt.Appendf(nil, `{%s,"%s":"%s","messageId":"%016x"}`, fields, id, key, v.random.Uint64())
	v.events = append(v.events, &Event{At: v.next, Key: key, Payload: payload})
	v.next = v.next.Add(eventGap)
}
