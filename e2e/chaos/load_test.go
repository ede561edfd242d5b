package chaos

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/rules/membership"
)

const (
	// lanes is how many producers there are. A user's events go through one
	// of them, so that they are stored in order unless a scenario wants them
	// otherwise.
	lanes = 96
	// attemptMax bounds one attempt to store an event; then it is sent again.
	attemptMax = 2 * time.Second
	// againAfter is how long a producer waits before it sends again.
	againAfter = 50 * time.Millisecond
	// doubledShare is the share of acknowledged events that a scenario with retries sends again, and
	// doubledMax the longest delay of such a duplicate.
	doubledShare = 0.2
	doubledMax   = 3 * time.Second
)

// producers publish the load of one scenario, at a steady rate, until each
// event is acknowledged.
type producers struct {
	in      *installation
	js      jetstream.JetStream
	total   int
	lanes   []chan event
	speed   atomic.Int64 // events per second
	sent    atomic.Int64
	stored  atomic.Int64
	retried atomic.Int64
	batched atomic.Int64 // messages that nodes acknowledged in batches
	running sync.WaitGroup

	mu      sync.Mutex
	allowed int64
	changed chan struct{} // closed when sent or allowed changes
}

// One event in signInEvery is sent anonymously, and followed by an identify call.
const signInEvery = 5

type event struct {
	number int
	user   string
}

// produce starts the load. It sends only as many events as allow permits.
func (in *installation) produce() {
	in.t.Helper()
	nc := in.servers.Connect(in.t, "producer")
	js, err := jetstream.New(nc)
	if err != nil {
		in.t.Fatal(err)
	}
	p := &producers{in: in, js: js, total: *users * *perUser, changed: make(chan struct{})}
	p.speed.Store(int64(*rate))
	p.allowed = int64(p.total / max(1, 8))
	order := rand.New(rand.NewPCG(in.random.Uint64(), 1))
	ctx := in.t.Context()
	for i := range lanes {
		lane := make(chan event, 64)
		p.lanes = append(p.lanes, lane)
		random := rand.New(rand.NewPCG(in.random.Uint64(), uint64(i)))
		p.running.Go(func() { p.lane(ctx, lane, random) })
	}
	p.startGateways(ctx)
	p.running.Go(func() { p.pace(ctx, order) })
	in.producers = p
}

// pace sends events into their lanes at the current speed. Each event's user is drawn from a sliding window,
// so users come and go.
func (p *producers) pace(ctx context.Context, random *rand.Rand) {
	defer func() {
		for _, lane := range p.lanes {
			close(lane)
		}
	}()
	const beat = 10 * time.Millisecond
	tick := time.NewTicker(beat)
	defer tick.Stop()
	owed := 0.0
	for number := 0; number < p.total; {
		select {
		case <-tick.C:
		case <-ctx.Done():
			return
		}
		owed += float64(p.speed.Load()) * beat.Seconds()
		for ; owed >= 1 && number < p.total && p.may(int64(number)); owed-- {
			window := max(1, min(*users/2, int(p.speed.Load())))
			user := (number / *perUser + random.IntN(window)) % *users
			select {
			case p.laneOf(user) <- event{number, "u" + strconv.Itoa(user)}:
			case <-ctx.Done():
				return
			}
			number++
			p.progress(int64(number))
		}
		owed = min(owed, 1000)
	}
}

func (p *producers) may(number int64) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return number < p.allowed
}

// allow lets the producers go on to that event.
func (p *producers) allow(number int64) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.allowed = max(p.allowed, number)
}

func (p *producers) progress(sent int64) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.sent.Store(sent)
	close(p.changed)
	p.changed = make(chan struct{})
}

// reach waits until that event has been sent, which it allows.
func (p *producers) reach(number int64) {
	p.in.t.Helper()
	p.allow(number)
	deadline := time.After(waitMax + time.Duration(number/int64(*rate))*time.Second)
	for {
		p.mu.Lock()
		sent, changed := p.sent.Load(), p.changed
		p.mu.Unlock()
		if sent >= min(number, int64(p.total)) {
			return
		}
		select {
		case <-changed:
		case <-deadline:
			p.in.t.Fatalf("the producers are at %d of %d and do not get to %d\n%s", sent, p.total, number, p.in.lastWords())
		}
	}
}

