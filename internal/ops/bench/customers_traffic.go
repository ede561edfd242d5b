package bench

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strconv"
	"sync"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/internal/base/retry"
	"github.com/usher-audiences/usher/internal/ops/workload"
)

const (
	// visitors are on the site throughout, and together send visitorRate events per second.
	visitors, visitorRate = 400, 200
	// The arrivals per second of new visitors and returning customers.
	slowArrivals, fastArrivals = 10, 100
)

// probe is an event that must cause exactly one transition.
type probe struct {
	key, event string
	items      int // in the cart
	want       outcome
}

// outcome identifies a transition of a known user.
type outcome struct{ Type, Audience string }

// traffic sends probes, and matches the transitions with them.
type traffic struct {
	producer *nats.Conn
	fail     func(error) // ends the run

	// Each counts the probes of one kind, which one goroutine sends at a time.
	visitorEvents, newVisitors, returned int
	// visitorSuffix distinguishes the visitors on the site from those whom they have replaced.
	visitorSuffix string

	mu      sync.Mutex
	sent    int
	pending map[string]sentProbe // by message ID
}

type sentProbe struct {
	probe
	at   time.Time
	took *[]time.Duration // receives the latency
}

// connect opens the producer's and the subscriber's connections.
func (t *traffic) connect(s *system) (err error) {
	t.fail, t.pending = s.cancel, make(map[string]sentProbe)
	if t.producer, err = s.connect("producer", 1); err != nil {
		return err
	}
	subscriber, err := s.connect("subscriber", 2)
	if err != nil {
		return err
	}
	for _, audience := range []string{openCart, returning} {
		if _, err := subscriber.Subscribe(transitionsOf(audience), func(m *nats.Msg) { t.receive(m.Data) }); err != nil {
			return err
		}
	}
	return subscriber.Flush()
}

func transitionsOf(audience string) string { return "audiences." + audience + ".*" }

func visitorID(i int) string { return "visitor-" + strconv.Itoa(i) }

// showCoupon makes every visitor a member of the promotion.
func (t *traffic) showCoupon() error {
	for i := range visitors {
		if err := t.publish(probe{key: visitorID(i), event: "Coupon Viewed"}, "coupon"); err != nil {
			return err
		}
	}
	return nil
}

// nextVisitorEvent lets the visitors fill and empty their carts in turn.
func (t *traffic) nextVisitorEvent() (probe, bool) {
	key := visitorID(t.visitorEvents%visitors) + t.visitorSuffix
	p := probe{key: key, event: "Cart Updated", items: 1, want: outcome{"entered", openCart}}
	if t.visitorEvents/visitors%2 == 1 {
		p.items, p.want.Type = 0, "exited"
	}
	t.visitorEvents++
	return p, true
}

// replaceVisitors lets the visitors leave the site, and as many others arrive with empty carts.
func (t *traffic) replaceVisitors() {
	t.visitorSuffix = "-after-" + strconv.Itoa(t.sent)
	t.visitorEvents = 0
}

func (t *traffic) nextNewVisitor() (probe, bool) {
	t.newVisitors++
	return probe{key: visitorID(visitors + t.newVisitors), event: "Cart Updated", items: 1, want: outcome{"entered", openCart}}, true
}

// stride is a prime above any number of customers, so that its multiples visit each customer once, far apart.
const stride = 2_654_435_761

// nthCustomer returns the ID of the n-th customer to return.
func nthCustomer(n, customers int) string {
	return workload.CustomerID(scattered(n, customers))
}

// scattered returns the number of that customer.
func scattered(n, customers int) int { return int(int64(n) * stride % int64(customers)) }

// nextCustomer returns the first event of a customer who has not returned yet, if there is one. Its transition
// needs a stored trait. Customer 0 never returns, and can be erased.
func (t *traffic) nextCustomer(customers int) (probe, bool) {
	if t.returned == customers-1 {
		return probe{}, false
	}
	t.returned++
	return probe{key: nthCustomer(t.returned, customers), event: "Product Viewed", want: outcome{"entered", returning}}, true
}

func (t *traffic) publish(p probe, id string) error {
	return t.producer.Publish(subject.Events(subject.Token(p.key)), fmt.Appendf(nil,
		`{"type":"track","event":%q,"userId":%q,"messageId":%q,"properties":{"items":%d}}`, p.event, p.key, id, p.items))
}

// send sends probes at a rate until ctx or next ends, and at least one. It never waits for a response, so a slow
// node does not lower the rate.
func (t *traffic) send(ctx context.Context, rate int, next func() (probe, bool), took *[]time.Duration) {
	for due := time.Now(); ; {
		p, ok := next()
		if !ok {
			return
		}
		t.mu.Lock()
		t.sent++
		id := strconv.Itoa(t.sent)
		t.pending[id] = sentProbe{probe: p, at: time.Now(), took: took}
		t.mu.Unlock()
		if err := t.publish(p, id); err != nil {
			t.fail(fmt.Errorf("publish an event: %w", err))
		}
		due = due.Add(time.Second / time.Duration(rate))
		if retry.Sleep(ctx, time.Until(due)) != nil || ctx.Err() != nil {
			return
		}
	}
}

// receive records a transition's latency. It fails the run unless a pending probe should cause that transition.
func (t *traffic) receive(data []byte) {
	now := time.Now()
	var got struct {
		outcome
		Key   string
		Event struct{ MessageID string }
	}
	err := json.Unmarshal(data, &got)
	t.mu.Lock()
	defer t.mu.Unlock()
	p, ok := t.pending[got.Event.MessageID]
	if err != nil || !ok || p.key != got.Key || p.want != got.outcome {
		t.fail(fmt.Errorf("%w: an unexpected transition arrived: %s", errInvalid, data))
		return
	}
	delete(t.pending, got.Event.MessageID)
	*p.took = append(*p.took, now.Sub(p.at))
}

// complete returns nil if every probe that was sent for took has had its transition.
func (t *traffic) complete(took *[]time.Duration) error {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, p := range t.pending {
		if p.took == took {
			return fmt.Errorf("an event of %s caused no transition", p.key)
		}
	}
	return nil
}

func percentiles(took []time.Duration) Percentiles {
	if len(took) == 0 {
		return Percentiles{}
	}
	slices.Sort(took)
	return Percentiles{
		P50: milliseconds(workload.Percentile(took, 50)), P99: milliseconds(workload.Percentile(took, 99)),
		Max: milliseconds(took[len(took)-1]), Samples: len(took),
	}
}
