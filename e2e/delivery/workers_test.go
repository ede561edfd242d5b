package delivery

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/usher-audiences/usher"
	"github.com/usher-audiences/usher/cluster/node"
	"github.com/usher-audiences/usher/internal/control"
	"github.com/usher-audiences/usher/internal/destination"
	"github.com/usher-audiences/usher/internal/destination/workers"
	"github.com/usher-audiences/usher/internal/testutil"
	"github.com/usher-audiences/usher/internal/wire/work"
)

// group is a worker group. Its audience has the same name: that event enters it, and an order exits.
type group struct {
	*site
	name       string
	subscriber *usher.Client
}

func groupDocuments(name, fields string) string {
	return fmt.Sprintf("---\n{audience: %s, when: {event: %[1]s, since: Order Completed}}\n"+
		"---\n{destination: %[1]s, audience: %[1]s, to: workers, %s}\n", name, fields)
}

func (g *group) request(subject, body string) *nats.Msg {
	g.Helper()
	m, err := g.subscriber.Conn().Request(subject, []byte(body), testutil.Timeout)
	testutil.Must(g, err)
	return m
}

// take requests a transition as any NATS client does, wants it to be "KEY TYPE", and returns where to acknowledge it.
func (g *group) take(want string) (ack string) {
	g.Helper()
	return g.takeMessage(want).Header.Get("Usher-Ack")
}

func (g *group) takeMessage(want string) *nats.Msg {
	g.Helper()
	var m *nats.Msg
	g.until("a worker gets "+want, func() bool {
		m = g.request("usher.lookup.work."+g.name+".next", "")
		return len(m.Data) > 0
	})
	var got call
	testutil.Must(g, json.Unmarshal(m.Data, &got))
	if got.Key+" "+got.Type != want {
		g.Fatalf("got %s, want %s", m.Data, want)
	}
	return m
}

func (g *group) expect(subject, body, wantCode string) {
	g.Helper()
	if header := g.request(subject, body).Header; header.Get("Usher-Error-Code") != wantCode {
		g.Fatalf("%q on %s: got %v, want the error code %q", body, subject, header, wantCode)
	}
}

func (g *group) work(workers int, do func(context.Context, usher.Transition) error) (stop func()) {
	return g.background(func(ctx context.Context) error {
		return g.subscriber.Work(ctx, g.name, do, usher.WithWorkers(workers))
	})
}

// TestWorkerGroups runs under the shipped accounts, with workers in the role of subscribers.
func TestWorkerGroups(t *testing.T) {
	t.Parallel()
	s := startNode(t, t.TempDir(), func(c *node.Config) {
		c.Server.User, c.Server.Password, c.Server.SubscriberPassword = "operator", "operator", "subscriber"
	})
	subscriber, err := usher.Connect(s.node.URL(), usher.WithUser("subscriber", "subscriber"))
	testutil.Must(s, err)
	t.Cleanup(subscriber.Close)
	cases := []struct {
		name, fields string
		test         func(*group)
	}{
		{"acknowledgements", "ack_wait: 1h", testAcknowledgements},
		{"order", "attempts: 100", testOrderAmongWorkers},
		{"overrun", "ack_wait: 2s", testOverrun},
		{"late", "ack_wait: 1s, rate: 1/h", testLateAcknowledgement},
		{"erasure", "", testErasureInABacklog},
		{"removal", "on_erasure: remove", testRemovalReachesWorkers},
		{"trigger", "mode: trigger", testTriggerIsCheckedWhenAWorkerAsks},
		{"refusals", "", testWorkerRefusals},
	}
	documents := cart + "---\n{destination: crm, audience: cart, url: 'https://crm.example'}\n" // nobody enters it
	for _, c := range cases {
		documents += groupDocuments(c.name, c.fields)
	}
	s.applyFirst(documents)
	for _, c := range cases {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			c.test(&group{site: siteOf(t, s.node, s.client), name: c.name, subscriber: subscriber})
		})
	}
}

func testAcknowledgements(g *group) {
	g.track(g.name, "ann")
	g.pay("ann")
	ack := g.take("ann entered")
	g.expect(ack, "done", "invalid_request")
	g.expect(ack, "+WPI", "")
	g.expect(ack, "-NAK", "")
	g.expect(ack, "+ACK", "ack_expired")
	g.expect(g.take("ann entered"), "+ACK", "")
	g.expect(g.take("ann exited"), "+TERM ann@example.com bounced", "")
	status := g.await(g.name, func(s *destination.Status) bool { return s.DeadLetters == 1 && s.DeadLettered == 1 })
	if want := "the worker responded +TERM"; status.LastError != want {
		g.Errorf("got the stored error %q, want %q", status.LastError, want)
	}
}