// await waits until every event is stored.
func (p *producers) await() {
	p.in.t.Helper()
	p.reach(int64(p.total))
	p.running.Wait()
	if got := p.stored.Load(); got != int64(p.total) {
		p.in.t.Fatalf("%d of %d events were stored", got, p.total)
	}
	if p.batched.Load() == 0 {
		p.in.t.Error("no event was stored from a batch")
	}
}

// lane publishes one event after the other, each until it is acknowledged.
func (p *producers) lane(ctx context.Context, events <-chan event, random *rand.Rand) {
	var later sync.WaitGroup
	defer later.Wait()
	for e := range events {
		// A user's name is a subject token as it stands.
		key, signsIn := e.user, e.number%signInEvery == 0
		if signsIn {
			key = "a" + e.user
		}
		m := &nats.Msg{Subject: subject.Events(subject.Token(key)), Data: e.payload(random, signsIn)}
		if !p.store(ctx, m) || signsIn && !p.store(ctx, e.signIn()) {
			return
		}
		p.stored.Add(1)
		if p.in.needs.retries && random.Float64() < doubledShare {
			wait := time.Duration(random.Int64N(int64(doubledMax)))
			later.Go(func() {
				select {
				case <-time.After(wait):
					p.retried.Add(1)
					p.store(ctx, m)
				case <-ctx.Done():
				}
			})
		}
	}
}

// store publishes a message until it is acknowledged; false if the test ends.
func (p *producers) store(ctx context.Context, m *nats.Msg) bool {
	for {
		attempt, cancel := context.WithTimeout(ctx, attemptMax)
		again := *m // the library sets headers
		_, err := p.js.PublishMsg(attempt, &again)
		cancel()
		if err == nil {
			return true
		}
		p.retried.Add(1)
		select {
		case <-time.After(againAfter):
		case <-ctx.Done():
			return false
		}
	}
}

// signIn returns the call that merges the event's anonymous id into its user.
func (e event) signIn() *nats.Msg {
	body := fmt.Sprintf(`{"type":"identify","userId":%q,"anonymousId":%q,"messageId":"in%d","timestamp":%q}`,
		e.user, "a"+e.user, e.number, membership.FormatTime(time.Now().UnixMilli()))
	return &nats.Msg{Subject: subject.Events(subject.Token(e.user)), Data: []byte(body)}
}

// payload is the event as it is published, by the user or anonymously.
func (e event) payload(random *rand.Rand, anonymous bool) []byte {
	pick := func(words ...string) string { return words[random.IntN(len(words))] }
	body := map[string]any{
		"type": "track", "event": "Product Viewed", "userId": e.user, "messageId": "m" + strconv.Itoa(e.number),
		"timestamp": membership.FormatTime(time.Now().UnixMilli()),
		"properties": map[string]any{
			"price": float64(random.IntN(100_000)) / 100, "brand": pick("apple", "samsung", "bosch", "lg"),
			"category": pick("electronics.phone", "electronics.tv", "kitchen.oven"),
		},
	}
	switch random.IntN(10) {
	case 0:
		body["event"] = "Product Added"
	case 1:
		body["event"] = "Order Completed"
	}
	if random.IntN(4) == 0 {
		body["context"] = map[string]any{"sessionId": "s" + e.user + pick("a", "b")}
	}
	if anonymous {
		delete(body, "userId")
		body["anonymousId"] = "a" + e.user
	}
	data, err := json.Marshal(body)
	if err != nil {
		panic(err) // JSON can encode all its values
	}
	return data
}

// note marks the event of a payload as seen.
func note(seen []bool, payload []byte) {
	_, rest, ok := bytes.Cut(payload, []byte(`"messageId":"m`))
	digits, _, cut := strings.Cut(string(rest[:min(len(rest), 16)]), `"`)
	if number, err := strconv.Atoi(digits); ok && cut && err == nil && number < len(seen) {
		seen[number] = true
	}
}

func join(lines []string) string { return strings.Join(lines, "\n") }
