// Package workload is the load generator of `usher bench` and of the Go benchmarks: 100
// audiences, a shop's events, and producers that send them at full speed or at a fixed rate.
package workload

import (
	"context"
	_ "embed" // for the audiences
	"fmt"
	"math/rand/v2"
	"strconv"
	"strings"
	"time"

	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/rules/membership"
)

// Audiences defines 100 audiences over the events of a [Load], in YAML.
//
//go:embed audiences.yaml
var Audiences string

// Event is one event, ready to be sent.
type Event struct {
	Key     membership.UserKey
	Subject string
	Payload []byte
	ID      string // the payload's messageId
}

const idPrefix = "m-"

// Index returns the position among a load's events, from 0, of the event with an ID.
func Index(id string) (index int, ok bool) {
	number, ok := strings.CutPrefix(id, idPrefix)
	if !ok {
		number, ok = strings.CutPrefix(id, browserIDPrefix)
		number, _, _ = strings.Cut(number, "-")
	}
	n, err := strconv.Atoi(number)
	return n - 1, ok && err == nil && n > 0
}

// Load generates a shop's events from a seed: the views, cart events and orders of 20,000 visitors. The
// popularity of brands is skewed, as in a real shop.
type Load struct {
	random *rand.Rand
	users  []visitor
	n      int
}

type visitor struct {
	subject string
	id      string
}

func newVisitor(id string) visitor {
	token, err := subject.Encode(id)
	if err != nil {
		panic(err)
	}
	return visitor{subject: subject.Events(token), id: id}
}

var (
	brands = []string{
		"samsung", "apple", "xiaomi", "huawei", "bosch", "lenovo", "lucente", "hp", "artel", "casio",
		"cordiant", "acer", "redmond", "nokia", "lg", "sony", "elenberg", "polaris", "philips", "asus",
	}
	categories = []string{
		"electronics.smartphone", "electronics.clocks", "computers.notebook", "electronics.audio.headphone",
		"appliances.environment.vacuum", "apparel.shoes.keds", "electronics.video.tv", "appliances.kitchen.washer",
		"apparel.shoes", "appliances.kitchen.refrigerators", "auto.accessories.player", "furniture.living_room.cabinet",
	}
)

// NewLoad returns the load of a seed.
func NewLoad(seed uint64, users int) *Load {
	l := &Load{random: rand.New(rand.NewPCG(seed, 0)), users: make([]visitor, users)}
	for i := range l.users {
		l.users[i] = newVisitor(fmt.Sprintf("visitor-%06d", i))
	}
	return l
}

// Draw returns the next events, so that they are encoded before a measurement starts.
func (l *Load) Draw(count int) []Event {
	events := make([]Event, count)
	for i := range events {
		events[i] = l.Next()
	}
	return events
}

// Next returns the next event.
func (l *Load) Next() Event { return l.eventOf(l.users[l.random.IntN(len(l.users))], true) }

// Visits returns the interleaved events of one visit by each user. A visit begins with a product view.
func (l *Load) Visits(userIDs []string, length int) []Event {
	events := make([]Event, length*len(userIDs))
	for i := range events {
		events[i] = l.eventOf(newVisitor(userIDs[i%len(userIDs)]), i >= len(userIDs))
	}
	return events
}

func (l *Load) eventOf(u visitor, mayBuy bool) Event {
	l.n++
	messageID := idPrefix + strconv.Itoa(l.n)
	name, properties := l.action(mayBuy)
	payload := fmt.Appendf(make([]byte, 0, 288), `{"context":{"sessionId":"s-%s"},"event":"%s","messageId":"%s",`+
		`"properties":%s,"type":"track","userId":"%s"}`, u.id, name, messageID, properties, u.id)
	return Event{Key: membership.UserKey(u.id), Subject: u.subject, Payload: payload, ID: messageID}
}

// action draws an event's name, and its properties as a JSON object.
func (l *Load) action(mayBuy bool) (name, properties string) {
	name, amount := "Product Viewed", "price"
	switch p := l.random.IntN(1000); {
	case mayBuy && p < 15:
		name, amount = "Order Completed", "revenue"
	case mayBuy && p < 55:
		name = "Product Added"
	}
	price := 10 * (1 + l.random.ExpFloat64()*20)
	return name, fmt.Sprintf(`{"product_id":"%d","brand":"%s","category":"%s","%s":%g}`, //nolint:gocritic // JSON
		1000+l.random.IntN(5000), skewed(l.random, brands), skewed(l.random, categories), amount, float64(int(price*100))/100)
}

// skewed draws one of words, the first most often.
func skewed(r *rand.Rand, words []string) string {
	return words[min(int(r.ExpFloat64()*float64(len(words))/4), len(words)-1)]
}

// Schedule is when [Pace] was due to send each event, and how late it was.
type Schedule struct {
	Start time.Time
	Rate  int             // events per second
	Late  []time.Duration // by event
}

// Due returns the scheduled send time of the event at an index. Latency that is measured
// from it includes the time for which a slow system held the producer back.
func (s *Schedule) Due(index int) time.Time {
	return s.Start.Add(time.Duration(index) * time.Second / time.Duration(s.Rate))
}

// Pace sends events at a fixed rate per second, and waits until all are stored. A producer
// that falls behind catches up and skips nothing.
func Pace(ctx context.Context, p Producer, events []Event, rate int) (*Schedule, error) {
	timer, err := newTimer()
	if err != nil {
		return nil, err
	}
	defer timer.close()
	s := &Schedule{Rate: rate, Late: make([]time.Duration, len(events)), Start: time.Now()}
	for i, e := range events {
		if ctx.Err() != nil {
			return nil, context.Cause(ctx)
		}
		if wait := time.Until(s.Due(i)); wait > 0 {
			if err := timer.sleep(wait); err != nil {
				return nil, err
			}
		}
		s.Late[i] = time.Since(s.Due(i))
		if err := p.Send(ctx, e); err != nil {
			return nil, err
		}
	}
	return s, p.Flush(ctx)
}

// Percentile returns the nearest-rank percentile, from 1 to 100, of sorted durations. There
// must be at least one.
func Percentile(sorted []time.Duration, percent int) time.Duration {
	return sorted[(len(sorted)*percent+99)/100-1]
}