func testOrderAmongWorkers(g *group) {
	users, failing := names("u", 40), names("failing", 30)
	var mu sync.Mutex
	handled := map[usher.UserKey][]uint64{}
	var calls atomic.Int32
	bothBusy := make(chan struct{})
	for range 2 {
		g.work(1, func(ctx context.Context, t usher.Transition) error {
			if calls.Add(1) == 2 {
				close(bothBusy)
			}
			select {
			case <-bothBusy:
			case <-ctx.Done():
			}
			if slices.Contains(failing, string(t.Key)) {
				return errors.New("always")
			}
			mu.Lock()
			defer mu.Unlock()
			handled[t.Key] = append(handled[t.Key], t.N)
			return nil
		})
	}
	g.track(g.name, failing...)
	g.await(g.name, is(destination.StateOutage))
	for _, user := range users {
		g.track(g.name, user)
		g.pay(user)
	}
	g.await(g.name, func(s *destination.Status) bool {
		return int(s.Delivered) == 2*len(users) && int(s.Pending) == len(failing)
	})
	mu.Lock()
	defer mu.Unlock()
	for _, user := range users {
		if got := handled[usher.UserKey(user)]; !slices.Equal(got, []uint64{1, 2}) {
			g.Errorf("%s: got the transitions %v, want 1 and 2", user, got)
		}
	}
}

// A silent worker loses its transition. One of the SDK, which began earlier, keeps its own.
func testOverrun(g *group) {
	var calls atomic.Int32
	finish := make(chan struct{})
	g.work(1, func(ctx context.Context, _ usher.Transition) error {
		calls.Add(1)
		select {
		case <-finish:
		case <-ctx.Done():
		}
		return ctx.Err()
	})
	g.track(g.name, "slow")
	g.until("the handler runs", func() bool { return calls.Load() > 0 })
	g.track(g.name, "bob")
	silent := g.take("bob entered")
	again := g.take("bob entered")
	g.expect(silent, "+ACK", "ack_expired")
	g.expect(again, "+ACK", "")
	close(finish)
	if s := g.await(g.name, func(s *destination.Status) bool { return s.Delivered == 2 }); s.Failures != 1 {
		g.Errorf("got %d failures, want only the silent worker's", s.Failures)
	}
}

// The rate keeps the retry from starting.
func testLateAcknowledgement(g *group) {
	g.track(g.name, "eve")
	ack := g.take("eve entered")
	g.await(g.name, func(s *destination.Status) bool { return s.Failures == 1 })
	g.expect(ack, "-NAK", "ack_expired")
	g.expect(ack, "+ACK", "")
	g.expect(ack, "+ACK", "ack_expired")
	g.await(g.name, func(s *destination.Status) bool { return s.Delivered == 1 && s.Pending == 0 })
}

func (g *group) erase(key usher.UserKey) {
	g.Helper()
	_, err := node.Erase(g.Context(), g.node.Conn().NATS(), []usher.UserKey{key}, func(node.ErasureProgress) {})
	testutil.Must(g, err)
}

// awaitHeld waits until the node has n transitions in memory.
func (g *group) awaitHeld(n int) {
	g.Helper()
	g.until(fmt.Sprint(n, " transitions wait for a worker"), func() bool {
		consumers, _ := g.node.Conn().Durables(g.Context(), "TRANSITIONS")
		for _, c := range consumers {
			if slices.Contains(c.Config.FilterSubjects, "transitions."+g.name+".*") {
				return c.NumAckPending == n
			}
		}
		return false
	})
}

func testErasureInABacklog(g *group) {
	g.track(g.name, names("e", 100)...)
	g.awaitHeld(100)
	held := time.Now()
	g.erase("e70")
	g.until("the backlog is no longer fresh", func() bool { return time.Since(held) > time.Second })
	g.work(4, func(_ context.Context, t usher.Transition) error {
		if t.Key == "e70" {
			g.Error("a worker got the erased user")
		}
		return nil
	})
	s := g.await(g.name, func(s *destination.Status) bool { return s.Delivered+s.SkippedTotal() == 100 })
	if s.Skipped[destination.SkipErased] != 1 || s.Failures != 0 {
		g.Errorf("got %+v, want one erased user and no failure", s.Counts)
	}
}

