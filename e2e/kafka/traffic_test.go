//go:build kafka && linux

package kafka

import (
	"cmp"
	"fmt"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/usher-audiences/usher"
	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/internal/ops/workload"
)

const (
	// The shortest and the longest window or delay in testdata/audiences.yaml.
	windowMin, windowMax = 10 * time.Second, 20 * time.Second

	// openVisits is the number of visits whose events are interleaved.
	openVisits = 2000
	// visitEvents is a visit's mean length.
	visitEvents = 3
	// visitSpanMax bounds the events of all visitors between the first and the last of one visit. If they are
	// sent within windowMin, no window ends during a visit, and the transitions do not depend on timing.
	visitSpanMax = 40_000
	// pacedVisits is the number of interleaved visits in paced traffic.
	pacedVisits = 200
)

// browserFields make an event as large as analytics.js does. Events are generated in advance, and both systems
// count them when they are stored, so the time has a name that neither reads.
const browserFields = workload.BrowserFields +
	`,"createdAt":"2026-12-17T15:25:25.397Z","sentAt":"2026-12-17T15:25:25.435Z","writeKey":"demo-write-key"`

// transition is what both systems must agree on.
type transition struct {
	Key, Audience, Type string
	Event               struct{ MessageID string } // empty for a deadline
}

// traffic is a series of events by visitors who never return, and the transitions that they must cause.
type traffic struct {
	random *rand.Rand
	events []workload.Event
	want   []transition
}

// visit is the model of one visitor, by which the systems' results are checked.
type visit struct {
	id             string
	first          int // the index of its first event
	pricing, views int
	plan           string
	cart           bool
	member         map[string]bool
}

// drawVisits returns the short visits of a shop.
func drawVisits(seed uint64, events int) *traffic {
	t := &traffic{random: rand.New(rand.NewPCG(seed, 0))}
	open := make([]*visit, openVisits)
	for range events {
		slot := t.random.IntN(len(open))
		if v := open[slot]; v != nil && len(t.events)-v.first > visitSpanMax {
			t.end(v)
			open[slot] = nil
		}
		if open[slot] == nil {
			open[slot] = t.begin()
		}
		t.drawEvent(open[slot])
		if t.random.IntN(visitEvents) == 0 {
			t.end(open[slot])
			open[slot] = nil
		}
	}
	for _, v := range open {
		if v != nil {
			t.end(v)
		}
	}
	return t
}

// drawPaced returns visits in which two of five events cause a transition, and no deadline does.
func drawPaced(seed uint64, events int) *traffic {
	t := &traffic{random: rand.New(rand.NewPCG(seed, 0))}
	steps := []func(*visit){
		t.viewPricing, t.viewPricing, t.viewPricing,
		func(v *visit) { t.identify(v, "free") },
		func(v *visit) { t.identify(v, "pro") },
	}
	// Each visit starts at a random moment, so that transitions are spread evenly.
	open, done := make([]*visit, pacedVisits), make([]int, pacedVisits)
	advance := func(slot int) {
		if done[slot] == 0 {
			open[slot] = t.begin()
		}
		steps[done[slot]](open[slot])
		done[slot] = (done[slot] + 1) % len(steps)
	}
	for len(t.events) < events {
		advance(t.random.IntN(len(open)))
	}
	for slot := range open {
		for done[slot] != 0 {
			advance(slot)
		}
	}
	return t
}

func (t *traffic) begin() *visit {
	return &visit{id: workload.UUID(t.random), first: len(t.events), member: map[string]bool{}}
}

func (t *traffic) drawEvent(v *visit) {
	switch percent := t.random.IntN(100); {
	case percent < 5:
		t.identify(v, []string{"free", "pro"}[t.random.IntN(2)])
	case percent < 35:
		t.viewPricing(v)
	case percent < 45:
		v.cart = true
		t.track(v, "Product Added")
	case percent < 50:
		v.cart = false
		t.track(v, "Order Completed")
	default:
		v.views++
		t.track(v, "Product Viewed")
	}
}

func (t *traffic) identify(v *visit, plan string) {
	v.plan = plan
	t.add(v, fmt.Sprintf(`"type":"identify","traits":{"plan":%q}`, plan))
}

func (t *traffic) viewPricing(v *visit) {
	v.pricing++
	t.add(v, `"type":"page","name":"Pricing","properties":{"path":"/pricing"}`)
}

func (t *traffic) track(v *visit, name string) {
	t.add(v, fmt.Sprintf(`"type":"track","event":%q,"properties":{"product_id":"p-%d","price":%d.99}`,
		name, t.random.IntN(5000), t.random.IntN(200)))
}

// add appends an event, which the visit already reflects, and its transitions.
func (t *traffic) add(v *visit, fields string) {
	id := workload.UUID(t.random)
	if *browser {
		id = "ajs-next-1797521125397-" + id
		fields += "," + browserFields
	}
	t.events = append(t.events, workload.Event{
		Key:     usher.UserKey(v.id),
		Subject: subject.Events(subject.Token(v.id)), // a UUID needs no encoding
		ID:      id,
		Payload: fmt.Appendf(nil, `{%s,"anonymousId":%q,"messageId":%q}`, fields, v.id, id),
	})
	t.expect(v, "pricing-free", v.pricing >= 3 && v.plan == "free", id)
	t.expect(v, "looking", v.views >= 5, id)
}

// end appends the transitions of a visit's deadlines.
func (t *traffic) end(v *visit) {
	t.expect(v, "pricing-free", false, "")
	t.expect(v, "looking", false, "")
	t.expect(v, "cart-left", v.cart, "")
}

// expect appends a transition if the visit's membership changes.
func (t *traffic) expect(v *visit, audience string, member bool, messageID string) {
	if v.member[audience] == member {
		return
	}
	v.member[audience] = member
	want := transition{Key: v.id, Audience: audience, Type: string(usher.Exited)}
	if member {
		want.Type = string(usher.Entered)
	}
	want.Event.MessageID = messageID
	t.want = append(t.want, want)
}

// check returns an error unless exactly the expected transitions arrived, in order for each visitor and audience.
func (t *traffic) check(arrivals []arrival) error {
	got := make([]transition, len(arrivals))
	for i, a := range arrivals {
		got[i] = a.transition
	}
	got, want := byRecord(got), byRecord(t.want)
	for i := range min(len(got), len(want)) {
		if got[i] != want[i] {
			return fmt.Errorf("transitions: got %d, want %d; the first difference: got %v, want %v (on a busy machine, a visit may take over %v to send)",
				len(got), len(want), got[i], want[i], windowMin)
		}
	}
	if len(got) != len(want) {
		return fmt.Errorf("transitions: got %d, want %d", len(got), len(want))
	}
	return nil
}

func byRecord(transitions []transition) []transition {
	return slices.SortedStableFunc(slices.Values(transitions), func(a, b transition) int {
		return cmp.Or(cmp.Compare(a.Key, b.Key), cmp.Compare(a.Audience, b.Audience))
	})
}
