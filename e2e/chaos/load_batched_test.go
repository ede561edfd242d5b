package chaos

import (
	"context"
	"encoding/json"
	"math/rand/v2"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/usher-audiences/usher/bus"
	"github.com/usher-audiences/usher/bus/subject"
)

// The events of every second user are sent as a gateway sends them, in requests of
// requestSize. A request waits at most requestWait to fill.
const (
	requestSize = 24
	requestWait = 400 * time.Millisecond
	gateways    = 4
)

// startGateways starts the producers that send batches, and counts the events that nodes
// acknowledge to them.
func (p *producers) startGateways(ctx context.Context) {
	in := p.in
	in.t.Helper()
	conn, err := bus.Connect(ctx, bus.Config{URL: in.servers.URL(), User: "gateway", Password: "gateway"})
	if err != nil {
		in.t.Fatal(err)
	}
	in.t.Cleanup(conn.Close)
	_, err = conn.NATS().Subscribe(subject.InboxPrefix+".>", func(m *nats.Msg) {
		var response struct{ Stored int64 }
		if json.Unmarshal(m.Data, &response) == nil {
			p.batched.Add(response.Stored)
		}
	})
	if err != nil {
		in.t.Fatal(err)
	}
	for i := range gateways {
		lane := make(chan event, 1024)
		p.lanes = append(p.lanes, lane)
		random := rand.New(rand.NewPCG(in.random.Uint64(), uint64(i)))
		p.running.Go(func() { p.gateway(ctx, conn, lane, random) })
	}
}

// laneOf returns the lane of a user's events.
func (p *producers) laneOf(user int) chan<- event {
	if user%2 == 0 {
		return p.lanes[lanes+user/2%gateways]
	}
	return p.lanes[user/2%lanes]
}

// gateway stores one request after the other: its events, and then its identify calls.
func (p *producers) gateway(ctx context.Context, conn *bus.Conn, lane <-chan event, random *rand.Rand) {
	for first := range lane {
		var events, identifies []bus.Event
		for _, e := range fillRequest(first, lane) {
			key, anonymous := e.user, e.number%signInEvery == 0
			if anonymous {
				key = "a" + e.user
				identifies = append(identifies, bus.Event{Key: subject.Token(e.user), Payload: e.signIn().Data})
			}
			events = append(events, bus.Event{Key: subject.Token(key), Payload: e.payload(random, anonymous)})
		}
		if conn.Ingest(ctx, events) != nil || conn.Ingest(ctx, identifies) != nil {
			return // the test has ended
		}
		p.stored.Add(int64(len(events)))
	}
}

// fillRequest returns first with the events that follow it in time. A backlog is taken whole.
func fillRequest(first event, lane <-chan event) []event {
	request, timeout := []event{first}, time.After(requestWait)
	for len(request) < requestSize || len(lane) > 0 {
		select {
		case e, open := <-lane:
			if !open {
				return request
			}
			request = append(request, e)
		case <-timeout:
			return request
		}
	}
	return request
}