func testRemovalReachesWorkers(g *group) {
	g.track(g.name, "cy")
	g.expect(g.take("cy entered"), "+ACK", "")
	g.erase("cy")
	g.expect(g.take("cy exited"), "+ACK", "")
}

func testTriggerIsCheckedWhenAWorkerAsks(g *group) {
	g.track(g.name, "buyer", "browser")
	g.awaitHeld(2)
	g.pay("buyer")
	g.expect(g.take("browser entered"), "+ACK", "")
	g.work(1, func(context.Context, usher.Transition) error { return usher.ErrPark })
	g.await(g.name, func(s *destination.Status) bool { return s.Skipped[destination.SkipLeft] == 1 })
}

func testWorkerRefusals(g *group) {
	for _, name := range []string{"missing", "crm", "no_name"} {
		g.expect(work.Next(name), "", "group_not_found")
		if err := g.subscriber.Work(g.Context(), name, nil); !errors.Is(err, usher.ErrNoGroup) {
			g.Errorf("%s: got %v, want %v", name, err, usher.ErrNoGroup)
		}
	}
	g.expectBoundedWaiting() // no node has the pin
	g.track(g.name, "dan")
	g.expect(g.take("dan entered"), "+ACK", "")
	g.expectBoundedWaiting()

	deletion := &control.Request{Delete: []control.Ref{{Kind: "destination", Name: g.name}}}
	_, err := g.control.Apply(g.Context(), control.Actor{Name: "test"}, deletion)
	testutil.Must(g, err)
	ctx, cancel := context.WithTimeout(g.Context(), testutil.Timeout)
	defer cancel()
	if err := g.subscriber.Work(ctx, g.name, nil); !errors.Is(err, usher.ErrNoGroup) {
		g.Errorf("after the deletion: got %v, want %v", err, usher.ErrNoGroup)
	}
}

func (g *group) expectBoundedWaiting() {
	g.Helper()
	nc := g.subscriber.Conn()
	responses, err := nc.SubscribeSync(nc.NewInbox())
	testutil.Must(g, err)
	const requests = workers.WaitingMax + 1
	for range requests {
		testutil.Must(g, nc.PublishRequest(work.Next(g.name), responses.Subject, nil))
	}
	codes := map[string]int{}
	for range requests {
		m, err := responses.NextMsg(testutil.Timeout)
		testutil.Must(g, err)
		codes[m.Header.Get("Usher-Error-Code")]++
	}
	if codes[""] < workers.WaitingMax || codes["unavailable"] == 0 {
		g.Errorf("got the error codes %v, want %d empty responses, and refusals", codes, workers.WaitingMax)
	}
}

// link is a client's way to its server, which a test can cut.
type link struct {
	mu   sync.Mutex
	cut  bool
	conn net.Conn
}

func (l *link) Dial(network, address string) (conn net.Conn, err error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.cut {
		return nil, net.ErrClosed
	}
	l.conn, err = net.Dial(network, address)
	return l.conn, err
}

func (l *link) setCut(cut bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.cut = cut
	if cut {
		_ = l.conn.Close() // the client may have closed it
	}
}

// A request that the client had buffered would hold a transition for an hour.
func TestWorkersLeaveNoRequestsBehindInAnOutage(t *testing.T) {
	t.Parallel()
	g, _ := startGroup(t, "ack_wait: 1h")
	l := new(link)
	nc, err := nats.Connect(g.client.Conn().ConnectedUrl(), nats.UserInfo("operator", "operator"), nats.SetCustomDialer(l),
		nats.MaxReconnects(-1), nats.ReconnectWait(50*time.Millisecond))
	testutil.Must(t, err)
	t.Cleanup(nc.Close)
	g.subscriber, err = usher.FromConn(nc)
	testutil.Must(t, err)
	var calls atomic.Int32
	var cutAt atomic.Pointer[time.Time]
	g.work(8, func(context.Context, usher.Transition) error {
		if calls.Add(1) == 1 { // its acknowledgement must outlast the outage
			l.setCut(true)
			cutAt.Store(new(time.Now()))
		}
		return nil
	})
	g.track(g.name, "first")
	g.until("a request made during the outage would have timed out", func() bool {
		return cutAt.Load() != nil && time.Since(*cutAt.Load()) > 2*work.Wait
	})
	g.track(g.name, names("u", 20)...)
	l.setCut(false)
	g.await(g.name, func(s *destination.Status) bool { return s.Delivered == 21 })
	if got := calls.Load(); got != 21 {
		t.Errorf("got %d calls, want 21", got)
	}
}
